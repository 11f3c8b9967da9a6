"""A template on Linux, macOS and the BSDs, where each worker is a fork of it.

For each worker the test's process sends one end of a socket pair, over the socket that is the
template's standard input. Forks of the test's process may do so too, because a message is one byte.
"""

import _socket
import array
import os
import selectors
import signal
import socket
import sys
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple, NoReturn

from kbroker.system.python import is_tracing, template_environment
from kbroker.system.tuning import begin_start, end_start, share_objects_with_forks

assert sys.platform != "win32"

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from types import FrameType

    from .interface import Job, Work

_PARENT_CHECK_S: Final = 1.0
_NO_SIGNAL: Final[int] = getattr(_socket, "MSG_NOSIGNAL", 0)


class _System:
    """System functions captured at import. Tools that patch modules do not look in classes."""

    close = staticmethod(os.close)
    getpid = staticmethod(os.getpid)
    kill = staticmethod(os.kill)
    pipe = staticmethod(os.pipe)
    read = staticmethod(os.read)
    set_blocking = staticmethod(os.set_blocking)
    waitpid = staticmethod(os.waitpid)


class TemplateProcess:
    """A template, as the test's process sees it."""

    def __init__(self, command: Sequence[str], main: Callable[[], object] | None = None) -> None:
        """Start `command`, which calls `run_template`. Raises OSError.

        With `main`, a fork calls that instead, if the system has forks.
        """
        self._owner = _System.getpid()
        self._control, theirs = _socket.socketpair()
        self._words, their_words = _System.pipe()
        _System.set_blocking(self._words, False)
        try:
            if main is None or is_tracing():  # a fork would fill the pipe, and block
                self._pid = _spawn(command, theirs, their_words)
            else:
                self._pid = self._fork(main, theirs, their_words)
        except OSError:
            self._control.close()
            _System.close(self._words)
            raise
        finally:
            theirs.close()
            _System.close(their_words)

    def _fork(self, main: Callable[[], object], control: _socket.socket, words: int) -> int:
        if pid := os.fork():
            return pid
        try:
            begin_start()
            null = os.open(os.devnull, os.O_WRONLY)
            for standard, descriptor in enumerate((control.detach(), null, words)):
                os.dup2(descriptor, standard)
                os.close(descriptor)
            self._control.close()
            os.close(self._words)
            signal.pthread_sigmask(signal.SIG_SETMASK, ())
            main()
        except BaseException:
            sys.excepthook(*sys.exc_info())
        os._exit(1)

    def connect(self, timeout_s: float) -> _socket.socket:
        """Return a channel to a new worker. Raises OSError if the template is gone."""
        ours, theirs = _socket.socketpair()
        rights = array.array("i", [theirs.fileno()])
        try:
            self._control.sendmsg(
                [b"\0"], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, rights)], _NO_SIGNAL
            )
            if sys.platform == "darwin":
                # macOS may discard a descriptor that its sender closes before it is received, so
                # the template acknowledges it, as in multiprocessing.reduction.
                self._control.settimeout(timeout_s)
                self._control.recv(1)
        except OSError:
            ours.close()
            raise
        finally:
            theirs.close()
        return ours

    def last_words(self, size_max: int) -> bytes:
        """Return what the template has printed to standard error since the last call."""
        with suppress(OSError):
            return _System.read(self._words, size_max)
        return b""

    def end(self, timeout_s: float) -> None:
        """Stop the template, and wait until it and all its workers have exited."""
        if self._owner == _System.getpid():  # not in a fork of the owner
            self._control.settimeout(timeout_s)
            try:
                self._control.shutdown(_socket.SHUT_WR)
                self._control.recv(1)  # EOF once it has exited
            except TimeoutError:
                _System.kill(self._pid, signal.SIGKILL)
            except OSError:  # it has gone already
                pass
            with suppress(ChildProcessError):  # other code may reap all children
                _System.waitpid(self._pid, 0)
        self._control.close()
        # Workers may outlive the template, and their tests still try to read its output. By then
        # the descriptor's number could belong to another file.
        words, self._words = self._words, -1
        _System.close(words)


def _spawn(command: Sequence[str], control: _socket.socket, words: int) -> int:
    return os.posix_spawn(
        command[0],
        list(command),
        template_environment(),
        # This order overwrites no descriptor that is still needed, even if 0 to 2 were free.
        file_actions=[
            (os.POSIX_SPAWN_DUP2, control.fileno(), 0),
            (os.POSIX_SPAWN_DUP2, words, 2),
            (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0),
        ],
        setsigmask=(),
        setsigdef=(signal.SIGTERM, signal.SIGCHLD),
    )


def run_template(work: Work) -> NoReturn:
    """Be the template until the parent exits."""
    worker = _Template(socket.socket(fileno=0), work).run()
    status = 0
    if worker is not None:
        try:
            work.serve(worker.channel, worker.job.arguments)
        except BaseException:
            sys.excepthook(*sys.exc_info())
            status = 2
    # Skip destructors and atexit: their resources are the template's, or already gone.
    os._exit(status)


class _Worker(NamedTuple):
    channel: socket.socket
    job: Job

    def end(self) -> None:
        """Stop the worker as if the test had closed the channel."""
        with suppress(OSError):  # the test has gone
            self.channel.shutdown(socket.SHUT_RD)

    def finish(self, wait_status: int) -> None:
        self.job.finish(os.waitstatus_to_exitcode(wait_status), "")
        self.channel.close()


class _Template:
    def __init__(self, control: socket.socket, work: Work) -> None:
        self._control = control
        self._work = work
        self._parent = os.getppid()
        self._workers: dict[int, _Worker] = {}
        self._warming: Iterator[None] | None = None
        # Ctrl-C and a closed terminal reach every process of the group: the test decides.
        for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        self._is_wanted = True
        signal.signal(signal.SIGTERM, self._terminated)
        signal.signal(signal.SIGCHLD, lambda number, frame: None)
        self._wakeup = socket.socketpair()
        for each in self._wakeup:
            each.setblocking(False)
        signal.set_wakeup_fd(self._wakeup[1].fileno())
        self._selector = selectors.DefaultSelector()
        self._selector.register(control, selectors.EVENT_READ)
        self._selector.register(self._wakeup[0], selectors.EVENT_READ)

    def run(self) -> _Worker | None:
        """Fork workers on request. Return in each fork, and with None in the exiting template."""
        self._warming = self._work.warm_up()
        end_start()
        # A fork of the test's process may keep the socket open after the test has exited.
        while self._is_wanted and os.getppid() == self._parent:
            if self._wait():
                data, descriptors, _, _ = socket.recv_fds(self._control, 1, 1)
                if not data:
                    break
                if sys.platform == "darwin":  # there, the sender waits for an acknowledgement
                    with suppress(OSError):  # the test has gone, which the next read tells
                        self._control.send(b"\0")
                for descriptor in descriptors:
                    if (worker := self._start(socket.socket(fileno=descriptor))) is not None:
                        return worker
        self._end()
        return None

    def _wait(self) -> bool:
        """Wait briefly. Return True if the control socket has a request or has closed."""
        ready = self._selector.select(_PARENT_CHECK_S if self._warming is None else 0)
        if not ready:
            self._warm()
        with suppress(BlockingIOError):
            self._wakeup[0].recv(4096)
        self._reap()
        return any(key.fileobj is self._control for key, _ in ready)

    def _warm(self) -> None:
        if self._warming is not None:
            for _ in self._warming:
                return
            self._warming = None
            share_objects_with_forks()

    def _start(self, channel: socket.socket) -> _Worker | None:
        """Fork a worker. Return it in the fork, and None in the template."""
        if (job := self._work.accept(channel)) is None:
            channel.close()
            return None
        self._work.prepare(job.arguments)
        worker = _Worker(channel, job)
        try:
            pid = os.fork()
        except OSError as error:
            job.refuse(error)
            channel.close()
            return None
        if pid:
            self._workers[pid] = worker
            return None
        self._forget()
        signal.signal(signal.SIGTERM, lambda number, frame: worker.end())
        return worker

    def _forget(self) -> None:
        """Release the template's sockets and signal handlers in the fork."""
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        self._selector.close()
        for each in (self._control, *self._wakeup):
            each.close()
        for worker in self._workers.values():
            worker.channel.close()
            worker.job.release()
        self._workers.clear()

    def _reap(self) -> None:
        for pid in list(self._workers):
            done, status = os.waitpid(pid, os.WNOHANG)
            if done:
                self._workers.pop(pid).finish(status)

    def _end(self) -> None:
        """Stop the workers as their tests would, and kill those that do not exit."""
        for pid, worker in self._workers.items():
            worker.end()
            os.kill(pid, signal.SIGCONT)  # a test may have paused it
        self._selector.unregister(self._control)
        self._warming = None
        deadline = time.monotonic() + self._work.stop_timeout_s + _PARENT_CHECK_S
        while self._workers and time.monotonic() < deadline:
            self._wait()
        for pid, worker in self._workers.items():
            os.kill(pid, signal.SIGKILL)
            worker.finish(os.waitpid(pid, 0)[1])

    def _terminated(self, number: int, frame: FrameType | None) -> None:
        self._is_wanted = False
