"""The brokers behind a bootstrap address: connections by node, leaders, coordinators, retries."""

from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING

import trio

from kbroker.common.network.transport import open_stream
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import (
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
)

from .connection import CLIENT_ID, Connection
from .errors import (
    BrokerError,
    ClientError,
    Disconnected,
    check,
    is_loading,
    is_retriable,
)

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence

    from kbroker.wire.message import Message

    from .connection import Connect

TopicPartition = tuple[str, int]

# 12 s in total: a dead broker stays leader until its session expires, after 9 s by default.
ATTEMPTS_MAX = 16
BACKOFF_S = 0.1
BACKOFF_MAX_S = 1.0
PATIENCE_S = 60.0  # as long as Apache Kafka's administration client (default.api.timeout.ms)
GROUP_COORDINATOR, TRANSACTION_COORDINATOR = 0, 1


@dataclass(slots=True)
class Partition:
    """A partition as clients see it; leader -1 while there is none."""

    index: int
    leader: int
    leader_epoch: int
    replicas: list[int]
    isr: list[int]
    offline: list[int] = field(default_factory=list)


@dataclass(slots=True)
class Topic:
    """A topic, its partitions in order."""

    name: str
    topic_id: bytes
    is_internal: bool
    partitions: list[Partition] = field(default_factory=list)


class Cluster:
    """A client's view of a cluster, created by `connect`.

    Tasks may share it: requests to one broker are serialized.
    """

    def __init__(
        self, bootstrap: Sequence[tuple[str, int]], connect: Connect, client_id: str = CLIENT_ID
    ) -> None:
        self._client_id = client_id
        self._bootstrap = bootstrap
        self._connect = connect
        self._addresses: dict[int, tuple[str, int]] = {}
        self._connections: dict[tuple[str, int], Connection] = {}
        self._opening: dict[tuple[str, int], trio.Lock] = {}
        self._coordinators: dict[tuple[int, str], int] = {}
        self._failed_at: dict[tuple[str, int], float] = {}  # time of the last failure
        self._asked_last: tuple[str, int] | None = None  # by `ask_any`
        self.topics: dict[str, Topic] = {}  # as of the last refresh
        self._names: set[str] = set()  # topics looked up, existing or not
        self.controller_id = -1

    # --- requests

    async def ask_any[ResponseT: Message](
        self, request: Message, response_class: type[ResponseT]
    ) -> ResponseT:
        """Send a request to any broker that responds.

        Known brokers come before bootstrap addresses, and those that have failed come last.
        """
        failure: ClientError | None = None
        addresses = dict.fromkeys((*self._addresses.values(), *self._bootstrap))
        for address in sorted(addresses, key=lambda each: self._failed_at.get(each, -inf)):
            self._asked_last = address
            try:
                connection = await self._connection(address)
                return await connection.ask(request, response_class)
            except Disconnected as error:
                failure = error
                self._failed_at[address] = trio.current_time()
        assert failure is not None, "there is a bootstrap address"
        raise failure

    async def ask[ResponseT: Message](
        self,
        node_id: int,
        request: Message,
        response_class: type[ResponseT],
        *,
        timeout_s: float | None = None,
    ) -> ResponseT:
        """Send a request to one broker. Raises Disconnected if it is unreachable or unknown."""
        connection = await self.connection(node_id)
        return await connection.ask(request, response_class, timeout_s=timeout_s)

    async def connection(self, node_id: int) -> Connection:
        address = self._addresses.get(node_id)
        if address is None:
            await self.refresh([])
            address = self._addresses.get(node_id)
            if address is None:
                raise Disconnected(f"Broker {node_id} is not in the cluster.")
        return await self._connection(address)

    async def retry[T](self, operation: Callable[[], Awaitable[T]]) -> T:
        """Run `operation`, and retry it after a retriable error.

        Gives up after PATIENCE_S or ATTEMPTS_MAX attempts, not counting those made while a
        coordinator is loading. Before each retry the metadata is refreshed, from another broker if
        possible: the first may be isolated without knowing it.
        """
        began = trio.current_time()
        attempts = 0
        backoff_s = BACKOFF_S
        is_first = True
        while True:
            try:
                if not is_first:
                    self._coordinators.clear()
                    await self.refresh(sorted(self._names))
                return await operation()
            except ClientError as error:
                attempts += not is_loading(error)
                is_over = attempts == ATTEMPTS_MAX or trio.current_time() - began >= PATIENCE_S
                if is_over or not is_retriable(error):
                    raise
            is_first = False
            self.turn_to_another()
            await trio.sleep(backoff_s)
            backoff_s = min(backoff_s * 2, BACKOFF_MAX_S)

    def turn_to_another(self) -> None:
        """Move the broker that `ask_any` used last to the end of its order."""
        if self._asked_last is not None:
            self._failed_at[self._asked_last] = trio.current_time()

    # --- metadata

    async def refresh(
        self, topics: Iterable[str] | None, *, allow_auto_creation: bool = False
    ) -> MetadataResponse:
        """Refresh the brokers and these topics, or all if None, and cache those that exist."""
        wanted = None if topics is None else [MetadataRequestTopic(name=name) for name in topics]
        response = await self.ask_any(
            MetadataRequest(topics=wanted, allow_auto_topic_creation=allow_auto_creation),
            MetadataResponse,
        )
        self._addresses = {
            broker.node_id: (broker.host, broker.port) for broker in response.brokers
        }
        self.controller_id = response.controller_id
        if topics is None:
            self.topics.clear()
            self._names.clear()
        for topic in response.topics:
            if topic.name is not None:
                self._names.add(topic.name)
            if topic.error_code != ErrorCode.NONE or topic.name is None:
                self.topics.pop(topic.name or "", None)
                continue
            partitions = [
                Partition(
                    p.partition_index,
                    p.leader_id,
                    p.leader_epoch,
                    p.replica_nodes,
                    p.isr_nodes,
                    p.offline_replicas,
                )
                for p in sorted(topic.partitions, key=lambda p: p.partition_index)
            ]
            self.topics[topic.name] = Topic(
                topic.name, topic.topic_id, topic.is_internal, partitions
            )
        return response

    async def _look_up(self, name: str, *, create: bool = False) -> int:
        """Refresh one topic and return its error code.

        If the topic is unknown, a second broker is asked, because the first may be isolated.
        """
        code = await self._look(name, create)
        if code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and not create:
            self.turn_to_another()
            code = await self._look(name, create)
        return code

    async def _look(self, name: str, create: bool) -> int:
        response = await self.refresh([name], allow_auto_creation=create)
        codes = (each.error_code for each in response.topics if each.name == name)
        return next(codes, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)

    async def has_topic(self, name: str) -> bool:
        """Return True if the topic exists. Raises ClientError if the lookup fails."""

        async def look() -> bool:
            code = await self._look_up(name)
            if code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                return False
            check(code, f"Topic {name!r}")
            return True

        return await self.retry(look)

    async def topic(self, name: str, *, create: bool = False, needs_leaders: bool = True) -> Topic:
        """Look up a topic. If `create`, the broker may auto-create it.

        Waits while the topic is being created and, if `needs_leaders`, until every partition has a
        leader. Raises ClientError if the topic does not exist.
        """

        async def look() -> Topic:
            code = await self._look_up(name, create=create)
            if code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and not create:
                raise ClientError(f"There is no topic {name!r}.")
            check(code, f"Topic {name!r}")
            for partition in self.topics[name].partitions:
                if needs_leaders and partition.leader < 0:
                    raise BrokerError(
                        f"Partition {name}-{partition.index}", ErrorCode.LEADER_NOT_AVAILABLE
                    )
            return self.topics[name]

        try:
            return await self.retry(look)
        except BrokerError as error:
            if error.code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise ClientError(
                    f"There is no topic {name!r}, and the broker did not create it."
                ) from error
            raise

    def leader_epoch(self, topic: str, index: int) -> int:
        """Return a partition's cached leader epoch, or -1 if it has no leader."""
        if not self.has_leader(topic, index):
            return -1
        return self.topics[topic].partitions[index].leader_epoch

    def has_leader(self, topic: str, index: int) -> bool:
        """Return True if the cached metadata has a leader for the partition."""
        found = self.topics.get(topic)
        return (
            found is not None
            and index < len(found.partitions)
            and found.partitions[index].leader >= 0
        )

    def leader(self, topic: str, index: int) -> int:
        """Return a partition's cached leader. Raises a retriable BrokerError if it has none."""
        if not self.has_leader(topic, index):
            raise BrokerError(f"Partition {topic}-{index}", ErrorCode.LEADER_NOT_AVAILABLE)
        return self.topics[topic].partitions[index].leader

    async def coordinator(self, key: str, key_type: int = GROUP_COORDINATOR) -> int:
        """Return the id of the node that coordinates a group or a transactional id."""
        return (await self.coordinators([key], key_type))[key]

    async def coordinators(
        self, keys: Sequence[str], key_type: int = GROUP_COORDINATOR
    ) -> dict[str, int]:
        """Return the coordinator of each key. One request finds all that are not cached."""
        known = {
            k: self._coordinators[key_type, k] for k in keys if (key_type, k) in self._coordinators
        }
        if missing := [key for key in keys if key not in known]:
            request = FindCoordinatorRequest(key_type=key_type, coordinator_keys=missing)
            response = await self.ask_any(request, FindCoordinatorResponse)
            by_key = {each.key: each for each in response.coordinators}
            kind = "group" if key_type == GROUP_COORDINATOR else "transactional id"
            for key in missing:
                what = f"Cannot find the coordinator of {kind} {key!r}"
                if (found := by_key.get(key)) is None:
                    raise BrokerError(what, ErrorCode.COORDINATOR_NOT_AVAILABLE)
                check(found.error_code, what, found.error_message)
                self._addresses.setdefault(found.node_id, (found.host, found.port))
                known[key] = self._coordinators[key_type, key] = found.node_id
        return known

    @property
    def node_ids(self) -> list[int]:
        return sorted(self._addresses)

    async def _connection(self, address: tuple[str, int]) -> Connection:
        async with self._opening.setdefault(address, trio.Lock()):
            connection = self._connections.get(address)
            if connection is None or not await connection.is_reusable():
                connection = await Connection.open(
                    *address, self._connect, client_id=self._client_id
                )
                self._connections[address] = connection
            return connection

    async def close(self) -> None:
        for connection in self._connections.values():
            await connection.close()


@asynccontextmanager
async def connect(
    bootstrap: Sequence[tuple[str, int]], opener: Connect = open_stream, client_id: str = CLIENT_ID
) -> AsyncIterator[Cluster]:
    """Connect to a cluster and discover its brokers. Connections are closed on exit."""
    cluster = Cluster(bootstrap, opener, client_id)
    try:
        await cluster.refresh([])
        yield cluster
    finally:
        await cluster.close()


def by_leader(
    cluster: Cluster, partitions: Iterable[TopicPartition]
) -> dict[int, list[TopicPartition]]:
    """Group partitions by cached leader. Raises a retriable BrokerError if one has none."""
    leaders: dict[int, list[TopicPartition]] = {}
    for topic, index in partitions:
        leaders.setdefault(cluster.leader(topic, index), []).append((topic, index))
    return leaders


async def lost_partition(cluster: Cluster, topic: str) -> str | None:
    """Return the name of a leaderless partition of `topic`, or None.

    In a coordinator's topic, the groups or transactional ids of such a partition are missing from
    listings.
    """
    await cluster.refresh([topic])
    found = cluster.topics.get(topic)
    for partition in () if found is None else found.partitions:
        if partition.leader < 0:
            return f"{topic}-{partition.index}"
    return None
