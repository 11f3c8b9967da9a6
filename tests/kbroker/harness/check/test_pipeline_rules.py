"""The rules that relate output to input, each with its guards against false alarms."""

import pytest

from kbroker.harness.check.events import LOST, Left, Resumed, TransactionEnded

from .pipelines import OUT, THIRD, now, output, overtake, start
from .story import ORDERS, OTHER, Story


class TestCommitBeforeOutput:
    @pytest.fixture
    def story(self):
        return Story("commit-before-output")

    def test_a_commit_that_passes_a_write_is_a_warning_with_the_fix_for_the_library(self, story):
        start(story, client="kgo")
        overtake(story, client="kgo", commit={"client": "kgo"}, records="secret")
        (found,) = story.findings()
        assert (found.level, found.group, found.offsets) == ("warning", "g", [3])
        assert "offset 3 of orders-0 before its output to out-0" in found.message
        assert "ProduceSync()" in found.fix
        assert "secret" not in repr(found)

    def test_output_that_may_be_made_after_the_commit_gets_no_advice_to_flush(self, story):
        start(story)
        story.wait(0.0105)
        story.commit(3)
        output(story, f"x@{int((story.now_s + 1000) * 1000)}")
        (found,) = story.findings()
        assert found.fix.startswith("commit only after the output is acknowledged; if the consumer")

    def test_a_commit_after_the_acknowledgement_is_correct(self, story):
        start(story)
        output(story)
        story.commit(3)
        assert story.levels() == []

    @pytest.mark.parametrize(
        "change",
        [
            {"offset": 2},  # the write may be for the last record
            {"previous": 3},
            {"commit": {"transactional_id": "t"}},
            {"commit": {"group": "other"}},
            {"failure": LOST},  # the client has given it up, or has died
            {"acks": 0},
            {"transactional_id": "t"},
            {"place": OTHER},  # it writes the group's input
        ],
    )
    def test_unrelated_commits_and_writes_are_not_reported(self, story, change):
        start(story)
        overtake(story, **change)
        assert story.levels() == []

    @pytest.mark.parametrize(("offset", "levels"), [(2, []), (3, ["warning"])])
    def test_a_commit_is_reported_only_if_every_input_partition_is_committed(
        self, story, offset, levels
    ):
        start(story)
        start(story, place=OTHER)
        story.commit(offset, place=OTHER)
        overtake(story)
        assert story.levels() == levels

    def test_a_marker_need_not_be_committed(self, story):
        story.tell(Resumed, "g", ORDERS, -1)
        story.serve(0, 4, markers=1)
        story.serve(4, 5, markers=1)
        overtake(story)
        assert story.levels() == ["warning"]

    def test_later_input_does_not_excuse_a_write_that_was_already_under_way(self, story):
        start(story)
        arrived_s = now(story)
        story.commit(3)
        story.serve(3, 5)
        output(story, arrived_s=arrived_s)
        assert story.levels() == ["warning"]

    @pytest.mark.parametrize(("has_new_input", "levels"), [(False, ["warning"]), (True, [])])
    def test_a_timestamp_shows_that_the_output_was_queued(self, story, has_new_input, levels):
        start(story)
        created_s = now(story)
        story.commit(3)
        if has_new_input:  # whose timestamp the output may have copied
            story.serve(3, 4)
        output(story, f"x@{int((created_s + 1000) * 1000)}")
        assert story.levels() == levels

    @pytest.mark.parametrize(("is_retried", "levels"), [(False, ["warning"]), (True, [])])
    def test_a_write_that_waits_for_its_retry_is_unacknowledged(self, story, is_retried, levels):
        start(story)
        output(story, offset=-1, failure="NOT_ENOUGH_REPLICAS")
        if is_retried:
            output(story)
        story.commit(3)
        story.wait(0 if is_retried else 5)
        output(story, "y")
        assert story.levels() == levels

    def test_an_outbox_may_write_its_output_after_each_commit(self, story):
        story.tell(Resumed, "g", ORDERS, -1)
        for offset in range(5):
            story.serve(offset, offset + 1)
            story.commit(offset + 1, offset)
            output(story, f"x@{int((now(story) + 1000) * 1000)}")
        assert story.levels() == []

    @pytest.mark.parametrize(("pause_s", "levels"), [(1.9, ["warning"]), (2.1, [])])
    def test_a_producer_that_also_writes_without_input_is_left_out(self, story, pause_s, levels):
        start(story)
        overtake(story)
        story.wait(pause_s)
        output(story)
        assert story.levels() == levels

    @pytest.mark.parametrize(
        ("client", "passed", "levels"),
        [("rdkafka", 2, []), ("kafkajs", 1, []), ("kafkajs", 2, ["warning"])],
    )
    def test_an_outbox_is_reported_only_if_kafkajs_commits_past_two_of_its_writes(
        self, story, client, passed, levels
    ):
        story.tell(Resumed, "g", ORDERS, -1, client=client)
        for offset in range(passed):
            story.serve(offset, offset + 1, client=client)
            overtake(story, offset + 1, offset, client=client)
        output(story, f"x@{int((now(story) + 1000) * 1000)}", client=client)
        assert story.levels() == levels

    def test_batches_queued_behind_an_unacknowledged_write_do_not_excuse_the_commit(self, story):
        start(story)
        arrived_s = now(story)
        story.commit(3)
        story.wait(5)
        output(story, arrived_s=arrived_s)
        output(story)
        assert story.levels() == ["warning"]

    def test_a_producer_that_wrote_before_there_was_input_is_left_out(self, story):
        output(story)
        start(story)
        overtake(story)
        assert story.levels() == []

    @pytest.mark.parametrize(("connection", "levels"), [("p", []), ("q", ["warning"])])
    def test_the_producer_of_the_input_is_left_out(self, story, connection, levels):
        story.write("a", 0, connection=connection)
        start(story)
        overtake(story)
        assert story.levels() == levels

    def test_the_write_of_a_predecessor_is_not_passed(self, story):
        start(story)
        arrived_s = now(story)
        start(story)
        story.commit(3)
        output(story, arrived_s=arrived_s)
        assert story.levels() == []

    @pytest.mark.parametrize(
        ("is_reread", "first", "levels"),
        [
            (True, {"connection": "successor"}, []),
            (False, {"connection": "of a pool"}, ["warning"]),
            (True, {"connection": "closed", "failure": LOST}, ["warning"]),
            (True, {}, ["warning"]),
        ],
    )
    def test_a_zombies_write_during_its_successors_commit_is_not_reported(
        self, story, is_reread, first, levels
    ):
        start(story)
        if is_reread:
            start(story)
        output(story, **first)
        overtake(story)
        assert story.levels() == levels

    @pytest.mark.parametrize(
        ("reader", "writer", "is_one"),
        [
            ({"client": "rdkafka"}, {"client": "rdkafka"}, True),
            ({"client": "consumer-g-1"}, {"client": "producer-1"}, True),
            ({"client": "aiokafka-0.15.0"}, {"client": "aiokafka-producer-2"}, True),
            ({"client": "kafka-python-3.0.13"}, {"client": "kafka-python-producer-1"}, True),
            ({"client": "app@host (github.com/segmentio/kafka-go)"}, {"client": ""}, True),
            ({"client": "Billing-consumer"}, {"client": "billing_producer_2"}, True),
            ({"client": "billing"}, {"client": "metrics"}, False),
            ({"client": "billing"}, {"client": "rdkafka"}, False),
            ({"client": "sarama"}, {"client": "rdkafka"}, False),
        ],
    )
    def test_only_clients_that_look_like_one_application_are_reported(
        self, story, reader, writer, is_one
    ):
        start(story, **reader)
        overtake(story, **writer)
        assert story.levels() == ["warning"] * is_one

    @pytest.mark.parametrize(
        ("own", "rival", "levels"),
        [
            ("rdkafka", {"client": "rdkafka"}, []),
            ("rdkafka", {"client": "other"}, []),
            ("app", {"client": "app"}, []),
            ("app", {"client": "other"}, ["warning"]),
            ("app", {"place": OUT}, ["warning"]),  # it only checks the output
        ],
    )
    @pytest.mark.parametrize("has_group", [True, False])
    @pytest.mark.parametrize("is_late", [True, False])
    def test_a_write_that_may_be_another_consumers_output_is_not_reported(
        self, story, own, rival, levels, has_group, is_late
    ):
        start(story, client=own)
        if is_late:
            output(story, client=own)
        rival = {"place": THIRD} | rival
        if has_group:
            story.tell(Resumed, "other", rival["place"], -1, client=rival.get("client", "app"))
        story.serve(0, 3, **rival)
        overtake(story, client=own)
        assert story.levels() == levels

    @pytest.mark.parametrize(("pause_s", "levels"), [(1.9, []), (2.1, ["warning"])])
    def test_another_consumer_that_finished_long_ago_does_not_excuse_the_commit(
        self, story, pause_s, levels
    ):
        start(story, group="other", place=THIRD)
        story.commit(3, group="other", place=THIRD)
        story.wait(pause_s)
        start(story)
        overtake(story)
        assert story.levels() == levels


def transaction(story, records="x", offset=0, *, commits=True, name="t", **options):
    output(story, records, offset, transactional_id=name, **options)
    story.tell(TransactionEnded, name, commits)


class TestInputOutsideTransaction:
    @pytest.fixture
    def story(self):
        story = Story("input-outside-transaction")
        start(story)
        return story

    def test_a_plain_commit_after_a_transaction_is_a_warning(self, story):
        transaction(story)
        story.commit(1)
        (found,) = story.findings()
        assert (found.level, found.group, found.topic) == ("warning", "g", "orders")
        assert found.fix.startswith("send the offsets of the input to the transaction")

    def test_the_default_client_ids_of_java_fit_together(self):
        story = Story("input-outside-transaction")
        start(story, group="billing", client="consumer-billing-1")
        transaction(story, name="copier-7", client="producer-copier-7")
        story.commit(1, group="billing")
        assert story.levels() == ["warning"]

    def test_output_that_is_committed_again_after_a_redelivery_is_an_error(self, story):
        transaction(story, "x secret")
        start(story)
        transaction(story, "secret", 3, name="t-2")
        story.commit(1)
        (found,) = story.findings()
        assert (found.level, found.offsets) == ("error", [1, 3])
        assert "secret" not in repr(found)

    @pytest.mark.parametrize(
        "steps",
        [
            [transaction, start, lambda s: transaction(s, "y", 2)],
            [transaction, lambda s: transaction(s, "x", 2)],
            [lambda s: transaction(s, commits=False), start, lambda s: transaction(s, "x", 2)],
            [transaction, start, lambda s: transaction(s, "x", 2, place=THIRD)],
            [transaction, lambda s: s.commit(1), start, lambda s: transaction(s, "x", 2)],
            [lambda s: transaction(s, "x x"), start, lambda s: transaction(s, "x", 3)],
            [start, transaction, lambda s: transaction(s, "x", 2)],
        ],
    )
    def test_equal_output_for_other_input_is_no_error(self, story, steps):
        for step in steps:
            step(story)
        story.commit(2)
        assert story.levels() == ["warning"]

    def test_a_consumer_that_commits_only_before_the_transaction_is_left_out(self, story):
        story.commit(1)
        transaction(story)
        assert story.levels() == []

    def test_output_that_is_repeated_after_the_last_commit_is_an_error(self, story):
        story.commit(1)
        transaction(story)
        start(story)
        transaction(story, offset=2)
        assert story.levels() == ["error"]

    @pytest.mark.parametrize(("is_back", "levels"), [(False, []), (True, ["warning"])])
    def test_a_consumer_that_has_left_has_no_output(self, story, is_back, levels):
        story.tell(Left, "g")
        if is_back:
            start(story)
        transaction(story)
        start(story)
        story.commit(1)
        assert story.levels() == levels

    def test_a_batch_that_was_retried_is_no_equal_record(self, story):
        output(story, failure=LOST, transactional_id="t")
        transaction(story)
        start(story)
        transaction(story, offset=2)
        story.commit(1)
        assert story.levels() == ["error"]

    @pytest.mark.parametrize(
        ("written", "committed"),
        [
            ({"commits": False}, {}),
            ({"offset": -1, "failure": "NOT_ENOUGH_REPLICAS"}, {}),
            ({"client": "seeder"}, {}),
            ({"place": OTHER}, {}),
            ({}, {"member": ""}),  # as Flink does, only for monitoring
            ({}, {"previous": 1}),
            ({}, {"offset": 0}),
            ({}, {"transactional_id": "t"}),
        ],
    )
    def test_nothing_is_reported_without_committed_output_and_a_members_progress(
        self, story, written, committed
    ):
        transaction(story, **written)
        story.commit(**{"offset": 1} | committed)
        assert story.levels() == []

    @pytest.mark.parametrize(("group", "name"), [("g", "other"), ("other", "t")])
    def test_a_group_or_producer_with_offsets_in_transactions_is_left_out(self, story, group, name):
        transaction(story)
        story.commit(1)
        story.commit(2, 1, group=group, transactional_id=name)
        assert story.levels() == []

    @pytest.mark.parametrize(("pause_s", "levels"), [(1.9, ["warning"]), (2.1, [])])
    def test_a_producer_that_also_writes_without_input_is_left_out(self, story, pause_s, levels):
        transaction(story)
        story.commit(3)
        story.wait(pause_s)
        transaction(story, "y", 2)
        assert story.levels() == levels
