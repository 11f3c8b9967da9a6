"""Starts a process for a broker, from the test's process.

The first call starts a template (`template.py`), which provides a process for each broker.

While a test runs, clocks, sockets and files may be replaced by freezegun, time-machine, gevent or
pyfakefs. This module must not notice. Therefore it takes the system's functions when it is
imported, uses C's sockets, whose timeouts the system keeps, and opens no file.
"""

import _socket
import atexit
import os
import sys
import threading
from contextlib import suppress

from kbroker.harness.control.messages import Fields, encode, receive
from kbroker.system.templates import TemplateProcess

from .kafka import START_TIMEOUT_S, STOP_TIMEOUT_S, BrokerFailed

# A fallback: the child normally times out by itself and reports why.
TIMEOUT_S = max(START_TIMEOUT_S, STOP_TIMEOUT_S) + 10.0
# A process's first message also waits for Python to import the broker. That is slow on a busy
# machine without bytecode, and on Windows each process does it.
IMPORT_TIMEOUT_S = 120.0
LAST_WORDS_MAX = 10_000


class _System:
    """System functions captured at import. Tools that patch modules do not look in classes."""

    getcwd = staticmethod(os.getcwd)


def launch() -> Link:
    """Launch a process that waits for a request. Raises BrokerFailed if it cannot start."""
    # One at a time, or a second thread that finds the template killed would end its successor.
    with _LOCK:
        try:
            return _the_template().launch()
        except OSError:  # it has been killed
            end_all()
        template = _the_template()
        try:
            return template.launch()
        except OSError:
            raise gone(template.last_words()) from None


def gone(words: str) -> BrokerFailed:
    """Build the error for a process that exited without giving a reason."""
    error = BrokerFailed("The broker's process ended without an error message.")
    if words:
        error.add_note(words)
    return error


def prepare(*, is_forked: bool = False) -> None:
    """Start the template now, so that it is ready when the first broker is asked for.

    `is_forked` forks it from this process where possible, which saves starting Python. That is safe
    only in a process of kbroker's own, without threads or patches.
    """
    with _LOCK:
        _the_template(is_forked=is_forked)


def working_directory() -> str | None:
    try:
        return _System.getcwd()
    except OSError:  # it has been removed
        return None


def _template_command() -> list[str]:
    """Return the command of the template, which can import whatever this process can.

    What the test's own folders have comes last, and the working directory not at all (-P): a file
    of the test's that is called `types.py` must not be taken for Python's.
    """
    code = (
        "import sys; sys.path += sys.argv[1:]; "
        "from kbroker.system.tuning import begin_start; begin_start(); "
        f"from {__package__}.template import main; main()"
    )
    folders = [each for each in sys.path if isinstance(each, str) and each]
    return [sys.executable, "-P", "-c", code, *folders]


class _Template:
    """The process `template.py`, which ends when its parent, this process, does."""

    def __init__(self, *, is_forked: bool) -> None:
        main = _be_template if is_forked else None
        try:
            self._process = TemplateProcess(_template_command(), main)
        except OSError as error:
            sentence = f"The broker cannot start: {sys.executable}: {error.strerror}."
            raise BrokerFailed(sentence) from error

    def launch(self) -> Link:
        """Ask the template for a new process. Raises OSError if the template is gone."""
        return Link(self._process.connect(TIMEOUT_S), self)

    def last_words(self) -> str:
        return self._process.last_words(LAST_WORDS_MAX).decode(errors="replace")

    def end(self) -> None:
        """Stop the template, and wait until it and all its brokers have exited."""
        self._process.end(TIMEOUT_S)


def _be_template() -> None:
    from .template import main

    main()


class Link:
    """The test's end of a channel to one broker's process."""

    def __init__(self, socket: _socket.socket, template: _Template) -> None:
        self._socket = socket
        self._template = template
        self._timeout_s = TIMEOUT_S
        self._import_s = IMPORT_TIMEOUT_S
        self._apply_timeout()

    def stretch_timeout(self, factor: float, extra_s: float = 0.0) -> None:
        self._timeout_s = self._timeout_s * factor + extra_s
        self._apply_timeout()

    def send(self, message: Fields) -> None:
        """Send a message. Raises OSError if the other end is closed."""
        self._socket.sendall(encode(message))

    def receive(self) -> Fields | None:
        """Return the next message, or None once the process and its files are gone."""
        message: Fields | None = receive(self._socket)
        if self._import_s:
            self._import_s = 0.0
            self._apply_timeout()
        return message

    def is_readable(self) -> bool:
        """Return True if a message, or the end, has arrived."""
        try:
            self._socket.settimeout(0)
            try:
                self._socket.recv(1, _socket.MSG_PEEK)
            finally:
                self._apply_timeout()
        except OSError as error:
            return not isinstance(error, BlockingIOError)
        return True

    def finish(self) -> None:
        """Tell the broker that no more requests follow, so that it stops."""
        with suppress(OSError):  # it has gone already
            self._socket.shutdown(_socket.SHUT_WR)

    def close(self) -> None:
        self._socket.close()

    def last_words(self) -> str:
        return self._template.last_words()

    def _apply_timeout(self) -> None:
        self._socket.settimeout(self._timeout_s + self._import_s)


_LOCK = threading.Lock()
_templates: list[_Template] = []  # at most one


def _the_template(*, is_forked: bool = False) -> _Template:
    """Return the template, starting one if needed. Hold _LOCK. Raises BrokerFailed on failure."""
    if not _templates:
        _templates.append(_Template(is_forked=is_forked))
        atexit.register(end_all)
    return _templates[0]


def end_all() -> None:
    """End the template and its brokers, and wait until their files are gone."""
    atexit.unregister(end_all)
    while _templates:
        _templates.pop().end()
