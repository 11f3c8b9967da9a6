"""Spreading a backlog over more partitions loses and duplicates no record."""

import random
from collections import Counter
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin.configs import Change, Resource, alter_configs
from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import committed_offsets
from kbroker.client.admin.topics import create_topic, delete_topic
from kbroker.client.cluster import Cluster, connect
from kbroker.client.errors import ClientError
from kbroker.client.group_member import joined
from kbroker.client.records import reading as records
from kbroker.client.records.producer import Producer
from kbroker.client.records.reading import (
    BEGINNING,
    END,
    ConsumedRecord,
    Isolation,
    Reader,
    offsets_for,
)
from kbroker.client.spread import copying
from kbroker.client.spread.plan import SpreadPlan
from kbroker.client.spread.target import LOSSLESS, create_target, go_back
from kbroker.client.transactional_producer import TransactionalProducer
from kbroker.common.releases.release import RELEASES
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.config.topic import topic_keys
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.scanning import scanner
from kbroker.wire.codes import ConfigOperation, ResourceType
from tests.kbroker.broker.context import COMPACTED, NOW_MS, SETTINGS, TrioClock, pass_time
from tests.sim.simulator.broker import Machine

from .simulated_cluster import ADDRESS, cluster_of

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from tests.sim.simulator.network import MemoryStream

KEEP = {"retention.ms": "-1"}
SOURCE = TopicSpec("orders", 3, KEEP)
# The topic keys with which a target that has the values of LOSSLESS keeps every record unchanged.
HARMLESS = {
    # They need compaction, or a codec of the broker's own.
    *("delete.retention.ms", "max.compaction.lag.ms", "min.compaction.lag.ms"),
    *("min.cleanable.dirty.ratio", "compression.gzip.level", "compression.lz4.level"),
    "compression.zstd.level",
    # They decide when files are written, and where a record is kept.
    *("file.delete.delay.ms", "flush.messages", "flush.ms", "index.interval.bytes", "preallocate"),
    *("segment.index.bytes", "segment.jitter.ms", "segment.ms", "remote.storage.enable"),
    *("local.retention.bytes", "local.retention.ms", "remote.copy.lag.bytes", "remote.copy.lag.ms"),
    *("remote.log.copy.disable", "remote.log.delete.on.disable"),
    # They decide how safe the replicas are, which is the operator's choice.
    *("min.insync.replicas", "unclean.leader.election.enable"),
    *("follower.replication.throttled.replicas", "leader.replication.throttled.replicas"),
    # They concern only readers, or are ignored since Kafka 3.0.
    *("errors.deadletterqueue.group.enable", "message.downconversion.enable"),
    "message.format.version",
}


async def fill(
    cluster: Cluster,
    numbers: range,
    *,
    topic: str = "orders",
    codec: Codec = Codec.NONE,
    batch_bytes: int = 1000,
) -> None:
    """Produce record n with key n % 50 and a header. Every tenth record has no key."""
    producer = Producer(cluster, topic, random.Random(1), codec=codec, batch_bytes=batch_bytes)
    await producer.start()
    for number in numbers:
        key = None if number % 10 == 0 else b"key %d" % (number % 50)
        headers = [("number", b"%d" % number), ("none", None)]
        producer.send(NOW_MS + number, key, b"%d" % number, headers)
    await producer.flush()


async def read_all(
    cluster: Cluster, topic: str, isolation: Isolation = Isolation.READ_COMMITTED
) -> list[ConsumedRecord]:
    found = await cluster.topic(topic)
    partitions = [(topic, partition.index) for partition in found.partitions]
    wanted = dict.fromkeys(partitions, END)
    written = await offsets_for(cluster, wanted, Isolation.READ_UNCOMMITTED)
    # Markers are written after the response to EndTxn. A transaction left open ends the wait.
    for _ in range(100):
        ends = await offsets_for(cluster, wanted, isolation)
        if all(ends[where] >= end for where, end in written.items()):
            break
        await trio.sleep(0.01)
        await trio.testing.wait_all_threads_completed()
    reader = Reader(
        cluster, await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING)), isolation
    )
    read: list[ConsumedRecord] = []
    while any(reader.positions[where] < end for where, end in ends.items()):
        for batch in await reader.read(0.1):
            read += batch
    return read


def contents(read: list[ConsumedRecord]) -> Counter[tuple[object, ...]]:
    """Count the records by content, ignoring partition and offset."""
    return Counter((r.timestamp_ms, r.key, r.value, r.headers) for r in read)


def start_of(topic, partitions=30):
    return {(topic, index): 0 for index in range(partitions)}


async def run(
    cluster: Cluster, plan: SpreadPlan, *, partitions: int = 30, warn=pytest.fail
) -> copying.Progress:
    await cluster.refresh([plan.target])
    if plan.target not in cluster.topics:
        await create_target(cluster, plan.source, plan.target, partitions)
    return await copying.spread(cluster, plan, random.Random(1), warn=warn, report=lambda _: None)


@pytest.mark.slow
@pytest.mark.parametrize("by_key", [False, True])
@pytest.mark.parametrize("codec", [Codec.NONE, Codec.LZ4])
async def test_spread_copies_every_record_exactly_once_and_unchanged(
    by_key: bool, codec: Codec
) -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(3000), codec=codec)
        found = await run(cluster, SpreadPlan("orders", "wide", by_key=by_key))
        assert (found.done, found.total, found.records) == (3000, 3000, 3000)
        read = await read_all(cluster, "wide")
        assert contents(read) == contents(await read_all(cluster, "orders"))


@pytest.mark.slow
@pytest.mark.parametrize("batch_bytes", [200, 60_000])
async def test_spread_distributes_records_evenly_over_the_target_partitions(
    batch_bytes: int,
) -> None:
    """Small source batches are copied whole, and large ones are split."""
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(6000), batch_bytes=batch_bytes)
        await run(cluster, SpreadPlan("orders", "wide"))
        counts = Counter(record.partition for record in await read_all(cluster, "wide"))
        assert len(counts) == 30
        assert max(counts.values()) - min(counts.values()) <= 200 // copying.UNEVENNESS


async def test_spread_by_key_uses_the_default_partitioner_and_keeps_each_keys_order() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(3000))
        await run(cluster, SpreadPlan("orders", "wide", by_key=True))
        last: dict[bytes, int] = {}
        for record in await read_all(cluster, "wide"):
            if record.key is not None:
                assert record.partition == scanner.partition_for_key(record.key, 30)
                number = int(record.value or b"")
                assert last.get(record.key, -1) < number
                last[record.key] = number
        assert len(last) == 45


async def test_a_second_spread_copies_only_the_new_records() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(1000))
        await run(cluster, SpreadPlan("orders", "wide"))
        await fill(cluster, range(1000, 1500))
        assert (await run(cluster, SpreadPlan("orders", "wide"))).records == 500
        assert (await run(cluster, SpreadPlan("orders", "wide"))).records == 0
        read = await read_all(cluster, "wide")
        assert contents(read) == contents(await read_all(cluster, "orders"))


async def test_spread_for_a_group_copies_only_unconsumed_records_and_moves_its_offsets() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(1000))
        partitions = [("orders", index) for index in range(3)]
        await cluster.topic("orders")
        ends = await offsets_for(cluster, dict.fromkeys(partitions, END))
        committed = {("orders", 0): ends["orders", 0], ("orders", 1): 7}
        await commit_offsets(cluster, "billing", committed)

        found = await run(cluster, SpreadPlan("orders", "wide", group_id="billing"))
        assert found.records == ends["orders", 1] - 7 + ends["orders", 2]
        assert await committed_offsets(cluster, "billing") == committed | start_of("wide")

        plan = SpreadPlan("orders", "wider", group_id="billing", moves_group=True)
        assert (await run(cluster, plan)).records == found.records
        assert await committed_offsets(cluster, "billing") == ends | start_of("wide") | start_of(
            "wider"
        )


async def test_spread_refuses_to_move_a_group_that_has_members() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(100))
        plan = SpreadPlan("orders", "wide", "billing", moves_group=True)
        async with joined(cluster, "billing", "orders", BEGINNING) as member:
            await member.join()
            with pytest.raises(ClientError, match=r"^Group 'billing' has members"):
                await run(cluster, plan)
        assert (await run(cluster, plan)).records == 100


async def test_the_target_topic_is_not_deleted_while_consumers_read_it() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        plan = SpreadPlan("orders", "wide", "billing", moves_group=True)
        await run(cluster, plan)
        async with joined(cluster, "billing", "wide", BEGINNING) as member:
            await member.join()
            with pytest.raises(
                ClientError, match=r"^Consumers of group 'billing' still read 'wide'"
            ):
                await go_back(cluster, plan, "billing", deletes=True, report=lambda _: None)
        await go_back(cluster, plan, "billing", deletes=True, report=lambda _: None)
        assert not await cluster.has_topic("wide")


async def test_spread_splits_batches_to_fit_the_targets_max_message_bytes() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(2000), batch_bytes=20_000)
        await create_target(cluster, "orders", "wide", 2)
        small = Change(ConfigOperation.SET, "max.message.bytes", "300")
        resource = Resource(ResourceType.TOPIC, "wide")
        await alter_configs(cluster, resource, [small], validate_only=False)
        assert (await run(cluster, SpreadPlan("orders", "wide", by_key=True))).records == 2000


async def test_spread_does_not_copy_aborted_records() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        producer = TransactionalProducer(cluster, "orders", "t", random.Random(1), codec=Codec.NONE)
        await producer.start()
        for value, ends in (
            (b"one", producer.commit),
            (b"two", producer.abort),
            (b"three", producer.commit),
        ):
            producer.send(NOW_MS, None, value, partition=1)
            await producer.flush()
            await ends()
        assert (await run(cluster, SpreadPlan("orders", "wide"))).records == 2
        read = await read_all(cluster, "wide")
        assert {record.value for record in read} == {b"one", b"three"}


async def test_spread_copies_batches_that_compaction_has_thinned_out(
    autojump_clock: object,
) -> None:
    machine = Machine()
    keys = {**SETTINGS, **COMPACTED, "listeners": f"PLAINTEXT://{ADDRESS[0]}:{ADDRESS[1]}"}
    async with machine.broker(TopicSpec("orders", 1), settings=keys, clock=TrioClock()) as client:
        for number in range(8):
            records_of_batch = [
                NewRecord(NOW_MS, b"key", bytes(200_000)),
                NewRecord(NOW_MS, b"%d" % number, bytes(200_000)),
            ]
            assert (await client.produce("orders", build_batch(records_of_batch)))[0] == 0
        await pass_time(20)
        async with process(machine) as cluster:
            written = await read_all(cluster, "orders")
            assert 8 < len(written) < 16
            await run(cluster, SpreadPlan("orders", "wide"), partitions=1)
            assert contents(await read_all(cluster, "wide")) == contents(written)


async def test_spread_refuses_a_target_topic_that_has_other_records() -> None:
    async with cluster_of(SOURCE, TopicSpec("payments", 3, KEEP)) as (cluster, _):
        await fill(cluster, range(10))
        await fill(cluster, range(10), topic="payments")
        with pytest.raises(
            ClientError, match=r"^Topic 'payments' has records that were not spread"
        ):
            await run(cluster, SpreadPlan("orders", "payments"))
        assert len(await read_all(cluster, "payments")) == 10


async def test_spread_starts_over_after_the_target_topic_is_recreated() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(100))
        await run(cluster, SpreadPlan("orders", "wide"))
        await delete_topic(cluster, "wide")
        assert (await run(cluster, SpreadPlan("orders", "wide"))).records == 100


async def test_spread_fails_on_a_record_too_large_for_the_target_and_can_be_rerun() -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(100))
        producer = Producer(cluster, "orders", random.Random(1))
        await producer.start()
        producer.send(NOW_MS, b"large", bytes(5000))
        await producer.flush()
        await create_target(cluster, "orders", "wide", 30)
        resource = Resource(ResourceType.TOPIC, "wide")
        small = Change(ConfigOperation.SET, "max.message.bytes", "1000")
        await alter_configs(cluster, resource, [small], validate_only=False)
        with pytest.raises(ClientError, match=r"^A record of 'orders' is larger than max\.message"):
            await run(cluster, SpreadPlan("orders", "wide"))
        assert await read_all(cluster, "wide") == []

        large = Change(ConfigOperation.SET, "max.message.bytes", "6000")
        await alter_configs(cluster, resource, [large], validate_only=False)
        assert (await run(cluster, SpreadPlan("orders", "wide"))).records == 101


@pytest.mark.parametrize("exists", [False, True])
@pytest.mark.parametrize("by_key", [False, True])
async def test_spread_copies_records_unchanged_despite_strict_broker_defaults(by_key, exists):
    async with cluster_of(SOURCE, settings={"transaction.max.timeout.ms": "20000"}) as (cluster, _):
        await fill(cluster, range(20))
        for codec in (Codec.GZIP, Codec.NONE):
            await write_one(cluster, codec, 2_000_000 if codec else 5000)
        strict = {
            "log.message.timestamp.before.max.ms": "1000",
            "log.message.timestamp.type": "LogAppendTime" if by_key else "CreateTime",
            "log.cleanup.policy": "compact",
            "log.segment.bytes": "1048576",
            "compression.type": "uncompressed",
            "message.max.bytes": "4000",
        }
        changes = [Change(ConfigOperation.SET, *each) for each in strict.items()]
        await alter_configs(
            cluster, Resource(ResourceType.BROKER, ""), changes, validate_only=False
        )
        if exists:
            await create_topic(cluster, "wide", 2, 1, {})
        warnings = []
        await run(
            cluster, SpreadPlan("orders", "wide", by_key=by_key), partitions=2, warn=warnings.append
        )
        assert contents(await read_all(cluster, "wide")) == contents(
            await read_all(cluster, "orders")
        )
        assert ["retention.ms=-1" in each for each in warnings] == [True] * exists


async def write_one(cluster, codec, size_bytes):
    producer = Producer(cluster, "orders", random.Random(1), codec=codec)
    await producer.start()
    producer.send(1000, b"key", bytes(size_bytes))
    await producer.flush()


def test_each_topic_key_of_each_release_is_set_on_the_target_or_known_to_be_harmless() -> None:
    names = {name for release in RELEASES.values() for name in topic_keys(release)}
    assert names - HARMLESS == LOSSLESS.keys(), (
        "Add a key that can refuse, change or delete a record to LOSSLESS, and others to HARMLESS."
    )


async def test_spread_copies_a_record_that_exceeds_the_targets_internal_segment_bytes() -> None:
    small = TopicSpec("wide", 2, {"internal.segment.bytes": "1000"})
    async with cluster_of(SOURCE, small) as (cluster, _):
        await write_one(cluster, Codec.NONE, 5000)
        assert (await run(cluster, SpreadPlan("orders", "wide"), warn=print)).records == 1


@pytest.mark.parametrize("size", [2_000_000, pytest.param(120_000_000, marks=pytest.mark.full)])
async def test_spread_keeps_a_large_record_compressed_when_an_uncompressed_one_follows(size):
    limited = TopicSpec("wide", 2, {"max.message.bytes": "1000000"})
    async with cluster_of(SOURCE, limited) as (cluster, _):
        await write_one(cluster, Codec.GZIP, size)
        await write_one(cluster, Codec.NONE, 10)
        assert (
            await run(cluster, SpreadPlan("orders", "wide", by_key=True), warn=print)
        ).records == 2


async def test_a_resumed_spread_keeps_the_groups_offsets_in_the_target():
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(20))
        await run(cluster, SpreadPlan("orders", "wide", "billing"), partitions=2)
        await commit_offsets(cluster, "billing", {("wide", 0): 3})
        await run(cluster, SpreadPlan("orders", "wide", "billing"))
        assert await committed_offsets(cluster, "billing") == {("wide", 0): 3, ("wide", 1): 0}


async def test_a_group_with_members_gets_offsets_at_the_start_of_the_target_too():
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(20))
        async with joined(cluster, "billing", "orders", BEGINNING) as member:
            await member.join()
            await run(cluster, SpreadPlan("orders", "wide", "billing"), partitions=2)
        async with joined(cluster, "billing", "wide", END) as member:
            assert await member.join() == start_of("wide", 2)


async def test_spread_resumes_from_positions_that_were_stored_without_options():
    """Version 0.1 stored none."""
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(20))
        plan = SpreadPlan("orders", "wide", by_key=True)
        await run(cluster, plan, partitions=2)
        group = await copying.positions_group(cluster, plan)
        await commit_offsets(cluster, group, await committed_offsets(cluster, group))
        await fill(cluster, range(5))
        assert (await run(cluster, plan)).records == 5


# A process that is killed.


class Killed(BaseException):
    """Raised to simulate the death of the process."""


class Mortal:
    """The network of a process that is killed at its n-th message."""

    def __init__(self, machine: Machine, messages: int) -> None:
        self._machine = machine
        self.messages_left = messages

    async def connect(self, host: str, port: int) -> MortalStream:
        return MortalStream(self, await self._machine.network.connect(host, port))


class MortalStream:
    """A stream that is closed when its process is killed."""

    def __init__(self, process: Mortal, stream: MemoryStream) -> None:
        self._process = process
        self._stream = stream

    async def send_all(self, data: bytes) -> None:
        self._process.messages_left -= 1
        if self._process.messages_left == 0:
            await self._stream.send_all(data)  # the request arrives, but the response is never read
        if self._process.messages_left <= 0:
            self._stream.hang_up()
            raise Killed
        await self._stream.send_all(data)

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        return bytes(await self._stream.receive_some(max_bytes))

    async def aclose(self) -> None:
        self._stream.hang_up()


@asynccontextmanager
async def process(machine: Machine, messages: int = 1 << 60) -> AsyncIterator[Cluster]:
    async with connect([ADDRESS], Mortal(machine, messages).connect) as cluster:
        yield cluster


@pytest.mark.slow
@pytest.mark.parametrize("by_key", [False, True])
async def test_spread_resumes_without_loss_or_duplicates_after_being_killed_at_any_request(
    by_key: bool, monkeypatch: pytest.MonkeyPatch, autojump_clock: object
) -> None:
    monkeypatch.setattr(copying, "TRANSACTION_S", 0.0)  # one for each fetch
    monkeypatch.setattr(records, "FETCH_BYTES_MAX", 3000)
    machine = Machine()
    rng = random.Random(by_key)
    plan = SpreadPlan("orders", "wide", group_id="billing", by_key=by_key, moves_group=True)
    kills = 0
    keys = {"listeners": f"PLAINTEXT://{ADDRESS[0]}:{ADDRESS[1]}"}
    async with machine.broker(SOURCE, settings=keys):
        async with process(machine) as cluster:
            await fill(cluster, range(3000), batch_bytes=500)
            await create_target(cluster, "orders", "wide", 12)
        while True:
            try:
                async with process(machine, rng.randint(5, 62)) as cluster:
                    await run(cluster, plan)
                break
            except* Killed:
                kills += 1
        assert kills >= 20
        async with process(machine) as cluster:
            written = await read_all(cluster, "orders")
            assert contents(await read_all(cluster, "wide")) == contents(written)
            end = Counter(("orders", record.partition) for record in written)
            assert await committed_offsets(cluster, "billing") == dict(end) | start_of("wide", 12)
            # Some transactions must have been aborted, or the kills missed the critical points.
            everything = await read_all(cluster, "wide", Isolation.READ_UNCOMMITTED)
            assert len(everything) > 3000


# Going back to the source topic.


async def test_going_back_waits_until_the_group_has_consumed_the_target(
    autojump_clock: object,
) -> None:
    async with cluster_of(SOURCE) as (cluster, _):
        await fill(cluster, range(300))
        plan = SpreadPlan("orders", "wide", group_id="billing")
        await run(cluster, plan)
        await fill(cluster, range(300, 330))
        lags: list[int] = []
        last_offsets = Counter(("wide", r.partition) for r in await read_all(cluster, "wide"))

        async def process_the_target() -> None:
            """Commit the offset after each last record, as consumers do, which excludes markers."""
            for where, offset in last_offsets.items():
                await commit_offsets(cluster, "billing", {where: offset})

        def report(lag: int) -> None:
            lags.append(lag)
            if len(lags) == 3:
                nursery.start_soon(process_the_target)

        async with trio.open_nursery() as nursery:
            await go_back(cluster, plan, "billing", deletes=True, report=report)
        assert lags[:3] == [330, 330, 330]  # 300 records, and a marker in each partition
        assert len(lags) > 3
        offsets = await committed_offsets(cluster, "billing")
        assert sum(at for (topic, _), at in offsets.items() if topic == "orders") == 300
        await cluster.refresh(None)
        assert "wide" not in cluster.topics


async def test_going_back_waits_for_a_transaction_that_is_open_in_the_target(autojump_clock):
    async with cluster_of(SOURCE) as (cluster, _):
        plan = SpreadPlan("orders", "wide", "billing")
        await run(cluster, plan, partitions=1)
        producer = TransactionalProducer(cluster, "wide", "t", random.Random(1), codec=Codec.NONE)
        await producer.start()
        producer.send(NOW_MS, None, b"late", [])
        await producer.flush()
        with trio.move_on_after(5):
            await go_back(cluster, plan, "billing", deletes=True, report=lambda _: None)
        assert await cluster.has_topic("wide")


async def test_going_back_fails_if_nothing_was_spread() -> None:
    async with cluster_of(SOURCE, TopicSpec("payments", 1)) as (cluster, _):
        with pytest.raises(ClientError, match=r"^Nothing was spread from 'orders' over 'payments'"):
            await go_back(
                cluster,
                SpreadPlan("orders", "payments"),
                "billing",
                deletes=True,
                report=lambda _: None,
            )
