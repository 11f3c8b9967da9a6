"""With kbroker.strict, clients meet the errors with which Apache Kafka begins, once each."""

import threading
import time

import pytest
import trio
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.broker.handlers import metadata
from kbroker.client.connection import LAUNCHER_CLIENT_ID
from kbroker.compat.kit import request_for
from kbroker.compat.kit.producers import TransactionalState
from kbroker.storage.record.batch import ATTRIBUTES_AT, CRC_AT, batch_crc
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.testing import broker, cluster
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.response_errors import error_codes

from .clients import TIMEOUT_S, ask, send

SMALL = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
STRICT = SMALL | {"kbroker.strict": True}
LENIENT = SMALL | {"kbroker.strict": False}
pytestmark = pytest.mark.kafka(topics=["t"], settings=STRICT)


def errors(kafka, request, version=None):
    return [ErrorCode(code).name for code in error_codes(ask(kafka, request, version))]


def twice(kafka, request, version=None):
    return errors(kafka, request, version), errors(kafka, request, version)


def invalid_batches():
    broken = bytearray(build_batch([NewRecord(1, None, b"a"), NewRecord(1, None, b"b")]))
    broken[-3] = 0x7E  # the second value is longer than its record
    broken[CRC_AT:ATTRIBUTES_AT] = batch_crc(memoryview(broken)).to_bytes(4)
    future = build_batch([NewRecord(int(time.time() + 7200) * 1000, None, b"v")])
    return bytes(broken), bytes(future)


def test_the_metadata_request_that_creates_a_topic_does_not_get_it(kafka):
    request = request_for.metadata("t", "auto", allow_auto_topic_creation=True)
    assert twice(kafka, request) == (["UNKNOWN_TOPIC_OR_PARTITION"], [])


@pytest.mark.parametrize("options", [{"settings": STRICT}, {"chaos": 0}])
def test_a_topic_is_known_as_soon_as_create_topics_has_responded(options):
    with broker(**options) as kafka:
        for name in ("listed", "unlisted"):
            ask(kafka, request_for.create_topic(name))
            if name == "listed":
                assert name in [
                    each.name for each in ask(kafka, MetadataRequest(topics=None)).topics
                ]
            assert twice(kafka, request_for.metadata(name)) == ([], [])


def test_a_topic_that_is_shown_during_its_automatic_creation_does_not_vanish(monkeypatch):
    """The creation is held after the topic exists, as when the controller responds late."""
    create, exists, released = metadata.auto_create, threading.Event(), threading.Event()

    async def create_and_hold(topics, ctx):
        results = await create(topics, ctx)
        exists.set()
        await trio.to_thread.run_sync(released.wait, TIMEOUT_S)
        return results

    monkeypatch.setattr(metadata, "auto_create", create_and_hold)
    request = request_for.metadata("auto", allow_auto_topic_creation=True)
    with broker(settings=STRICT, in_process=True) as kafka:
        try:
            assert errors(kafka, request) == ["UNKNOWN_TOPIC_OR_PARTITION"]
            assert exists.wait(TIMEOUT_S)
            assert [each.outcome for each in kafka.requests(api="Metadata")] == ["done"]
            assert twice(kafka, request) == ([], [])
        finally:
            released.set()


def test_chaos_leaves_the_conveniences_on_if_strict_is_set_to_false():
    with broker(settings=LENIENT, chaos=0) as kafka:
        assert errors(kafka, request_for.metadata("auto", allow_auto_topic_creation=True)) == []
        assert errors(kafka, FindCoordinatorRequest(coordinator_keys=["g"])) == []
        _, future = invalid_batches()  # chaos does not hit kbroker's own client
        request = request_for.produce("auto", future, acks=1)
        assert not list(error_codes(ask(kafka, request, 9, client_id=LAUNCHER_CLIENT_ID)))


def test_refusals_are_counted_across_restarts_until_a_reset(kafka):
    twice(kafka, request_for.metadata("absent", allow_auto_topic_creation=False))
    twice(kafka, request_for.metadata("auto", allow_auto_topic_creation=True))
    twice(kafka, InitProducerIdRequest(transactional_id=None))
    kafka.stop()
    kafka.start()
    twice(kafka, InitProducerIdRequest(transactional_id=None))
    assert kafka.chaos().strict_refusals == {
        "Metadata with UNKNOWN_TOPIC_OR_PARTITION": 1,
        "InitProducerId with COORDINATOR_LOAD_IN_PROGRESS": 2,
    }
    kafka.reset()
    assert kafka.chaos().strict_refusals == {}


@pytest.mark.parametrize(
    ("options", "title"),
    [
        ({"settings": STRICT}, ""),
        (
            {"chaos": 7},
            "kbroker's chaos with random seed 7 provoked 1 fault, 1 through kbroker.strict.\n",
        ),
    ],
)
def test_the_report_of_a_failed_block_lists_the_refusals(options, title):
    request = FindCoordinatorRequest(coordinator_keys=["g"])
    with pytest.raises(LookupError, match="NOT_AVAILABLE") as raised, broker(**options) as kafka:
        raise LookupError(errors(kafka, request))
    assert raised.value.__notes__[0].endswith(
        f"\n{title}kbroker.strict refused 1 request:\n"
        "  FindCoordinator with COORDINATOR_NOT_AVAILABLE (1 time)"
    )


def test_coordinators_are_missing_once_and_load_once_after_each_start(kafka):
    missing, loading = (["COORDINATOR_NOT_AVAILABLE"], []), (["COORDINATOR_LOAD_IN_PROGRESS"], [])
    for key_type in (0, 1):
        find = FindCoordinatorRequest(key_type=key_type, coordinator_keys=["k"])
        assert twice(kafka, find) == missing
    leave = ConsumerGroupHeartbeatRequest(group_id="g", member_id="m", member_epoch=-1)
    assert errors(kafka, leave) == ["GROUP_ID_NOT_FOUND"]
    assert twice(kafka, request_for.commit("g", "t", {0: 0}), 8) == loading
    for name in (None, "k"):
        init = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=1000)
        assert twice(kafka, init) == loading
    kafka.stop()
    kafka.start()
    assert kafka.groups()["g"].offsets == {("t", 0): 0}  # an operation does not use the error up
    assert twice(kafka, request_for.committed_offsets("g")) == loading


@pytest.mark.parametrize(
    ("settings", "first"), [(STRICT, ["CONCURRENT_TRANSACTIONS"]), (LENIENT, [])]
)
def test_the_first_request_after_end_txn_is_refused_once_only_in_strict_mode(settings, first):
    producer = TransactionalState("k")
    with broker(topics=["t"], settings=settings) as kafka:
        ask(kafka, producer.find_request())
        producer.adopt(ask(kafka, producer.init_request(), 1, client_id=LAUNCHER_CLIENT_ID))
        partitions, offsets = producer.add_request(0, {"t": [0]}), producer.add_group_request("g")
        assert errors(kafka, partitions, 0) == []
        for committed, request in ((True, partitions), (False, partitions), (True, offsets)):
            assert errors(kafka, producer.end_request(committed=committed), 1) == []
            assert twice(kafka, request, 0) == (first, [])


def test_a_coordinator_loads_again_when_it_gets_a_group_back():
    with cluster(nodes=2, topics=["t"], settings=STRICT) as kafka:
        first = kafka.nodes[0]
        ask(first, FindCoordinatorRequest(key="g"), 3)
        kafka.move_coordinator(group="g", to=2)
        for _ in range(2):
            kafka.move_coordinator(group="g", to=1)
            found = twice(first, request_for.committed_offsets("g"))
            assert found == (["COORDINATOR_LOAD_IN_PROGRESS"], [])
            kafka.move_coordinator(group="g", to=2)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, []),
        ({"settings": {"kbroker.strict": True}}, ["INVALID_TIMESTAMP"]),
        ({"chaos": 0}, ["INVALID_TIMESTAMP"]),
    ],
)
def test_invalid_records_are_always_refused_and_future_timestamps_if_strict(options, expected):
    with broker(topics=["t"], **options) as kafka:
        for records in invalid_batches():
            ask(kafka, request_for.produce("t", records, acks=1), 9)
        codes = [code for each in kafka.requests(api="Produce") for code in each.errors]
        assert codes == ["INVALID_RECORD", *expected]
        counted = codes if options else []
        assert kafka.chaos().strict_refusals == {f"Produce with {each}": 1 for each in counted}


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_stock_clients_use_a_topic_that_was_just_created(kafka, clients, protocol):
    admin = AdminClient(clients.config())
    admin.create_topics([NewTopic("new", 1)])["new"].result()
    seen = clients.consume("g", "new", group_protocol=protocol)
    kafka.wait.reading("g")
    assert send(clients.producer(enable_idempotence=True), "new", b"v") is None
    kafka.wait.group("g", lag=0)
    assert seen == [b"v"]
