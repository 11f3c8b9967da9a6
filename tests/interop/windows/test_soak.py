"""A broker on Windows renames and deletes files that consumers are reading, and is killed.

KBROKER_SOAK_S sets for how many seconds; the default is ten minutes. `-rP` shows what was counted.
"""

import json
import os
import time
from collections import Counter
from contextlib import ExitStack, suppress
from select import select

import pytest

from kbroker.compat.behaviour.topic_requests import (
    EARLIEST,
    FETCH_VERSION,
    LATEST,
    assert_none,
    await_leaders,
    fetch,
    fetch_request,
    list_offset,
    make_topic,
    produce,
    records_of,
)
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from kbroker.wire.messages.fetch import FetchResponse
from tests.interop.chance import seeded
from tests.interop.crash.kills import ACKED_MIN, PARTITIONS, check, kill_under_load
from tests.interop.load import soak
from tests.interop.load.tasks import Helper
from tests.interop.writer import Writer
from tests.kit.unguarded import connect_unguarded

pytestmark = pytest.mark.full

SOAK_S = float(os.environ.get("KBROKER_SOAK_S", "600"))
SETTINGS = soak.SETTINGS | {
    "log.segment.delete.delay.ms": "100",
    "log.initial.task.delay.ms": "200",
    "log.cleaner.backoff.ms": "500",
    "offsets.topic.num.partitions": "3",
    # The controller's log and snapshots are renamed and deleted too.
    "metadata.log.max.record.bytes.between.snapshots": "2000",
    "metadata.log.segment.ms": "5000",
    "metadata.max.retention.ms": "5000",
}
# Not smaller: under load a roll can take Wine a second, and then each batch would cause one.
SMALL = {"segment_bytes": str(4 << 20), "segment_ms": "5000"}
TOPICS = {
    "kept": SMALL,
    "compacted": SMALL | {"cleanup_policy": "compact", "min_cleanable_dirty_ratio": "0.01"},
    "retained": SMALL | {"retention_bytes": str(8 << 20)},
}
RATE = 1000  # records a second
# Few requests, because Wine takes long for each call on a socket.
PRODUCER = {"linger.ms": "100", "reconnect.backoff.max.ms": "200"}
# More than the sockets' buffers hold, so that the broker still needs the file.
STALLED_RECORDS, STALLED_RECORD_BYTES = 24, 1_000_000
SHORT_LIVED = ("aux.events", "con", "ends.", "x" * 249)
EVENTS = (
    "kills and stops",
    "rounds with retention",
    "rounds with compaction",
    "rounds with a new metadata snapshot",
    "topics deleted during a fetch",
    "records read during retention",
)


def test_nothing_acknowledged_is_lost_or_doubled_by_retention_compaction_deletions_and_kills(
    windows_broker,
):
    broker, rng, counts = windows_broker(SETTINGS), seeded(), Counter()
    broker.start()
    with connect_unguarded(broker.host, broker.port) as raw:
        ids = {name: make_topic(raw, name, PARTITIONS, **each) for name, each in TOPICS.items()}
    with ExitStack() as stack:
        writers = [
            Writer("librdkafka", broker.bootstrap, topic, PARTITIONS, rate=RATE, config=PRODUCER)
            for topic in ("kept", "compacted")
        ]
        # These write at full speed, and compare each record's number with its offset.
        producer, consumer = (
            Helper("tests.interop.load.workers", kind, broker.bootstrap, "retained", last)
            for kind, last in (("produce", PARTITIONS), ("consume", "soak"))
        )
        for each in (*writers, producer, consumer):
            stack.callback(each.kill)
        marks, ends_s = {}, time.monotonic() + SOAK_S
        while time.monotonic() < ends_s:
            delete_a_topic_during_a_fetch(broker, counts)
            before, marks = marks, observe(broker, ids)
            counts.update(name for name in marks if marks[name] > before.get(name, 0))
            kill_under_load(broker, writers, rng)
            counts["kills and stops"] += 1
        for writer in writers:
            writer.finish()
            assert not writer.errors, writer.errors[:5]
            counts[f"records acknowledged in {writer.topic}"] = len(writer.acked)
        sent = counts["records acknowledged in retained"] = json.loads(producer.end())["records"]
        counts["records read during retention"] = json.loads(consumer.end()).get("records", 0)

    kept, compacted = writers
    check(broker, kept, once=True)
    with connect_unguarded(broker.host, broker.port) as raw:
        assert sum(end_offsets(raw, "retained")) == sent
        assert sum(end_offsets(raw, "compacted")) == compacted.sent > ACKED_MIN
        for partition, end in enumerate(end_offsets(raw, "compacted")):
            assert offsets_left(raw, ids["compacted"], partition)[-1] == end - 1
    assert broker.stop() == 0
    print(*(f"{count:12,} {name}" for name, count in sorted(counts.items())), sep="\n")
    assert [name for name in EVENTS if not counts[name]] == []
    log = broker.log.read_text("utf-8", errors="replace").splitlines()
    assert [line for line in log if " ERROR " in line or "Traceback" in line] == []


def delete_a_topic_during_a_fetch(broker, counts):
    """Read a response only after the broker has removed the directory that it comes from."""
    name = SHORT_LIVED[counts["topics deleted during a fetch"] % len(SHORT_LIVED)]
    values = [bytes([number]) * STALLED_RECORD_BYTES for number in range(STALLED_RECORDS)]
    with (
        connect_unguarded(broker.host, broker.port) as raw,
        connect_unguarded(broker.host, broker.port) as reader,
    ):
        topic_id = make_topic(raw, name)
        for value in values:
            assert_none(produce(raw, name, batch(value)).error_code)
        directory = (broker.data / f"{name}-0").stat()
        request = fetch_request(topic_id, 0, max_bytes=1 << 30, partition_max_bytes=1 << 30)
        asked = reader.send(request, FETCH_VERSION)
        assert select([reader], [], [], TIMEOUT_S)[0], "the response does not begin"
        deletion = DeleteTopicsRequest(topics=[DeleteTopicState(name=name)], timeout_ms=30_000)
        assert_none(raw.ask(deletion, 6, DeleteTopicsResponse).responses[0].error_code)
        until(lambda: is_put_aside(broker, directory), "nothing is put aside")
        response = reader.receive(asked, FETCH_VERSION, FetchResponse)
    assert [record.value for record in records_of(response.responses[0].partitions[0])] == values
    counts["topics deleted during a fetch"] += 1


def is_put_aside(broker, directory):
    """Look for a directory by its inode, since each start of the broker uses the same names."""
    for each in broker.data.glob("kbroker-open-*"):
        with suppress(FileNotFoundError):
            if os.path.samestat(each.stat(), directory):
                return True
    return False


def observe(broker, ids):
    """Return a number for each kind of event, which rises when one happens."""
    with connect_unguarded(broker.host, broker.port) as raw:
        for name in TOPICS:
            await_leaders(raw, name, PARTITIONS)
        left = offsets_left(raw, ids["compacted"], 0)
        start = list_offset(raw, "retained", EARLIEST).offset
    snapshots = [int(each.name[:20]) for each in broker.data.glob("__cluster*/*.checkpoint")]
    return {
        "rounds with retention": start,
        "rounds with compaction": left[-1] + 1 - len(left) if left else 0,
        "rounds with a new metadata snapshot": max(snapshots, default=0),
    }


def end_offsets(raw, topic):
    return [list_offset(raw, topic, LATEST, partition=each).offset for each in range(PARTITIONS)]


def offsets_left(raw, topic_id, partition):
    """Read a compacted partition, and check that each record is where it was written."""
    offsets, end = [], end_offsets(raw, "compacted")[partition]
    while (offset := offsets[-1] + 1 if offsets else 0) < end:
        found = records_of(fetch(raw, fetch_request(topic_id, offset, partition=partition)))
        found = [record for record in found if record.offset >= offset]
        assert found, f"compacted-{partition} has nothing from {offset} to {end}"
        for record in found:
            assert int(record.value) == record.offset * PARTITIONS + partition
            offsets.append(record.offset)
    return offsets
