"""The rules about producers, each with its guards against false alarms."""

import zlib

import pytest

from kbroker.harness.check import recent
from kbroker.harness.check.events import LOST, Described, Place
from kbroker.harness.check.logs import LogBatch
from kbroker.harness.check.rules import key_in_two_partitions
from kbroker.storage.record.scanning import scanner

from .story import OTHER, Story

REFUSED = "NOT_ENOUGH_REPLICAS"


class TestStoredTwice:
    @pytest.fixture
    def story(self):
        return Story("stored-twice")

    def test_a_retry_after_a_lost_response_is_reported_with_its_evidence(self, story):
        by = {"client": "billing", "software": "librdkafka 2.16"}
        story.write("a b c", 12, LOST, faults=("faults add --disconnect after",), **by)
        story.write("a b c", 15, connection="b", **by)
        assert str(*story.findings()) == (
            "stored-twice: orders-0 has the same 3 records at offsets 12 and 15.\n"
            '  Client "billing" (librdkafka 2.16) sent them again after a lost response, '
            "without a producer id.\n"
            "  Fix: set enable.idempotence=true.\n"
            "  Provoked by: faults add --disconnect after"
        )

    def test_records_that_are_batched_anew_are_recognised(self, story):
        story.write("a@5 b@6", 0, "REQUEST_TIMED_OUT")
        story.write("x@4 b@6 c@7", 2)
        assert [(each.level, each.offsets) for each in story.findings()] == [("error", [1, 3])]

    def test_a_slow_request_that_is_stored_after_its_retry_is_reported(self, story):
        story.write("a", 0, connection="b", arrived_s=2)
        story.write("a", 1, LOST, arrived_s=1)
        assert [each.offsets for each in story.findings()] == [[0, 1]]

    @pytest.mark.parametrize(
        ("first", "second"),
        [
            ({"failure": None}, {}),
            ({"offset": -1}, {}),
            ({"acks": 0}, {"acks": 0}),
            ({"producer_id": 1}, {"producer_id": 1}),
            ({}, {"client": "other"}),
            ({}, {"place": OTHER}),
            ({"client": "rdkafka"}, {"client": "rdkafka", "records": "a@2"}),
            ({}, {"records": "k:a"}),
            ({}, {"offset": -1, "failure": REFUSED}),
            ({}, {"arrived_s": 0.0007}),  # it was in flight when the first one failed
            ({}, {"arrived_s": 0, "connection": "b"}),
        ],
    )
    def test_a_batch_that_is_no_stored_retry_is_not_reported(self, story, first, second):
        story.write(**{"records": "a", "offset": 0, "failure": LOST} | first)
        story.write(**{"records": "a", "offset": 1} | second)
        assert story.levels() == []

    def test_records_that_the_application_repeats_anyway_are_not_reported(self, story):
        story.write("a", 0)
        story.write("a", 1, LOST)
        story.write("a", 2, connection="b")
        assert story.levels() == []

    def test_a_repeat_after_the_longest_delivery_timeout_is_not_reported(self, story):
        story.write("a", 0, LOST)
        story.wait(301)
        story.write("a", 1)
        assert story.levels() == []

    @pytest.mark.parametrize(("epoch", "levels"), [(0, ["error"]), (1, [])])
    def test_after_an_election_the_first_copy_must_still_be_in_the_log(self, story, epoch, levels):
        story.log = [LogBatch(0, 0, epoch), LogBatch(1, 1, 1)]
        story.write("a", 0, "NOT_LEADER_OR_FOLLOWER")
        story.write("a", 1, connection="b", leader_epoch=1)
        assert story.levels() == levels


class TestRetryOvertaken:
    @pytest.fixture
    def story(self):
        return Story("retry-overtaken")

    @pytest.mark.parametrize(
        ("first", "later", "level"),
        [("k:a", "k:b", "error"), ("k:a", "j:b", "warning"), ("a", "b", "warning")],
    )
    def test_an_overtaken_retry_is_an_error_only_for_the_same_key(self, story, first, later, level):
        story.write(first, failure=REFUSED)
        story.write(later, 0)
        story.write(first, failure=REFUSED)
        story.write(first, 1, connection="b")
        assert [(each.level, each.offsets) for each in story.findings()] == [(level, [0, 1])]

    def test_the_batch_with_the_same_key_is_named_among_several(self, story):
        story.write("k:a", failure=LOST)
        story.write("j:b", 0, connection="b")
        story.write("k:c", 1, connection="b")
        story.write("k:a", 2, connection="b")
        assert [(each.level, each.offsets) for each in story.findings()] == [("error", [1, 2])]

    @pytest.mark.parametrize(
        "later",
        [
            {"connection": "of another producer"},
            {"client": "other"},
            {"place": OTHER},
            {"records": "k:b@4"},
            {"arrived_s": 0},
            {"offset": -1, "failure": REFUSED},
        ],
    )
    def test_a_batch_that_is_not_a_later_one_of_the_producer_does_not_overtake(self, story, later):
        story.write("k:a@5", failure=REFUSED)
        story.write(**{"records": "k:b@5", "offset": 0} | later)
        story.write("k:a@5", 1)
        assert story.levels() == []

    @pytest.mark.parametrize("offset", [-1, 0])
    def test_two_failed_batches_that_are_retried_in_order_are_not_reported(self, story, offset):
        story.write("k:a", offset, REFUSED)
        story.write("k:b", failure=REFUSED)
        story.write("k:a", 1)
        story.write("k:b", 2)
        assert story.levels() == []

    @pytest.mark.parametrize("first", [{"offset": 0}, {"producer_id": 1}])
    def test_a_batch_that_was_stored_or_has_a_producer_id_is_not_overtaken(self, story, first):
        story.write("k:a", failure=LOST, **first)
        story.write("k:b", 1)
        story.write("k:a", 2)
        assert story.levels() == []


class TestWriteAbandoned:
    @pytest.fixture
    def story(self):
        return Story("write-abandoned")

    @pytest.mark.parametrize(("acks", "level"), [(-1, "warning"), (1, "warning"), (0, "error")])
    def test_records_that_never_arrive_are_reported_at_the_end(self, story, acks, level):
        story.write("a b c", failure=REFUSED, acks=acks)
        story.write("b", 0)
        assert story.levels(is_final=False) == []
        assert [(each.level, each.message) for each in story.findings()] == [
            (level, "2 records for orders-0 never reached the log.")
        ]

    @pytest.mark.parametrize(("tries", "said"), [(1, "did not send"), (51, "after 51 tries")])
    def test_the_cause_says_how_often_the_producer_has_tried(self, story, tries, said):
        for _ in range(tries):
            story.write("a", failure=REFUSED, client="kafkajs")
        (found,) = story.findings()
        assert said in found.cause
        assert "await" not in found.fix

    def test_a_record_that_is_sent_anew_to_another_partition_has_arrived(self, story):
        story.write("a@1", failure=REFUSED)
        story.write("a@2", 0, place=OTHER, client="new")
        assert story.levels() == []

    def test_a_stored_record_whose_retry_fails_has_arrived(self, story):
        story.write("a", 0, LOST)
        story.write("a", failure=REFUSED)
        assert story.levels() == []

    def test_a_duplicate_that_the_broker_acknowledges_without_storing_has_arrived(self, story):
        story.write("a", failure=LOST, producer_id=1)
        story.write("a", producer_id=1)
        assert story.levels() == []

    @pytest.mark.parametrize(("arrived_s", "levels"), [(0, []), (1, ["warning"])])
    def test_a_retry_can_arrive_while_the_first_request_waits(self, story, arrived_s, levels):
        story.write("a", 0)
        story.write("a", failure=LOST, arrived_s=arrived_s)
        assert story.levels() == levels

    def test_a_request_that_waited_beyond_the_memory_is_not_judged(self, story, monkeypatch):
        monkeypatch.setattr(recent, "WRITES_MAX", 1)
        story.write("a", 0)
        story.write("b", 1)
        story.write("a", failure=LOST, arrived_s=0)
        assert story.levels() == []
        assert "waited" in story.outcome().unchecked[0]

    def test_a_failed_write_of_a_transaction_is_not_reported(self, story):
        story.write("a", failure=REFUSED, transactional_id="t")
        assert story.levels() == []


class TestKeyInTwoPartitions:
    @pytest.fixture
    def story(self):
        return Story("key-in-two-partitions")

    @staticmethod
    def put(story, key, partition, topic="orders", partition_count=6, **options):
        place = Place(topic, partition, options.pop("topic_id", b"id"))
        story.write(f"{key}:v", 0, place=place, partition_count=partition_count, **options)

    @pytest.mark.parametrize(("is_compacted", "level"), [(True, "error"), (False, "warning")])
    def test_the_finding_names_the_hash_function_of_each_producer(self, story, is_compacted, level):
        self.put(story, "tea", zlib.crc32(b"tea") % 6, client="rdkafka", is_compacted=is_compacted)
        self.put(story, "tea", scanner.partition_for_key(b"tea", 6), is_compacted=is_compacted)
        (found,) = story.findings()
        assert (found.level, found.client_id) == (level, "rdkafka")
        assert '(librdkafka) hashes with CRC32, and client "app" hashes with murmur2' in found.cause
        assert "partitioner=murmur2_random" in found.fix
        assert "tea" not in repr(found)

    def test_a_producer_that_chooses_partitions_is_told_to_leave_them_out(self, story):
        for partition in range(2):
            self.put(story, "tea", partition, client="rdkafka")
        (found,) = story.findings()
        assert "it names the partition" in found.cause
        assert found.fix.startswith("produce without a partition")
        assert "murmur2" not in str(found)

    @pytest.mark.parametrize("is_first", [True, False])
    def test_a_named_partition_that_fits_a_hash_by_chance_is_no_mismatch(self, story, is_first):
        named = zlib.crc32(b"tea") % 6
        writes = [(named, "rdkafka"), (scanner.partition_for_key(b"tea", 6), "app")]
        for partition, client in writes if is_first else reversed(writes):
            self.put(story, "tea", partition, client=client, is_compacted=True)
        assert "may also just name its partitions" in story.findings(is_final=False)[0].cause
        self.put(story, "milk", named, client="rdkafka", is_compacted=True)
        (found,) = story.findings()
        assert (found.level, found.client_id) == ("warning", "rdkafka")
        assert "it names the partition" in found.cause

    @pytest.mark.parametrize("end", [lambda s: s.wait(10), lambda s: s.checker.forget()])
    def test_a_finding_that_waits_for_more_keys_is_kept_and_counted_once(self, story, end):
        self.put(story, "tea", 0)
        for _ in range(2):
            self.put(story, "tea", 1, client="other")
        end(story)
        assert [each.count for each in story.findings()] == [2]

    def test_the_hash_of_sarama_is_named(self, story):
        self.put(story, "a", scanner.partition_for_key(b"a", 1000), partition_count=1000)
        self.put(story, "a", 76, partition_count=1000, client="sarama")  # FNV-1a is 0xE40C292C
        assert "FNV-1a" in story.findings()[0].cause

    def test_explicit_partitions_are_only_a_warning_on_a_compacted_topic(self, story):
        self.put(story, "tea", scanner.partition_for_key(b"tea", 6), is_compacted=True)
        self.put(story, "tea", zlib.crc32(b"tea") % 6, is_compacted=True, client="other")
        assert story.levels() == ["warning"]

    @pytest.mark.parametrize(
        ("both", "second"),
        [
            ({"key": ""}, {}),
            ({"topic": "app-store-changelog"}, {}),
            ({}, {"partition": 0}),
            ({}, {"key": "other"}),
            ({}, {"topic_id": b"created again"}),
            ({}, {"partition_count": 7}),
            ({}, {"partition_count": 5}),
        ],
    )
    def test_records_without_a_shared_key_and_partition_layout_are_not_reported(
        self, story, both, second
    ):
        self.put(story, **{"key": "tea", "partition": 0} | both)
        self.put(story, **{"key": "tea", "partition": 1, "client": "other"} | both | second)
        assert story.levels() == []

    @pytest.mark.parametrize(("told", "levels"), [(5, []), (6, ["warning"]), (0, ["warning"])])
    def test_a_producer_may_learn_late_of_new_partitions(self, story, told, levels):
        story.tell(Described, {"orders": told})
        assert scanner.partition_for_key(b"tea", 5) != scanner.partition_for_key(b"tea", 6)
        for count in (5, 6):
            self.put(story, "tea", scanner.partition_for_key(b"tea", count))
        assert story.levels() == levels

    @pytest.mark.parametrize(("topic_id", "levels"), [(b"id", []), (b"former", ["warning"])])
    def test_new_partitions_of_the_same_topic_are_noticed_across_a_reset(
        self, story, topic_id, levels
    ):
        self.put(story, "tea", 0, partition_count=5, topic_id=topic_id)
        for _ in range(2):
            story.checker.clear()
        for count in (5, 6):
            self.put(story, "tea", scanner.partition_for_key(b"tea", count))
        assert story.levels() == levels

    @pytest.mark.parametrize(("key", "levels"), [("b", []), ("c", ["warning"])])
    def test_a_batch_pushes_the_oldest_keys_out_of_a_full_table(self, monkeypatch, key, levels):
        monkeypatch.setattr(key_in_two_partitions, "KEYS_MAX", 3)
        story = Story("key-in-two-partitions")
        for records in ("a:v b:v c:v", "d:v e:v"):
            assert story.outcome().unchecked == []
            story.write(records, 0, place=Place("orders", 0, b"id"), partition_count=6)
        assert "only the last 3 keys" in story.outcome().unchecked[0]
        self.put(story, key, 1)
        assert story.levels() == levels

    def test_a_busy_topic_is_sampled_and_the_report_says_so(self, story, monkeypatch):
        monkeypatch.setattr(key_in_two_partitions, "RECORDS_IN_FULL", 1)
        self.put(story, "tea", 0)
        for _ in range(14):
            self.put(story, "tea", 1, client="other")
        assert story.levels() == []
        assert "1 in 16 batches" in story.outcome().unchecked[0]
        self.put(story, "tea", 1, client="other")
        assert story.levels() == ["warning"]


class TestProducerPerRecord:
    @pytest.mark.slow
    @pytest.mark.parametrize(
        ("count", "options", "pause_s", "levels"),
        [
            (100, lambda n: {"producer_id": n}, 0, ["warning"]),
            (100, lambda n: {"connection": str(n)}, 0, ["warning"]),
            (99, lambda n: {"producer_id": n}, 0, []),
            (100, lambda n: {"producer_id": n}, 1, []),
            (100, lambda n: {"producer_id": 1, "connection": str(n)}, 0, []),
            (200, lambda n: {"producer_id": n // 2}, 0, []),
            (100, lambda n: {"producer_id": n, "records": "a b"}, 0, []),
            (100, lambda n: {"connection": str(n), "failure": LOST}, 0, []),
        ],
    )
    def test_only_many_producers_of_one_record_in_a_short_time_are_reported(
        self, count, options, pause_s, levels
    ):
        story = Story("producer-per-record")
        for number in range(count):
            story.write(**{"records": f"r{number}", "offset": number} | options(number))
            story.wait(pause_s)
        assert story.levels() == levels


@pytest.mark.parametrize(
    ("options", "fixes"),
    [
        ({"client": "aiokafka-1"}, ["pass enable_idempotence=True."]),
        ({"acks": 1, "client": "rdkafka"}, ["set acks=all, and set enable.idempotence=true."]),
        ({}, ["make the producer idempotent."]),
        ({"producer_id": 1}, []),
    ],
)
def test_a_risky_setting_is_one_note_with_the_fix_for_the_library(options, fixes):
    story = Story("risky-setting")
    story.write("a", 0, **options)
    story.write("b", 1, **options)
    assert [(e.level, e.count, e.fix) for e in story.findings()] == [("note", 1, f) for f in fixes]


@pytest.mark.parametrize("retry", [{"failure": "REQUEST_TIMED_OUT"}, {"acks": 1}])
@pytest.mark.parametrize(("epoch", "levels"), [(0, ["error"]), (1, [])])
def test_copies_that_followers_may_lack_are_stored_twice_only_if_they_stay(retry, epoch, levels):
    story = Story("stored-twice")
    story.write("a", 0, "REQUEST_TIMED_OUT", has_followers=True)
    story.write("a", 1, has_followers=True, **retry)
    assert story.levels(is_final=False) == []
    story.log = [each._replace(leader_epoch=epoch) for each in story.log]
    assert story.levels() == levels
