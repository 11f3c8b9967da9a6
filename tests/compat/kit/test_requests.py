"""The kit's batches and requests, whose defaults most tests and all recordings rely on."""

import time

import pytest

from kbroker.compat.kit import group_requests, request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.producers import ProducerState, TransactionalState
from kbroker.storage.record.batch import BatchHeader, records
from kbroker.wire.messages.end_txn import EndTxnResponse
from tests.kit.messages import set_configs

ID = bytes(range(16))
PRODUCER = TransactionalState("x", 7, 2)


def values(struct, *names):
    """Return the first value of each field in a request, wherever it is nested."""
    found = {}

    def visit(one):
        if isinstance(one, list):
            for each in one:
                visit(each)
        for name, *_ in getattr(one, "FIELDS", ()):
            found.setdefault(name, getattr(one, name))
            visit(getattr(one, name))

    visit(struct)
    return {name: found[name] for name in names}


def case(request, **expected):
    return pytest.param(request, expected, id=type(request).__name__)


@pytest.mark.parametrize(
    ("built", "expected"),
    [
        case(request_for.metadata("t"), name="t"),
        case(request_for.create_topic("t"), num_partitions=1, replication_factor=1, configs=[]),
        case(request_for.create_topic("t", 2, 3, configs={"a": "b"}), num_partitions=2, value="b"),
        case(set_configs(2, "t", {"a": "b"}), resource_type=2, name="a", value="b"),
        case(request_for.reassign("t", {1: [2]}), name="t", partition_index=1, replicas=[2]),
        case(request_for.produce("t", b"r"), index=0, acks=-1, timeout_ms=10_000, records=b"r"),
        case(request_for.produce("t", None), topic_id=bytes(16)),
        case(request_for.fetch("t", 5), partition=0, fetch_offset=5, current_leader_epoch=-1),
        case(request_for.fetch("t", 5, topic_id=ID), topic_id=ID, partition_max_bytes=1 << 20),
        case(request_for.list_offset("t", 5), partition_index=0, timestamp=5, replica_id=-1),
        case(request_for.list_offset("t", 5), current_leader_epoch=-1),
        case(request_for.delete_records("t", 5), partition_index=0, offset=5, timeout_ms=10_000),
        case(
            group_requests.join("g", protocols={"a": b"m"}),
            protocol_type="consumer",
            name="a",
            metadata=b"m",
        ),
        case(group_requests.sync("g", "m", 3, {"n": b"a"}), member_id="m", assignment=b"a"),
        case(group_requests.fetch_offsets(7, "g", [("t", b"i", [1])]), group_id="g", name="t"),
        case(request_for.commit("g", "t", {1: 5}), committed_offset=5, committed_leader_epoch=-1),
        case(request_for.commit("g", "t", {1: 5}), generation_id_or_member_epoch=-1),
        case(request_for.delete_offsets("g", {"t": [1]}), name="t", partition_index=1),
        case(ProducerState().init_request(), transactional_id=None, transaction_timeout_ms=60_000),
        case(PRODUCER.find_request(), key_type=1, coordinator_keys=["x"]),
        case(PRODUCER.init_request(), producer_id=-1, producer_epoch=-1),
        case(PRODUCER.init_request(), transactional_id="x", transaction_timeout_ms=60_000),
        case(PRODUCER.init_request(0), transaction_timeout_ms=0),
        case(PRODUCER.init_request(producer=(8, 3)), producer_id=8, producer_epoch=3),
        case(PRODUCER.add_request(3, {"t": [1]}), v3_and_below_producer_epoch=2, transactions=[]),
        case(PRODUCER.add_request(4, {"t": [1]}), producer_id=7, verify_only=False, partitions=[1]),
        case(PRODUCER.add_request(4, {}, epoch=0, verify=True), producer_epoch=0, verify_only=True),
        case(PRODUCER.add_group_request("g"), producer_id=7, producer_epoch=2, group_id="g"),
        case(
            PRODUCER.commit_request("g", "t", {1: 5}, metadata=None),
            generation_id_or_member_epoch=-1,
            committed_offset=5,
            committed_metadata=None,
        ),
        case(PRODUCER.end_request(committed=False), producer_epoch=2, committed=False),
        case(PRODUCER.describe_request(), transactional_ids=["x"]),
    ],
)
def test_a_request_has_its_arguments_and_the_defaults_of_an_ordinary_client(built, expected):
    assert values(built, *expected) == expected


def test_committed_offsets_are_asked_for_all_topics_of_the_group():
    (group,) = request_for.committed_offsets("g").groups
    assert (group.group_id, group.topics) == ("g", None)


def producer_of(content):
    header = BatchHeader(content)
    return header.producer_id, header.producer_epoch, header.base_sequence, header.is_transactional


def test_a_batch_has_a_record_for_each_value_and_no_producer():
    content = batch(b"a", None, timestamps=[5, 6])
    found = [(one.timestamp, one.key, one.value) for one in records(memoryview(content))]
    assert found == [(5, b"k", b"a"), (6, b"k", None)]
    assert producer_of(content) == (-1, -1, -1, False)
    with pytest.raises(ValueError, match="longer"):
        batch(b"a", b"b", timestamps=[5])


def test_a_batch_without_timestamps_is_stamped_now():
    before_ms = time.time_ns() // 10**6
    assert before_ms <= BatchHeader(batch(b"a")).max_timestamp <= time.time_ns() // 10**6


@pytest.mark.parametrize("producer", [ProducerState(), TransactionalState("x")])
def test_a_producers_batches_have_the_id_and_epoch_that_it_last_adopted(producer):
    is_transactional = isinstance(producer, TransactionalState)
    assert (producer.id, producer.epoch) == (-1, -1)
    producer.adopt(EndTxnResponse(producer_id=7, producer_epoch=2))
    assert producer_of(producer.batch(b"a", sequence=4)) == (7, 2, 4, is_transactional)
    assert producer_of(producer.batch(b"a", sequence=4, epoch=0))[1] == 0
