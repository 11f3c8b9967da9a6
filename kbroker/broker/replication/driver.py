"""Runs a `Fetcher`: owns its connection, its timer and its task.

`_advance` takes the fetcher's steps until a Fetch is in flight. The server's poller calls `read`
for the response, which advances again. So an ordinary round needs no task switch.

A step that must wait, such as connecting or truncating, is returned as a `Wait`. The task runs it
and then advances. The poller watches the socket only while the task sleeps in `_leave_to_poller`,
so the two never act at the same time.
"""

from __future__ import annotations

import logging
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.broker.server.held_responses import TURN_S
from kbroker.client.connection import NODE_CLIENT_ID, node_versions
from kbroker.client.errors import ClientError
from kbroker.client.fetch_connection import FetchConnection
from kbroker.common.alarm import Alarm
from kbroker.common.jobs import keep_running
from kbroker.wire.api_keys import ApiKey

from .applier import Applier
from .fetcher import Fetcher, State
from .truncator import Truncator

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.server.readiness import Readiness

    from .applier import Wait
    from .surroundings import Surroundings

VERSIONS: Final[Mapping[int, tuple[int, int]]] = {
    ApiKey.FETCH: (15, 18),
    ApiKey.LIST_OFFSETS: (4, 11),
}

log = logging.getLogger("kbroker.replication")


class Driver:
    """Does the I/O of one fetcher."""

    def __init__(self, leader_id: int, around: Surroundings) -> None:
        self.fetcher = Fetcher(leader_id, around.config)
        self.truncator = Truncator(leader_id, around, self.fetcher.following.values)
        self._applier = Applier(self.fetcher, self.truncator, around)
        self._around = around
        self._readiness: Readiness  # once it runs
        self._connection: FetchConnection  # unless the fetcher is DISCONNECTED
        self._scope = trio.CancelScope()  # cancelled to give up the Fetch in flight
        self._alarm = Alarm(self._check_deadline)
        self._partition_added = trio.Event()
        self._is_polled = False
        self._to_task: trio.MemorySendChannel[Wait]  # while it is polled
        self._now_s = trio.lowlevel.current_clock().current_time
        self._log_once = LogOnce(trio.current_time)

    def add(self, partition: Partition) -> None:
        """Start fetching the partition."""
        self.fetcher.add(partition, self._now_s())
        self._alarm.set(self.fetcher.deadline_s)
        self._partition_added.set()

    # A round. Each step returns None if it is done, or else what the task must wait for.

    def read(self, now_s: float) -> None:
        """Continue the round when the poller finds the socket readable."""
        try:
            wait = self._receive() or self._advance()
        except Exception as error:
            wait = partial(_raise, error)  # the task handles all failures
        if wait is not None:
            self._stop_polling()
            self._to_task.send_nowait(wait)

    def _receive(self) -> Wait | None:
        try:
            response = self._connection.receive_fetch()
        except BlockingIOError:
            # The stream may hold its input back, and the poller would report it again and again.
            return self._connection.stream.wait_readable
        if response is not None:
            self.fetcher.receive(response)
        return None

    def _advance(self) -> Wait | None:
        """Take steps until a Fetch is in flight."""
        if self.fetcher.state is State.FETCHING:
            return None
        if self.fetcher.state is State.APPLYING:
            return self._apply_results() or self._applier.finish_round() or self._send_fetch()
        return self._send_fetch()

    def _apply_results(self) -> Wait | None:
        turn_end_s = self._now_s() + TURN_S
        while (found := self.fetcher.next_result()) is not None:
            following, result = found
            if wait := self._applier.apply(following, result, self._connection):
                return wait
            if self.fetcher.results and self._now_s() >= turn_end_s:
                return trio.lowlevel.checkpoint
        return None

    def _send_fetch(self) -> Wait | None:
        fetcher, throttle, now_s = self.fetcher, self._around.throttle, self._now_s()
        fetcher.resume(now_s)
        if fetcher.lagging and (excess_s := throttle.excess_s()):
            fetcher.throttle(throttle.covers, excess_s, now_s)
        if not fetcher.has_work:
            self._partition_added = trio.Event()
            return self._wait_for_work
        if fetcher.state is State.DISCONNECTED:
            return self._connect
        if not self._connection.is_open:  # a ListOffsets has failed
            return self._disconnect
        request = fetcher.next_request(self._around.own_epoch(), now_s)
        self._alarm.set(fetcher.deadline_s)
        return self._connection.send_fetch(request, now_s)

    def _check_deadline(self) -> None:
        if self._now_s() < self.fetcher.deadline_s:
            self._alarm.set(self.fetcher.deadline_s)
        else:
            self._stop_polling()  # a response that arrives now must not be applied
            self._scope.cancel()

    # The task

    async def run(self, readiness: Readiness) -> None:
        """Fetch until cancelled."""
        self._readiness = readiness
        async with trio.open_nursery() as nursery:
            self.truncator.start(nursery)
            nursery.start_soon(self._alarm.run)
            await keep_running(f"fetching from broker {self.fetcher.leader_id}", self._follow)

    async def _follow(self) -> None:
        if wait := self._applier.finish_round():  # an exception has interrupted one
            await wait()
        while True:
            try:
                await self._use_connection()
            except ClientError as error:
                if self._log_once.is_news(str(error)):
                    log.info("cannot fetch from broker %d: %s", self.fetcher.leader_id, error)
                await trio.sleep(self.fetcher.next_backoff_s())

    async def _use_connection(self) -> None:
        """Fetch until a request is interrupted. Raises ClientError if one fails or times out."""
        try:
            with trio.CancelScope() as self._scope:
                while not self._scope.cancel_called:
                    wait = self._advance() or await self._leave_to_poller()
                    await wait()
            self.fetcher.give_up(self._now_s())
        finally:
            await self._disconnect()

    async def _leave_to_poller(self) -> Wait:
        """Sleep while the poller runs the rounds, and return the first step that must wait."""
        # A new channel, so that no step of an abandoned connection is left in it.
        self._to_task, from_poller = trio.open_memory_channel["Wait"](1)
        self._readiness.add(self._connection.stream, self)
        self._is_polled = True
        try:
            return await from_poller.receive()
        finally:
            self._stop_polling()

    def _stop_polling(self) -> None:
        if self._is_polled:
            self._is_polled = False
            self._readiness.remove(self._connection.stream)

    async def _wait_for_work(self) -> None:
        with trio.move_on_at(self.fetcher.resume_at):
            await self._partition_added.wait()

    async def _connect(self) -> None:
        leader_id = self.fetcher.leader_id
        address = self._around.address_of(leader_id)
        if address is None:
            raise ClientError(f"Broker {leader_id} has no listener for other brokers.")
        known = node_versions(self._around.config.release)
        spoken = {key: (low, min(high, known[key][1])) for key, (low, high) in VERSIONS.items()}
        self._connection = await FetchConnection.open(
            *address,
            self._around.connect,
            spoken=spoken,
            timeout_s=self.fetcher.timeout_s,
            client_id=NODE_CLIENT_ID,
        )
        self.fetcher.connected()

    async def _disconnect(self) -> None:
        if self.fetcher.state is not State.DISCONNECTED:
            self.fetcher.disconnected()
            await self._connection.close()


async def _raise(error: Exception) -> None:
    raise error
