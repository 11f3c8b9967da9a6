"""Gives a broker a history in which each side file matters, and observes all that it remembers.

Node 1 is the one whose files are damaged. It runs alone, or with two others that take over when it
ends. As a leader, it ends with records that they never get.
"""

from functools import cache, partial
from typing import NamedTuple

import trio

from kbroker.client.admin.cluster_state import ElectionType, elect_leaders
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.producers import ProducerState, TransactionalState
from kbroker.config import BrokerConfig
from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.storage.record.any_format import batches, records
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnResponse
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from kbroker.wire.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)
from kbroker.wire.messages.describe_transactions import DescribeTransactionsResponse
from kbroker.wire.messages.end_txn import EndTxnResponse
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdResponse
from kbroker.wire.messages.list_offsets import ListOffsetsResponse
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kit.messages import set_configs
from tests.sim.checks.replicas import Replicas
from tests.sim.simulator.broker import Caller
from tests.sim.simulator.cluster import BEGAN_MS, DATA, PORT, simulate

from . import several
from .replicated import create_on
from .retries import connect

DAY_MS = 86_400_000
LIMIT_S = 600
GROUP = "readers"
TOPICS = {
    "t": {"retention.ms": str(DAY_MS), "internal.segment.bytes": "1500"},
    "emptied": {"retention.ms": "1"},  # only a snapshot knows its producer
    "compacted": {"cleanup.policy": "compact", "internal.segment.bytes": "200"},
    CONSUMER_OFFSETS: {},
    TRANSACTION_STATE: {},
}
SETTINGS = {
    "log.index.interval.bytes": "100",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "1000",
    "log.cleaner.backoff.ms": "1000",
    "log.flush.offset.checkpoint.interval.ms": "1000",
    "replica.high.watermark.checkpoint.interval.ms": "1000",
    "metadata.log.max.record.bytes.between.snapshots": "1000",
    "metadata.max.retention.bytes": "1",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.min.isr": "1",
}
NODES = {"alone": 1, "alone as 3.9": 1, "leader": 3, "follower": 3}
DELETED_TO = 2  # in "t"
LOST, LATER = [b"lost"] * 3, [b"late"] * 3


class History(NamedTuple):
    """The files of each node at the end, and what is needed to damage and check them."""

    files: list[dict[str, bytes]]
    older: dict[str, dict[str, bytes]]  # of node 1
    created: set[str]  # every file that node 1 ever had
    retries: list  # Produce requests that were acknowledged
    writer: TransactionalState
    ended_ms: int


def settings_of(role):
    release = {"kbroker.release": "3.9"} if role == "alone as 3.9" else {}
    return lambda node_id: (
        (several.settings(node_id) if NODES[role] > 1 else {}) | SETTINGS | release
    )


def files_of(disk):
    """Return the contents of a log directory's files by relative path."""
    paths = []
    for name in disk.names(DATA):
        is_dir = disk.is_dir(f"{DATA}/{name}")
        paths += [f"{name}/{each}" for each in disk.names(f"{DATA}/{name}")] if is_dir else [name]
    return {path: bytes(disk.seen(f"{DATA}/{path}")) for path in paths}


async def lead_all(cluster, node_id):
    """Wait until all replicas are in sync, and this node leads them. Return a caller of it."""
    while Replicas(cluster).missing:  # noqa: ASYNC110 (nobody tells)
        await trio.sleep(0.1)
    if node_id == 1:
        async with cluster.client(1) as client:
            await elect_leaders(client, ElectionType.PREFERRED, [(name, 0) for name in TOPICS])
    await trio.sleep(1.5)  # for the coordinators, and a pass of retention
    assert sum(each.is_leader for each in cluster.node(node_id).partitions) == len(TOPICS)
    node = cluster.node(node_id)
    stream = await cluster.here.open_stream(node.name, PORT)
    return Caller(stream, BrokerConfig({"node.id": "1", **node.settings}).release)


async def produce(caller, request):
    response = await caller.call(request, ProduceResponse, 9)
    result = response.responses[0].partition_responses[0]
    return result.error_code, result.base_offset


class Writer:
    """Writes records with rising timestamps, and fails if one is refused."""

    def __init__(self):
        self.caller = None
        self.now_ms = BEGAN_MS
        self.idempotent = ProducerState()
        self.transactional = TransactionalState("writer", timeout_ms=900_000)
        self.retries = []

    async def init(self):
        for producer in (self.idempotent, self.transactional):
            producer.adopt(await self.caller.call(producer.init_request(), InitProducerIdResponse))

    async def write(self, topic, value, build=batch, *, fields=None, **options):
        self.now_ms += 1
        content = build(value, **{"timestamps": [self.now_ms], **options})
        request = request_for.produce(topic, content, **fields or {})
        assert (await produce(self.caller, request))[0] == 0
        return request

    async def write_numbered(self, topic, count):
        for sequence in range(count):
            sent = await self.write(topic, b"numbered", self.idempotent.batch, sequence=sequence)
            self.retries.append(sent)

    async def transact(self, value, *, commits=None):
        """Write a transaction of one record in a new epoch. Without `commits`, it stays open."""
        producer, call = self.transactional, self.caller.call
        producer.adopt(await call(producer.init_request(), InitProducerIdResponse))
        await call(producer.add_request(3, {"t": [0]}), AddPartitionsToTxnResponse, 3)
        fields = {"transactional_id": producer.name}
        await self.write("t", value, producer.batch, sequence=0, fields=fields)
        if commits is not None:
            ended = await call(producer.end_request(committed=commits), EndTxnResponse, 3)
            assert ended.error_code == 0
            await trio.sleep(0.2)  # for the marker

    async def delete(self, topic, offset):
        request = request_for.delete_records(topic, offset)
        response = await self.caller.call(request, DeleteRecordsResponse)
        assert response.topics[0].partitions[0].error_code == 0

    async def commit(self, offset):
        request = request_for.commit(GROUP, "t", {0: offset})
        response = await self.caller.call(request, OffsetCommitResponse, 8)
        assert response.topics[0].partitions[0].error_code == 0


async def _write_before_restart(cluster, writer):
    await cluster.ready()
    for name, configs in TOPICS.items():
        await create_on(cluster, [node.id for node in cluster.nodes], name=name)
        if "kbroker.release" in cluster.node(1).settings:  # 3.9 allows small segments
            configs = {key.removeprefix("internal."): value for key, value in configs.items()}
        request = set_configs(ResourceType.TOPIC, name, configs)
        async with cluster.client() as client:
            response = await client.ask_any(request, IncrementalAlterConfigsResponse)
        assert response.responses[0].error_code == 0
    writer.caller = await lead_all(cluster, 1)
    await writer.init()
    # Retention would delete the segment if it knew only these timestamps.
    for age_ms in range(12, 0, -1):
        await writer.write("t", b"old", timestamps=[BEGAN_MS - 2 * DAY_MS - age_ms])
    await writer.write("t", b"new")
    await writer.transact(b"aborted", commits=False)
    await writer.write("compacted", b"first")
    await writer.commit(1)
    await trio.sleep(1.5)  # for the checkpoints


async def _write_after_restart(writer):
    for commits in (False, True, False) * 5:
        await writer.transact(b"committed" if commits else b"aborted", commits=commits)
    await writer.write_numbered("t", 3)
    await writer.transact(b"open")
    await writer.delete("t", DELETED_TO)
    await writer.write_numbered("emptied", 3)
    for number in range(7):
        await writer.write("compacted", b"%d" % number)
    await writer.commit(2)
    await trio.sleep(3)  # for retention, compaction and the checkpoints


async def _stop(*nodes):
    for node in nodes:
        node.stop()
    for node in nodes:
        await node.ended()


@cache
def history(role, ending):
    """Run the history once, with node 1 in `role`. `ending` is "stop" or "kill"."""
    result, writer, older = [], Writer(), {}

    async def story(cluster):
        victim, *others = cluster.nodes
        await _write_before_restart(cluster, writer)
        older["from a run"] = files_of(victim.disk)
        await _stop(victim)
        older["from a stop"] = files_of(victim.disk)
        await several.start(cluster, 1)
        writer.caller = await lead_all(cluster, 2 if role == "follower" else 1)
        await _write_after_restart(writer)
        if role == "leader":
            cluster.network.cut([1], [2, 3])
            for value in LOST:
                await writer.write("t", value, fields={"acks": 1})
        await _stop(victim) if ending == "stop" else victim.kill()
        if others:
            while not all(each.is_leader for each in others[0].partitions):  # noqa: ASYNC110
                await trio.sleep(0.1)
            writer.caller = await connect(cluster, 2)
        for value in LATER if others else ():
            await writer.write("t", value)
        await _stop(*others)
        calls = (line.split() for line in victim.disk.trace)
        created = {path.removeprefix(f"{DATA}/") for _, call, path in calls if call == "create"}
        files = [files_of(node.disk) for node in cluster.nodes]
        ended_ms = int(cluster.world.now_s * 1000)
        result.append(
            History(files, older, created, writer.retries, writer.transactional, ended_ms)
        )

    simulate(story, nodes=NODES[role], settings=settings_of(role), limit_s=LIMIT_S)
    return result[0]


def values_after_a_stop_of_all(damage):
    """Write four records, stop all nodes, and `damage` the leader's disk. Return what is left."""
    result, writer = [], Writer()

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3], name="t")
        writer.caller = await connect(cluster, 1)
        for value in b"abcd":
            await writer.write("t", bytes([value]))
        await _stop(*cluster.nodes)
        damage(cluster.node(1).disk)
        await several.start(cluster, 1, 2, 3)
        while Replicas(cluster).missing:  # noqa: ASYNC110 (nobody tells)
            await trio.sleep(0.1)
        await trio.sleep(1)  # for the high watermark
        (leader,) = (node for node in cluster.nodes if any(p.is_leader for p in node.partitions))
        result.extend((await _read(await connect(cluster, leader.id), "t"))["values"])

    simulate(story, nodes=3, settings=several.settings, limit_s=LIMIT_S)
    return result


async def _read(caller, topic):
    """Return a partition's offsets, and what a read_committed consumer gets from it."""

    async def offset_at(timestamp):
        response = await caller.call(request_for.list_offset(topic, timestamp), ListOffsetsResponse)
        found = response.topics[0].partitions[0]
        return found.offset if found.error_code == 0 else f"error {found.error_code}"

    seen = {"start": await offset_at(-2), "end": await offset_at(-1)}
    seen["by time"] = [await offset_at(BEGAN_MS + each) for each in (1, 3, 9, 17)]
    offset, values, aborting = seen["start"], [], set()
    while True:
        request = request_for.fetch(topic, offset, isolation_level=1, max_wait_ms=0)
        fetched = (await caller.call(request, FetchResponse, 12)).responses[0].partitions[0]
        assert fetched.error_code == 0
        if not fetched.records:
            return seen | {"values": values, "stable to": fetched.last_stable_offset}
        aborted = {each.first_offset for each in fetched.aborted_transactions}
        for header, content in batches(memoryview(fetched.records), partial_tail=True):
            offset = header.next_offset
            if header.base_offset in aborted:
                aborting.add(header.producer_id)
            if header.is_control:
                aborting.discard(header.producer_id)
            elif header.producer_id not in aborting:
                values += [bytes(each.value) for each in records(content, header)]


async def _observe(caller, past):
    seen = {"retries": [await produce(caller, request) for request in past.retries]}
    topics = [TopicRequest(name=name, partition_indexes=[0]) for name in ("t", "emptied")]
    described = await caller.call(
        DescribeProducersRequest(topics=topics), DescribeProducersResponse
    )
    seen["producers"] = [
        sorted(map(repr, topic.partitions[0].active_producers)) for topic in described.topics
    ]
    seen["while open"] = await _read(caller, "t")
    states = await caller.call(past.writer.describe_request(), DescribeTransactionsResponse)
    seen["transaction"] = repr(states.transaction_states)
    await caller.call(past.writer.end_request(committed=True), EndTxnResponse, 3)
    await trio.sleep(0.5)
    seen |= {topic: await _read(caller, topic) for topic in ("t", "emptied")}
    seen["compacted"] = (await _read(caller, "compacted"))["values"][-1]
    offsets = await caller.call(request_for.committed_offsets(GROUP), OffsetFetchResponse, 8)
    seen["committed"] = [each.partitions[0].committed_offset for each in offsets.groups[0].topics]
    return seen


async def ends_around_a_write(caller, _):
    """Return by topic the end offset, where a reader gets to, and both again after a write."""

    async def ends(topic):
        offsets = []
        for timestamp in (-2, -1):
            request = request_for.list_offset(topic, timestamp)
            found = (await caller.call(request, ListOffsetsResponse)).topics[0].partitions[0]
            assert found.error_code == 0
            offsets.append(found.offset)
        offset, end_offset = offsets
        while True:
            request = request_for.fetch(topic, offset, max_wait_ms=0)
            fetched = (await caller.call(request, FetchResponse, 12)).responses[0].partitions[0]
            assert (fetched.error_code, fetched.high_watermark) == (0, end_offset)
            if not fetched.records:
                return end_offset, offset
            *_, (last, _) = batches(memoryview(fetched.records), partial_tail=True)
            offset = last.next_offset

    writer, seen = Writer(), {}
    writer.caller = caller
    writes = {
        "t": partial(writer.write, "t", b"after"),
        CONSUMER_OFFSETS: partial(writer.commit, 3),
        TRANSACTION_STATE: writer.init,
    }
    for topic, write in writes.items():
        before = await ends(topic)
        await write()
        await trio.sleep(0.2)  # the producer's new epoch aborts its transaction in the background
        seen[topic] = before, await ends(topic)
    return seen


def restart(role, past, files, observe=_observe):
    """Start all nodes again, node 1 with `files`, and let that one lead.

    Returns what clients see, or the node's error if it does not start, or None if it runs without
    some of its partitions.
    """
    result = []

    def prepare(node):
        node.clock.skew_ms = past.ended_ms
        node.disk.now_ms = BEGAN_MS + past.ended_ms
        for path, content in (files if node.id == 1 else past.files[node.id - 1]).items():
            node.disk.make_dir(f"{DATA}/{path}".rpartition("/")[0])
            node.disk.open(f"{DATA}/{path}", create=True).append(content)

    async def story(cluster):
        victim = cluster.node(1)
        await victim.settled()
        if victim.errors:
            return result.append(victim.errors[0])
        if len(list(victim.partitions)) < len(TOPICS):
            return result.append(None)
        result.append(await observe(await lead_all(cluster, 1), past))
        await trio.sleep(1)  # until the followers know the last high watermark
        difference = Replicas(cluster).differing_transactions
        assert not difference, difference

    simulate(story, nodes=NODES[role], settings=settings_of(role), prepare=prepare, limit_s=LIMIT_S)
    return result[0]
