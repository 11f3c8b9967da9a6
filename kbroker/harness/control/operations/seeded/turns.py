"""Lets nodes that are started one by one take turns with a seed, and share its notes.

Each record of SEED_TOPIC has a version, the node whose turn it is, and the notes. Of the records of
one version only the first counts, so of two nodes that take the turn at once, one learns that it
has lost. The node whose turn it is writes a record every RENEW_S. The others take over after
SILENCE_S without one, and by then it has given up.

The only broker of a cluster takes a turn too, since others may be about to join. If none has joined
by the end, it deletes the topic. One that joins later finds the seed's records in their topics.
"""

import json
import logging
import os
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.admin.topics import create_topic, delete_records, delete_topic
from kbroker.client.errors import BrokerError, ClientError, is_retriable
from kbroker.client.record_json.forms import GivenRecord
from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.controller.topic_names import SEED_TOPIC
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.operations.writing import write_records
from kbroker.harness.control.polling import SETTLE_S, wait_until
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.calls import SeedNotes
    from kbroker.harness.control.hub import Hub

_PARTITION: Final = (SEED_TOPIC, 0)
_CONFIGS: Final = {
    "cleanup.policy": "delete",
    "retention.ms": "-1",
    "retention.bytes": "-1",
    "max.message.bytes": str(32 << 20),
}
REPLICAS_MAX: Final = 3
RENEW_S: Final = 2.0
TURN_S: Final = 20.0  # from the last renewal
SILENCE_S: Final = 30.0
POLL_S: Final = 0.1
BROKERS_WAIT_S: Final = 120.0

logger = logging.getLogger("kbroker.seed")


class _State(NamedTuple):
    version: int
    node: int | None  # whose turn it is
    writer: str  # random for each start
    metadata_offset: int  # that the writer had reached
    notes: SeedNotes


class Turn:
    """One start's view of SEED_TOPIC. Its methods raise ControlError or ClientError."""

    def __init__(self, hub: Hub, cluster: Cluster) -> None:
        self._hub = hub
        self._cluster = cluster
        (self._node_id,) = hub.nodes
        self._writer = os.urandom(8).hex()
        self._reader = Reader(cluster, {_PARTITION: 0}, Isolation.READ_UNCOMMITTED, BEGINNING)
        self._state = _State(0, None, "", 0, {})
        self._offset = 0  # of the state's record
        self._lock = trio.Lock()
        self.scope = trio.CancelScope()  # its deadline is the end of the turn

    @property
    def notes(self) -> SeedNotes:
        return self._state.notes

    async def take(self) -> None:
        """Wait until it is this node's turn, and until it knows the topics of the last turn."""
        version, changed_s, awaited = -1, 0.0, None
        while True:
            await self._catch_up()
            state = self._state
            if state.version != version:
                version, changed_s = state.version, trio.current_time()
            is_silent = trio.current_time() - changed_s >= SILENCE_S
            # A turn of this node is that of an earlier start.
            if state.node in (None, self._node_id) or is_silent:
                await self._reach(state.metadata_offset)
                if await self._append(self._node_id, state.notes):
                    return
            elif awaited != state.node:
                logger.info("waiting for node %d, which loads its seed", awaited := state.node)
            await trio.sleep(POLL_S)

    async def store(self, notes: SeedNotes | None = None) -> None:
        """Store new notes, or else the same again, and so extend the turn."""
        async with self._lock:
            if not await self._append(self._node_id, self.notes if notes is None else notes):
                raise self.lost()

    async def keep(self) -> None:
        """Extend the turn until cancelled."""
        while True:
            await trio.sleep(RENEW_S)
            await self.store()

    async def end(self, keeping: trio.CancelScope) -> None:
        """Let the next node go on, and delete the records that no node needs."""
        async with self._lock:
            keeping.cancel()
        await self._append(None, self.notes)
        await delete_records(self._cluster, {_PARTITION: self._offset})  # or the next turn does
        if await self._hub.nodes[self._node_id].ask(Calls.is_only_broker):
            try:
                await delete_topic(self._cluster, SEED_TOPIC)
            except BrokerError as error:  # as with delete.topic.enable=false
                logger.info("%s", error)

    def lost(self) -> ControlError:
        return ControlError(
            f"This node could not write to topic {SEED_TOPIC} in time, so another node may have "
            "taken over the seed. Start it again."
        )

    async def _append(self, node: int | None, notes: SeedNotes) -> bool:
        """Write the next state. Return False if another node has been faster."""
        began_s, offset = trio.current_time(), await self._metadata_offset()
        state = _State(self._state.version + 1, node, self._writer, offset, notes)
        value = json.dumps(state._asdict()).encode()
        await write_records(self._cluster, SEED_TOPIC, [GivenRecord(None, value, [], None, 0)])
        await self._catch_up()
        if is_own := self._state.writer == self._writer:
            self.scope.deadline = began_s + TURN_S
        return is_own

    async def _catch_up(self) -> None:
        (end,) = (await offsets_for(self._cluster, {_PARTITION: END})).values()

        async def missing() -> str | None:
            for record in [each for batch in await self._reader.read(0) for each in batch]:
                try:
                    state = _State(**json.loads(record.value or b""))
                except (TypeError, ValueError) as error:
                    raise ControlError(
                        f"Topic {SEED_TOPIC} has a record of another program. Delete the topic."
                    ) from error
                if state.version > self._state.version:
                    self._state, self._offset = state, record.offset
            is_behind = self._reader.positions[_PARTITION] < end
            return f"topic {SEED_TOPIC} is not read to its end" if is_behind else None

        if self._reader.positions[_PARTITION] < end:
            await wait_until(missing, SETTLE_S)

    async def _metadata_offset(self) -> int:
        (status,) = (await self._hub.running()).values()
        return status["metadata_offset"]

    async def _reach(self, metadata_offset: int) -> None:
        async def missing() -> str | None:
            is_behind = await self._metadata_offset() < metadata_offset
            return "this node lacks the latest metadata" if is_behind else None

        await wait_until(missing, SETTLE_S)


@asynccontextmanager
async def taking_turn(hub: Hub) -> AsyncIterator[Turn]:
    """Keep other nodes from seeding during the block. Raises ControlError or ClientError."""
    async with hub.client() as cluster:
        await _create_topic(cluster)
        turn = Turn(hub, cluster)
        await turn.take()
        keeping = trio.CancelScope()

        async def keep() -> None:
            with keeping:
                await turn.keep()

        async with plain_nursery() as nursery:
            nursery.start_soon(keep)
            try:
                with turn.scope:
                    yield turn
            except (ControlError, ClientError) as error:
                # After a timeout, records may still be on their way, so the others must wait.
                if not (isinstance(error, ClientError) and is_retriable(error)):
                    with suppress(ClientError):  # the first error is the one to report
                        await turn.end(keeping)
                raise
            if turn.scope.cancelled_caught:
                raise turn.lost()
            await turn.end(keeping)


async def _create_topic(cluster: Cluster) -> None:
    """Create SEED_TOPIC, once there are enough brokers for the seed's own topics."""

    async def missing() -> str | None:
        await cluster.refresh([SEED_TOPIC])
        if SEED_TOPIC in cluster.topics:
            return None
        try:
            usual = await create_topic(cluster, SEED_TOPIC, 1, None, _CONFIGS, validate_only=True)
            replicas = max(usual.replication_factor, min(len(cluster.node_ids), REPLICAS_MAX))
            await create_topic(cluster, SEED_TOPIC, 1, replicas, _CONFIGS)
        except BrokerError as error:
            if error.code not in (
                ErrorCode.TOPIC_ALREADY_EXISTS,
                ErrorCode.INVALID_REPLICATION_FACTOR,
            ):
                raise
            return f"the seed's topics cannot be created yet. {str(error).rstrip('.')}"
        return f"this node does not know topic {SEED_TOPIC}"

    await wait_until(missing, BROKERS_WAIT_S)
    await cluster.topic(SEED_TOPIC)
