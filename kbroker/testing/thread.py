"""A broker in the test's own process: a thread with an event loop of its own."""

import random
import tempfile
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

import trio

from kbroker.common.inputs import UserError
from kbroker.common.temporary import TemporaryDirectory
from kbroker.harness.control.hosting import HubPort
from kbroker.local.late_imports import import_ahead
from kbroker.wire.uuids import random_uuid, uuid_text

from .kafka import START_TIMEOUT_S, STOP_TIMEOUT_S, BrokerFailed, Started, cannot_start, has_failed
from .serving import run_hub, serving
from .settings import settings_of

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .kafka import NodePlace


class BrokerThread:
    """The thread and the broker in it."""

    def __init__(
        self,
        topics: Sequence[str],
        settings: Mapping[str, str],
        place: NodePlace | None = None,
    ) -> None:
        """`place` is for a node of a cluster."""
        try:
            self._settings = settings_of(topics, settings, place)
        except UserError as error:
            raise BrokerFailed(cannot_start(error)) from error
        import_ahead()  # the test may later use up descriptors or replace the file system
        self._place = place
        self._is_up = threading.Event()
        self._started: Started | None = None
        self._error: BaseException | None = None
        self._stop: trio.Event | None = None
        self._scope = trio.CancelScope()
        self._is_killed = False
        self._may_run = threading.Event()
        self._may_run.set()
        self._token: trio.lowlevel.TrioToken | None = None
        # A daemon: an interpreter that ends in the middle of a test must not wait for it.
        self._thread = threading.Thread(target=self._run, name="kbroker", daemon=True)

    def begin(self) -> None:
        self._thread.start()

    def wait(self) -> Started:
        """Wait until the broker serves clients."""
        try:
            is_up = self._is_up.wait(START_TIMEOUT_S)
        except BaseException:
            self.kill()
            raise
        if not is_up:
            raise BrokerFailed(f"The broker did not start within {START_TIMEOUT_S:.0f} s.")
        if self._started is None:
            self._thread.join(STOP_TIMEOUT_S)
            raise BrokerFailed(cannot_start(self._error)) from self._error
        return self._started

    def stop(self) -> None:
        assert self._token is not None
        assert self._stop is not None
        with suppress(trio.RunFinishedError):  # it has failed already: the error below says why
            self._token.run_sync_soon(self._stop.set)
        self._thread.join(STOP_TIMEOUT_S)
        if self._thread.is_alive():
            raise BrokerFailed(f"The broker did not stop within {STOP_TIMEOUT_S:.0f} s.")
        if self._error is not None:
            raise BrokerFailed(has_failed(self._error)) from self._error

    def kill(self) -> None:
        """Approximate a kill: cancel the broker without notifying the other nodes."""
        self._is_killed = True
        self.resume()
        if self._token is not None:
            with suppress(trio.RunFinishedError):
                self._token.run_sync_soon(self._scope.cancel)
        self._thread.join(STOP_TIMEOUT_S)

    def pause(self) -> None:
        """Block the broker's event loop."""
        assert self._token is not None
        self._may_run.clear()
        self._token.run_sync_soon(self._may_run.wait)

    def resume(self) -> None:
        self._may_run.set()

    def end(self) -> None:
        """Kill the broker. Raises BrokerFailed if it had failed."""
        self.kill()
        if self._error is not None:
            raise BrokerFailed(has_failed(self._error)) from self._error

    def _run(self) -> None:
        try:
            trio.run(self._serve)
        except BaseException as error:  # re-raised by start or stop
            self._error = error
        finally:
            self._is_up.set()

    async def _serve(self) -> None:
        self._token = trio.lowlevel.current_trio_token()
        self._stop = trio.Event()
        if self._is_killed:  # before there was a token to cancel it with
            return
        with self._scope:
            async with serving(self._settings, self._place) as self._started:
                self._is_up.set()
                await self._stop.wait()


class OwnDirectory:
    """Where the nodes of a cluster in this process have their data, and their hub."""

    def __init__(self) -> None:
        self._directory = TemporaryDirectory(tempfile.gettempdir())
        self.path = self._directory.path
        self.cluster_id = uuid_text(random_uuid(random.SystemRandom()))
        port = HubPort()
        self.hub = port.address
        self._ended = threading.Event()
        self._thread = threading.Thread(
            target=run_hub, args=(port, self._ended.wait), name="kbroker", daemon=True
        )
        self._thread.start()

    def remove(self) -> None:
        self._ended.set()
        self._thread.join(STOP_TIMEOUT_S)
        self._directory.remove()
