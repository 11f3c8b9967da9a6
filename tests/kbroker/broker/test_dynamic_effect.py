"""Every effective dynamic config changes a running broker's behaviour.

Each is observed unset, and set for the topic, the cluster and the broker.
"""

import random

import pytest
import trio

from kbroker.broker.coordinators.group.types import GROUP_TYPES
from kbroker.config.broker_values import BROKER_KEYS
from kbroker.config.client_metrics import CLIENT_METRICS_KEYS
from kbroker.config.definition.key import PER_BROKER, READ_ONLY
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.config.topic import GROUP_KEYS, TOPIC_KEYS
from kbroker.local.syncing import UNSYNCED
from kbroker.storage.record.batch import batches, records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.describe_log_dirs import (
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
)
from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsResponse,
)
from tests.kbroker.broker.context import Case, first_offset, producers
from tests.kit.messages import set_configs
from tests.sim.simulator.broker import Client, ConnectionEnded, Machine

from .context import (
    COMPACTED,
    HOUR_S,
    NODE,
    SETTINGS,
    TOPIC,
    Context,
    TrioClock,
    pass_time,
    records_left,
)
from .transactional import Producer


async def codec(context: Context) -> object:
    await context.produce(1000, value=b"x" * 1000)
    return (await context.stored()).codec.name


async def compressed_size(context: Context) -> object:
    words = random.Random(1).choices([b"alpha", b"beta", b"gamma", b"delta", b"eps"], k=20_000)
    await context.produce(value=b" ".join(words))
    return (await context.stored()).size_bytes


async def without_key(context: Context) -> object:
    return (await context.produce(key=None)).name


async def large(context: Context) -> object:
    return (await context.produce(500)).name


async def large_compressed(context: Context) -> object:
    assert await context.produce(500) == ErrorCode.NONE
    return (await context.produce(500, codec=Codec.GZIP)).name


async def early(context: Context) -> object:
    return (await context.produce(ago_s=HOUR_S)).name


async def ahead(context: Context) -> object:
    return (await context.produce(ago_s=-HOUR_S / 2)).name


async def small(context: Context) -> object:
    return (await context.produce()).name


async def whose_time(context: Context) -> object:
    await context.produce()
    return (await context.stored()).timestamp_type.name


async def segments(context: Context) -> object:
    for _ in range(8):
        assert await context.produce(400_000) == ErrorCode.NONE
    return len(context.files())


async def segments_over_time(context: Context) -> object:
    for pause_s in (30, 30, 15, 0):
        await context.produce()
        await trio.sleep(pause_s)
    return len(context.files())


async def segments_before_time(context: Context) -> object:
    """Count the segments after appends just before segment.ms: only jitter makes them roll."""
    for _ in range(8):
        await context.produce()
        await trio.sleep(24)
    return len(context.files())


async def index_entries(context: Context) -> object:
    """Count the index entries of the second segment, which is trimmed when the third begins."""
    for _ in range(6):
        await context.produce(400_000)
    return context.machine.disk.size(context.files(".index")[1]) // 8


async def reserved(context: Context) -> object:
    for _ in range(3):
        await context.produce(400_000)
    return context.machine.disk.size(context.files()[-1]) > 500_000


async def deleted_files(context: Context) -> object:
    for _ in range(4):
        await context.produce(400_000)
    await pass_time(30)
    assert await context.earliest() > 0
    return bool(context.files(".deleted"))


async def tombstones(context: Context) -> object:
    """Write one tombstone and count those that remain after two compactions."""
    for key, value in ((b"a", None), (b"b", b""), (b"b", b""), (b"b", b""), (b"b", b"")):
        batch = build_batch([NewRecord(TrioClock().wall_ms(), key, value)])
        assert (await context.client.produce(TOPIC, batch))[0] is ErrorCode.NONE
        await pass_time(10)
    content = memoryview(await context.client.fetch(TOPIC, 0))
    return sum(record.value is None for _, batch in batches(content) for record in records(batch))


async def syncs(context: Context) -> object:
    before = context.syncs()
    await context.produce()
    await pass_time(30)
    return context.syncs() > before


async def second_connection(context: Context) -> object:
    client = Client(await context.machine.network.connect(*context.address))
    with trio.move_on_after(10):
        try:
            await client.call(ApiVersionsRequest(), ApiVersionsResponse, 0)
        except ConnectionEnded:
            return "closed"
        return "served"
    return "waits"


async def not_added(context: Context) -> object:
    """Produce to a partition that was not added to the transaction, and return the error name."""
    producer = Producer(context.client, "tx")
    assert await producer.init() is ErrorCode.NONE
    answer = await producer.send(TOPIC, b"value", version=11)
    return ErrorCode(answer.error_code).name


async def cordoned(context: Context) -> object:
    await pass_time(10)  # a heartbeat tells the controller
    request = DescribeLogDirsRequest(topics=None)
    answer = await context.client.call(request, DescribeLogDirsResponse)
    return answer.results[0].is_cordoned


async def connections(context: Context) -> object:
    """Open twenty connections and count those that are served within a second."""
    clients = [Client(await context.machine.network.connect(*context.address)) for _ in range(20)]
    served: list[Client] = []

    async def ask(client: Client) -> None:
        await client.call(ApiVersionsRequest(), ApiVersionsResponse, 0)
        served.append(client)

    with trio.move_on_after(1):
        async with trio.open_nursery() as nursery:
            for client in clients:
                nursery.start_soon(ask, client)
    return len(served)


DAY_MS = 86_400_000
SMALL_SEGMENTS = {"log.segment.bytes": "1048576"}
GZIP, LZ4, ZSTD = ({"compression.type": codec_name} for codec_name in ("gzip", "lz4", "zstd"))
ANOTHER = object()  # any result other than the default's
TOPIC_CASES = (
    Case("cleanup.policy", "compact", without_key, "NONE", "INVALID_RECORD"),
    Case("compression.type", "gzip", codec, "NONE", "GZIP"),
    Case("delete.retention.ms", "0", tombstones, 1, 0, {**COMPACTED, "log.roll.ms": "1000"}),
    Case(
        *("max.compaction.lag.ms", "1000", records_left, 8, 3),
        {**COMPACTED, "log.cleaner.min.cleanable.ratio": "1"},
    ),
    Case("min.cleanable.dirty.ratio", "1", records_left, 3, 8, COMPACTED),
    Case("min.compaction.lag.ms", str(DAY_MS), records_left, 3, 8, COMPACTED),
    Case("compression.gzip.level", "1", compressed_size, None, ANOTHER, GZIP),
    Case("compression.lz4.level", "1", compressed_size, None, ANOTHER, LZ4),
    Case("compression.zstd.level", "-1000", compressed_size, None, ANOTHER, ZSTD),
    Case(
        *("file.delete.delay.ms", "0", deleted_files, True, False),
        {
            **SMALL_SEGMENTS,
            "log.retention.bytes": "0",
            "log.segment.delete.delay.ms": "86400000",
        },
    ),
    Case("flush.messages", "1", syncs, False, True, UNSYNCED),
    Case(
        "flush.ms",
        "500000",
        syncs,
        True,
        False,
        UNSYNCED | {"log.flush.scheduler.interval.ms": "1000"},
    ),
    Case("index.interval.bytes", "500000", index_entries, 1, 0, SMALL_SEGMENTS),
    Case("internal.segment.bytes", "500000", segments, 1, 8),
    Case("max.decompressed.message.bytes", "400", large_compressed, "NONE", "INVALID_RECORD"),
    Case("max.message.bytes", "400", large, "NONE", "MESSAGE_TOO_LARGE"),
    Case("message.timestamp.type", "LogAppendTime", whose_time, "CREATE_TIME", "LOG_APPEND_TIME"),
    Case("message.timestamp.after.max.ms", "1000", ahead, "NONE", "INVALID_TIMESTAMP"),
    Case("message.timestamp.before.max.ms", "1000", early, "NONE", "INVALID_TIMESTAMP"),
    Case("preallocate", "true", reserved, False, True, SMALL_SEGMENTS),
    Case("retention.bytes", "0", first_offset, 0, 4, SMALL_SEGMENTS),
    Case("retention.ms", "1000", first_offset, 0, 4),
    Case("segment.bytes", "1048576", segments, 1, 4),
    Case(
        *("segment.index.bytes", "16", segments, 2, 4),
        {"log.segment.bytes": "2097152", "log.index.interval.bytes": "0"},
    ),
    Case(
        *("segment.jitter.ms", "24999", segments_before_time, 4, ANOTHER),
        {"log.roll.ms": "25000"},
    ),
    Case("segment.ms", "20000", segments_over_time, 1, 3),
)
BROKER_CASES = (
    Case("cordoned.log.dirs", "*", cordoned, False, True),
    Case("log.cleaner.backoff.ms", str(DAY_MS), records_left, 3, 8, COMPACTED),
    Case("log.cleaner.io.max.bytes.per.second", "1", records_left, 3, 8, COMPACTED),
    Case("max.connections", "1", second_connection, "served", "waits"),
    Case("max.connection.creation.rate", "1", connections, 20, ANOTHER),
    Case("max.connections.per.ip", "1", second_connection, "served", "closed"),
    Case("max.connections.per.ip.overrides", "client:1", second_connection, "served", "closed"),
    Case("producer.id.expiration.ms", "1000", producers, 1, 0),
    Case(
        *("transaction.partition.verification.enable", "false", not_added),
        *("TRANSACTION_ABORTABLE", "NONE"),
    ),
)
# These concern other replicas, which a single node does not have.
NOT_HERE = {
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
    "min.insync.replicas",
    "num.replica.fetchers",
    "unclean.leader.election.enable",
}
# These only set how much work is done at a time.
AT_A_TIME = {
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.buffer.size",
    "log.cleaner.threads",
}
# Refused as dynamic values, because listeners are fixed at startup (docs/differences.md).
REFUSED = {"listeners", "listener.security.protocol.map"}


async def seen(case: Case, resource: ResourceType | None, name: str, key: str) -> object:
    """Return what `look` observes with the key set on the resource, or unset if that is None."""
    machine = Machine()
    settings = {"log.index.size.max.bytes": "4096", **SETTINGS, **case.beneath}
    async with machine.broker(
        TopicSpec(TOPIC, partitions=1), settings=settings, clock=TrioClock()
    ) as client:
        if resource is not None:
            answer = await client.call(
                set_configs(resource, name, {key: case.value}),
                IncrementalAlterConfigsResponse,
            )
            assert answer.responses[0].error_code == 0, answer.responses[0].error_message
        address = client.stream.transport.peer_address
        return await case.look(Context(machine, client, address))


def ways(case: Case) -> list[tuple[ResourceType, str, str]]:
    """Return each (resource type, resource name, key) through which the case's value can be set."""
    found: list[tuple[ResourceType, str, str]] = []
    key = case.key
    if case in TOPIC_CASES:
        found.append((ResourceType.TOPIC, TOPIC, key))
        synonyms = [s.name for s in TOPIC_KEYS[key].synonyms if s.factor == 1]
    else:
        synonyms = [key]
    for synonym in synonyms:
        if BROKER_KEYS[synonym].scope is READ_ONLY:
            continue
        if BROKER_KEYS[synonym].scope is not PER_BROKER:
            found.append((ResourceType.BROKER, "", synonym))
        found.append((ResourceType.BROKER, NODE, synonym))
    return found


@pytest.mark.slow
@pytest.mark.parametrize("case", TOPIC_CASES + BROKER_CASES, ids=lambda case: case.key)
async def test_changing_a_dynamic_config_changes_the_brokers_behaviour(
    case: Case, autojump_clock: trio.testing.MockClock
) -> None:
    without = await seen(case, None, "", "")
    if case.without is not None:
        assert without == case.without
    for resource, name, key in ways(case):
        found = await seen(case, resource, name, key)
        if case.with_it is ANOTHER:
            assert found != without, (resource, name)
        else:
            assert (found, resource, name) == (case.with_it, resource, name)


def test_every_effective_dynamic_config_has_a_test_case() -> None:
    tried = {key for case in TOPIC_CASES + BROKER_CASES for _, _, key in ways(case)}
    dynamic = {
        name
        for name, key in (*BROKER_KEYS.items(), *TOPIC_KEYS.items())
        if key.has_effect and (name in TOPIC_KEYS or key.scope is not READ_ONLY)
    }
    # See the tests of their handlers.
    of_groups = {"group.consumer.assignment.interval.ms", "group.streams.assignment.interval.ms"}
    dynamic -= {name for name in dynamic if name.startswith(("ssl.", "sasl."))}  # authentication/
    # share_delivery/test_keys.py makes the same check for these.
    dynamic -= {name for name in dynamic if name.startswith(("group.share.", "errors."))}
    dynamic.remove("config.providers")  # only its static value counts, and a dynamic one is logged
    assert tried == dynamic - of_groups - NOT_HERE - AT_A_TIME - REFUSED


def test_only_configs_of_supported_group_types_are_marked_as_effective() -> None:
    prefixes = {key.name.partition(".")[0] for key in GROUP_KEYS.values() if key.has_effect}
    assert prefixes == {row.name for row in GROUP_TYPES} | {"errors"}  # the dead letter queue


def test_all_client_metrics_configs_are_marked_as_effective() -> None:
    effective = {name for name, key in CLIENT_METRICS_KEYS.items() if key.has_effect}
    assert effective == {"interval.ms", "match", "metrics"}  # test_telemetry.py tries each
