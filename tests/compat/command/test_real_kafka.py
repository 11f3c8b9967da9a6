"""Apache Kafka is the control: no release, ordinary setting or number of nodes may be blamed."""

import re
from functools import partial

import pytest

from kbroker.compat.behaviour.groups import commit, coordinate, join
from kbroker.compat.behaviour.topic_requests import make_topic, produce
from kbroker.compat.behaviour.transactions import TransactionalProducer
from kbroker.compat.brokers import HOST, ApacheKafka
from kbroker.compat.command.assumptions import ONE_BROKER
from kbroker.compat.differential.recording import SETTINGS
from kbroker.compat.differential.secured import (
    AUTHORIZING,
    BROKER_LOGIN,
    CONTROLLER_LOGIN,
    PASSWORD,
    USERS,
    listener_port,
    secured_broker,
)
from kbroker.compat.kit import group_requests
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import comes_to, until
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from tests.compat.ordinary_settings import ORDINARY
from tests.interop.quorum.nodes import nodes, started
from tests.kit.unguarded import connect_unguarded

from .running import compat

pytestmark = pytest.mark.full

JUDGED = ("equal", "different")
AREAS_OF_EVERY_RELEASE = {
    *("protocol", "cluster", "topics", "configs", "produce", "fetch"),
    *("groups", "offsets", "transactions", "security", "clients"),
}
LONG_MS = 900_000
SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
FOLLOWING = r"behaviour\.(?!cluster|topics)"  # the others count brokers or replicas


def broker_count(raw):
    return len(raw.ask(MetadataRequest(topics=[]), 4, MetadataResponse).brokers)


@pytest.fixture
def start(request):
    def start_one(broker):
        request.addfinalizer(broker.wipe)
        broker.start()
        with connect_unguarded(
            broker.host, broker.port
        ) as raw:  # 3.4 responds before it lists itself
            until(lambda: broker_count(raw))
        return broker

    return start_one


def assert_not_blamed(ended, known_bugs=()):
    report = ended.report
    assert (report["ended"], report["left_behind"]) == (None, [])
    grave = [f for f in report["findings"] if f["severity"] in ("risks data", "breaks clients")]
    named = [re.findall(r"KAFKA-\d+", one["why"]) or one["title"] for one in grave]
    assert named == [[bug] for bug in known_bugs], ended.out
    judged = [one for one in report["checks"] if one["outcome"] in JUDGED]
    assert {one["area"] for one in judged} >= AREAS_OF_EVERY_RELEASE
    tests = {one["id"].partition("[")[0] for one in judged if one["id"].startswith("behaviour.")}
    assert len(tests) >= 150


def assert_equal(ended, *words):
    """Assert that the checks with these words in their ids were judged, and so show something."""
    for word in words:
        assert {found for name, found in ended.outcomes().items() if word in name} == {
            ("equal", "")
        }


@pytest.mark.parametrize(("version", "known_bugs"), [("3.4.1", ["KAFKA-16310"]), ("3.9.1", [])])
def test_an_older_release_is_blamed_only_for_its_known_bugs(start, tmp_path, version, known_bugs):
    broker = start(ApacheKafka(tmp_path / "kafka", SETTINGS, version=version))
    assert_not_blamed(compat(tmp_path, broker.bootstrap), known_bugs)


@pytest.mark.parametrize("name", ORDINARY)
def test_ordinary_settings_are_not_blamed(start, tmp_path, name):
    ordinary = ORDINARY[name]
    broker = start(ApacheKafka(tmp_path / "kafka", SETTINGS | ordinary.settings))
    ordinary.set_levels(broker)
    ended = compat(tmp_path, broker.bootstrap, "--area", ordinary.areas)
    assert ended.status == 0, ended.out + ended.err
    assert ended.report["left_behind"] == []


def test_a_cluster_of_three_nodes_is_not_blamed(tmp_path):
    settings = {"offsets.topic.replication.factor": "3", "log.retention.check.interval.ms": "2000"}
    settings |= {"default.replication.factor": "3", "min.insync.replicas": "2"}
    cluster = nodes(tmp_path, ours=frozenset(), settings=settings)
    with started(cluster):
        for node in cluster:
            with connect_unguarded(node.host, node.port) as raw:
                comes_to(partial(broker_count, raw), 3)
        ended = compat(tmp_path, cluster[0].bootstrap)
    assert_not_blamed(ended)
    assert_equal(ended, "behaviour.leaders/", "behaviour.compaction/", "a_fully_expired_log")
    assert_equal(ended, "group_states.in_stable/Heartbeat", "transactions.ends/")
    excused = {name for name, (_, reason) in ended.outcomes().items() if reason == ONE_BROKER}
    assert [name for name in excused if re.match(FOLLOWING, name)] == []


def test_a_listener_with_sasl_is_not_blamed(start, tmp_path):
    broker = secured_broker(ApacheKafka, tmp_path / "kafka")
    broker.settings = SETTINGS | {k: v for k, v in broker.settings.items() if k not in AUTHORIZING}
    broker.settings |= {
        "connections.max.reauth.ms": str(LONG_MS),
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
        f"listener.name.{BROKER_LOGIN.lower()}.scram-sha-256.sasl.jaas.config": SCRAM_MODULE,
        f"listener.name.{CONTROLLER_LOGIN.lower()}.sasl.enabled.mechanisms": "PLAIN",
    }
    port = listener_port(start(broker).settings["listeners"], BROKER_LOGIN)
    login = tmp_path / "client.properties"
    login.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
        f'username="{USERS[0]}" password="{PASSWORD}";\n'
    )
    ended = compat(tmp_path, f"{HOST}:{port}", "--command-config", login)
    assert_not_blamed(ended)
    assert_equal(ended, "behaviour.logins/")


def test_the_topics_groups_and_transactions_of_others_are_not_blamed(start, tmp_path):
    broker = start(ApacheKafka(tmp_path / "kafka", SETTINGS))
    with connect_unguarded(broker.host, broker.port) as raw:
        for name in ("orders", "t", "missing"):  # checks use the last two as names of nothing
            make_topic(raw, name, 2, retention_ms=str(LONG_MS))
            assert not produce(raw, name, batch(b"theirs")).error_code
            coordinate(raw, name)
            assert not commit(raw, name, name, 1)
        assert not join(raw, group_requests.join("orders", session_ms=LONG_MS)).error_code
        producer = TransactionalProducer(raw, "billing", 1, LONG_MS)
        assert not producer.send("orders", b"open").error_code
        assert not producer.commit_offset("t", "orders", 1)
    assert_not_blamed(compat(tmp_path, broker.bootstrap))
