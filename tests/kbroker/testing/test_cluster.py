"""`cluster()`: the nodes of a cluster for a test, in child processes or in threads."""

import os
import signal
import threading
import time
from contextlib import closing
from typing import TYPE_CHECKING

import pytest
import trio
from confluent_kafka import Producer

from kbroker.client.admin import cluster_state
from kbroker.client.cluster import connect
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.local.cluster.layout import NODE_PORTS, FreePorts, cluster_keys, node_keys
from kbroker.system.processes import HAS_FORKS_AND_SIGNALS
from kbroker.testing import BrokerFailed, KafkaCluster, broker, cluster, process
from kbroker.testing.kafka import NodePlace
from tests.kit.signals import needs_posix

from .inner import Session, answers, brokers_of, wait_for, wait_until_gone
from .views import LAGGING_RELEASE, REGISTRATION_TIMEOUT, registration_timeout, views

if TYPE_CHECKING:
    from pathlib import Path


def leaders(kafka: KafkaCluster, topic: str, through: int = 0) -> set[int]:
    """Return the leaders of the topic's partitions, according to one node."""

    async def ask() -> set[int]:
        async with connect([(kafka.nodes[through].host, kafka.nodes[through].port)]) as client:
            return {each.leader for each in (await client.topic(topic)).partitions}

    return trio.run(ask)


def controller(kafka: KafkaCluster, through: int) -> int | None:
    """Return the quorum leader's id, or None if there is no response, as from a paused node."""

    async def ask() -> int | None:
        with trio.move_on_after(1):
            async with connect([(kafka.nodes[through].host, kafka.nodes[through].port)]) as client:
                return (await cluster_state.describe_quorum(client)).leader_id
        return None

    return trio.run(ask)


def new_controller(kafka: KafkaCluster, before: int, through: int) -> int:
    while (now := controller(kafka, through)) in (before, None):
        pass
    assert now is not None
    return now


@pytest.mark.slow
@pytest.mark.parametrize("topics", [{}, {"a": 10, "t": 3}], ids=["no topics", "topics"])
def test_every_node_of_a_new_cluster_knows_all_nodes_and_topics(topics: dict[str, int]) -> None:
    with cluster(3, topics, release=LAGGING_RELEASE) as kafka:
        assert views(kafka.bootstrap) == [([1, 2, 3], topics)] * 3
        timeout_ms = "60000" if HAS_FORKS_AND_SIGNALS else "150000"
        assert trio.run(registration_timeout, kafka.bootstrap) == timeout_ms


@pytest.mark.slow
def test_a_cluster_keeps_its_topics_and_elects_leaders_when_nodes_are_restarted(
    is_thread: bool, temporary: Path
) -> None:
    with cluster(3, ["orders:6"], in_process=is_thread) as kafka:
        assert kafka.bootstrap == ",".join(node.bootstrap for node in kafka.nodes)
        assert leaders(kafka, "orders") == {1, 2, 3}
        first, second, third = kafka.nodes
        first.kill()
        assert not answers(first)
        assert new_controller(kafka, before=1, through=1) in (2, 3)
        first.start()
        second.stop()
        assert not second.is_running
        second.start()
        third.kill()
        second.kill()
        first.kill()
        # No node can serve until two of the three are running.
        third.start(wait=False)
        first.start()
        third.wait()
        assert new_controller(kafka, before=2, through=2) in (1, 3)
        kafka.start()
        assert leaders(kafka, "orders") <= {1, 2, 3}  # every partition has a leader
    assert not any(answers(node) for node in kafka.nodes)
    assert list(temporary.iterdir()) == []
    assert brokers_of(os.getpid()) == []
    assert [thread for thread in threading.enumerate() if thread.name == "kbroker"] == []


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 2, 3])
def test_a_transaction_commits_on_a_cluster_of_one_two_or_three_nodes(nodes: int) -> None:
    with cluster(nodes, ["orders"]) as kafka:
        producer = Producer(
            {"bootstrap.servers": kafka.bootstrap, "transactional.id": "t", "log_level": 0}
        )
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        producer.produce("orders", b"value")
        producer.commit_transaction(TIMEOUT_S)

        assert [each.value for each in kafka.records("orders")] == [b"value"]  # read_committed


@pytest.mark.slow
def test_another_controller_is_elected_when_the_active_one_is_paused(is_thread: bool) -> None:
    with cluster(3, in_process=is_thread) as kafka:
        before = new_controller(kafka, before=0, through=0)
        paused, other = kafka.nodes[before - 1], before % 3
        paused.resume()  # no effect on a running node
        paused.pause()
        paused.pause()
        assert new_controller(kafka, before, through=other) != before
        paused.resume()
        assert answers(paused)
        kafka.nodes[other].pause()  # the cluster must stop even with a paused node


@pytest.mark.slow
def test_a_cluster_that_cannot_start_says_why(is_thread: bool, temporary: Path) -> None:
    for topics, settings, sentence in (
        (["t:x"], {}, "t:x: 'x' is not a valid number of partitions"),
        (["t:1:nope=1"], {}, "Unknown topic config name: nope"),
        ([], {"num.partitions": "x"}, "Invalid value x for configuration num.partitions"),
    ):
        with (
            pytest.raises(BrokerFailed, match=f"The broker cannot start: .*{sentence}"),
            cluster(2, topics, settings, in_process=is_thread),
        ):
            raise AssertionError("it has started")
    assert list(temporary.iterdir()) == []
    assert brokers_of(os.getpid()) == []


@pytest.mark.parametrize("key", ["listeners", "node.id", "log.dir"])
def test_a_per_node_setting_is_rejected_for_a_whole_cluster(key: str) -> None:
    sentence = f"{key} cannot be set for a whole cluster"
    with pytest.raises(BrokerFailed, match=sentence), cluster(settings={key: "1"}):
        raise AssertionError("it has started")


@needs_posix("SIGSEGV")
def test_a_node_that_crashes_fails_the_test(temporary: Path) -> None:
    def crash() -> None:
        with cluster(1) as kafka:
            node = kafka.nodes[0]._running._pid  # the hub's may be higher, since pids wrap around
            os.kill(node, signal.SIGSEGV)
            wait_for(node)

    with pytest.raises(BrokerFailed, match="ended by SIGSEGV"):
        crash()
    assert list(temporary.iterdir()) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settings", "timeout_ms"),
    [({}, "120010"), ({REGISTRATION_TIMEOUT: "110000"}, "110000")],
    ids=["as long as it may start", "as long as the user says"],
)
def test_without_forks_a_node_waits_longer_for_peers_that_must_first_import(
    monkeypatch, settings, timeout_ms
):
    monkeypatch.setattr(process, "HAS_FORKS_AND_SIGNALS", False)
    monkeypatch.setattr(process, "START_TIMEOUT_S", 0.01)  # shorter than any election

    with cluster(3, settings=settings) as kafka:
        assert [node.is_running for node in kafka.nodes] == [True] * 3
        assert trio.run(registration_timeout, kafka.bootstrap) == timeout_ms


@pytest.mark.full
def test_without_forks_a_node_waits_for_peers_beyond_kafkas_registration_timeout(monkeypatch):
    monkeypatch.setattr(process, "HAS_FORKS_AND_SIGNALS", False)
    with cluster(3) as kafka:
        for node in kafka.nodes:
            node.kill()
        first, second, _ = kafka.nodes
        first.start(wait=False)
        time.sleep(100)  # Kafka's 60 s, and the timeout of a request that began just before
        second.start()
        first.wait()
        assert first.is_running


KILLED = """
import os
from kbroker.system.processes import SIGKILL, send_signal

def test_it(kafka_cluster):
    kafka_cluster.nodes[0].kill()
    kafka_cluster.nodes[1].pause()
    assert len(os.listdir(os.environ["TMPDIR"])) == 1
    send_signal(os.getpid(), SIGKILL)
"""


@pytest.mark.slow
def test_a_killed_pytest_session_leaves_no_cluster_processes_or_data(tmp_path: Path) -> None:
    session = Session(tmp_path, KILLED)
    session.run()
    wait_until_gone(tmp_path)
    assert session.data_directories() == []


@pytest.mark.parametrize("end", [process.BrokerProcess.kill, process.BrokerProcess.stop])
def test_a_clusters_directory_that_is_created_again_is_removed_with_the_last_node(
    temporary, tmp_path_factory, end
):
    # Like a node that is still starting, this one has locked no log in the cluster's directory.
    elsewhere = str(tmp_path_factory.mktemp("elsewhere"))
    processes = process.Processes()
    directory = processes.directory()
    with closing(FreePorts(1)) as free:
        keys = node_keys(1, free.ports, elsewhere)
        place = NodePlace(directory.cluster_id, directory.path, keys, directory.hub)
        node = processes.broker((), cluster_keys(1, {}), place)
        node.begin()
        try:
            node.wait()
            directory.remove()
            os.makedirs(f"{directory.path}/node1")
        finally:
            end(node)

    assert list(temporary.iterdir()) == []


def advertised(kafka) -> dict[int, str]:
    producer = Producer({**kafka.client_settings(), "log_level": 0})
    return {each.id: each.host for each in producer.list_topics(timeout=TIMEOUT_S).brokers.values()}


def test_clients_and_operations_see_the_given_ids_and_host() -> None:
    with cluster(node_ids=[0, 1, 7], host="localhost") as kafka:
        assert advertised(kafka) == dict.fromkeys([0, 1, 7], "localhost")
        kafka.kill(0)
        assert [each.id for each in kafka.nodes if each.is_running] == [1, 7]
    with broker(settings={"node.id": 0}, host="localhost") as single:
        assert (single.host, advertised(single)) == ("localhost", {0: "localhost"})


@needs_posix("pthread_kill")
@pytest.mark.parametrize("in_process", [False, True])
def test_ctrl_c_ends_a_node_that_waits_for_its_peers(in_process: bool) -> None:
    def running() -> set[object]:
        threads = (each for each in threading.enumerate() if each.name == "kbroker")
        return {*brokers_of(os.getpid()), *threads}

    def wait_and_interrupt() -> None:
        threading.Timer(0.2, signal.pthread_kill, (threading.get_ident(), signal.SIGINT)).start()
        kafka.nodes[0].wait()

    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    kafka = KafkaCluster(3, {}, in_process=in_process)
    try:
        before = running()
        kafka.nodes[0].start(wait=False)
        with pytest.raises(KeyboardInterrupt):
            wait_and_interrupt()

        assert running() <= before
    finally:
        signal.signal(signal.SIGINT, handler)
        kafka.end()


def test_nodes_listen_on_the_ports_that_a_library_lists_and_on_a_free_one_for_0():
    (port,) = free_ports(1)
    with cluster(2, settings={NODE_PORTS: f"0,{port}"}) as kafka:
        assert kafka.nodes[1].port == port
        assert all(map(answers, kafka.nodes))


@pytest.mark.parametrize("ports", ["7000", "7000,7000", "7000,65536", "7000,-1", ""])
def test_a_list_without_a_port_for_each_node_is_refused(ports):
    with (
        pytest.raises(BrokerFailed, match="each of the 2 nodes needs its own port"),
        cluster(2, settings={NODE_PORTS: ports}),
    ):
        pass
