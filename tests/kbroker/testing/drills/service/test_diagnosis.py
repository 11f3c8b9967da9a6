import re
from dataclasses import fields
from functools import partial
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
from kbroker.testing.drills.service.signs import Signs

from .samples import NEVER, cell, checked, habits
from .traces import fate

TOPIC = {"topic": "out"}
FED = {"is_fed": True}
SKIPPED = {"has_skipped": True}
SPRING = {"framework": "spring-kafka", "reader": "java", "writer": "java"}
STREAMS = {"framework": "kafka-streams", "reader": "java"}
EARLY = "committed before its result is stored"
FAILED_CALL = "After a failed call to db"
too_high, not_higher = (partial(why_wrong, is_too_high=each) for each in (True, False))


def saw(rule):
    return {"findings": [checked("risky-setting"), checked(rule)]}


def at(name):
    return {"cell": cell(name)}


def mistake(why, words, facts):
    left = dict(facts)
    of_round, of_habits = (
        {each.name: left.pop(each.name) for each in fields(kind) if each.name in left}
        for kind in (Played, Habits)
    )
    of_fate = {key: left.pop(key) for key in ("is_exact", "name", "has_blind_calls") if key in left}
    played, seen = Played(**of_round), habits(**of_habits)
    return why(Evidence(played=played, habits=seen, fate=fate(words, **of_fate), **left))


@pytest.mark.parametrize(
    ("why", "words", "facts", "text"),
    [
        (why_lost, "fetch commit kill start", {}, EARLY),
        (why_lost, "fetch commit exit start", {}, EARLY),
        (why_lost, "fetch commit term start", {}, EARLY),
        (why_lost, "fetch commit reset", {}, EARLY),
        (why_lost, "fetch held-commit term commit", {}, EARLY),
        (why_lost, "fetch held-commit kill commit", {}, EARLY),
        (why_lost, "fetch commit kill", {"is_parallel": True}, "the oldest unfinished record"),
        (why_lost, "fetch commit kill", {"reader": "librdkafka"}, "enable.auto.offset.store"),
        (why_lost, "fetch commit refused kill", TOPIC, "before its output is acknowledged"),
        (why_lost, "fetch commit refused kill", TOPIC | SPRING, "KafkaTemplate.send()"),
        (why_lost, "fetch term commit", {}, "polled but not finished"),
        (why_lost, "fetch reset term commit", {}, "polled but not finished"),
        (why_lost, "fetch join commit", {}, "In a rebalance"),
        (why_lost, "fetch reset commit", {}, FAILED_CALL),
        (why_lost, "fetch call blind-reset commit exit", {}, FAILED_CALL),
        (why_lost, "fetch other-reset commit", {}, FAILED_CALL),
        (why_lost, "down fetch commit up", {}, FAILED_CALL),
        (why_lost, "fetch reset commit", SPRING, "DefaultErrorHandler"),
        (why_lost, "fetch refused commit", TOPIC, "A failed write is skipped"),
        (why_lost, "fetch unacked commit", TOPIC, "acks=0"),
        (why_lost, "fetch call commit refused kill", TOPIC, "from an outbox"),
        (why_lost, "fetch refused kill start fetch commit", TOPIC, "skipped as done"),
        (why_lost, "fetch call kill start fetch call commit", {}, "skipped as done"),
        (why_lost, "fetch void abort end", TOPIC, "After an aborted transaction"),
        (why_lost, "fetch void commit kill", TOPIC, "outside the transaction"),
        (why_lost, "fetch commit", at("idle+tombstone"), "After a tombstone"),
        (why_lost, "fetch kill start skip", SKIPPED, "auto.offset.reset=latest"),
        (why_lost, "term start skip", SKIPPED | {"pace": NEVER}, "commits no offsets"),
        (why_lost, "term start skip", SKIPPED | {"has_new_group": True}, "a new group id"),
        (why_lost, "feed ack refused kill", FED | TOPIC, "acknowledges an input before its output"),
        (why_lost, "feed refused ack", FED | TOPIC, "skipped, and its input is acknowledged"),
        (why_lost, "feed reset ack", FED, "although a call to db has failed"),
        (too_high, "fetch kill fetch", {}, "store state and offset in one transaction"),
        (too_high, "fetch kill fetch", TOPIC | STREAMS, "processing.guarantee=exactly_once_v2"),
        (why_repeated, "fetch", {"has_new_group": True}, "a new group id"),
        (why_repeated, "fetch fetch", {"shares_no_group": True}, "with assign()"),
        (why_repeated, "fetch", at("idle+aborted-input"), "records of aborted transactions"),
        (why_repeated, "fetch kill fetch", {"pace": NEVER, "rereads_all": True}, "the beginning"),
        (why_repeated, "fetch kill fetch commit", {}, "not idempotent"),
        (why_repeated, "fetch kill fetch commit", TOPIC, "in one Kafka transaction"),
        (
            why_repeated,
            "fetch kill fetch end",
            TOPIC | {"has_transactional_offsets": True},
            "current group metadata",
        ),
        (why_repeated, "fetch term fetch", {"stopping": "unhandled"}, "does not handle SIGTERM"),
        (why_repeated, "fetch term fetch", {"stopping": "unclosed"}, "without closing its"),
        (why_repeated, "fetch term fetch", saw("commit-one-short"), "cause of commit-one-short"),
        (why_repeated, "fetch freeze fetch commit", {}, "nothing fences the first"),
        (why_repeated, "fetch unsure write", TOPIC, "sends a record again"),
        (why_repeated, "fetch unsure write", TOPIC | saw("stored-twice"), "cause of stored-twice"),
        (why_repeated, "fetch lost-call call", {}, "A call to db is made again"),
        (why_reordered, "fetch", saw("retry-overtaken"), "cause of retry-overtaken"),
        (why_reordered, "fetch refused write", TOPIC, "sent again after later ones"),
        (why_reordered, "fetch reset to-retries commit-retry", {}, "put into retries"),
        (why_reordered, "", {"is_parallel": True}, "in parallel"),
        (why_stuck, "fetch", saw("eviction-loop"), "cause of eviction-loop"),
        (why_stuck, "fetch", {"end": "evictions"}, "many records at once"),
        (why_stuck, "fetch", at("idle+tombstone"), "does not get past it"),
        (why_stuck, "fetch", at("idle+tombstone") | {"end": "exits"}, "exits at every start"),
        (why_stuck, "fetch", at("idle+unreadable") | SPRING, "ErrorHandlingDeserializer"),
        (why_stuck, "fetch", at("idle+sigkill+transactions"), "a transaction's marker"),
        (why_stuck, "fetch", {"signs": Signs((), refusals=2)}, "a producer that was fenced"),
        (why_stuck, "fetch", {"has_members": False}, "The consumer has stopped"),
        (why_stuck, "fetch", {"is_polling": False}, "has stopped fetching"),
    ],
)
def test_a_mistake_is_named_if_the_trace_shows_it(why, words, facts, text):
    assert text in " ".join(mistake(why, words, facts))


@pytest.mark.parametrize(
    ("why", "words", "facts"),
    [
        (why_lost, "", {}),
        (why_lost, "fetch commit", {}),
        (why_lost, "fetch kill", {}),
        (why_lost, "kill start commit", {}),
        (why_lost, "fetch commit kill", {"name": ""}),
        (why_lost, "fetch commit kill", {"is_exact": False}),
        # It may be in an inbox, from which another part of the service has lost it.
        (why_lost, "fetch call commit kill", {}),
        (why_lost, "fetch commit kill", {"has_blind_calls": True}),
        (why_lost, "fetch reset call commit", {}),
        (why_lost, "down up fetch commit", {}),
        (why_lost, "fetch kill start fetch commit", {}),
        (why_lost, "fetch refused write commit", TOPIC),
        (why_lost, "fetch reset to-retries commit fetch-retry commit-retry", {}),
        (why_lost, "fetch join call commit", {}),
        (not_higher, "fetch kill fetch", {}),
        (too_high, "fetch kill", {}),
        (too_high, "kill", {"name": ""}),
        (why_repeated, "fetch kill fetch", {"pace": NEVER}),
        (why_repeated, "fetch commit kill fetch", {}),
        (why_repeated, "fetch write kill start write", TOPIC),
        (why_repeated, "fetch call call", {}),
        (why_repeated, "fetch", {"stopping": "unhandled"}),
        (why_reordered, "fetch write", TOPIC),
        (why_stuck, "fetch reset", {}),
        (why_stuck, "fetch exit", {"end": "exits", "has_members": False}),
        (why_stuck, "feed", FED | {"is_polling": False, "has_group": False}),
    ],
)
def test_no_mistake_is_named_if_the_trace_does_not_show_one(why, words, facts):
    assert mistake(why, words, facts).cause == ""


def test_spring_kafka_is_not_told_to_set_its_own_default():
    assert "enable.auto.commit" not in mistake(why_lost, "fetch commit kill", TOPIC | SPRING).fix


def test_the_diagnosis_names_only_rules_that_exist():
    named = set(re.findall(r'"([a-z]+(?:-[a-z]+)+)"', Path(diagnosis.__file__).read_text()))
    assert len(named) > 10
    assert named <= {each.NAME for each in RULES}
