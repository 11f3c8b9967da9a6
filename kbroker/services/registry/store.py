"""Keeps the registry's state in step with the topic `_schemas`, as its only writer.

Before its first decision, and after a write whose outcome is unknown, the store appends a record
with its name and reads up to that record. So it has seen every id that was given, and an earlier
writer learns that it has been replaced. If the topic is deleted or truncated, the state is read
anew, and only the highest ids are kept: records in other topics may still have them. The
nodes keep those ids in a file too, for a registry that starts after the loss.
"""

import logging
import secrets
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.admin.topics import create_topic
from kbroker.client.errors import BrokerError, ClientError, check
from kbroker.client.record_json.forms import GivenRecord
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.operations.writing import write_records
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)

from . import SCHEMAS_TOPIC
from .budget import Budget, within
from .errors import Code, RegistryError
from .replaying import Replay
from .schema import compact_json
from .state import Record, State, check_readable, writer_record

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.seed import Nodes


TOPIC_CONFIGS: Final = {"cleanup.policy": "compact", "max.message.bytes": str(8 << 20)}
REPLICAS_MAX: Final = 3
TIMEOUT_S: Final = 30.0
PEEK_S: Final = 5.0
WATCH_S: Final = 2.0
DECISIONS_MAX: Final = 3
_TOPIC_RESOURCE: Final = 2

logger = logging.getLogger("kbroker.registry.store")


class Store:
    """Runs functions of the state in a worker thread, so that parsing does not stall a broker."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._name = secrets.token_hex(8)
        self._state_lock = trio.Lock()
        self._replay = Replay(State())
        self._source: tuple[int, bytes] | None = None  # hub.resets and the topic id
        self._loaded_at: int | None = None  # hub.resets
        self._is_certain = False  # no earlier write can still appear in the topic
        self._peeked: tuple[int, State] | None = None  # with hub.resets
        self._watched: object = None  # the nodes' metadata offsets when the topic was last intact
        self._topic_id: bytes | None = None  # as `_watch` last saw it
        self._write_lock = trio.Lock()

    async def read[T](self, look: Callable[[State], T]) -> T:
        """Call `look`. This needs no broker once the topic is loaded. Raises RegistryError."""
        await self._watch()
        if self._loaded_at != self._hub.resets:
            async with self._write_lock:
                await self._load()
        return await self._call(look)

    async def peek(self) -> State | None:
        """Return the state for use on the event loop, or None if the brokers do not respond.

        Unlike `read`, this neither creates the topic nor waits for a reset, which may be waiting
        for the caller.
        """
        await self._watch()
        resets = self._hub.resets
        if self._loaded_at == resets:
            self._peeked = None
            return self._replay.state
        if self._peeked is not None and self._peeked[0] == resets:
            return self._peeked[1]
        may_change = self._hub.lock.locked()  # a reset writes the seed's schemas last
        with trio.move_on_after(PEEK_S), suppress(ClientError, ControlError):
            async with self._hub.client() as cluster:
                state = await read_state(cluster)
            self._peeked = None if may_change else (resets, state)
            return state
        return None

    async def change[T](self, decide: Callable[[State], tuple[T, list[Record]]]) -> T:
        """Call `decide`, and store the records that it returns. Raises RegistryError."""
        async with self._write_lock:
            await self._watch()
            await self._load()
            for _ in range(DECISIONS_MAX):
                basis = self._replay, self._replay.position
                result, records = await self._call(decide)
                if not records:
                    return result
                await trio.to_thread.run_sync(check_readable, records)
                async with self._connected() as cluster:
                    await self._synchronize(cluster)
                    if basis == (self._replay, self._replay.position):
                        await self._append(cluster, records)
                        return result
        raise RegistryError(Code.STORE_FAILED, f"Another program keeps writing to {SCHEMAS_TOPIC}.")

    async def _call[T](self, function: Callable[[State], T]) -> T:
        async with self._state_lock:
            with within(Budget()):  # the thread inherits it
                return await trio.to_thread.run_sync(function, self._replay.state)

    async def _watch(self) -> None:
        """Unload the state if its log is gone. It stays if the brokers do not respond.

        A deletion and an election both change the metadata, so only then is the topic looked up.
        """
        if self._hub.is_read_only:
            return
        with trio.move_on_after(WATCH_S), suppress(ClientError, ControlError):
            running = await self._hub.running()
            offsets = {node.id: each["metadata_offset"] for node, each in running.items()}
            if (watched := (self._hub.resets, offsets)) == self._watched:
                return
            async with self._hub.client() as cluster:
                exists = await cluster.has_topic(SCHEMAS_TOPIC)
                topic = cluster.topics[SCHEMAS_TOPIC] if exists else None
                if (topic_id := None if topic is None else topic.topic_id) != self._topic_id:
                    self._topic_id, self._peeked = topic_id, None
                is_gone = self._source != (self._hub.resets, topic_id)
                if topic is not None and not is_gone and topic.partitions[0].leader in offsets:
                    is_gone = await self._replay.is_truncated(cluster)
            if is_gone and self._loaded_at is not None:
                self._loaded_at = None
            else:
                self._watched = watched

    async def _load(self) -> None:
        if self._loaded_at != self._hub.resets:
            async with self._connected() as cluster:
                if self._hub.is_read_only:
                    self._replay = Replay(await read_state(cluster))
                    self._loaded_at = self._hub.resets
                else:
                    await self._synchronize(cluster)

    @asynccontextmanager
    async def _connected(self) -> AsyncIterator[Cluster]:
        """Connect, and keep resets and restores out during the block."""
        try:
            with trio.fail_after(TIMEOUT_S):
                async with self._hub.lock, self._hub.client() as cluster:
                    yield cluster
        except (ClientError, ControlError) as error:
            raise RegistryError(
                Code.STORE_FAILED, f"Cannot use {SCHEMAS_TOPIC}: {error}"
            ) from error
        except trio.TooSlowError as error:
            message = f"The leader of {SCHEMAS_TOPIC} has not responded in {TIMEOUT_S:g} s."
            raise RegistryError(Code.TIMED_OUT, message) from error

    async def _synchronize(self, cluster: Cluster) -> None:
        await create_schemas_topic(cluster, self._hub.spread_metadata)
        source = self._hub.resets, (await cluster.topic(SCHEMAS_TOPIC)).topic_id
        if source != self._source or await self._replay.is_truncated(cluster):
            self._loaded_at, self._is_certain = None, False
            await cluster.retry(lambda: _check_topic(cluster))
            state = State((await cluster.refresh([SCHEMAS_TOPIC])).cluster_id)
            # A reset or a restore takes back the records that have the ids, too.
            if self._source is not None and self._source[0] == self._hub.resets:
                state.count_ids(self._replay.state.last_ids)
                logger.warning(
                    "%s was deleted or truncated. The registry serves what is left of it, and "
                    "does not give the ids of lost schemas again",
                    SCHEMAS_TOPIC,
                )
            self._source, self._replay = source, Replay(state, self._state_lock)
        await self._replay.catch_up(cluster)
        if self._loaded_at is not None:
            self._check_writer()
        if not self._is_certain:
            await self._append(cluster, [writer_record(self._name, self._replay.state.last_ids)])
        if records := self._replay.overwriting_records():
            await self._append(cluster, records)
        self._loaded_at = self._hub.resets

    async def _append(self, cluster: Cluster, records: list[Record]) -> None:
        given = [stored_form(each, self._name) for each in records]
        self._is_certain = False
        await write_records(cluster, SCHEMAS_TOPIC, given)
        await self._replay.catch_up(cluster)
        self._check_writer()
        await share_ids(self._hub, self._replay.state)
        self._is_certain = True

    def _check_writer(self) -> None:
        if self._replay.state.writer != self._name:
            message = (
                f"Another registry has taken over {SCHEMAS_TOPIC}. Use it, or restart this one."
            )
            raise RegistryError(Code.STORE_FAILED, message)


async def create_schemas_topic(
    cluster: Cluster, spread_metadata: Callable[[], Awaitable[None]]
) -> None:
    """Create the topic unless it exists. Raises ClientError or ControlError."""
    brokers = len((await cluster.refresh([SCHEMAS_TOPIC])).brokers)
    if SCHEMAS_TOPIC in cluster.topics:
        return
    try:
        await create_topic(cluster, SCHEMAS_TOPIC, 1, min(brokers, REPLICAS_MAX), TOPIC_CONFIGS)
    except BrokerError as error:
        if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
            raise
    await spread_metadata()


async def read_state(cluster: Cluster) -> State:
    """Replay the topic, if it exists, without becoming its writer. Raises ClientError."""
    state = State()
    if await cluster.has_topic(SCHEMAS_TOPIC):
        await Replay(state).catch_up(cluster)
    return state


async def share_ids(hub: Nodes, state: State) -> None:
    """Give the state and the running nodes' files the highest ids that any of them has.

    A node that fails only causes a warning if the topic or another node has the ids. Otherwise this
    raises ControlError, since the next id may be one that records already have.
    """
    nodes, failures = [*await hub.running()], []
    for node in nodes:
        try:
            state.count_ids(await node.ask(Calls.keep_schema_ids, last_ids=dict(state.last_ids)))
        except ControlError as error:
            logger.warning("Node %d cannot keep the highest schema ids: %s", node.id, error)
            failures.append(error)
    if failures and len(failures) == len(nodes) and not any(state.last_ids.values()):
        raise ControlError(f"No schema id is known to be unused. {failures[0]}") from failures[0]


def stored_form(record: Record, writer: str | None = None) -> GivenRecord:
    """Convert a record for the topic. One without a writer counts whoever is the writer."""
    key, value = record
    content = None if value is None else compact_json(value).encode()
    headers: list[tuple[str, bytes | None]] = [("writer", writer.encode())] if writer else []
    return GivenRecord(compact_json(key).encode(), content, headers, None, 0)


async def _check_topic(cluster: Cluster) -> None:
    """Raise ClientError if somebody else created the topic so that it would lose schemas."""
    resource = DescribeConfigsResource(
        resource_type=_TOPIC_RESOURCE,
        resource_name=SCHEMAS_TOPIC,
        configuration_keys=["cleanup.policy"],
    )
    request = DescribeConfigsRequest(resources=[resource])
    (result,) = (await cluster.ask_any(request, DescribeConfigsResponse)).results
    check(result.error_code, "its configuration is unavailable")
    if (
        result.configs[0].value != "compact"
        or len((await cluster.topic(SCHEMAS_TOPIC)).partitions) != 1
    ):
        raise ClientError("it must have one partition and cleanup.policy=compact.")
