"""Notices a broker that has stopped answering, so that the run ends and says why."""

import ssl
import threading
import time
from typing import TYPE_CHECKING

from kbroker.compat.leftovers import FAILURES, ONE_LISTING, Asker
from kbroker.compat.login import LoginFailed
from kbroker.compat.raw import ConnectionClosed
from kbroker.security.authentication.errors import TlsError
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

if TYPE_CHECKING:
    from kbroker.compat.brokers import Broker

INTERVAL_S = 0.5
# A broker that refuses or closes connections this often in a row is gone.
FAILURES_MAX = 4
PAUSE_S = 2.0  # a probe that is this late shows that the broker or this machine has paused


def describe_failure(error: BaseException) -> str:
    """Return what a broker does, for a sentence whose subject is the broker."""
    if isinstance(error, LoginFailed):
        return f"refuses the login: {error}"
    if isinstance(error, TimeoutError):
        return "does not respond"
    if isinstance(error, ConnectionRefusedError):
        return "refuses connections"
    if isinstance(error, ConnectionClosed | ConnectionResetError):
        return "closes connections without a response"
    if isinstance(error, ssl.SSLError | TlsError):
        return f"fails the TLS handshake: {getattr(error, 'reason', None) or error}"
    if isinstance(error, OSError):
        return f"cannot be reached: {error.strerror or error}"
    return f"sends responses that cannot be used: {error}"


def probe(broker: Broker) -> MetadataResponse:
    """Ask for ApiVersions and Metadata on a new connection. Raises one of FAILURES."""
    with Asker(broker.host, broker.port, broker.connector) as asker:
        response: MetadataResponse = asker.newest(MetadataRequest(topics=[]), ONE_LISTING)
    return response


class Watch:
    """Probes a broker at intervals."""

    def __init__(self, broker: Broker) -> None:
        self._broker = broker
        self._stopped = threading.Event()
        self._hurried = threading.Event()
        self.well_at = time.monotonic()  # when the last probe that succeeded began
        self.paused = threading.Lock()  # no probe is sent while a caller holds this
        self.failure: str | None = None
        self.has_stalled = False  # whether that failure is one that no probe shows
        self._pauses: list[tuple[float, float]] = []  # the start and end of each

    def __enter__(self) -> Watch:
        threading.Thread(target=self._run, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()

    def settle(self) -> None:
        """Wait until a probe that begins after now has succeeded, or the broker has failed."""
        now = time.monotonic()
        self._hurried.set()
        while self.well_at < now and not self.failure:
            time.sleep(0.01)

    def longest_pause(self, start: float, end: float) -> float:
        """Return the seconds of the longest pause that overlaps a period, or 0."""
        return max((b - a for a, b in self._pauses if a <= end and b >= start), default=0)

    def _run(self) -> None:
        failures = 0
        while not self._stopped.is_set():
            due = time.monotonic() + INTERVAL_S
            self._hurried.wait(INTERVAL_S)
            self._hurried.clear()
            if self._stopped.is_set():
                return
            began = time.monotonic()
            try:
                with self.paused:
                    due += time.monotonic() - began  # a restart is no pause of the broker
                    probe(self._broker)
            except FAILURES as error:
                failures += 1
                if failures == FAILURES_MAX or isinstance(error, TimeoutError):
                    self.failure = self.failure or describe_failure(error)
                    return
            else:
                if self.failure:
                    return
                if (now := time.monotonic()) - due > PAUSE_S:
                    self._pauses.append((due - INTERVAL_S, now))
                failures, self.well_at = 0, began
