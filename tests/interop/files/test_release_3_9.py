"""Directories pass between Apache Kafka 3.9.1 and kbroker as 3.9, and on to 4.4.

These tests choose their releases themselves, so a stock client makes all requests.
"""

from typing import TYPE_CHECKING

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition, admin

from kbroker.common.releases.release import RELEASES
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.interop.files.seen import finalized
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.java

K39, K44, A39, A44 = "kbroker 3.9", "kbroker 4.4", "apache 3.9", "apache 4.4"
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "metadata.log.max.record.bytes.between.snapshots": "500",
    # Apache Kafka registers after a kill only when its predecessor's session has ended.
    "broker.session.timeout.ms": "3000",
    "broker.heartbeat.interval.ms": "200",
}
READER = {"group.id": "g", "enable.auto.commit": False}
FIRST_USER = ("--add-scram", "SCRAM-SHA-256=[name=first,password=secret]")
ANY_ACL = admin.AclBindingFilter(
    *(admin.ResourceType.ANY, None, admin.ResourcePatternType.ANY, None, None),
    *(admin.AclOperation.ANY, admin.AclPermissionType.ANY),
)


def broker_of(who: str, folder: Path) -> Kbroker | ApacheKafka:
    kind, name = who.split()
    if kind == "kbroker":
        return Kbroker(folder, SETTINGS, release=RELEASES[name])
    return ApacheKafka(folder, SETTINGS, version=RELEASES[name].version)


def results(futures):
    return [each.result(TIMEOUT_S) for each in futures.values()]


def add(client: dict[str, object], name: str) -> None:
    """Add metadata and records of every kind under this name, and leave a transaction open."""
    tool = admin.AdminClient(client)
    results(tool.create_topics([admin.NewTopic(name, 1, 1, config={"retention.ms": "-1"})]))
    acl = admin.AclBinding(
        *(admin.ResourceType.TOPIC, name, admin.ResourcePatternType.LITERAL, "User:a", "*"),
        *(admin.AclOperation.READ, admin.AclPermissionType.ALLOW),
    )
    results(tool.create_acls([acl]))
    credential = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_256, 4096)
    user = admin.UserScramCredentialUpsertion(name, credential, b"secret", b"salt")
    results(tool.alter_user_scram_credentials([user]))
    producer = Producer({**client, "transactional.id": "x", "transaction.timeout.ms": 900_000})
    producer.init_transactions(TIMEOUT_S)  # aborts the transaction of the turn before
    producer.begin_transaction()
    producer.produce(name, b"committed")
    producer.commit_transaction(TIMEOUT_S)
    member = Consumer({**client, **READER, "auto.offset.reset": "earliest"})
    member.subscribe([name])
    member.commit(member.poll(TIMEOUT_S), asynchronous=False)
    member.close()
    producer.begin_transaction()
    producer.produce(name, b"open")
    assert producer.flush(TIMEOUT_S) == 0


def check(client: dict[str, object], names: list[str]) -> None:
    """Check all that was added under these names. The last one's transaction is still open."""
    tool = admin.AdminClient(client)
    reader = Consumer({**client, **READER})
    reader.assign([TopicPartition(name, 0, 0) for name in names])
    values = [each.value() for each in reader.consume(len(names), TIMEOUT_S)]
    assert values == [b"committed"] * len(names)
    partitions = [TopicPartition(name, 0) for name in names]
    stable = [reader.get_watermark_offsets(each, TIMEOUT_S)[1] for each in partitions]
    assert stable == [4] * (len(names) - 1) + [2]
    assert [each.offset for each in reader.committed(partitions, TIMEOUT_S)] == [1] * len(names)
    reader.close()
    assert {each.name for each in tool.describe_acls(ANY_ACL).result(TIMEOUT_S)} == set(names)
    assert tool.describe_user_scram_credentials().result(TIMEOUT_S).keys() == {"first", *names}
    resources = [admin.ConfigResource(admin.ResourceType.TOPIC, name) for name in names]
    for configs in results(tool.describe_configs(resources)):
        assert configs["retention.ms"].value == "-1"


def take_turns(folder: Path, turns: tuple[str, ...], *options: str, is_killed: bool) -> None:
    """Let the first broker format the directory, and each check and add to it in turn."""
    broker_of(turns[0], folder).format(*FIRST_USER, *options)
    names: list[str] = []
    for number, who in enumerate(turns):
        broker = broker_of(who, folder)
        try:
            broker.start()
            client = {"bootstrap.servers": broker.bootstrap, "log_level": 0}
            if names:
                check(client, names)
            names.append(f"turn-{number}")
            add(client, names[-1])
            with connect_unguarded(broker.host, broker.port) as raw:
                assert finalized(raw) == {"metadata.version": 21}, who
            if not is_killed:
                broker.stop()
        finally:
            broker.kill()
    assert len(list((folder / "data").glob("__cluster_metadata-0/*.checkpoint"))) > 1


def test_apache_kafka_3_9_and_kbroker_take_over_each_others_data_after_a_kill(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("KAFKA_OPTS", "-XX:TieredStopAtLevel=1")
    take_turns(tmp_path, (K39, A39, K39, K44), is_killed=True)


@pytest.mark.full
@pytest.mark.parametrize(
    ("turns", "is_killed"),
    [
        ((K39, A39, K39, A44), False),
        ((A39, K39, A39, K44), True),
    ],
)
def test_data_of_3_9_passes_between_both_brokers_and_on_to_4_4(tmp_path, turns, is_killed):
    take_turns(tmp_path, turns, is_killed=is_killed)


@pytest.mark.full
@pytest.mark.parametrize("turns", [(A44, A39, K39), (A44, K39), (K44, A39, K39)])
def test_both_brokers_as_3_9_use_data_that_4_4_has_kept_at_the_levels_of_3_9(tmp_path, turns):
    take_turns(tmp_path, turns, "--release-version", "3.9", is_killed=False)
