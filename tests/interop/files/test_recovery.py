"""kbroker and Apache Kafka recover copies of a killed kbroker's directory, and must then agree."""

import shutil
from dataclasses import asdict

import pytest
import trio

from kbroker.client.cluster import connect
from kbroker.client.records.reading import Isolation
from kbroker.compat.behaviour.topic_requests import await_leaders, describe, make_topic
from kbroker.compat.behaviour.transactions import ends
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit.waiting import comes_to
from kbroker.storage.checkpoint.checkpoint_files import (
    CLEANER_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT,
    read_offsets,
    write_offsets,
)
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.record.batch import BatchHeader
from kbroker.wire.errors import ErrorCode
from tests.interop.chance import seeded
from tests.kit.reading import read_to_end
from tests.kit.unguarded import connect_unguarded

from .random_logs import RandomLog
from .seen import look

pytestmark = pytest.mark.full

PARTITIONS = 12
ROUNDS = 4  # each in a leader epoch of its own
STEPS_MAX = 50  # of a partition in a round
SMALL = {"internal_segment_bytes": "2048", "index_interval_bytes": "300"}
EAGER = {"min_cleanable_dirty_ratio": "0"}
TOPICS = {
    "kept": {},
    "retained": {"retention_bytes": "5000"},
    "compacted": {"cleanup_policy": "compact", **EAGER},
    "both": {"cleanup_policy": "compact,delete", "delete_retention_ms": "1", **EAGER},
}
UNKNOWN_RETRY = (ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)
HOUR_MS = "3600000"
COMMON = {"transaction.partition.verification.enable": "false", "log.index.size.max.bytes": "4096"}
WRITING = {
    **COMMON,
    "log.initial.task.delay.ms": "0",
    "log.cleaner.backoff.ms": "50",
    "log.retention.check.interval.ms": "100",
    "log.flush.start.offset.checkpoint.interval.ms": "100",
}
UNCHANGING = {**COMMON, "log.cleaner.enable": "false", "log.initial.task.delay.ms": HOUR_MS}


def test_kbroker_and_apache_kafka_recover_the_same_from_a_killed_brokers_files(tmp_path):
    rng = seeded()
    logs = [
        RandomLog(rng, topic, index, may_delete=topic != "compacted")
        for topic in TOPICS
        for index in range(PARTITIONS)
    ]
    killed = Kbroker(tmp_path / "killed", WRITING)
    last_epoch = write_and_kill(killed, logs, rng)

    ours, apache = (
        recovered(kind(tmp_path / kind.name, UNCHANGING), killed.data, logs, last_epoch)
        for kind in (Kbroker, ApacheKafka)
    )

    assert len(apache) == len(TOPICS) * PARTITIONS
    assert [name for name, holds in FEATURES.items() if not any(map(holds, apache.values()))] == []
    differences = {f"{x.topic}-{x.index}": differing(x, ours[x], apache[x]) for x in logs}
    assert {name: keys for name, keys in differences.items() if keys} == {}


def differing(log, ours, apache):
    """Print the differences that are not deliberate, and return their keys."""
    # Apache Kafka loads only each producer's last batch from a snapshot, and kbroker all five.
    for offset, response in apache["retries"].items():
        if response == UNKNOWN_RETRY and ours["retries"].get(offset) == (ErrorCode.NONE, offset):
            apache["retries"][offset] = ours["retries"][offset]
    # Apache Kafka may forget the deleted part of a transaction, so expect what was written.
    if log.has_transaction_across(apache["start_offset"]):
        stable = min(max(log.first_open_offset, apache["start_offset"]), apache["end_offset"])
        apache["last_stable_offset"] = stable
        apache["READ_COMMITTED"] = [
            each
            for each in apache["READ_UNCOMMITTED"]
            if each[0] < stable and each[0] not in log.aborted_offsets
        ]
        del apache["aborted"], apache["open_transactions"]
    keys = [key for key in apache if ours[key] != apache[key]]
    for key in keys:
        print(f"{log.topic}-{log.index}, {key}:\n  kbroker: {ours[key]}\n  apache:  {apache[key]}")
    return keys


def is_compacted(found):
    offsets = [offset for offset, _, _ in found["READ_UNCOMMITTED"]]
    markers = sum(BatchHeader(each).is_control for each in found["batches"])
    return len(offsets) + markers < found["end_offset"] - found["start_offset"]


# Some partition must have each of these, or the comparison would say nothing about it.
FEATURES = {
    "compaction": is_compacted,
    "deleted records": lambda found: found["start_offset"] > 0,
    "aborted records": lambda found: found["aborted"] and found["READ_COMMITTED"],
    "an open transaction": lambda found: found["last_stable_offset"] < found["end_offset"],
    "several epochs": lambda found: len(set(found["epoch_ends"].values())) >= ROUNDS,
    "a search by time": lambda found: len(set(found["by_time"].values())) > 1,
    "a known retry": lambda found: any(x == offset for x, (_, offset) in found["retries"].items()),
}


def write_and_kill(broker, logs, rng):
    """Write in several leader epochs, kill the broker, and return the last epoch.

    A single node needs a restart for a new epoch, which also advances its recovery points. So each
    log gets one of its earlier recovery points back, as if elections had changed the epoch.
    """
    checkpoint = str(broker.data / RECOVERY_POINT_CHECKPOINT)
    recovery_points = [{(log.topic, log.index): 0 for log in logs}]
    try:
        broker.start()
        with connect_unguarded(broker.host, broker.port) as raw:
            for topic, configs in TOPICS.items():
                make_topic(raw, topic, PARTITIONS, **SMALL, **configs)
        for number in range(ROUNDS):
            if number:
                broker.restart()
                recovery_points.append(read_offsets(OsDisk(), checkpoint))
            with connect_unguarded(broker.host, broker.port) as raw:
                await_topics(raw)
                for log in logs:
                    for _ in range(rng.randrange(STEPS_MAX)):
                        log.step(raw)
                comes_to(lambda: [log.index for log in logs if is_dirty(broker, raw, log)], [])
                last_epoch = describe(raw, "kept").partitions[0].leader_epoch
    finally:
        broker.kill()
    older = {key: rng.choice(recovery_points).get(key, 0) for key in recovery_points[0]}
    write_offsets(OsDisk(), checkpoint, older)
    return last_epoch


def is_dirty(broker, raw, log):
    """Return True if a log of the compacted topic has a segment that is yet to be compacted."""
    if log.topic != "compacted":
        return False
    stable_offset, _ = ends(raw, log.topic, log.index)
    bases = [int(each.stem) for each in broker.data.glob(f"{log.topic}-{log.index}/*.log")]
    cleaned = read_offsets(OsDisk(), str(broker.data / CLEANER_OFFSET_CHECKPOINT))
    return any(cleaned.get((log.topic, log.index), 0) < base <= stable_offset for base in bases)


def await_topics(raw):
    for topic in TOPICS:
        await_leaders(raw, topic, PARTITIONS)


def recovered(broker, directory, logs, last_epoch):
    """Start a broker on a copy of the directory, and return what clients see of each partition."""
    shutil.copytree(directory, broker.data)
    seen = {}
    try:
        broker.start()
        with connect_unguarded(broker.host, broker.port) as raw:
            await_topics(raw)
            topics = look(raw, groups=(), resources=()).topics
            for log in logs:
                partition = topics[log.topic].partitions[log.index]
                producers = log.producers_from(partition.start_offset)
                seen[log] = comparable(partition, last_epoch, producers)
                seen[log] |= trio.run(consume, broker, log)
                seen[log]["retries"] = log.retry(raw, producers)
    finally:
        broker.kill()
    return seen


def comparable(partition, last_epoch, producers):
    """Return a partition's fields, without new leader epochs and all that lies below its start."""
    found = asdict(partition)
    del found["leader_epoch"]
    found["epoch_ends"] = {
        epoch: end
        for epoch, end in partition.epoch_ends.items()
        if epoch <= last_epoch and end[1] > partition.start_offset
    }
    states = {each: state for each, state in partition.producers.items() if each in producers}
    found["producers"] = {each: state[:2] for each, state in states.items()}
    found["open_transactions"] = {each: state[2] for each, state in states.items()}
    return found


async def consume(broker, log):
    async with connect([(broker.host, broker.port)]) as client:
        return {
            level.name: [
                (each.offset, each.key, each.value)
                for each in await read_to_end(client, log.topic, level, log.index)
            ]
            for level in Isolation
        }
