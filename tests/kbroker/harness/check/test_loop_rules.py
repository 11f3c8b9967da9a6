"""The rules about clients that make no progress, each with its guards against false alarms."""

import pytest

from kbroker.harness.check.events import (
    Disturbed,
    Dropped,
    Fenced,
    Fetching,
    Heard,
    Initialized,
    Joined,
    Left,
    Polled,
    Resumed,
)
from kbroker.harness.check.logs import LogBatch

from .story import ORDERS, OTHER, Story


@pytest.mark.parametrize(
    ("steps", "levels"),
    [
        ("I IF IF IF", ["error"]),
        ("I IF IF", []),
        ("IF IF IF", []),  # the first had nobody to take the id from
        ("I I I I I", []),  # restarts
        ("I IFFF I", []),  # one zombie that keeps trying
        ("I F F F", []),
        ("IT IT IT IT", []),  # each is fenced by the timeout of its own transaction
        ("I IF IF I.F", []),
        ("I IF IF .IF", []),
        ("I IF .IF IF IF", ["error"]),
        ("I IF IF If", []),
        ("IIF IIF IIF", ["warning"]),  # three tests of fencing
        ("IIF IIF IF", ["warning"]),
        ("IIF IIF .IF IF IF", ["error"]),
    ],
)
def test_producers_fence_each_other_if_three_takeovers_in_a_row_are_noticed(steps, levels):
    story = Story("producers-fence-each-other")
    actions = {
        "I": lambda: story.tell(Initialized, "t", epoch),
        "F": lambda: story.tell(Fenced, "t", epoch - 1, client="kafkajs"),
        "T": lambda: story.tell(Fenced, "t", epoch),
        "f": lambda: story.tell(Fenced, "other", epoch - 1),
        ".": lambda: story.wait(61),
        " ": lambda: story.wait(19),
    }
    epoch = 0
    for step in steps:
        epoch += step == "I"
        actions[step]()
    assert story.levels() == levels
    assert all(each.fix.endswith("its own transactionalId.") for each in story.findings())


class TestRestartLoop:
    @pytest.fixture
    def story(self):
        story = Story("restart-loop")
        self.start(story, "0", offset=-1, served=0)
        story.commit(3)
        return story

    @staticmethod
    def start(story, connections, offset=3, served=3, end_offset=10):
        for each in connections:
            story.tell(Joined, "g", 1, connection=each)
        story.tell(Resumed, "g", ORDERS, offset, connection=each)
        story.tell(Resumed, "g", OTHER, offset, connection=each)
        story.serve(served, 5, end_offset=end_offset)
        story.serve(5, 10)

    @pytest.mark.parametrize(
        ("members", "levels"),
        [
            ("a b c d e", ["error"]),
            ("a b c d", []),
            ("a a a a a", ["error"]),
            ("xa xb xc xd xe", ["error"]),
            ("a ab abc abcd abcde", []),
            ("abcde abcd abc ab a", []),
            ("ab ab ab ab ab", []),
            ("a b c d de", []),
        ],
    )
    def test_five_starts_at_one_offset_are_reported_but_other_rebalances_are_not(
        self, story, members, levels
    ):
        for connections in members.split():
            self.start(story, connections)
        assert story.levels() == levels
        assert all("5 times at offset 3 of orders-0" in e.message for e in story.findings())

    @pytest.mark.parametrize(
        ("event", "members", "levels"),
        [
            ((Left, "g"), "aaaaa", []),
            ((Disturbed, "g"), "aaaaa", []),
            ((Disturbed,), "aaaaa", []),
            ((Disturbed, "other"), "aaaaa", ["error"]),
            ((Left, "g"), "abcde", ["error"]),
            ((Disturbed, "g"), "abcde", ["error"]),
            ((Dropped, "g", "m 1"), "abcde", []),
        ],
    )
    def test_a_member_that_was_made_to_join_again_has_not_restarted(
        self, story, event, members, levels
    ):
        for connection in members:
            story.tell(*event)
            self.start(story, connection)
        assert story.levels() == levels

    def test_one_eviction_excuses_only_one_start(self, story):
        story.tell(Dropped, "g", "m 1")
        story.tell(Left, "g")
        for _ in range(5):
            self.start(story, "a")
        assert story.levels() == ["error"]

    @pytest.mark.parametrize(
        ("commit", "levels"),
        [
            ({"offset": 4}, []),
            ({"offset": 3}, ["error"]),
            ({"offset": 4, "place": OTHER}, ["error"]),
        ],
    )
    def test_restarts_that_end_in_progress_are_no_loop(self, story, commit, levels):
        for connection in "abcdef":
            self.start(story, connection)
        story.commit(**commit)
        assert story.levels() == levels

    @pytest.mark.parametrize(
        ("commit", "levels"),
        [
            ({}, []),
            ({"connection": "producer", "transactional_id": "t"}, []),
            ({"connection": "another member"}, ["error"]),
            ({"previous": 4}, ["error"]),
            ({"offset": 0}, ["error"]),
        ],
    )
    def test_a_run_that_advances_in_another_partition_does_not_count(self, story, commit, levels):
        for connection in "abcde":
            self.start(story, connection)
            story.commit(**{"offset": 4, "place": OTHER, "connection": connection} | commit)
        assert story.levels() == levels

    @pytest.mark.parametrize(("ends", "levels"), [("56789", ["warning"]), ("56678", ["error"])])
    def test_starts_that_each_find_new_records_may_be_separate_tests(self, story, ends, levels):
        for connection, end in zip("abcde", ends, strict=True):
            self.start(story, connection, end_offset=int(end))
        assert story.levels() == levels

    def test_a_consumer_that_chooses_its_own_position_is_left_out(self, story):
        for connection in "abcde":
            self.start(story, connection, served=0)
        assert story.levels() == []

    def test_starts_at_different_offsets_are_no_loop(self, story):
        for served, connection in enumerate("abcde"):
            self.start(story, connection, offset=-1, served=served)
        assert story.levels() == []

    def test_restarts_before_only_aborted_records_are_no_loop(self, story):
        story.log = [LogBatch(3, 9, is_aborted=True)]
        for connection in "abcde":
            self.start(story, connection)
        assert story.levels() == []

    @pytest.mark.parametrize(("offset", "member"), [(-1, "m"), (3, "")])
    def test_a_restart_loop_without_a_commit_of_its_own_is_only_a_warning(self, offset, member):
        story = Story("restart-loop")
        for connection in "abcde":
            self.start(story, connection, offset)
            story.commit(1, 1, member=member, place=OTHER)
        assert story.levels() == ["warning"]


class TestStalledMember:
    @pytest.fixture
    def story(self):
        story = Story("stalled-member")
        story.tell(Polled, 10, connection="f")
        story.tell(Fetching, ORDERS, 0, connection="f")
        story.serve(0, 10, connection="f")
        return story

    @staticmethod
    def beat(story, after_s=5, member="m", **by):
        story.wait(after_s)
        story.tell(Heard, "g", member, **by)

    def test_heartbeats_without_fetches_after_a_failed_commit_are_a_warning(self, story):
        story.fail_commit(1)
        self.beat(story)
        story.tell(Left, "g")
        (found,) = story.findings()
        assert (found.level, found.group, found.offsets) == ("warning", "g", [1])
        assert "got UNKNOWN_MEMBER_ID for a commit, and then sent heartbeats for 5 s" in found.cause

    @pytest.mark.parametrize(
        ("commit", "beat"),
        [
            ({}, {"after_s": 4.9}),
            ({}, {"member": "another with the same client id"}),
            ({"offset": 10}, {}),  # no record waits
            ({"member": ""}, {"member": ""}),
            ({"place": OTHER}, {}),
        ],
    )
    def test_a_member_is_not_reported_unless_it_stays_while_records_wait(self, story, commit, beat):
        story.wait(10)
        story.fail_commit(**{"offset": 1} | commit)
        self.beat(story, **beat)
        story.wait(60)
        assert story.levels() == []

    @pytest.mark.parametrize(("offset", "levels"), [(1, ["warning"]), (2, [])])
    def test_a_member_that_then_commits_the_same_offset_is_not_stalled(self, story, offset, levels):
        story.fail_commit(2)
        self.beat(story)
        story.commit(offset)
        assert story.levels() == levels

    @pytest.mark.parametrize(
        ("after_s", "wait_s", "connection", "levels"),
        [
            (0, 0.5, "f", ["warning"]),  # it has only fetched ahead
            (6, 0.5, "f", []),
            (0, 10, "f", []),
            (6, 0.5, "of another consumer", ["warning"]),
        ],
    )
    def test_a_member_that_then_fetches_in_its_session_is_not_stalled(
        self, story, after_s, wait_s, connection, levels
    ):
        story.fail_commit(1)
        story.wait(after_s)
        story.tell(Polled, wait_s, connection=connection)
        self.beat(story, 6)
        assert story.levels() == levels

    def test_the_idle_time_begins_with_the_last_fetch(self, story):
        story.fail_commit(1)
        story.tell(Polled, 2, connection="f")
        self.beat(story, 6)
        assert story.levels() == []

    @pytest.mark.parametrize(
        ("resumer", "beater", "after_s", "levels"),
        [
            ("app", "app", 5, ["warning"]),
            ("app", "app", 4, []),
            ("app", "other", 5, []),
            ("other", "app", 5, []),
        ],
    )
    def test_a_consumer_that_stalls_under_a_new_member_id_is_reported(
        self, story, resumer, beater, after_s, levels
    ):
        story.fail_commit(10)
        self.beat(story)
        story.tell(Resumed, "g", ORDERS, 4, client=resumer)
        self.beat(story, after_s, "new", client=beater)
        assert story.levels() == levels

    def test_a_member_that_reaches_the_end_in_commits_without_its_id_is_not_stalled(self, story):
        story.fail_commit(1)
        story.fail_commit(10, member="")
        story.tell(Resumed, "g", ORDERS, -1)
        self.beat(story)
        assert story.levels() == []
