"""Every config documented as effective changes what a client, the disk or startup shows.

The other configs have no effect, and a broker that is started with one says so.

Those that can change while the broker runs are in test_dynamic_effect.py.
"""

import pytest
import trio

from kbroker.broker.node.broker import Broker
from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.settings import BrokerSettings
from kbroker.compat.kit import group_requests, request_for
from kbroker.compat.kit.frames import request_frame, sized
from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.broker_values import BROKER_KEYS
from kbroker.config.definition.key import READ_ONLY, Key
from kbroker.config.definition.values import Value
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.config.topic import TOPIC_KEYS
from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.storage.checkpoint.checkpoint_files import read_offsets
from kbroker.storage.record.batch import BatchHeader
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.create_topics import (
    CreateTopicsResponse,
)
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from kbroker.wire.messages.describe_topic_partitions import (
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
)
from kbroker.wire.messages.describe_topic_partitions import TopicRequest as ListedTopic
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.get_telemetry_subscriptions import (
    GetTelemetrySubscriptionsRequest,
    GetTelemetrySubscriptionsResponse,
)
from kbroker.wire.messages.join_group import (
    JoinGroupResponse,
)
from kbroker.wire.messages.offset_commit import (
    OffsetCommitResponse,
)
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestTopic,
    OffsetFetchResponse,
)
from tests.kbroker.broker.context import Case, first_offset, producers
from tests.sim.simulator.broker import DATA, Client, ConnectionEnded, Machine
from tests.sim.simulator.disk import simulated_path

from .broker_requests import metadata
from .context import COMPACTED, SETTINGS, TOPIC, Context, TrioClock, pass_time, records_left
from .transactional import Producer

GROUP = "g"
NEVER = "86400000"
METADATA_LOG = "__cluster_metadata-0"


# Observations of groups.


async def coordinate(context: Context) -> None:
    """Find the group's coordinator, and retry while the offsets topic is being created."""
    request = FindCoordinatorRequest(key=GROUP, key_type=0)
    for _ in range(20):
        found = await context.client.call(request, FindCoordinatorResponse, 3)
        if found.error_code != ErrorCode.COORDINATOR_NOT_AVAILABLE:
            break
        await pass_time(1)
    assert found.error_code == 0


async def join(client: Client) -> str:
    answer = await client.call(
        group_requests.join(
            GROUP, protocols={"range": b""}, session_ms=10_000, rebalance_ms=60_000
        ),
        JoinGroupResponse,
        3,
    )
    return ErrorCode(answer.error_code).name


async def joining(context: Context) -> object:
    await coordinate(context)
    return await join(context.client)


async def joining_s(context: Context) -> object:
    await coordinate(context)
    begin = trio.current_time()
    await join(context.client)
    return round(trio.current_time() - begin)


async def two_joining(context: Context) -> object:
    await coordinate(context)
    found: list[str] = []

    async def one_more(client: Client) -> None:
        found.append(await join(client))

    async with trio.open_nursery() as nursery:
        for client in (context.client, await another(context)):
            nursery.start_soon(one_more, client)
    return sorted(found)


async def committing(context: Context) -> object:
    await coordinate(context)
    answer = await context.client.call(
        request_for.commit(GROUP, TOPIC, {0: 5}, metadata="metadata"), OffsetCommitResponse, 8
    )
    return ErrorCode(answer.topics[0].partitions[0].error_code).name


async def committed_later(context: Context) -> object:
    assert await committing(context) == "NONE"
    await pass_time(200)
    topic = OffsetFetchRequestTopic(name=TOPIC, partition_indexes=[0])
    answer = await context.client.call(
        OffsetFetchRequest(group_id=GROUP, topics=[topic]), OffsetFetchResponse, 7
    )
    return answer.topics[0].partitions[0].committed_offset


async def offsets_partitions(context: Context) -> object:
    await coordinate(context)
    return len((await metadata(context.client, CONSUMER_OFFSETS)).topics[0].partitions)


async def offsets_segment_bytes(context: Context) -> object:
    await coordinate(context)
    return await topic_config(context, CONSUMER_OFFSETS, "segment.bytes")


async def topic_config(context: Context, topic: str, key: str) -> str | None:
    resource = DescribeConfigsResource(
        resource_type=2, resource_name=topic, configuration_keys=[key]
    )
    answer = await context.client.call(
        DescribeConfigsRequest(resources=[resource]), DescribeConfigsResponse
    )
    return answer.results[0].configs[0].value


async def offsets_codec(context: Context) -> object:
    assert await committing(context) == "NONE"
    contents = [await context.client.fetch(CONSUMER_OFFSETS, 0, index=index) for index in range(3)]
    (commit,) = [content for content in contents if content]
    return BatchHeader(commit).codec.name


# Observations of transactions.


async def init_producer(context: Context) -> object:
    return (await Producer(context.client, "tx").init()).name


async def transactions_partitions(context: Context) -> object:
    await init_producer(context)
    return len((await metadata(context.client, TRANSACTION_STATE)).topics[0].partitions)


async def transactions_segment_bytes(context: Context) -> object:
    await init_producer(context)
    return await topic_config(context, TRANSACTION_STATE, "segment.bytes")


async def transactions_min_isr(context: Context) -> object:
    await init_producer(context)
    return await topic_config(context, TRANSACTION_STATE, "min.insync.replicas")


async def left_open(context: Context) -> object:
    producer = Producer(context.client, "tx", timeout_ms=1000)
    await producer.init()
    assert (await producer.send(TOPIC, b"value")).error_code == ErrorCode.NONE
    await pass_time(5)
    return (await producer.state()).transaction_state


async def left_for_long(context: Context) -> object:
    producer = Producer(context.client, "tx")
    await producer.init()
    await pass_time(30)
    return ErrorCode((await producer.state()).error_code).name


# Observations of topics and records.


async def another(context: Context) -> Client:
    return Client(await context.machine.network.connect(*context.address))


async def created(context: Context) -> object:
    """Create a topic with defaults, and return its partition count or the error name."""
    request = request_for.create_topic("new", -1, -1, timeout_ms=5000)
    (topic,) = (await context.client.call(request, CreateTopicsResponse)).topics
    return topic.num_partitions if not topic.error_code else ErrorCode(topic.error_code).name


async def deleted(context: Context) -> object:
    request = DeleteTopicsRequest(topics=[DeleteTopicState(name=TOPIC)], timeout_ms=5000)
    (topic,) = (await context.client.call(request, DeleteTopicsResponse)).responses
    return ErrorCode(topic.error_code).name


async def asked_for(context: Context) -> object:
    topic = (await metadata(context.client, "unknown", create=True)).topics[0]
    return ErrorCode(topic.error_code).name


async def listed(context: Context) -> object:
    assert await created(context) == 1
    request = DescribeTopicPartitionsRequest(
        topics=[ListedTopic(name="new"), ListedTopic(name=TOPIC)]
    )
    answer = await context.client.call(request, DescribeTopicPartitionsResponse)
    return sum(len(topic.partitions) for topic in answer.topics)


async def fetched_batches(context: Context) -> object:
    for _ in range(3):
        await context.produce(2000)
    return len(await context.client.fetch(TOPIC, 0)) // 2000


async def session(context: Context) -> object:
    request = request_for.fetch(TOPIC, 0, partition_max_bytes=1000, session_epoch=0, max_bytes=1000)
    return (await context.client.call(request, FetchResponse, 12)).session_id > 0


async def large_request(context: Context) -> object:
    try:
        return (await context.produce(5000)).name
    except ConnectionEnded:
        return "closed"


async def request_behind_a_partial_one(context: Context) -> object:
    """Send a request in two parts while another connection has begun one of 1000 bytes."""
    other = await context.machine.network.connect(*context.address)
    await other.send_all((1000).to_bytes(4) + bytes(10))
    request = sized(request_frame(ApiVersionsRequest(), 0, 1, "sim"))
    stream = await context.machine.network.connect(*context.address)
    for part in (request[:8], request[8:]):
        await pass_time(1)
        await stream.send_all(part)
    with trio.move_on_after(5):
        return "served" if await stream.receive_some() else "closed"
    return "waits"


async def idle_connection(context: Context) -> object:
    await pass_time(60)
    try:
        await context.client.call(ApiVersionsRequest(), ApiVersionsResponse, 0)
    except ConnectionEnded:
        return "closed"
    return "served"


async def largest_push(context: Context) -> object:
    request = GetTelemetrySubscriptionsRequest(client_instance_id=bytes(16))
    answer = await context.client.call(request, GetTelemetrySubscriptionsResponse)
    return answer.telemetry_max_bytes


# Observations of the broker and its disk.


async def broker_row(context: Context) -> object:
    (broker,) = (await metadata(context.client, TOPIC)).brokers
    return (broker.node_id, broker.host, broker.rack)


async def port(context: Context) -> object:
    return context.address[1]


async def log_dirs(context: Context) -> object:
    answer = await context.client.call(DescribeLogDirsRequest(topics=None), DescribeLogDirsResponse)
    return [simulated_path(result.log_dir) for result in answer.results]


async def metadata_dirs(context: Context) -> object:
    paths = (f"{folder}/{METADATA_LOG}" for folder in (DATA, "/elsewhere"))
    return [path for path in paths if context.machine.disk.exists(path)]


async def metadata_files(context: Context, suffix: str) -> int:
    """Create three topics and count the new metadata files with this suffix."""
    for number in range(3):
        await metadata(context.client, f"topic{number}", create=True)
        await pass_time(20)
    names = context.machine.disk.list_dir(f"{DATA}/{METADATA_LOG}")
    return sum(name.endswith(suffix) and not name.startswith(f"{0:020}-") for name in names)


async def snapshots(context: Context) -> object:
    return await metadata_files(context, ".checkpoint") > 0


async def metadata_segments(context: Context) -> object:
    return await metadata_files(context, ".log") > 1


async def recovery_point(context: Context) -> object:
    return await checkpointed(context, "recovery-point-offset-checkpoint") > 0


async def start_offsets(context: Context) -> object:
    await pass_time(20)
    return context.machine.disk.exists(f"{DATA}/log-start-offset-checkpoint")


async def high_watermark(context: Context) -> object:
    return await checkpointed(context, "replication-offset-checkpoint") > 0


async def checkpointed(context: Context, name: str) -> int:
    for _ in range(4):
        await context.produce(400_000)
    await pass_time(20)
    path = f"{DATA}/{name}"
    found = read_offsets(context.machine.disk, path) if context.machine.disk.exists(path) else {}
    return found.get((TOPIC, 0), 0)


RETAINING = {"log.segment.bytes": "1048576", "log.retention.bytes": "0"}
SHORT_MEMORY = {"offsets.retention.minutes": "1"}
FREE_PORT = {"listeners": "PLAINTEXT://broker:0"}
CASES = (
    Case("advertised.listeners", "PLAINTEXT://a:5", broker_row, (1, "b", None), (1, "a", None)),
    Case("auto.create.topics.enable", "false", asked_for, "NONE", "UNKNOWN_TOPIC_OR_PARTITION"),
    Case("broker.id", "7", broker_row, (1, "b", None), (7, "b", None)),
    Case("broker.rack", "r", broker_row, (1, "b", None), (1, "b", "r")),
    Case("connections.max.idle.ms", "5000", idle_connection, "served", "closed"),
    Case("default.replication.factor", "2", created, 1, "no start"),
    Case("delete.topic.enable", "false", deleted, "NONE", "TOPIC_DELETION_DISABLED"),
    Case("fetch.max.bytes", "1024", fetched_batches, 3, 1),
    Case("group.initial.rebalance.delay.ms", "9000", joining_s, 0, 9),
    Case("group.max.session.timeout.ms", "9000", joining, "NONE", "INVALID_SESSION_TIMEOUT"),
    Case(
        *("group.max.size", "1", two_joining, ["NONE", "NONE"]),
        ["GROUP_MAX_SIZE_REACHED", "NONE"],
        {"group.initial.rebalance.delay.ms": "1000"},
    ),
    Case("group.min.session.timeout.ms", "11000", joining, "NONE", "INVALID_SESSION_TIMEOUT"),
    Case("listeners", "PLAINTEXT://broker:9555", port, 40_000, 9555),
    Case("log.dir", "/elsewhere", log_dirs, [DATA], ["/elsewhere"]),
    Case("log.dirs", "/elsewhere", log_dirs, [DATA], ["/elsewhere"]),
    Case(
        *("log.flush.offset.checkpoint.interval.ms", NEVER, recovery_point, True, False),
        {"log.segment.bytes": "1048576"},
    ),
    Case(
        *("log.flush.start.offset.checkpoint.interval.ms", "1000", start_offsets, False, True),
        {"log.flush.offset.checkpoint.interval.ms": NEVER},
    ),
    Case("log.cleaner.enable", "false", records_left, 3, 8, COMPACTED),
    Case("log.initial.task.delay.ms", NEVER, first_offset, 4, 0, RETAINING),
    Case("log.retention.check.interval.ms", NEVER, first_offset, 4, 0, RETAINING),
    Case("max.incremental.fetch.session.cache.slots", "0", session, True, False),
    Case("max.request.partition.size.limit", "1", listed, 2, 1),
    Case(
        "metadata.log.dir",
        "/elsewhere",
        metadata_dirs,
        [f"{DATA}/{METADATA_LOG}"],
        [f"/elsewhere/{METADATA_LOG}"],
        {"log.dirs": f"{DATA},/elsewhere"},
    ),
    Case("metadata.log.max.record.bytes.between.snapshots", "1", snapshots, False, True),
    Case("metadata.log.max.snapshot.interval.ms", "1000", snapshots, False, True),
    Case("metadata.log.segment.ms", "1000", metadata_segments, False, True),
    Case("internal.metadata.log.segment.bytes", "1000", metadata_segments, False, True),
    Case("node.id", "7", broker_row, (1, "b", None), (7, "b", None)),
    Case("num.partitions", "5", created, 1, 5),
    Case("offset.metadata.max.bytes", "1", committing, "NONE", "OFFSET_METADATA_TOO_LARGE"),
    Case("offsets.retention.check.interval.ms", "1000", committed_later, 5, -1, SHORT_MEMORY),
    Case(
        *("offsets.retention.minutes", "1", committed_later, 5, -1),
        {"offsets.retention.check.interval.ms": "1000"},
    ),
    Case("offsets.topic.compression.codec", "1", offsets_codec, "NONE", "GZIP"),
    Case("offsets.topic.num.partitions", "5", offsets_partitions, 3, 5),
    Case("offsets.topic.segment.bytes", "2000000", offsets_segment_bytes, "104857600", "2000000"),
    Case(
        *("producer.id.expiration.check.interval.ms", NEVER, producers, 0, 1),
        {"producer.id.expiration.ms": "1000"},
    ),
    Case(
        *("queued.max.request.bytes", "1000", request_behind_a_partial_one, "served", "waits"),
        {"socket.request.max.bytes": "1000"},
    ),
    Case("replica.high.watermark.checkpoint.interval.ms", NEVER, high_watermark, True, False),
    Case("socket.request.max.bytes", "1000", large_request, "NONE", "closed"),
    Case("telemetry.max.bytes", "1000", largest_push, 1 << 20, 1000),
    Case(
        *("transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000", left_open),
        *("Ongoing", "CompleteAbort"),
    ),
    Case(
        "transaction.max.timeout.ms", "1000", init_producer, "NONE", "INVALID_TRANSACTION_TIMEOUT"
    ),
    Case(
        *("transaction.remove.expired.transaction.cleanup.interval.ms", "1000", left_for_long),
        *("NONE", "TRANSACTIONAL_ID_NOT_FOUND"),
        {"transactional.id.expiration.ms": "1000"},
    ),
    Case("transaction.state.log.min.isr", "1", transactions_min_isr, "2", "1"),
    Case("transaction.state.log.num.partitions", "5", transactions_partitions, 50, 5),
    Case(
        *("transaction.state.log.segment.bytes", "2000000", transactions_segment_bytes),
        *("104857600", "2000000"),
    ),
    Case(
        *("transactional.id.expiration.ms", "1000", left_for_long),
        *("NONE", "TRANSACTIONAL_ID_NOT_FOUND"),
        {"transaction.remove.expired.transaction.cleanup.interval.ms": "1000"},
    ),
)
REFUSED = {
    "authorizer.class.name": "org.example.Authorizer",
    "controller.listener.names": "",
    "controller.quorum.voters": "2@elsewhere:9093",
    "inter.broker.listener.name": "NOT_THERE",
    "listener.security.protocol.map": "PLAINTEXT:SSL",
    "process.roles": "broker",
    "replica.selector.class": "org.example.Selector",
    "security.inter.broker.protocol": "SASL_SSL",
}
# These need other nodes, real sockets or an absent controller. The tests of the parts that read
# them cover them.
ELSEWHERE = {
    "group.coordinator.rebalance.protocols",
    "add.partitions.to.txn.retry.backoff.max.ms",
    "add.partitions.to.txn.retry.backoff.ms",
    "auto.leader.rebalance.enable",
    "leader.imbalance.check.interval.seconds",
    "unclean.leader.election.interval.ms",
    "controller.quorum.auto.join.enable",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.election.backoff.max.ms",
    "controller.quorum.election.timeout.ms",
    "controller.quorum.fetch.max.bytes",
    "controller.quorum.fetch.snapshot.max.bytes",
    "controller.quorum.fetch.timeout.ms",
    "controller.quorum.request.timeout.ms",
    "controller.quorum.retry.backoff.ms",
    "controller.quota.window.num",
    "controller.quota.window.size.seconds",
    "controller.socket.timeout.ms",
    "initial.broker.registration.timeout.ms",
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "log.dir.failure.timeout.ms",
    "metadata.log.segment.bytes",
    "metadata.max.idle.interval.ms",
    "metadata.max.retention.bytes",
    "metadata.max.retention.ms",
    "offsets.commit.timeout.ms",
    "offsets.load.buffer.size",
    "offsets.topic.replication.factor",
    "quota.window.num",
    "quota.window.size.seconds",
    "replica.fetch.backoff.ms",
    "replica.fetch.max.bytes",
    "replica.fetch.min.bytes",
    "replica.fetch.response.max.bytes",
    "replica.fetch.wait.max.ms",
    "replica.lag.time.max.ms",
    "replica.socket.receive.buffer.bytes",
    "replica.socket.timeout.ms",
    "replication.quota.window.num",
    "replication.quota.window.size.seconds",
    "request.timeout.ms",
    "socket.listen.backlog.size",
    "socket.receive.buffer.bytes",
    "socket.send.buffer.bytes",
    "transaction.state.log.load.buffer.size",
    "transaction.state.log.replication.factor",
}


async def seen(case: Case, *, is_set: bool) -> object:
    machine, topic = Machine(), TopicSpec(TOPIC, 1)
    machine.disk.make_dir("/elsewhere")
    settings = {
        "log.index.size.max.bytes": "4096",
        **SETTINGS,
        "listeners": "PLAINTEXT://b:0",
        **case.beneath,
        **({case.key: case.value} if is_set else {}),
    }
    found: object = "no start"
    try:
        async with machine.broker(topic, settings=settings, clock=TrioClock()) as client:
            found = await case.look(Context(machine, client, client.stream.transport.peer_address))
    except StartupError:
        pass
    return found


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.key)
async def test_setting_a_broker_config_changes_the_brokers_behaviour(
    case: Case, autojump_clock: trio.testing.MockClock
) -> None:
    without = await seen(case, is_set=False)
    assert without == case.without
    assert await seen(case, is_set=True) == case.with_it


@pytest.mark.parametrize("key", REFUSED)
async def test_an_unsupported_config_value_stops_the_broker_from_starting(key: str) -> None:
    with pytest.raises((ConfigError, StartupError)):
        async with Machine().broker(settings={**FREE_PORT, key: REFUSED[key]}):
            pass
    async with Machine().broker(settings=FREE_PORT):
        pass


def test_every_broker_config_documented_as_effective_has_a_test_case() -> None:
    of_topics = {synonym.name for key in TOPIC_KEYS.values() for synonym in key.synonyms}
    documented = {
        name for name, key in BROKER_KEYS.items() if key.has_effect and name not in of_topics
    }
    dynamic = {name for name in documented if BROKER_KEYS[name].scope is not READ_ONLY}
    tried = {case.key for case in CASES} | set(REFUSED)
    # The tests in authentication/ cover these, which need a listener with TLS or SASL.
    secure = ("ssl.", "sasl.", "delegation.", "connections.max.reauth", "connection.failed.auth")
    documented = {name for name in documented if not name.startswith(secure)}
    # test_keys.py in coordinators/group/ and share_delivery/ makes the same check for these.
    of_groups = ("group.consumer.", "group.streams.", "group.share.", "share.")
    documented -= {name for name in documented if name.startswith(of_groups)}
    assert tried | ELSEWHERE == documented - (dynamic - tried)
    assert not tried & ELSEWHERE


class WatchedConfig(BrokerConfig):
    """A config that records which keys are read after `watch`."""

    _read: set[str] | None = None

    def watch(self) -> set[str]:
        for key in BROKER_KEYS.values():
            self.__dict__.pop(key.attribute, None)  # drop the cached value
        self._read = set()
        return self._read

    def resolve[T: Value](self, key: Key[T]) -> T:
        if self._read is not None:
            self._read.add(key.name)
        return super().resolve(key)


async def test_the_broker_reads_no_config_that_is_documented_as_having_no_effect(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    config = WatchedConfig({"log.index.size.max.bytes": "4096", **FREE_PORT})
    settings = BrokerSettings(config=config, data_dir=DATA, topics=(TopicSpec(TOPIC, 1),))
    broker = Broker(
        settings, disk=machine.disk, network=machine.network, rng=machine.rng, clock=TrioClock()
    )
    async with broker:
        read = config.watch()
        client = Client(await machine.network.connect(*broker.addresses[0]))
        context = Context(machine, client, broker.addresses[0])
        for look in (session, joining, committing, created, asked_for, producers, first_offset):
            await look(context)
    assert {"fetch.max.bytes", "group.max.size", "num.partitions"} <= read
    of_topics = {synonym.name for key in TOPIC_KEYS.values() for synonym in key.synonyms}
    assert {name for name in read if not BROKER_KEYS[name].has_effect} <= of_topics
