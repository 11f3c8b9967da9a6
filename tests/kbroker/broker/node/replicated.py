"""Functions for tests of replicated topics: direct requests to a node, and checks of its log."""

from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.admin import topics
from kbroker.client.admin.cluster_state import elect_leaders
from kbroker.client.connection import COMMAND_VERSIONS, Connection
from kbroker.client.errors import ClientError, error_code
from kbroker.compat.kit import request_for
from kbroker.storage.record.any_format import batches, records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import Message
from kbroker.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsResponse,
)
from kbroker.wire.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from kbroker.wire.messages.fetch import (
    FetchResponse,
    PartitionData,
)
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartitionResponse,
    ListOffsetsResponse,
)
from kbroker.wire.messages.produce import (
    PartitionProduceResponse,
    ProduceResponse,
)
from tests.sim.simulator.cluster import DATA, PORT

from .several import NODES, brokers_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.client.admin.cluster_state import ElectionType
    from kbroker.client.cluster import Partition
    from tests.sim.simulator.cluster import Node, SimCluster


TOPIC: Final = "t"
BROKERS: Final = range(1, NODES + 1)
ALL: Final = -1
LEADER: Final = 1


async def create(
    cluster: SimCluster,
    *,
    through: int = 1,
    replicas: int = NODES,
    configs: Mapping[str, str] | None = None,
) -> None:
    """Create the topic with one partition and `replicas` replicas."""
    async with cluster.client(through) as client:
        # The records of these tests have timestamps in 1970.
        await topics.create_topic(
            client, TOPIC, 1, replicas, {"retention.ms": "-1", **(configs or {})}
        )


async def create_on(cluster: SimCluster, *partitions: list[int], name: str = TOPIC) -> None:
    """Create a topic with one partition for each list of replicas, whose first node leads."""
    assignments = [
        CreatableReplicaAssignment(partition_index=index, broker_ids=replicas)
        for index, replicas in enumerate(partitions)
    ]
    topic = CreatableTopic(
        name=name,
        num_partitions=-1,
        replication_factor=-1,
        assignments=assignments,
        configs=[CreatableTopicConfig(name="retention.ms", value="-1")],
    )
    async with cluster.client(partitions[0][0]) as client:
        response = await client.ask_any(
            CreateTopicsRequest(topics=[topic], timeout_ms=5000), CreateTopicsResponse
        )
    assert [each.error_code for each in response.topics] == [ErrorCode.NONE]


async def reassign(
    cluster: SimCluster, through: int, replicas: list[int] | None, index: int = 0
) -> ErrorCode:
    """Reassign a partition to `replicas`, or cancel its reassignment if that is None."""
    request = request_for.reassign(TOPIC, {index: replicas})
    async with cluster.client(through) as client:
        response = await client.ask_any(request, AlterPartitionReassignmentsResponse)
    assert response.error_code == ErrorCode.NONE
    return error_code(response.responses[0].partitions[0].error_code)


async def elect(cluster: SimCluster, through: int, election_type: ElectionType) -> ErrorCode:
    """Request a leader election for the topic's first partition, and return its error code."""
    async with cluster.client(through) as client:
        (election,) = await elect_leaders(client, election_type, [(TOPIC, 0)])
    return election.error


async def partition(cluster: SimCluster, *through: int) -> Partition:
    """Return the topic's first partition, as the first broker that responds describes it."""
    async with cluster.client(*through or BROKERS) as client:
        await client.refresh([TOPIC])
        return client.topics[TOPIC].partitions[0]


async def led(
    cluster: SimCluster, *through: int, not_by: int | None = None, by: int | None = None
) -> Partition:
    """Wait until the first partition is led by `by` (-1: no leader), or by any but `not_by`."""
    while True:
        async with cluster.client(*through or BROKERS) as client:
            await client.refresh([TOPIC])
        # A broker learns of a new topic late if the controller dies just after creating it.
        if TOPIC in client.topics:
            found = client.topics[TOPIC].partitions[0]
            if found.leader == by or (by is None and found.leader not in (-1, not_by)):
                return found
        await trio.sleep(0.01)


async def in_sync(cluster: SimCluster, through: int, count: int) -> Partition:
    """Wait until the ISR has `count` replicas, and return the partition."""
    while True:
        found = await partition(cluster, through)
        if len(found.isr) == count:
            return found
        await trio.sleep(0.05)


async def ask[ResponseT: Message](
    cluster: SimCluster,
    node_id: int,
    request: Message,
    response_class: type[ResponseT],
    spoken: Mapping[int, tuple[int, int]] = COMMAND_VERSIONS,
) -> ResponseT:
    """Send a request to one node over a new connection. Raises ClientError if that fails."""
    name = cluster.node(node_id).name
    connection = await Connection.open(name, PORT, cluster.here.open_stream, spoken=spoken)
    try:
        return await connection.ask(request, response_class)
    finally:
        await connection.close()


async def produce(
    cluster: SimCluster,
    leader: int,
    *values: bytes,
    index: int = 0,
    acks: int = ALL,
    timeout_ms: int = 5000,
) -> PartitionProduceResponse:
    """Produce one batch to `leader` and return the partition's result. Raises ClientError."""
    response = await produce_response(
        cluster, leader, *values, index=index, acks=acks, timeout_ms=timeout_ms
    )
    return response.responses[0].partition_responses[0]


async def produce_response(
    cluster: SimCluster,
    leader: int,
    *values: bytes,
    index: int = 0,
    acks: int = ALL,
    timeout_ms: int = 5000,
) -> ProduceResponse:
    """Produce one batch to `leader` and return the whole response."""
    records = build_batch([NewRecord(1, None, value) for value in values])
    request = request_for.produce(TOPIC, records, partition=index, acks=acks, timeout_ms=timeout_ms)
    return await ask(cluster, leader, request, ProduceResponse)


async def fetch(cluster: SimCluster, node_id: int, offset: int = 0) -> PartitionData:
    """Fetch from a node as a consumer, without waiting. Raises ClientError if that fails."""
    request = request_for.fetch(TOPIC, offset, max_bytes=1 << 20)
    response = await ask(cluster, node_id, request, FetchResponse)
    return response.responses[0].partitions[0]


async def latest(cluster: SimCluster, node_id: int) -> ListOffsetsPartitionResponse:
    """Ask a node for the partition's latest offset. Raises ClientError if that fails."""
    request = request_for.list_offset(TOPIC, -1)
    response = await ask(cluster, node_id, request, ListOffsetsResponse)
    return response.topics[0].partitions[0]


async def produce_in_the_end(
    cluster: SimCluster, through: int, value: bytes, *, acks: int = ALL
) -> int:
    """Produce a record with retries, finding the leader via `through`, and return its offset."""
    while True:
        leader = (await led(cluster, through)).leader
        try:
            answer = await produce(cluster, leader, value, acks=acks)
        except ClientError:
            answer = None
        if answer is not None and answer.error_code == ErrorCode.NONE:
            return answer.base_offset
        await trio.sleep(0.01)


def others(*node_ids: int) -> list[int]:
    """Return the ids of all other brokers."""
    return [each for each in BROKERS if each not in node_ids]


def another(cluster: SimCluster, *node_ids: int) -> Node:
    """Return the first node that is not in `node_ids`."""
    return next(node for node in cluster.nodes if node.id not in node_ids)


def assert_same(cluster: SimCluster, *expected: bytes, on: Iterable[int] | None = None) -> None:
    """Assert that the logs on the nodes `on` (None: all) are identical and hold `expected`."""
    nodes = [node for node in cluster.nodes if on is None or node.id in on]
    logs = [log_of(node) for node in nodes]
    assert logs[1:] == logs[:-1]
    assert values_of(nodes[0]) == list(expected)


def log_of(node: Node) -> bytes:
    """Return the concatenated segments of the node's replica."""
    directory = f"{DATA}/{TOPIC}-0"
    content = b""
    for name in sorted(node.disk.list_dir(directory)):
        if name.endswith(".log"):
            file = node.disk.open(f"{directory}/{name}")
            content += file.read_at(0, file.size)
    return content


def records_in(content: bytes | memoryview) -> dict[int, bytes]:
    """Return the record values by offset."""
    return {
        record.offset: bytes(record.value or b"")
        for header, batch in batches(memoryview(content), partial_tail=True)
        for record in records(batch, header)
    }


def records_of(node: Node) -> dict[int, bytes]:
    """Return the record values in the node's log by offset."""
    return records_in(log_of(node))


def values_of(node: Node) -> list[bytes]:
    return list(records_of(node).values())


# A dedicated controller that faults do not touch, so that a test sees only their effect on brokers.

CONTROLLER: Final = NODES + 1


apart = brokers_of(CONTROLLER)


def aged(node_id: int) -> dict[str, str]:
    """Return the settings of `apart`, with which a snapshot soon replaces the metadata log."""
    return {
        **apart(node_id),
        "metadata.log.max.record.bytes.between.snapshots": "300",
        "metadata.log.segment.ms": "1000",
        "metadata.max.retention.bytes": "1",
    }


# Writing through faults

PATIENCE_S: Final = 1.0


class Ledger:
    """Produces records and remembers which of them were acknowledged."""

    def __init__(self) -> None:
        self.acknowledged: dict[int, bytes] = {}  # with acks=all, by offset
        self.longest_pause_s = 0.0
        self._count = 0
        self._last_s: float | None = None

    async def write(self, cluster: SimCluster, leader: int, *, acks: int = ALL) -> bool:
        """Produce one record without a retry. Return True if it is acknowledged."""
        self._count += 1
        value = b"%d" % self._count
        answer = None
        with trio.move_on_after(PATIENCE_S), suppress(ClientError):
            answer = await produce(cluster, leader, value, acks=acks)
        if answer is None or answer.error_code:
            return False
        if acks == ALL:
            before = self.acknowledged.setdefault(answer.base_offset, value)
            assert before == value, f"{answer.base_offset} was acknowledged twice"
            now_s = cluster.world.now_s
            if self._last_s is not None:
                self.longest_pause_s = max(self.longest_pause_s, now_s - self._last_s)
            self._last_s = now_s
        return True

    async def write_on(self, cluster: SimCluster, *through: int, to: int = 0) -> None:
        """Produce until cancelled, to the leader that `through` report, or always to `to`."""
        while True:
            leader = to
            with trio.move_on_after(PATIENCE_S), suppress(ClientError):
                leader = leader or (await partition(cluster, *through)).leader
            if leader <= 0 or not await self.write(cluster, leader):
                await trio.sleep(0.01)
            await trio.sleep(0.05)

    def assert_kept(self, cluster: SimCluster) -> None:
        """Assert that all replicas are identical and have every acknowledged record."""
        logs = [log_of(node) for node in cluster.nodes[:NODES]]
        assert logs[1:] == logs[:-1]
        assert self.acknowledged
        assert self.acknowledged.items() <= records_of(cluster.node(1)).items()


async def whole(cluster: SimCluster, through: int) -> None:
    """Wait until all replicas are in sync and have had time to fetch the last record."""
    await in_sync(cluster, through, NODES)
    await trio.sleep(1)
