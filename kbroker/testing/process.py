"""A broker in a process of its own, as seen from the test's process."""

from __future__ import annotations

import logging
import os
import signal
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.control.messages import HubAddress

from .kafka import START_TIMEOUT_S, STOP_TIMEOUT_S, BrokerFailed, Started
from .launcher import gone, launch, working_directory

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.control.messages import Fields

    from .kafka import NodePlace
    from .launcher import Link

_kill = os.kill  # captured before tests can patch it
_plain = str.__str__  # a message cannot hold a subclass, such as a StrEnum
_live: list[BrokerProcess] = []


def pass_on_logs() -> None:
    """Forward the brokers' pending log records to this process's loggers."""
    for each in list(_live):
        each.pass_on_log()


def _where(temporary: str | None = None) -> Fields:
    """Return the test's environment and working directory, optionally overriding TMPDIR."""
    environment = dict(os.environ) | ({} if temporary is None else {"TMPDIR": temporary})
    return {"environment": environment, "directory": working_directory()}


class KeptDirectory:
    """A cluster's data directory, which a helper process removes however the test exits."""

    def __init__(self) -> None:
        self._owner = os.getpid()
        self._link = launch()
        answer = None
        try:
            with suppress(OSError):
                self._link.send({**_where(), "is_to_keep": True})
                answer = self._link.receive()
        finally:
            if answer is None or "failed" in answer:
                self._link.close()
        if answer is None:
            raise gone(self._link.last_words())
        if "failed" in answer:
            raise BrokerFailed(answer["failed"])
        self.path: str = answer["path"]
        self.cluster_id: str = answer["cluster_id"]
        self.hub = HubAddress(*answer["hub"])

    def remove(self) -> None:
        """Remove the directory once no node uses it."""
        if self._owner == os.getpid():
            self._link.finish()
            with suppress(OSError):
                self._link.receive()
            self._link.close()


class BrokerProcess:
    """A broker process. Only the process that started it can stop it, not its forks."""

    def __init__(
        self,
        topics: Sequence[str],
        settings: Mapping[str, str],
        place: NodePlace | None = None,
        seed: str | None = None,
    ) -> None:
        """`place` is for a node of a cluster, and the path of a `seed` for a single broker."""
        self._request = {
            **_where(None if place is None else place.directory),
            "topics": list(map(_plain, topics)),
            "settings": {_plain(key): _plain(value) for key, value in settings.items()},
            "seed": seed,
            "place": None if place is None else place._asdict() | {"hub": tuple(place.hub)},
            "start_timeout_s": START_TIMEOUT_S,
            "stop_timeout_s": STOP_TIMEOUT_S,
            "log_level": logging.getLogger("kbroker").getEffectiveLevel(),
        }
        self._owner = os.getpid()
        self._pid = 0
        self._is_paused = False
        self._lock = threading.Lock()
        self._end: Fields | None = None  # the process's final message
        self._link: Link

    def begin(self) -> None:
        self._link = launch()
        try:
            self._ask(self._request)
            self._pid = self._receive().get("pid", 0)
        except BaseException:
            self._link.close()  # the process sees it and ends
            raise

    def wait(self) -> Started:
        """Wait until the broker serves clients."""
        try:
            answer = self._receive() if self._end is None else self._end
        except BaseException:
            self._link.close()
            raise
        if self._end is not None:
            self._finish()
        _live.append(self)
        host, port = answer["address"]
        return Started(host, port, HubAddress(*answer["hub"]))

    def pass_on_log(self) -> None:
        with self._lock:
            if self._end is None and self._owner == os.getpid():
                self._ask({})
                self._receive()

    def stop(self) -> None:
        if self._owner != os.getpid():
            return
        _live.remove(self)
        with self._lock:
            try:
                self._link.finish()
                if self._end is None:
                    self._receive()
            except BrokerFailed:
                self._link.close()
                raise
            self._finish()

    def kill(self) -> None:
        """Kill the process with SIGKILL."""
        if self._owner != os.getpid():
            return
        if self in _live:
            _live.remove(self)
        with self._lock, suppress(BrokerFailed):
            if self._end is None:  # else the pid may have been reused
                with suppress(ProcessLookupError):  # it has already exited
                    _kill(self._pid, signal.SIGKILL)
            while self._end is None:
                self._receive()
            self._finish()

    def pause(self) -> None:
        if self in _live:
            _live.remove(self)  # it cannot respond while paused
            self._is_paused = True
            _kill(self._pid, signal.SIGSTOP)

    def resume(self) -> None:
        if self._is_paused:
            self._is_paused = False
            _kill(self._pid, signal.SIGCONT)
            _live.append(self)

    def end(self) -> None:
        """Kill the broker. Raises BrokerFailed if it had already failed."""
        if self in _live:
            self.pass_on_log()
            if self._end is not None:
                self.stop()
                return
        self.kill()

    def _ask(self, message: Fields) -> None:
        with suppress(OSError):  # it has exited, but its final message can still be read
            self._link.send(message)

    def _receive(self) -> Fields:
        """Return the next message, and emit its log records. Raises BrokerFailed on timeout."""
        try:
            message = self._link.receive()
        except TimeoutError:
            raise BrokerFailed("The broker's process does not respond.") from None
        except OSError:
            message = None
        if message is None:
            message = {"failed": None, "log": [], "is_gone": True}
        for each in message["log"]:
            record = logging.makeLogRecord(each)
            logger = logging.getLogger(record.name)
            if logger.isEnabledFor(record.levelno):
                logger.handle(record)
        if "failed" in message:
            self._end = message
        return message

    def _finish(self) -> None:
        """Wait for the process to exit after its final message.

        Raises BrokerFailed if it failed.
        """
        assert self._end is not None
        try:
            while self._link.receive() is not None:
                pass
        except TimeoutError:
            raise BrokerFailed("The broker's process does not exit.") from None
        except OSError:  # it was killed
            pass
        finally:
            self._link.close()
        if "is_gone" in self._end:
            raise gone(self._link.last_words())
        if self._end["failed"] is not None:
            error = BrokerFailed(self._end["failed"])
            if self._end["trace"]:
                error.add_note(self._end["trace"])
            raise error
