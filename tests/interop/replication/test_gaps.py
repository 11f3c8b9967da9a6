"""A gap in a log, or a lost folder, costs no record that another replica or topic holds.

Two brokers with `min.insync.replicas=2` have a controller of their own, so both can be down.
Apache Kafka passes all of these tests but the last.
"""

import re
import shutil
import signal
from contextlib import closing, suppress

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to, read_until, until
from tests.interop.quorum.nodes import BROKER, CONTROLLER, nodes, start_together, started
from tests.interop.replication import cluster_admin

pytestmark = pytest.mark.full

TOPIC = "t"
KEYS = [f"key-{number}" for number in range(400)]
VALUE = bytes(10_000)
SEGMENT_BYTES = 1 << 20  # the minimum
RATE = "follower.replication.throttled.rate"
HOUR_MS = "3600000"
SETTINGS = {
    "broker.heartbeat.interval.ms": "500",
    "broker.session.timeout.ms": "6000",
    "auto.leader.rebalance.enable": "false",
    "log.cleaner.backoff.ms": "100",
    "log.segment.delete.delay.ms": "0",
    # Without a checkpoint, a start after a kill recovers all segments.
    "log.initial.task.delay.ms": HOUR_MS,
    "log.flush.offset.checkpoint.interval.ms": HOUR_MS,
    # A throttle lets the first fetch through, so that must not bring everything.
    "replica.fetch.max.bytes": "65536",
}


@pytest.fixture
def cluster(tmp_path):
    roles = {1: BROKER, 2: BROKER, 3: CONTROLLER}
    return nodes(tmp_path, ours=frozenset(roles), settings=SETTINGS, roles=roles)


@pytest.fixture
def brokers(cluster):
    """Yield the two brokers. The first leads TOPIC."""
    with started(cluster):
        create(cluster[:2], TOPIC)
        yield cluster[:2]


def test_a_replica_that_was_killed_after_a_compaction_and_leads_from_the_elr_has_all_keys(brokers):
    # The compaction removes the end of the first segment, and so leaves a gap before the next.
    write(brokers[0], [*KEYS[:12], *["overwritten"] * 300])
    configure(brokers[0], "topic", TOPIC, "cleanup.policy", "compact")
    until(lambda: all(sum(log_sizes(each).values()) < 1.5 * SEGMENT_BYTES for each in brokers))
    for each in brokers:
        each.kill()
    start_together(brokers)
    leader_id, _ = read_until(lambda: state(brokers[0]), lambda found: found[1] == [1, 2])
    first, second = sorted(brokers, key=lambda each: each.id != leader_id)
    write(first, KEYS[12:])

    lose_the_leader_while_its_predecessor_catches_up(first, second)

    assert [missing(KEYS, brokers, each) for each in (first, second)] == [[], []]


def test_a_replica_that_lost_a_segment_and_leads_from_the_elr_costs_no_other_record(brokers):
    damaged, whole = brokers
    write(damaged, KEYS[:-10])
    whole.kill()  # which takes it out of the ELR at its next start
    comes_to(lambda: state(damaged), (damaged.id, [damaged.id]))
    damaged.stop()
    lost = delete_second_segment(damaged)
    whole.start()
    damaged.start()
    lead_by(brokers, damaged)
    write(damaged, KEYS[-10:])

    lose_the_leader_while_its_predecessor_catches_up(damaged, whole)

    assert set(missing(KEYS, brokers, damaged)) <= set(lost)
    assert missing(KEYS, brokers, whole) == []


def test_a_deleted_folder_costs_another_topic_neither_its_leader_nor_a_record(brokers):
    last, away = brokers
    create(brokers, "other")
    write(last, KEYS[:10], topic="other")
    write(last, KEYS[:10])
    away.stop()
    comes_to(lambda: state(last), (last.id, [last.id]))
    write(last, KEYS[10:15], acks=1)
    last.stop()
    shutil.rmtree(last.data / "other-0")

    last.start()

    comes_to(lambda: state(last), (last.id, [last.id]))
    away.start()
    assert [missing(KEYS[:15], brokers, each) for each in brokers] == [[], []]


def test_a_replica_that_lost_a_segment_is_not_elected_and_has_a_gap_until_it_is_copied_anew(
    brokers,
):
    whole, damaged = brokers
    write(whole, KEYS)
    damaged.stop()
    comes_to(lambda: state(whole), (whole.id, [whole.id]))
    whole.stop()  # both are in the ELR now
    lost = delete_second_segment(damaged)

    damaged.start()

    assert read_until(lambda: state(damaged), lambda found: found[0] is not None) == (-1, [])
    whole.start()
    assert [missing(KEYS, brokers, each) for each in (damaged, whole)] == [lost, []]
    offsets = f"from offset {KEYS.index(lost[0])} to {KEYS.index(lost[-1])}"
    assert re.search(f"WARNING .* lost the records {offsets}.* anew", damaged.log.read_text())

    damaged.stop()
    shutil.rmtree(damaged.data / f"{TOPIC}-0")
    damaged.start()

    assert missing(KEYS, brokers, damaged) == []


def lose_the_leader_while_its_predecessor_catches_up(old, new):
    """Freeze the leader `old` until it is in the ELR, and kill `new` once `old` fetches from it.

    Both run again afterwards.
    """
    configure(old, "topic", TOPIC, "follower.replication.throttled.replicas", "*")
    configure(old, "broker", str(old.id), RATE, "10000")
    old.send(signal.SIGSTOP)
    comes_to(lambda: state(new), (new.id, [new.id]))
    # These keep it out of the ISR, even if it has nothing else to fetch.
    write(new, ["uncommitted"] * 200, acks=1)
    before = log_sizes(old)
    old.send(signal.SIGCONT)
    until(lambda: log_sizes(old) != before)
    new.kill()
    read_until(lambda: state(old), lambda found: found[0] not in (new.id, None))
    configure(old, "broker", str(old.id), RATE, str(1 << 40))
    new.start()


def client_of(node):
    return {"bootstrap.servers": node.bootstrap, "log_level": 0}


def create(brokers, topic):
    config = {"min.insync.replicas": "2", "segment.bytes": str(SEGMENT_BYTES)}
    admin = AdminClient(client_of(brokers[0]))
    new = NewTopic(topic, 1, replica_assignment=[[each.id for each in brokers]], config=config)
    admin.create_topics([new])[topic].result(TIMEOUT_S)
    for each in brokers:
        comes_to(lambda node=each: state(node, topic), (brokers[0].id, [1, 2]))


def configure(node, kind, name, key, value):
    """Set a config, and wait until it is described with that value."""
    admin = AdminClient(client_of(node))
    entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(kind, name, incremental_configs=[entry])
    admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_S)

    def described():
        found = admin.describe_configs([resource])[resource].result(TIMEOUT_S)
        return key in found and found[key].value

    comes_to(described, value)


def state(node, topic=TOPIC):
    """Return the leader and the ISR, or None twice if the client asked a broker that is away."""
    with suppress(KafkaException, KeyError):
        partition = AdminClient(client_of(node)).list_topics(timeout=2).topics[topic].partitions[0]
        return partition.leader, sorted(partition.isrs)
    return None, None


def write(node, keys, *, topic=TOPIC, acks="all"):
    """Write a record for each key, so that its position in a new topic is its offset."""
    options = {"acks": acks, "enable.idempotence": acks == "all", "batch.size": 50_000}
    producer, errors = Producer(client_of(node) | options), []
    for key in keys:
        producer.produce(topic, VALUE, key, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_S)
    assert errors == [None] * len(keys)


def lead_by(brokers, node):
    """Wait until both replicas are in sync, and make this one the leader."""
    replicas = sorted((each.id for each in brokers), key=lambda each: each != node.id)
    cluster_admin.reassign(brokers, TOPIC, 0, replicas)

    def elected():
        cluster_admin.elect_preferred(brokers)
        return [state(each) for each in brokers]

    comes_to(elected, [(node.id, [1, 2])] * 2, interval_s=0.2)


def missing(keys, brokers, node):
    """Let a replica lead, and return the keys that a consumer does not get from it."""
    lead_by(brokers, node)
    write(node, ["end"])  # then the new leader's high watermark is not behind
    options = {"group.id": "g", "enable.auto.commit": False, "enable.partition.eof": True}
    found = set()
    with closing(Consumer(client_of(node) | options)) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        while not (message := consumer.poll(TIMEOUT_S)).error():
            assert message.value() == VALUE
            found.add(message.key().decode())
    assert message.error().code() == KafkaError._PARTITION_EOF
    assert state(node)[0] == node.id
    return [key for key in keys if key not in found]


def log_sizes(node):
    """Return the size of each segment of TOPIC."""
    sizes = {}
    for path in node.data.glob(f"{TOPIC}-0/*.log"):
        with suppress(FileNotFoundError):
            sizes[path] = path.stat().st_size
    return sizes


def delete_second_segment(node):
    """Delete a segment of a stopped broker, and return the keys that it held."""
    _, second, third, *_ = sorted(log_sizes(node))
    for path in second.parent.glob(f"{second.stem}.*"):
        path.unlink()
    return KEYS[int(second.stem) : int(third.stem)]
