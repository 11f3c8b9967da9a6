"""A template on Windows, which starts its workers ahead. `posix.py` says what each name means.

Template and workers run the same command, and get sockets from `socket.share` on standard input,
which is a pipe. It closes when the parent ends, even if that is killed. A worker that has a job
notices the end of the test's process by its channel.
"""

import _socket
import marshal
import msvcrt
import os
import socket
import subprocess
import sys
import threading
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NoReturn

import pywintypes
import win32pipe

from kbroker.system import streams
from kbroker.system.processes import windows as processes
from kbroker.system.python import template_environment
from kbroker.system.tuning import end_start

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from .interface import Work

assert sys.platform == "win32"

_WORKER_VARIABLE: Final = "KBROKER_INTERNAL_WORKER"
_SPARES_MAX: Final = 3  # each takes about 60 MB
_STRANGERS_MAX: Final = 10
_KILLED_S: Final = 10.0  # for a killed worker to vanish, and for its files to be removed


class _System:
    """System functions captured at import. Tools that patch modules do not look in classes."""

    close = staticmethod(os.close)
    open = staticmethod(os.open)
    pipe = staticmethod(os.pipe)
    read = staticmethod(os.read)
    write = staticmethod(os.write)


class TemplateProcess:
    def __init__(self, command: Sequence[str], main: Callable[[], object] | None = None) -> None:
        self._channels: list[_socket.socket] = []
        their_control, self._control = _System.pipe()
        self._words, their_words = _System.pipe()
        theirs = (their_control, _System.open("nul", os.O_WRONLY), their_words)
        try:
            self._process = processes.start_python(command, template_environment(), theirs)
        except OSError:
            _System.close(self._control)
            _System.close(self._words)
            raise
        finally:
            for each in theirs:
                _System.close(each)

    def connect(self, timeout_s: float) -> _socket.socket:
        ours, theirs = _socket_pair(timeout_s)
        try:
            _System.write(self._control, theirs.share(self._process.pid).hex().encode() + b"\n")
        except OSError:
            ours.close()
            raise
        finally:
            theirs.close()
        self._channels = [*(each for each in self._channels if each.fileno() >= 0), ours]
        return ours

    def last_words(self, size_max: int) -> bytes:
        with suppress(OSError, pywintypes.error):  # it has ended without any
            if win32pipe.PeekNamedPipe(msvcrt.get_osfhandle(self._words), 0)[1]:
                return _System.read(self._words, size_max)
        return b""

    def end(self, timeout_s: float) -> None:
        # The template cannot interrupt a worker's read. Those of a killed template go on.
        if self._is_running():
            for each in self._channels:
                with suppress(OSError):  # it is closed
                    each.shutdown(_socket.SHUT_WR)
        _System.close(self._control)
        try:
            self._process.wait(timeout_s)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        words, self._words = self._words, -1
        _System.close(words)

    def _is_running(self) -> bool:
        try:
            _System.write(self._control, b"\n")
        except OSError:
            return False
        return True


def _socket_pair(timeout_s: float) -> tuple[_socket.socket, _socket.socket]:
    """Connect two sockets over loopback. Python's own function is one that tests patch."""
    listener, ours = _socket.socket(), _socket.socket()
    try:
        listener.settimeout(timeout_s)
        listener.bind(("127.0.0.1", 0))
        listener.listen(_STRANGERS_MAX)
        ours.connect(listener.getsockname())
        for _ in range(_STRANGERS_MAX):
            # The C class has only this private form of `accept`, which its stub leaves out.
            number, peer = listener._accept()  # type: ignore[attr-defined]
            theirs = _socket.socket(fileno=number)
            if peer == ours.getsockname():
                for each in (ours, theirs):
                    each.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
                return ours, theirs
            theirs.close()
        raise ConnectionError("other processes keep connecting to a private port")
    except OSError:
        ours.close()
        raise
    finally:
        listener.close()


def run_template(work: Work) -> NoReturn:
    status = 0
    try:
        if os.environ.pop(_WORKER_VARIABLE, None):
            _be_worker(work)
        else:
            _Template(work).run()
    except BaseException:
        sys.excepthook(*sys.exc_info())
        status = 2
    os._exit(status)  # threads may still be blocked in reads


def _be_worker(work: Work) -> None:
    for _ in work.warm_up():
        if streams.has_input(0):
            break
    end_start()
    if message := sys.stdin.buffer.read():  # else the template has ended
        shared, arguments = marshal.loads(message)
        channel = socket.fromshare(shared)
        channel.setblocking(True)
        work.serve(channel, arguments)


class _Template:
    """Keeps spare workers, and attends to each job in a thread."""

    def __init__(self, work: Work) -> None:
        self._work = work
        self._command = [sys.executable, *sys.orig_argv[1:]]
        self._lock = threading.Lock()
        self._spares: list[subprocess.Popen[bytes]] = []
        self._spares_wanted = max(1, min(_SPARES_MAX, (os.cpu_count() or 1) // 2))
        self._busy: list[subprocess.Popen[bytes]] = []
        self._is_ending = False

    def run(self) -> None:
        end_start()
        # Nobody could delete the test's working directory while an idle process is in it.
        os.chdir(os.path.dirname(sys.executable))
        with suppress(OSError):  # the first job meets the same error, and reports it
            self._spares.append(self._start_worker())
        finishes: list[threading.Event] = []
        for line in filter(bytes.strip, sys.stdin.buffer):
            channel = socket.fromshare(bytes.fromhex(line.decode()))
            finishes = [*(each for each in finishes if not each.is_set()), threading.Event()]
            threading.Thread(target=self._attend, args=(channel, finishes[-1]), daemon=True).start()
        with self._lock:
            self._is_ending = True
        for each in self._spares:
            each.kill()
        # A test may have paused a worker.
        for number, wait_s in (
            (processes.SIGCONT, self._work.stop_timeout_s),
            (processes.SIGKILL, _KILLED_S),
        ):
            for each in list(self._busy):
                with suppress(OSError):  # it has just ended
                    processes.send_signal(each.pid, number)
            deadline_s = time.monotonic() + wait_s
            for finish in finishes:
                finish.wait(max(0, deadline_s - time.monotonic()))
        for each in self._spares:
            each.wait()

    def _attend(self, channel: socket.socket, finish: threading.Event) -> None:
        with channel:
            try:
                self._run_job(channel)
            finally:
                finish.set()
            # Closing with unread data would reset the connection, and discard the last message.
            with suppress(OSError):
                channel.settimeout(self._work.stop_timeout_s)
                channel.shutdown(socket.SHUT_WR)
                while channel.recv(65_536):
                    pass

    def _run_job(self, channel: socket.socket) -> None:
        if (job := self._work.accept(channel)) is None:
            return
        try:
            worker = self._take_worker()
        except OSError as error:
            job.refuse(error)
            return
        try:
            message = marshal.dumps((channel.share(worker.pid), job.arguments))
        except OSError:  # it has ended, and its status and last words say why
            message = b""
        _, last_words = worker.communicate(message)
        self._busy.remove(worker)
        job.finish(worker.returncode, last_words.decode(errors="replace"))

    def _take_worker(self) -> subprocess.Popen[bytes]:
        with self._lock:
            if self._is_ending:
                raise OSError("the test's process has ended")
            self._spares = [each for each in self._spares if each.poll() is None]
            worker = self._spares.pop(0) if self._spares else self._start_worker()
            self._busy.append(worker)
            with suppress(OSError):  # the next job meets the same error, and reports it
                while len(self._spares) < self._spares_wanted:
                    self._spares.append(self._start_worker())
        return worker

    def _start_worker(self) -> subprocess.Popen[bytes]:
        pipes = (subprocess.PIPE, subprocess.DEVNULL, subprocess.PIPE)
        return processes.start_python(self._command, {**os.environ, _WORKER_VARIABLE: "1"}, pipes)
