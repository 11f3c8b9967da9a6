"""kbroker against a live Apache Kafka, in cases that need their own configuration, files or stops.

Each function observes one cluster, and both must give the same result.
"""

from contextlib import ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest
import trio

from kbroker.broker.requests.loggers import KAFKA_NAMES
from kbroker.compat import apache
from kbroker.compat.differential.config_requests import DELETE, SET, alter, describe
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to, until
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import CreatableReplicaAssignment
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsRequest
from tests.interop.quorum.node_requests import listed_brokers
from tests.interop.quorum.nodes import BROKER, CONTROLLER, ONE_REPLICA, nodes, started
from tests.kbroker.broker.node.fencing import fence_together
from tests.kit.unguarded import connect_unguarded
from tests.sim.simulator.broker import Caller

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from pathlib import Path

    from kbroker.wire.message import Message
    from tests.interop.quorum.nodes import Node

pytestmark = pytest.mark.full

RELEASE = apache.chosen()
ROLES = {1: BROKER, 2: BROKER, 3: CONTROLLER}
# Each kind of synonym, and values that are not written as Kafka prints them.
STATIC = {
    "log.roll.hours": "2",
    "log.roll.jitter.hours": "1",
    "log.retention.minutes": "90",
    "log.retention.hours": "5",
    "log.flush.scheduler.interval.ms": "7000",
    "log.preallocate": "FALSE",
    "log.cleanup.policy": "delete, compact",
    "log.cleaner.min.cleanable.ratio": "0.50",
    "log.index.interval.bytes": "4096",
}

Cluster = list["Node"]


@contextmanager
def both(folder: Path, roles: Mapping[int, str], *format_options: str) -> Iterator[list[Cluster]]:
    """Start a cluster of Apache Kafka and one of kbroker."""
    # The tests' Kafka logs through no library, so it has only the loggers that are declared.
    log4j = folder / "log4j2.properties"
    declared = (f"logger.l{n}.name={name}" for n, name in enumerate(KAFKA_NAMES))
    log4j.write_text("\n".join(["rootLogger.level=INFO", *declared]))
    clusters = [
        nodes(
            folder / name,
            ours=frozenset(roles if name == "kbroker" else ()),
            count=len(roles),
            settings=STATIC | ONE_REPLICA,
            roles=roles,
            format_options=format_options,
        )
        for name in ("apache", "kbroker")
    ]
    with ExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setenv("JAVA_TOOL_OPTIONS", f"-Dlog4j2.configurationFile={log4j}")
        for cluster in clusters:
            stack.enter_context(started(cluster))
        yield clusters


@pytest.fixture(scope="module")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Cluster]]:
    with both(tmp_path_factory.mktemp("clusters"), ROLES) as found:
        for cluster in found:
            comes_to(partial(listed_brokers, cluster[0]), {1, 2})
        yield found


def call(node: Node, request: Message, version: int) -> Any:
    with connect_unguarded(node.host, node.port) as client:
        return client.ask(request, version, API_TABLE[request.API_KEY or 0].response)


def change(node: Node, kind: int, name: str, key: str, value: str | None) -> tuple[int, str | None]:
    """Set a key, or delete it if `value` is None."""
    request = alter(kind, name, (key, DELETE if value is None else SET, value))
    (result,) = call(node, request, 1).responses
    return result.error_code, result.error_message


def described(node: Node, kind: int, name: str) -> dict[str, tuple[str | None, int]]:
    (result,) = call(node, describe(kind, name), 4).results
    return {each.name: (each.value, each.config_source) for each in result.configs}


def create(node: Node, topic: str, replicas: list[int], **configs: str) -> None:
    request = request_for.create_topic(topic, -1, -1, configs=configs)
    request.topics[0].assignments = [CreatableReplicaAssignment(broker_ids=replicas)]
    assert call(node, request, 7).topics[0].error_code == ErrorCode.NONE
    latest = request_for.list_offset(topic, -1)
    comes_to(lambda: call(node, latest, 5).topics[0].partitions[0].error_code, ErrorCode.NONE)


def same(observe: Callable[..., Any], clusters: Sequence[Cluster]) -> Any:
    """Return what `observe` finds, after checking that it is the same in both clusters."""
    theirs, ours = (observe(*cluster) for cluster in clusters)
    assert ours == theirs
    return ours


def test_create_topics_reports_each_source_of_a_config(clusters: list[Cluster]) -> None:
    dynamic = {
        "": {"log.retention.ms": "1000000", "log.retention.bytes": "5000000"},
        "3": {"log.retention.bytes": "6000000"},  # the controller's values count, not a broker's
    }

    def observe(broker: Node, _: Node, controller: Node) -> list[object]:
        def created() -> dict[str, tuple[str | None, int]]:
            own = {"segment.jitter.ms": "5"}
            request = request_for.create_topic("sources", configs=own, validate_only=True)
            configs = call(broker, request, 7).topics[0].configs
            return {each.name: (each.value, each.config_source) for each in configs}

        create(broker, "described", [1])
        found: list[object] = [created(), described(broker, ResourceType.TOPIC, "described")]
        for name, values in dynamic.items():
            for key, value in values.items():
                assert change(controller, ResourceType.BROKER, name, key, value)[0] == 0
        return [*found, created()]

    assert {source for _, source in same(observe, clusters)[-1].values()} == {1, 2, 3, 4, 5}


def test_a_controller_stores_values_that_its_brokers_then_ignore(clusters: list[Cluster]) -> None:
    ignored = {
        "log.segment.bytes": "many",
        "leader.replication.throttled.rate": "fast",
        "listener.name.plaintext.ssl.keystore.location": "/nowhere",
    }

    def observe(broker: Node, _: Node, controller: Node) -> list[object]:
        codes = [change(controller, ResourceType.BROKER, "", *each)[0] for each in ignored.items()]
        codes.append(change(broker, ResourceType.BROKER, "", "message.max.bytes", "77777")[0])
        until(lambda: "message.max.bytes" in described(broker, ResourceType.BROKER, ""))
        shown = described(broker, ResourceType.BROKER, "").keys() & ignored.keys()
        return [codes, shown, described(broker, ResourceType.BROKER, "1")["log.segment.bytes"]]

    assert same(observe, clusters)[:2] == [[0, 0, 0, 0], set()]


@pytest.mark.skipif(not RELEASE.has_key("BROKER", "cordoned.log.dirs"), reason="no cordoning")
def test_cordoning_does_not_wait_for_the_next_heartbeat(clusters: list[Cluster]) -> None:
    """A heartbeat is due every 2 s. The comparison of all keys has the controller's refusals."""

    def observe(first: Node, second: Node, controller: Node) -> list[object]:
        def state() -> tuple[bool, int]:
            request = request_for.create_topic("cordoned", 1, 2, validate_only=True)
            (directory,) = call(second, DescribeLogDirsRequest(topics=[]), 5).results
            return directory.is_cordoned, call(first, request, 7).topics[0].error_code

        found: list[object] = []
        cordoned, free = (True, ErrorCode.INVALID_REPLICATION_FACTOR), (False, ErrorCode.NONE)
        for node, value, expected in [
            (second, "*", cordoned),
            (second, None, free),
            (second, str(second.data), cordoned),
            (controller, str(second.data), cordoned),
            (controller, "*", cordoned),  # refused: a controller can only uncordon
            (controller, "", free),
        ]:
            found.append(change(node, ResourceType.BROKER, "2", "cordoned.log.dirs", value))
            comes_to(state, expected)
        return found

    assert [code for code, _ in same(observe, clusters)] == [0, 0, 0, 0, 40, 0]


@pytest.mark.skipif(RELEASE.name == "3.9", reason="it has another logging library")
def test_kafkas_loggers_inherit_and_keep_levels(clusters: list[Cluster]) -> None:
    child, other = "kafka.server.ReplicaManager", "kafka.network.SocketServer"

    def observe(broker: Node, *_: Node) -> list[object]:
        def levels() -> dict[str, tuple[str | None, int]]:
            return described(broker, ResourceType.BROKER_LOGGER, "1")

        found: list[object] = []
        for name, level in [
            ("kafka", "WARN"),
            (child, "ERROR"),
            ("kafka", "FATAL"),
            (child, None),
            ("kafka.server.Nothing", "INFO"),
            ("kafka", "INFO"),
        ]:
            found.append(change(broker, ResourceType.BROKER_LOGGER, "1", name, level))
            found.append([levels()[each] for each in ("kafka", child, other)])
        return found

    assert [level for level, _ in same(observe, clusters)[5]] == ["FATAL", "ERROR", "FATAL"]


@pytest.mark.parametrize("size", [10, 5000])
@pytest.mark.parametrize("zeros", [12, 17, 100])
def test_zero_bytes_before_a_closed_segment_fail_a_fetch(
    clusters: list[Cluster], zeros: int, size: int
) -> None:
    topic = f"zeros-{zeros}-{size}"

    def observe(broker: Node, *_: Node) -> list[int]:
        create(broker, topic, [1], **{"segment.ms": "1", "cleanup.policy": "delete"})
        first = broker.data / f"{topic}-0" / f"{0:020}.log"
        now_ms = int(first.stat().st_mtime * 1000)
        for timestamp in (now_ms, now_ms + 1000):  # the second batch rolls the segment
            call(broker, request_for.produce(topic, batch(bytes(size), timestamps=[timestamp])), 9)
        first.write_bytes(bytes(zeros) + first.read_bytes())
        responses = [call(broker, request_for.fetch(topic, offset), 12) for offset in (0, 1)]
        return [each.responses[0].partitions[0].error_code for each in responses]

    assert same(observe, clusters) == [ErrorCode.CORRUPT_MESSAGE, ErrorCode.NONE]


def describe_cluster(*cluster: Node) -> list[object]:
    """Ask the controller, which is the last node, for each type of endpoint."""
    responses = [
        call(cluster[-1], DescribeClusterRequest(endpoint_type=kind), version)
        for version, kind in ((0, 1), (1, 1), (1, 2), (1, 3))
    ]
    return [
        (each.error_code, each.error_message, each.controller_id, len(each.brokers))
        for each in responses
    ]


def test_a_controller_describes_only_controllers(clusters: list[Cluster]) -> None:
    assert same(describe_cluster, clusters)[2] == (ErrorCode.NONE, None, 3, 1)


def test_metadata_v0_leaves_out_a_stopped_follower(clusters: list[Cluster]) -> None:
    def observe(leader: Node, follower: Node, _: Node) -> list[object]:
        create(leader, "followed", [1, 2])
        follower.stop()
        comes_to(partial(listed_brokers, leader), {1})
        responses = [call(leader, request_for.metadata("followed"), each) for each in (0, 1, 5)]
        follower.start()
        comes_to(partial(listed_brokers, leader), {1, 2})
        return [each.topics[0].partitions for each in responses]

    assert same(observe, clusters)[0][0].error_code == ErrorCode.REPLICA_NOT_AVAILABLE


@pytest.mark.parametrize("is_bumping", [False, True], ids=["keeping epochs", "bumping epochs"])
def test_no_older_epoch_commits_once_init_producer_id_has_succeeded(
    clusters: list[Cluster], is_bumping: bool
) -> None:
    def observe(*cluster: Node) -> list[str]:
        topic = f"fenced-{is_bumping}"
        create(cluster[0], topic, [1])

        async def connect(node_id: int) -> Caller:
            node = cluster[node_id - 1]
            return Caller(await trio.open_tcp_stream(node.host, node.port), RELEASE)

        async def run() -> list[str]:
            with trio.fail_after(4 * TIMEOUT_S):
                return await fence_together(connect, 1, topic, rounds=40, is_bumping=is_bumping)

        return trio.run(run)

    if is_bumping and not RELEASE.behaviour.defers_errors_while_marking:
        pytest.skip("this release has no transaction.version 2")
    assert same(observe, clusters) == []


def test_a_controller_refuses_describe_cluster_before_controllers_register(tmp_path: Path) -> None:
    with both(tmp_path, {1: CONTROLLER}, "--release-version", "3.6-IV2") as found:
        for (controller,) in found:  # until then, it knows no metadata.version
            until(lambda node=controller: "current" in str(describe_cluster(node)))
        assert same(describe_cluster, found)[2][0] == ErrorCode.UNSUPPORTED_VERSION
