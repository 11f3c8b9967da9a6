"""`produce` stores each form of a batch and a transaction, and stock clients read them."""

import gzip
import json

import pytest
from confluent_kafka import TIMESTAMP_LOG_APPEND_TIME, Consumer, KafkaError, TopicPartition

from kbroker.client.record_json.forms import GivenRecord
from kbroker.common.inputs import UserError
from kbroker.harness.control.batches import CODECS, Batch, encode
from kbroker.harness.control.seed import read_seed
from kbroker.storage.record.batch import HEADER
from kbroker.testing import ControlError, InvalidArgument, broker, cluster

from .clients import TIMEOUT_S

NOW_MS = 1_700_000_000_000
FORMS = [
    *({"batch": [name], "compression": name} for name in CODECS),
    {"batch": ["a", "b"], "removed_first": 2, "removed_between": 1, "removed_last": 3},
    {"batch": [], "removed_last": 2},
    {"batch": [], "marker": True},
    {"batch": ["padded"], "compression": "gzip", "padded_bytes": 1_048_588},
    {"batch": ["c", "d"], "skipped": 2**31 - 19},
    {"batch": ["e"], "skipped": 2**32},
    {"batch": ["f0", "g0"], "format": 0, "compression": "lz4"},
    {"batch": ["f1", "g1"], "format": 1, "compression": "gzip", "removed_between": 1},
    {"batch": ["h1"], "format": 1, "skipped": 1},
]
OF_OLD_FORMATS = {2: b"f0", 3: b"g0", 4: b"f1", 6: b"g1", 8: b"h1"}
STORED = [
    *((at, name.encode()) for at, name in enumerate(CODECS)),
    *((8, b"a"), (10, b"b"), (17, b"padded"), (2**31 - 1, b"c"), (2**31, b"d")),
    (2**32 + 2**31 + 1, b"e"),
    *((2**32 + 2**31 + at, each) for at, each in OF_OLD_FORMATS.items()),
]


def offsets(kafka, topic, **options):
    return [(each.offset, each.value) for each in kafka.records(topic, **options)]


def read(clients, topic, count, checks=True):
    consumer = Consumer(clients.consumer_config("g", check_crcs=checks))
    try:
        consumer.assign([TopicPartition(topic, 0, 0)])
        return consumer.consume(count, TIMEOUT_S)
    finally:
        consumer.close()


def test_librdkafka_reads_each_form_at_its_offsets(kafka, clients):
    kafka.produce("t", FORMS)
    assert [(each.offset(), each.value()) for each in read(clients, "t", len(STORED))] == STORED


def test_each_form_in_a_seed_survives_a_crash(tmp_path):
    seed = tmp_path / "seed.jsonl"
    seed.write_text("".join(json.dumps({"topic": "t"} | each) + "\n" for each in FORMS), "utf-8")
    with broker(seed=seed) as kafka:
        kafka.kill()
        kafka.start()
        kafka.produce("t", [b"f"])
        assert offsets(kafka, "t") == [*STORED, (STORED[-1][0] + 1, b"f")]


@pytest.mark.slow
def test_followers_copy_each_form_and_keep_it_through_a_crash():
    with cluster(3, topics=["t:1"]) as kafka:
        kafka.produce("t", FORMS)
        for _ in range(2):
            leader = kafka.wait.leader("t")
            kafka.kill(node=leader)
            assert offsets(kafka, "t") == STORED
            kafka.start(node=leader)
            kafka.wait.isr()


def test_librdkafka_sees_the_chosen_times(kafka, clients):
    times = [{"value": "v", "timestamp": NOW_MS + each} for each in (5, 0)]
    forms = [{"append_time": NOW_MS + 9}, {"delete_horizon": NOW_MS + 10**8}, {"timestamps": False}]
    kafka.produce("t", [{"batch": times} | each for each in forms])
    found = [each.timestamp() for each in read(clients, "t", 6)]
    assert found[:2] == [(TIMESTAMP_LOG_APPEND_TIME, NOW_MS + 9)] * 2
    assert [time_ms for _, time_ms in found[2:]] == [NOW_MS + 5, NOW_MS, -1, -1]


def test_only_format_1_keeps_timestamps_and_neither_old_format_takes_headers(kafka, clients):
    record = {"value": "v", "timestamp": NOW_MS}
    kafka.produce("t", [{"batch": [record], "format": each} for each in (0, 1, 2)])
    found = read(clients, "t", 3)
    assert [(e.timestamp()[1] == NOW_MS, e.leader_epoch() == 0) for e in found] == [
        (False, False),
        (True, False),
        (True, True),
    ]
    with pytest.raises(InvalidArgument, match="format 1 cannot have headers"):
        kafka.produce("t", [{"batch": [record | {"headers": {"h": "1"}}], "format": 1}])


@pytest.mark.parametrize("magic", [1, 2])
def test_only_a_client_that_checks_notices_damaged_batches(kafka, clients, magic):
    kafka.produce("t", [{"batch": [each], "format": magic} for each in "ab"])
    with kafka.faults.add(api="Fetch", topic="t", damage=True):
        assert [each.error().code() for each in read(clients, "t", 2)] == [KafkaError._BAD_MSG] * 2
        assert [each.value() for each in read(clients, "t", 2, checks=False)] == [b"a", b"b"]
    assert [each.value() for each in read(clients, "t", 2)] == [b"a", b"b"]


@pytest.mark.parametrize("size", [1000, 1001, 1004])
def test_padding_comes_close_to_its_size_and_leaves_the_records(size):
    record = GivenRecord(b"k", b"v", [], None, None)
    encoded = encode(Batch([record], compression="gzip", padded_bytes=size), NOW_MS)
    assert size - 5 < len(encoded) <= size
    assert gzip.decompress(encoded[HEADER:]) == encode(Batch([record]), NOW_MS)[HEADER:]


def test_the_records_of_a_batch_go_to_the_partitions_of_their_keys(kafka):
    kafka.create_topics(["t:3", "plain:3"])
    records = [{"key": f"k{each}", "value": "v"} for each in range(6)]
    kafka.produce("plain", [*records, {"value": "v", "partition": 0}])
    kafka.produce("t", [{"batch": [*records, "v"]}])
    found = ([(e.partition, e.offset, e.key) for e in kafka.records(t)] for t in ("t", "plain"))
    assert next(found) == next(found)


def test_a_batch_that_is_too_large_uses_up_no_offsets(kafka):
    batch = {"batch": ["v"], "compression": "gzip", "padded_bytes": 2 << 20, "skipped": 7}
    with pytest.raises(ControlError, match="exceeds the maximum"):
        kafka.produce("t", [batch])
    kafka.produce("t", ["a"])
    assert offsets(kafka, "t") == [(0, b"a")]


def test_open_transactions_interleave_and_hold_back_later_records(kafka):
    def part(name, *records, ending="open"):
        return {"transaction": ending, "id": name, "records": list(records)}

    kafka.produce("t", [part("a", "a1"), part("b", "b1"), part("a", "a2"), "plain"])
    kafka.produce("other", [part("b", "b2")])
    kafka.produce("t", [part("b", "b3", ending="commit")])
    assert offsets(kafka, "t") == []
    kafka.produce("t", [part("a", ending="abort"), part("a", "a3"), part("a", ending="commit")])
    assert offsets(kafka, "t") == [(1, b"b1"), (3, b"plain"), (4, b"b3"), (7, b"a3")]
    assert offsets(kafka, "other") == [(0, b"b2")]


def test_a_transaction_that_has_timed_out_cannot_be_committed(kafka):
    kafka.produce("t", [{"transaction": "open", "id": "a", "records": ["v"]}])
    kafka.clock.advance(61)
    with pytest.raises(ControlError, match="'a' is not open"):
        kafka.produce("t", [{"transaction": "commit", "id": "a"}])


def test_a_seed_cannot_leave_a_transaction_open(tmp_path):
    (seed := tmp_path / "seed.jsonl").write_text('{"topic": "t", "transaction": "open", "id": "a"}')
    with pytest.raises(UserError, match="must be whole"):
        read_seed(str(seed))


def test_an_impossible_form_is_refused_before_anything_is_written(kafka):
    complaints = [
        ({"batch": "v"}, "batch must be a list"),
        ({"batch": []}, "must take from 1 to"),
        ({"batch": ["a", "b", "c"], "removed_between": 10**9}, "must take from 1 to"),
        ({"batch": ["v"], "compression": "gzp"}, "Did you mean gzip"),
        ({"batch": ["v"], "compression": []}, "Unknown compression"),
        ({"batch": ["v"], "skipped": -1}, "skipped must be a whole number"),
        ({"batch": ["v"], "append_time": 1.5}, "append_time must be a whole number"),
        ({"batch": ["v"], "timestamps": 0}, "must be true or false"),
        ({"batch": ["v"], "marker": True}, "neither records nor"),
        ({"batch": [], "removed_last": 1, "compression": "lz4"}, "an empty batch has no"),
        ({"batch": ["v"], "padded_bytes": 100}, "needs the compression"),
        ({"batch": ["v"], "gap": 1}, "Unknown field 'batch'"),
        ({"batch": ["v"], "partition": 1}, "has no partition 1"),
        ({"transaction": "open", "id": ""}, "id must be a text"),
    ]
    kafka.create_topics(["t:1"])
    for entry, complaint in complaints:
        with pytest.raises(InvalidArgument, match=complaint):
            kafka.produce("t", ["first", entry])
    assert kafka.records("t") == []
