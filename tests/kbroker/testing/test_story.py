"""The timeline of a failed test, and the causes that its report names."""

import socket
import time
import zipfile
from contextlib import closing, suppress
from datetime import timedelta

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from kbroker.common.inputs import UserError
from kbroker.compat.kit import request_for, waiting
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.harness.control import journal
from kbroker.harness.control.kept import archive, story, timeline
from kbroker.harness.control.kept.steps import Action, Step
from kbroker.harness.control.kept.timeline import fold
from kbroker.services.registry.decoding import Decoder
from kbroker.testing import ControlError, broker
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from kbroker.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from tests.kbroker.harness.control.clients import ask

from .failed_tests import SMALL, begin_test, edited, report

ROW = story.Row(0, 0, "test", "test", "text", 1, [], None, None, None, None)


@pytest.fixture
def fail(tmp_path, monkeypatch):
    """Return a function that keeps a broker's data, and returns its report and its rows."""

    def fail(kafka):
        text = "\n".join(report(kafka, "test_it"))
        (file,) = tmp_path.iterdir()
        with zipfile.ZipFile(file) as files:
            assert b"hunter2" not in files.read(archive.MANIFEST)
        return text, archive.extract_archive(str(file), str(tmp_path / "copy")).story.rows

    monkeypatch.setenv("KBROKER_TEST_KEEP_DIR", str(tmp_path))
    return fail


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_the_timeline_has_what_the_clients_and_the_test_did_in_order(fail, protocol):
    with broker(["t:1"], settings=SMALL) as kafka:
        kafka.faults.add(api="Produce", error="NOT_ENOUGH_REPLICAS", count=1)
        producer = Producer(kafka.client_settings())
        for value in (b"a", None):
            producer.produce("t", value, b"k")
            assert producer.flush(TIMEOUT_S) == 0
        del producer
        keys = {"group.id": "g", "group.protocol": protocol, "auto.offset.reset": "earliest"}
        keys["enable.auto.commit"] = False
        with closing(Consumer(kafka.client_settings() | keys)) as consumer:
            consumer.subscribe(["t"])
            assert len(consumer.consume(2, TIMEOUT_S)) == 2
            kafka.faults.add(api="OffsetCommit", error="OFFSET_METADATA_TOO_LARGE", count=1)
            with pytest.raises(KafkaException):
                consumer.commit(offsets=[TopicPartition("t", 0, 77)], asynchronous=False)
            consumer.commit(offsets=[TopicPartition("t", 0, 2)], asynchronous=False)
        kafka.produce("t", [b"unread", b"too"])
        with pytest.raises(ControlError):
            kafka.configs.set({"ssl.key.password": "hunter2"}, topic="t")
        kafka.kill()
        text, rows = fail(kafka)
    assert "Node 1 was killed by the test." in text
    left = iter(rows)
    for start in [
        "had started earlier, with the topics t (1 partition)",
        "faults.add(api='Produce', error='NOT_ENOUGH_REPLICAS', count=1): fault rule 1",
        "Produce t on node 1 failed with NOT_ENOUGH_REPLICAS",
        "wrote to t-0: 2 records at offsets 0 to 1",
        "joined group g (subscription: t;",
        "was assigned t-0 in group g",
        "looked up the committed offsets of group g: t-0 has none",
        "looked up the earliest offset of t-0: 0",
        "fetched from t-0: 2 records at offsets 0 to 1",
        "committed t-0 for group g: offset 2",
        "left group g",
        "kill()",
    ]:
        assert any(each.text.startswith(start) for each in left), (start, [e.text for e in rows])
    assert not any("offset 77" in each.text for each in rows)
    written, committed = (each for each in rows if each.samples and each.kind != "read")
    assert committed.samples == ["the next record is 2: key null, value unread"]
    assert written[-6:-1] == (["0: key k, value a", "1: key k, value null"], "t", 0, 0, None)
    routine = {each.text.split()[0] for each in rows if each.is_routine}
    assert routine >= {"looked", "began"}
    assert routine.isdisjoint({"Produce", "wrote", "fetched", "committed"})


def test_a_write_whose_response_was_lost_is_shown_as_stored(fail):
    with broker(["t:1"]) as kafka:
        kafka.faults.add(api="Produce", disconnect="before", count=1)
        kafka.faults.add(api="Produce", disconnect="after", count=1)
        kafka.faults.add(api="Produce", error="REQUEST_TIMED_OUT", after=True, count=1)
        producer = Producer(kafka.client_settings())
        producer.produce("t", b"a")
        assert producer.flush(TIMEOUT_S) == 0
        del producer
        _, rows = fail(kafka)
    assert [each.offset for each in rows if each.kind == "write"] == [0, 1, 2]
    assert ["carried out" in e.text for e in rows if e.kind == "error"] == [False, True, True]


def test_an_idempotent_retry_is_marked_and_numbers_are_shown_as_in_the_console(fail):
    with broker(["t:1", "u:1"]) as kafka:
        kafka.faults.add(api="Produce", disconnect="after", count=1)
        producer = Producer(kafka.client_settings() | {"enable.idempotence": True})
        producer.produce("t", (-7).to_bytes(8, signed=True), b"text")
        assert producer.flush(TIMEOUT_S) == 0
        for topic in "tu":  # neither the next offset nor the same one elsewhere is a retry
            producer.produce(topic, b"new")
            assert producer.flush(TIMEOUT_S) == 0
        del producer
        text, rows = fail(kafka)
    first, *_ = writes = [each for each in rows if each.kind == "write"]
    assert ["idempotent retry" in each.text for each in writes] == [False, True, False, False]
    assert first.samples == ["0: key text, value -7 (ff ff ff ff ff ff ff f9)"]
    assert first.samples[0][2:] in text


def test_transactions_with_different_outcomes_are_not_folded(fail, monkeypatch):
    monkeypatch.setattr(timeline, "SHORT_ROWS_MAX", 0)
    with broker(["t:1"], settings=SMALL, in_process=True) as kafka:
        producer = Producer(kafka.client_settings() | {"transactional.id": "x"})
        producer.init_transactions(TIMEOUT_S)
        commit, abort = producer.commit_transaction, producer.abort_transaction
        for end in (commit, abort, commit, commit, lambda _: None):
            producer.begin_transaction()
            producer.produce("t", b"a")
            assert producer.flush(TIMEOUT_S) == 0
            end(TIMEOUT_S)
        # The next producer aborts the open transaction, so its commit says nothing about that.
        successor = Producer(kafka.client_settings() | {"transactional.id": "x"})
        successor.init_transactions(TIMEOUT_S)
        successor.begin_transaction()
        successor.produce("t", b"b")
        successor.commit_transaction(TIMEOUT_S)
        _, rows = fail(kafka)
        del producer, successor, commit, abort
    writes = [(e.offset, e.text.split("(")[1].split(")")[0]) for e in rows if e.kind == "write"]
    assert writes[:3] == [(0, "committed"), (2, "aborted"), (4, "committed")]
    assert writes[3:] == [(8, "aborted, because a new producer took its id"), (10, "committed")]
    ends = [(each.text.split()[0], each.times) for each in rows if each.kind == "commit"]
    assert ends == [("committed", 1), ("aborted", 1), ("committed", 2), ("committed", 1)]


def test_a_transaction_that_has_timed_out_is_aborted_and_an_open_one_has_no_end(fail):
    with broker(["t:1"], settings=SMALL) as kafka:
        producers = [Producer(kafka.client_settings() | {"transactional.id": e}) for e in "xy"]
        for each in producers:
            kafka.expire.transactions()
            each.init_transactions(TIMEOUT_S)
            each.begin_transaction()
            each.produce("t", b"a")
            assert each.flush(TIMEOUT_S) == 0
        _, rows = fail(kafka)
        del producers, each
    assert [(e.text.split("(")[1].split(")")[0], e.samples) for e in rows if e.kind == "write"] == [
        ("aborted by its timeout", ["0 (aborted): key null, value a"]),
        ("no end seen", ["2: key null, value a"]),
    ]


def test_a_transaction_whose_commit_got_no_response_is_not_called_aborted(fail):
    with broker(["t:1"], settings=SMALL) as kafka:
        settings = kafka.client_settings() | {"transactional.id": "x"}
        producer = Producer(settings)
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        producer.produce("t", b"a")
        assert producer.flush(TIMEOUT_S) == 0
        kafka.pause()

        def has_sent_commit(producer=producer):
            with suppress(KafkaException):
                producer.commit_transaction(0.1)
            return kafka.requests(api="EndTxn")

        waiting.until(has_sent_commit)
        kafka.kill()
        del producer, has_sent_commit
        kafka.start()
        Producer(settings).init_transactions(TIMEOUT_S)
        _, rows = fail(kafka)
    (text,) = (each.text for each in rows if each.kind == "write")
    assert "(no end seen)" in text


def test_the_timeline_marks_the_start_of_the_test_and_drops_earlier_rows_first(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("KBROKER_TEST_KEEP_DIR", str(tmp_path))
    monkeypatch.setattr(timeline, "ROWS_MAX", 4)
    with broker(["t:1"], in_process=True) as kafka:
        for each in "abcd":
            kafka.produce("t", [each])
        begin_test(monkeypatch)
        kafka.produce("t", ["own"])
        report(kafka, "test_it")
    (file,) = tmp_path.iterdir()
    page = archive.extract_archive(str(file), str(tmp_path / "copy")).first_page()
    assert (page["start"], page["rows"][2]["text"]) == (2, "began")
    assert "own" in page["rows"][3]["text"]
    assert page["warnings"][-1] == "3 rows from before the test did not fit."


def test_fetches_claim_no_markers_no_deleted_records_and_no_dropped_start(fail, monkeypatch):
    monkeypatch.setattr(journal, "ENTRIES_MAX", 2)
    with broker(["t:1:segment.ms=1000"], settings=SMALL, in_process=True) as kafka:
        kafka.produce("t", [b"a"])
        kafka.clock.advance(timedelta(days=4))
        kafka.produce("t", [{"transaction": "commit", "records": [b"b"]}])
        waiting.until(lambda: len(kafka.records("t")) == 2)
        for offset, size in ((0, 1), (0, 1), (1, 1000)):
            wanted = FetchPartition(fetch_offset=offset, partition_max_bytes=size)
            ask(kafka, FetchRequest(topics=[FetchTopic(topic="t", partitions=[wanted])]), 12)
        kafka.clock.advance(timedelta(days=4))
        _, rows = fail(kafka)
    assert [each.text for each in rows if "fetch" in each.text] == [
        "was fetching with read_uncommitted: t-0 at 0",
        "fetched from t-0 (the records are no longer in the log)",
        "was fetching with read_uncommitted: t-0 at 1",
        "fetched from t-0: offsets 1 to 2, where the log has 1 record",
    ]


def test_no_next_record_is_named_after_a_commit_that_is_aborted_or_below_the_log_start(fail):
    with broker(["t:2"], settings=SMALL) as kafka:
        for index in (0, 1):
            kafka.produce("t", [b"a", b"b", b"c"], partition=index)
        with closing(Consumer(kafka.client_settings() | {"group.id": "g"})) as consumer:
            offsets = [TopicPartition("t", 0, 1), TopicPartition("t", 1, 1)]
            consumer.commit(offsets=offsets, asynchronous=False)
            producer = Producer(kafka.client_settings() | {"transactional.id": "x"})
            producer.init_transactions(TIMEOUT_S)
            producer.begin_transaction()
            group = consumer.consumer_group_metadata()
            producer.send_offsets_to_transaction([TopicPartition("t", 1, 2)], group, TIMEOUT_S)
            producer.abort_transaction(TIMEOUT_S)
        kafka.delete_records("t", partition=0, before=2)
        _, rows = fail(kafka)
    assert [(each.text, each.samples) for each in rows if each.samples] == [
        ("committed t-1 for group g: offset 1", ["the next record is 1: key null, value b"])
    ]


def test_an_eviction_by_a_fault_rule_is_not_shown_as_an_operation_of_the_test(fail):
    with broker(["t:1"], settings=SMALL) as kafka:
        rule = kafka.faults.add(api="SyncGroup", evict=True, count=1)
        with closing(Consumer(kafka.client_settings() | {"group.id": "g"})) as consumer:
            consumer.subscribe(["t"])
            waiting.until(lambda: consumer.poll(0.01) or consumer.assignment())
        assert rule.hits == 1
        _, rows = fail(kafka)
    evictions = [(each.kind, each.who) for each in rows if each.text.startswith("evict(")]
    assert evictions == [("broker", "fault rule")]


def test_a_fetch_has_no_end_if_compaction_has_shrunk_its_batches(fail):
    with broker(["t:1:cleanup.policy=compact"], settings=SMALL) as kafka:
        first = batch(b"x" * 500)
        for each in (first, batch(b"unread")):
            ask(kafka, request_for.produce("t", each), 12)
        ask(kafka, request_for.fetch("t", 0, partition_max_bytes=len(first)), 12)
        kafka.compact("t")
        _, rows = fail(kafka)
    (text,) = (each.text for each in rows if each.text.startswith("fetched"))
    assert text == "fetched from t-0 at offset 0 (the log has gaps there, as after compaction)"


def test_a_write_to_a_deleted_topic_is_not_shown_with_the_records_of_a_new_one(fail):
    with broker(["t:1"], settings=SMALL, in_process=True) as kafka:
        ask(kafka, request_for.produce("t", batch(b"old")), 12)
        ask(kafka, DeleteTopicsRequest(topic_names=["t"], timeout_ms=TIMEOUT_S * 1000), 5)
        ask(kafka, request_for.create_topic("t"), 7)
        ask(kafka, request_for.produce("t", batch(b"new")), 12)
        _, rows = fail(kafka)
    assert [(each.text, each.samples) for each in rows if each.kind == "write"] == [
        ("wrote to t-0 (the records are no longer in the log)", []),
        ("wrote to t-0: 1 record at offset 0", ["0: key k, value new"]),
    ]


@pytest.mark.slow
def test_refused_logins_handshakes_and_schemas_are_named_without_secrets(fail):
    with broker(secure=True, registry=True) as kafka:
        kafka.users.set("carol", "hunter2")
        producer = Producer(kafka.client_settings() | {"sasl.password": "hunter2"})
        producer.produce("t", b"a")
        with socket.create_connection((kafka.host, kafka.port)) as plain, suppress(OSError):
            plain.sendall(bytes(64))
            plain.recv(100)
        Decoder(kafka.registry_url).request("POST", "/subjects/s/versions", {"schema": "{"})
        causes = "SASL login failed", "TLS handshake failed", "POST /subjects/s/versions: 422"
        waiting.until(lambda: all(e in "".join(kafka._remote.call("report", {})) for e in causes))
        del producer
        _, rows = fail(kafka)
    assert all(any(cause in each.text for each in rows) for cause in causes)


def test_the_report_says_what_retention_has_deleted_and_why(kafka):
    kafka.produce("t", [{"value": "a", "timestamp": (seconds := int(time.time()))}] * 3)
    kafka.clock.advance(600)
    lines = report(kafka)
    line = lines[lines.index("Retention:") + 1]
    assert f"3 offsets of t-0, because the timestamp {seconds} was older than retention.ms=" in line
    assert line.endswith("not seconds")


@pytest.mark.kafka(topics=["good"], settings={"auto.create.topics.enable": False})
def test_the_report_blames_each_error_on_its_own_topic(kafka):
    topics = [MetadataRequestTopic(name=each) for each in ("good", "gone", "b@d")]
    ask(kafka, MetadataRequest(topics=topics))
    errors = {each.split()[-1]: each.split()[3:5] for each in report(kafka) if "Metadata" in each}
    assert errors == {
        "UNKNOWN_TOPIC_OR_PARTITION": ["gone", "from"],
        "INVALID_TOPIC_EXCEPTION": ["b@d", "from"],
    }


def test_a_loop_is_folded_up_to_a_jump_of_its_offsets_or_an_operation():
    def loop(*offsets):
        for each in offsets:
            yield Step(Action.READ, "read", span=range(each, each + 1))
            yield Step(Action.COMMIT, "commit", commits=[each + 1])

    rows = fold(
        [*loop(0, 1, 2, 1), Step(Action.OPERATION, "kill"), *loop(2)], across=("read", "commit")
    )
    expected = [range(3), [1, 2, 3], range(1, 2), [2], [], range(2, 3), [3]]
    assert [each.span or each.commits for each in rows] == expected


def test_open_refuses_an_invalid_timeline_and_escapes_and_cuts_its_texts(tmp_path):
    def rows_of(rows):
        file = edited(tmp_path, story=[rows, [], []])  # without a start, as in earlier releases
        return archive.extract_archive(str(file), str(tmp_path / "copy")).story.rows

    wrong = [[ROW._replace(**{name: {"a": 1}})] for name in ROW._fields]
    for rows in (*wrong, None, [[]], [ROW._replace(offset=-1)], [ROW] * (story.ROWS_MAX + 1)):
        with pytest.raises(UserError, match="damaged"):
            rows_of(rows)
    (row,) = rows_of([ROW._replace(text="\x1b\ud800" * 9999)[:11]])
    assert row.text.isprintable()
    assert len(row.text) == story.TEXT_MAX
