import re
from dataclasses import fields
from pathlib import Path

import pytest

from kbroker.harness.check.rules import RULES
from kbroker.testing.drills.service import diagnosis
from kbroker.testing.drills.service.diagnosis import (
    Evidence,
    why_lost,
    why_reordered,
    why_repeated,
    why_stuck,
    why_wrong,
)
from kbroker.testing.drills.service.habits import Habits
from kbroker.testing.drills.service.played import Played

from .samples import BY_TIMER, DB, NEVER, checked, habits, played, working

TOPIC = {"is_in_topic": True}
TIMER = {"pace": BY_TIMER}
TRANSACTIONS = {"has_transactions": True, **TOPIC}
UNWRITTEN = {"has_committed_early": True}


def saw(rule):
    return {"findings": [checked("risky-setting"), checked(rule)]}


@pytest.mark.parametrize(
    ("why", "name", "facts", "text"),
    [
        (why_lost, "commit+sigkill", {}, "committed before the work is done"),
        (why_lost, "work.45+sigkill", TIMER, "Automatic commits store"),
        (why_lost, "work.45+sigkill", {"pace": NEVER}, "skipped as done"),
        (why_lost, "commit+reset+sigkill", {}, "skipped as done"),
        (why_lost, "write+delayed+sigkill", TOPIC, "an outbox table"),
        (why_lost, "write+delayed+sigkill", UNWRITTEN, "still in the producer's buffer"),
        (why_lost, "write+delayed+sigkill", UNWRITTEN | TIMER, "turn off automatic commits"),
        (why_lost, "work.45+sigkill", {"has_skipped": True}, "before its first commit"),
        (why_lost, "work.30+sigterm", {"has_skipped": True, "pace": NEVER}, "a group id"),
        (
            why_lost,
            "commit+eviction",
            saw("no-rewind-after-abort"),
            "cause of no-rewind-after-abort",
        ),
        (why_lost, "commit+eviction", TRANSACTIONS, "seek back"),
        (why_lost, "write+down", TOPIC, "A write failed"),
        (why_lost, "write+down", {}, "After an error"),
        (why_lost, "work.30+sigterm", {"stopping": "unhandled"}, "does not handle SIGTERM"),
        (why_lost, "work.30+sigterm", {"stopping": "ignored"}, "does not exit on SIGTERM"),
        (why_lost, "work.30+second-instance", {}, "polled but not finished"),
        (why_lost, "commit+eviction", {}, "loses its partitions"),
        (why_lost, "fetch+short", {}, "short or empty poll"),
        (why_wrong, "commit+eviction", {}, "applied twice"),
        (why_wrong, "work.30+freeze", {}, "no longer its own"),
        (why_lost, "idle+tombstone", {}, "After a tombstone"),
        (why_lost, "idle+tombstone", {"has_skipped": True}, "starts again at the end"),
        (why_lost, "commit+sigkill", saw("commit-before-output"), "acknowledged. its fix"),
        (why_lost, "write+delayed+sigkill", TOPIC | {"acks": {0}}, "acks=0"),
        (why_lost, "commit+sigkill", TOPIC | {"acks": {0}}, "before the work"),
        (
            why_lost,
            "work.30+sigterm",
            {"has_skipped": True, "has_new_group": True},
            "a new group id",
        ),
        (why_repeated, "work.30+sigterm", {"has_new_group": True}, "a new group id"),
        (why_repeated, "work.30+second-instance", {"shares_no_group": True}, "with assign()"),
        (why_lost, "work.30+sigterm", {"stopping": "unclosed"}, "polled but not finished"),
        (why_repeated, "work.30+sigterm", {"stopping": "unclosed"}, "without closing its consumer"),
        (why_stuck, "idle+sigkill+transactions", {}, "a transaction's marker"),
        (why_stuck, "write+down", {}, "never resumes it"),
        (why_lost, "commit+sigkill", {"is_parallel": True}, "the oldest unfinished record"),
        (why_stuck, "fetch+denied", {}, "its client does not retry"),
        (why_repeated, "commit+reset+sigkill", {}, "not idempotent"),
        (why_repeated, "commit+reset+sigkill", TOPIC, "in one Kafka transaction"),
        (why_repeated, "commit+reset+sigkill", TRANSACTIONS, "send the offsets to the transaction"),
        (
            why_repeated,
            "work.45+sigkill",
            {"pace": NEVER, "repeats_start": True},
            "commits no offsets",
        ),
        (why_repeated, "work.30+sigterm", {"stopping": "unhandled"}, "does not handle SIGTERM"),
        (why_repeated, "write+lost-response", saw("stored-twice"), "cause of stored-twice"),
        (why_repeated, "write+lost-response", TOPIC, "sent a record again"),
        (why_repeated, "write+lost-response", TRANSACTIONS, "Records came again"),
        (why_repeated, "work.30+freeze", TRANSACTIONS, "current group metadata"),
        (why_repeated, "work.30+freeze", {}, "nothing fenced it"),
        (why_reordered, "write+refused", saw("retry-overtaken"), "cause of retry-overtaken"),
        (why_reordered, "write+refused", TOPIC, "sent again after later ones"),
        (why_reordered, "idle+cold", TOPIC, "at the same time"),
        (why_stuck, "idle+backlog", saw("eviction-loop"), "cause of eviction-loop"),
        (why_stuck, "idle+backlog", {}, "many records at once"),
        (why_stuck, "idle+tombstone", {}, "retries it for ever"),
        (why_stuck, "idle+tombstone", {"end": "exits"}, "exits at every start"),
        (why_stuck, "commit+reset+sigkill", {"end": "exits"}, "after each restart"),
        (why_stuck, "end+fencing", TRANSACTIONS, "make a new producer"),
        (why_stuck, "commit+lost-response", {}, "ended the loop that polls"),
        (why_stuck, "fetch+refused", {"has_members": False}, "ended the loop that polls"),
        (why_stuck, "fetch+refused", {}, "waits for something"),
        (why_lost, "db.2+reset", {}, "A call to db failed"),
        (why_lost, "db.2+reset+sigkill", {}, "committed before the work is done"),
        (why_lost, "write+down+sigkill", {"calls": working(DB)}, "removed from an outbox"),
        (why_lost, "write+down", TOPIC | {"is_fed": True}, "respond only once its write"),
        (why_lost, "idle+rolling-restart", TOPIC, "A write failed"),
        (why_repeated, "db.2+lost-response", {}, "A call to db was made again"),
        (why_repeated, "idle+aborted-input", {}, "records of aborted transactions"),
        (why_stuck, "db.2+down", {}, "connect again"),
    ],
)
def test_the_likely_mistake_follows_from_the_evidence(why, name, facts, text):
    left = dict(facts)
    of_round, of_habits = (
        {each.name: left.pop(each.name) for each in fields(kind) if each.name in left}
        for kind in (Played, Habits)
    )
    evidence = Evidence(played=played(name, **of_round), habits=habits(**of_habits), **left)
    assert text in " ".join(why(evidence))


def test_the_diagnosis_names_only_rules_that_exist():
    named = set(re.findall(r'"([a-z]+(?:-[a-z]+)+)"', Path(diagnosis.__file__).read_text()))
    assert len(named) > 10
    assert named <= {each.NAME for each in RULES}
