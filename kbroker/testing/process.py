"""A broker in a process of its own, as seen from the test's process."""

import logging
import os
import threading
from contextlib import closing, suppress
from typing import TYPE_CHECKING, NamedTuple

from kbroker.common.temporary import temporary_root
from kbroker.harness.control.messages import HubAddress
from kbroker.system.processes import HAS_FORKS_AND_SIGNALS, SIGCONT, SIGKILL, SIGSTOP, send_signal

from .kafka import START_TIMEOUT_S, STOP_TIMEOUT_S, BrokerFailed, Started
from .launcher import IMPORT_TIMEOUT_S, gone, launch, working_directory

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.harness.control.messages import Fields

    from .kafka import NodePlace
    from .launcher import Link

_REGISTRATION_TIMEOUT = "initial.broker.registration.timeout.ms"
_is_absolute = os.path.isabs  # captured before tests can patch it
_plain = str.__str__  # a message cannot hold a subclass, such as a StrEnum
_live: list[BrokerProcess] = []


def pass_on_logs(hub: HubAddress | None = None) -> None:
    """Forward the pending log records of a hub's brokers, or of all, to this process's loggers."""
    for each in list(_live):
        if hub in (None, each.hub):
            each.pass_on_log()


class Surroundings(NamedTuple):
    """The state of the test's process that its brokers share."""

    environment: dict[str, str]
    directory: str | None
    log_level: int

    @property
    def temporary_root(self) -> str:
        root = temporary_root(self.environment)
        return root if _is_absolute(root) or not root else f"{self.directory or ''}/{root}"


def surroundings() -> Surroundings:
    level = int(logging.getLogger("kbroker").getEffectiveLevel())
    return Surroundings(dict(os.environ), working_directory(), level)


class Processes:
    """Creates the processes of one broker or cluster."""

    def __init__(self, where: Surroundings | None = None, *, patience: float = 1.0) -> None:
        """Without `where`, each process gets the surroundings that this one has at its start.

        `patience` multiplies the times within which a broker must start, respond and stop.
        """
        self.patience = patience
        self._where = where
        self._created: list[BrokerProcess | KeptDirectory] = []  # with `where`, for `adopt`
        self.is_exit_awaited = True
        self.is_log_wanted = True

    def directory(self) -> KeptDirectory:
        directory = KeptDirectory(self, self._where or surroundings())
        if self._where is not None:
            self._created.append(directory)
        return directory

    def broker(
        self,
        topics: Sequence[str],
        settings: Mapping[str, str],
        place: NodePlace | None = None,
        *,
        has_registry: bool = False,
    ) -> BrokerProcess:
        """Return a broker that has not begun. `place` is for a node of a cluster."""
        broker = BrokerProcess(
            self, self._where or surroundings(), topics, settings, place, has_registry
        )
        if self._where is not None:
            self._created.append(broker)
        return broker

    def adopt(self, where: Surroundings | None) -> None:
        """Hand the started processes to their test. Raises BrokerFailed if one has failed."""
        self._where = where
        now = where or surroundings()
        while self._created:
            self._created.pop().adopt(now)

    def let_go(self) -> None:
        """From now on, wait only for a broker's last message, and not for its exit."""
        self.is_exit_awaited = False


class KeptDirectory:
    """A cluster's data directory, which a helper process removes however the test exits."""

    def __init__(self, processes: Processes, where: Surroundings) -> None:
        self._processes = processes
        self._owner = os.getpid()
        self._link = launch()
        answer = None
        try:
            self._link.send(where._asdict() | {"root": where.temporary_root, "is_to_keep": True})
            answer = self._link.receive()
        except TimeoutError:
            raise BrokerFailed("The cluster's process does not respond.") from None
        except OSError:  # it has gone
            pass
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

    def adopt(self, where: Surroundings) -> None:
        """Give the cluster's hub other surroundings. Raises BrokerFailed if it has gone."""
        with suppress(OSError):
            self._link.send(where._asdict())
            if self._link.receive() == {}:
                return
        raise gone(self._link.last_words())

    def remove(self) -> None:
        """Remove the directory once no node uses it."""
        if self._owner == os.getpid():
            self._link.finish()
            if self._processes.is_exit_awaited:
                with suppress(OSError):
                    self._link.receive()
            self._link.close()


class BrokerProcess:
    """A broker process. Only the process that started it can stop it, not its forks."""

    def __init__(
        self,
        processes: Processes,
        where: Surroundings,
        topics: Sequence[str],
        settings: Mapping[str, str],
        place: NodePlace | None,
        has_registry: bool,
    ) -> None:
        self._processes = processes
        # A node waits for a majority, and without forks its peers may still be importing.
        self._peers_s = 0.0 if place is None or HAS_FORKS_AND_SIGNALS else IMPORT_TIMEOUT_S
        start_timeout_s = START_TIMEOUT_S * processes.patience + self._peers_s
        if start_timeout_s > START_TIMEOUT_S:  # with Kafka's default, the node would give up sooner
            settings = {_REGISTRATION_TIMEOUT: f"{start_timeout_s * 1000:.0f}", **settings}
        self._request = {
            **where._asdict(),
            "root": where.temporary_root if place is None else place.directory,
            "topics": list(map(_plain, topics)),
            "settings": {_plain(key): _plain(value) for key, value in settings.items()},
            "place": None if place is None else place._asdict() | {"hub": tuple(place.hub)},
            "has_registry": has_registry,
            "start_timeout_s": start_timeout_s,
            "stop_timeout_s": STOP_TIMEOUT_S * processes.patience,
        }
        self._owner = os.getpid()
        self._pid = 0
        self.hub: HubAddress | None = None
        self._is_paused = False
        self._lock = threading.Lock()
        self._end: Fields | None = None  # the process's final message
        self._link: Link

    def begin(self) -> None:
        self._link = launch()
        try:
            self._link.stretch_timeout(self._processes.patience, self._peers_s)
            self._ask(self._request)
        except BaseException:
            self._link.close()  # the process sees it and ends
            raise

    def wait(self) -> Started:
        """Wait until the broker serves clients."""
        try:
            self._await_pid()
            answer = self._receive() if self._end is None else self._end
        except BrokerFailed:  # it does not respond, so `kill` would wait as long again
            self._link.close()
            raise
        except BaseException:
            self.kill()  # a node that waits for its peers would not notice a closed link
            raise
        if self._end is not None:
            self._finish()
        _live.append(self)
        host, port = answer["address"]
        self.hub = HubAddress(*answer["hub"])
        return Started(host, port, self.hub)

    def adopt(self, where: Surroundings) -> None:
        """Give the running broker other surroundings. Raises BrokerFailed if it has failed."""
        with self._lock:
            self._ask(where._asdict())
            self._receive()
        if self._end is not None:
            self.stop()
            raise BrokerFailed("The broker was stopped by a signal.")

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
        with self._lock, suppress(BrokerFailed), closing(self._link):
            self._await_pid()
            while self._end is None and self._link.is_readable():
                self._receive()
            if self._end is None:  # else the pid may have been reused
                with suppress(ProcessLookupError):  # it has already exited
                    send_signal(self._pid, SIGKILL)
            if self._processes.is_exit_awaited:
                while self._end is None:
                    self._receive()
                self._finish()

    def pause(self) -> None:
        if self in _live:
            _live.remove(self)  # it cannot respond while paused
            self._is_paused = True
            send_signal(self._pid, SIGSTOP)

    def resume(self) -> None:
        if self._is_paused:
            self._is_paused = False
            send_signal(self._pid, SIGCONT)
            _live.append(self)

    def end(self) -> None:
        """Kill the broker. Raises BrokerFailed if it had already failed."""
        if self in _live:
            self.pass_on_log()
            if self._end is not None:
                self.stop()
                return
        self.kill()

    def _await_pid(self) -> None:
        if not self._pid and self._end is None:
            self._pid = self._receive().get("pid", 0)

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
        for each in message["log"] if self._processes.is_log_wanted else ():
            record = logging.makeLogRecord(each)
            logger = logging.getLogger(record.name)
            if logger.isEnabledFor(record.levelno):
                logger.handle(record)
        if "failed" in message:
            self._end = message
        return message

    def _finish(self) -> None:
        """Wait for the process to exit after its final message, unless it was let go.

        Raises BrokerFailed if it failed.
        """
        assert self._end is not None
        try:
            while self._processes.is_exit_awaited and self._link.receive() is not None:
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
