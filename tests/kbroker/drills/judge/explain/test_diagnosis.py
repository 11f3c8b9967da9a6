import re
from functools import partial
from pathlib import Path

import pytest

from kbroker.drills.accepting.ids import OWN_IDS, check_id
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.judge.explain import diagnosis
from kbroker.drills.judge.explain.diagnosis.duplicates import why_duplicated, why_wrong
from kbroker.drills.judge.explain.diagnosis.losses import why_lost
from kbroker.drills.judge.explain.diagnosis.order import why_reordered
from kbroker.drills.judge.explain.diagnosis.stalls import why_stuck, why_uncommitted
from kbroker.harness.check.libraries import spelled
from kbroker.harness.check.rules import RULES
from tests.kbroker.drills.samples import NEVER, checked
from tests.kbroker.drills.traces import IN

from .mistakes import EXACT, NO_OFFSETS, TOPIC, at, mistake, saw

FED = {"is_fed": True}
SKIPPED = {"has_skipped": True}
SPRING = {"framework": "spring-kafka", "reader": "java", "writer": "java"}
STREAMS = {"framework": "kafka-streams", "reader": "java"}
RETRIED_AGAIN = "to-retries-again fetch-retry-again"
EARLY = "committed before its result is stored"
FAILED_CALL = "After a failed call to db"
CHECK_LOG = "If the service already tries to, check its log"
JOIN_GROUP = "the same group id and commit after the work"
NO_GROUP = {"pace": NEVER, "has_group": False}
FENCED = {"summary": RoundSummary((), refusals=1)}
NEXT_ROUND = {"began_s": 3.5}
EVICTED = {"errors": [("TxnOffsetCommit", "UNKNOWN_MEMBER_ID")]}
PASSED_OVER = {"is_passed_over": True}
FROM_START = {"summary": RoundSummary((), rewinds={IN: 0})}
OUT_OF_RANGE = {"errors": [("Fetch", "OFFSET_OUT_OF_RANGE")]}
NO_ACKS = TOPIC | {"acks": {0}}
RESUME = "commits offsets, but does not resume at them"
EVICTED_OFTEN = {"end": "evictions", "summary": RoundSummary((), evictions=3)}
WENT_ON = {
    "findings": [checked("commit-before-output", "warning", spelled("flush", "spring-kafka"))]
}
too_high, not_higher = (partial(why_wrong, is_too_high=each) for each in (True, False))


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
        (why_lost, "fetch refused commit kill", TOPIC | SPRING, "KafkaTemplate.send()"),
        (why_lost, "fetch commit refused kill", TOPIC | SPRING | WENT_ON, "KafkaTemplate.send()"),
        (why_lost, "fetch commit kill", TOPIC | SPRING | WENT_ON, "KafkaTemplate.send()"),
        (why_lost, "fetch term commit", {}, "polled but not finished"),
        (why_lost, "fetch other-reset term commit", {}, "polled but not finished"),
        (why_lost, "fetch reset call term commit", {}, "polled but not finished"),
        (why_lost, "fetch reset term commit", {}, FAILED_CALL),
        (why_lost, "fetch term reset commit", {}, FAILED_CALL),
        (why_lost, "fetch join commit", {}, "In a rebalance"),
        (why_lost, "fetch reset commit", {}, FAILED_CALL),
        (why_lost, "fetch call blind-reset commit exit", {}, FAILED_CALL),
        (why_lost, "fetch other-reset commit", {}, FAILED_CALL),
        (why_lost, "down fetch commit up", {}, FAILED_CALL),
        (why_lost, "fetch reset join commit", {}, FAILED_CALL),
        (why_lost, "fetch reset commit", SPRING, "DefaultErrorHandler"),
        (why_lost, "fetch refused commit", TOPIC, "A failed write is skipped"),
        (why_lost, "fetch reset refused commit", {}, "A write has failed for good"),
        (why_lost, "fetch unacked commit", TOPIC, "acks=0"),
        (why_lost, "fetch leader-ack commit", TOPIC | at("write+isolated-node"), "acks=1"),
        (why_lost, "fetch commit join", NO_ACKS | at("write+down"), "acks=0"),
        (why_lost, "fetch commit kill", TOPIC | {"acks": {0}}, "committed before"),
        (
            why_duplicated,
            "fetch term fetch",
            saw("commit-one-short") | {"pace": NEVER},
            "one-short",
        ),
        (
            why_duplicated,
            "fetch write join fetch write end",
            TOPIC | {"has_transactional_offsets": True},
            "former owner",
        ),
        (why_lost, "fetch call commit refused kill", TOPIC, "from an outbox"),
        (why_lost, "fetch refused kill start fetch commit", TOPIC, "skipped as done"),
        (why_lost, "fetch call kill start fetch call commit", {}, "skipped as done"),
        (why_lost, "fetch void abort end", TOPIC, "After an aborted transaction"),
        (why_lost, "fetch void commit kill", TOPIC, "outside the transaction"),
        (why_lost, "fetch commit", at("idle+tombstone"), "After a tombstone"),
        (why_lost, "fetch kill start skip", SKIPPED, "auto.offset.reset=latest"),
        (why_lost, "term start skip", SKIPPED | {"pace": NEVER}, CHECK_LOG),
        (why_lost, "skip", OUT_OF_RANGE, "its offset is out of range"),
        (why_lost, "term start skip-deleted", SKIPPED, "its offset is out of range"),
        (why_lost, "fetch kill start skip-committed", SKIPPED, RESUME),
        (why_lost, "fetch kill start skip-unasked", SKIPPED, RESUME),
        (why_lost, "term start skip-unasked", SKIPPED | NO_GROUP, JOIN_GROUP),
        (why_lost, "term start skip", SKIPPED | OUT_OF_RANGE, "its offset is out of range"),
        (why_lost, "term start skip", SKIPPED | NO_OFFSETS, "without a committed offset"),
        (why_lost, "term start skip-committed", SKIPPED | NO_OFFSETS, "OffsetFetch"),
        (why_duplicated, "fetch commit term fetch", NO_OFFSETS | FROM_START, "OffsetFetch"),
        (why_duplicated, "fetch term fetch commit", NO_OFFSETS | FROM_START, "was not committed"),
        (why_duplicated, "fetch held-call call late-call commit", {}, "stops waiting"),
        (why_duplicated, "fetch held-call exit start fetch late-call call", {}, "stops waiting"),
        (why_duplicated, "fetch held-call fetch call late-call term", {}, "stops waiting"),
        (why_duplicated, "fetch held-write exit start fetch write late-write", TOPIC, "stops wait"),
        (why_duplicated, "fetch held-call term exit fetch late-call call", {}, "not committed"),
        (why_duplicated, "fetch held-call late-call exit start fetch call", {}, "not committed"),
        (why_duplicated, "fetch held-call join fetch call late-call", {}, "not committed"),
        (why_lost, "term start skip", SKIPPED | NO_GROUP, JOIN_GROUP),
        (why_lost, "term start skip", SKIPPED | {"has_new_group": True}, "a new group id"),
        (why_lost, "feed ack refused kill", FED | TOPIC, "acknowledges an input before its output"),
        (why_lost, "feed refused ack", FED | TOPIC, "skipped, and its input is acknowledged"),
        (why_lost, "feed reset ack", FED, "although a call to db has failed"),
        (why_lost, "feed to-retries ack fetch-retry commit-retry kill", FED, EARLY),
        (why_lost, "feed to-retries ack fetch-retry reset commit-retry", FED, FAILED_CALL),
        (why_lost, "fetch call kill start fetch commit reset", {}, EARLY),
        (too_high, "fetch void abort fetch write end", TOPIC | EXACT, "restore the state"),
        (too_high, "fetch join fetch end", TOPIC | EXACT | EVICTED, "restore the state"),
        (too_high, "fetch join fetch end", TOPIC | EXACT, "group metadata"),
        (too_high, "fetch write join fetch write end", TOPIC | EXACT | EVICTED, "group metadata"),
        (too_high, "fetch join fetch", TOPIC | STREAMS | EVICTED, "exactly_once_v2"),
        (too_high, "fetch to-retries kill fetch commit-other-retry", {}, "counted again"),
        (too_high, "fetch kill fetch", {}, "store state and offset in one transaction"),
        (too_high, "fetch kill fetch", {}, "the topic's id with the offset"),
        (too_high, "fetch kill fetch", TOPIC | STREAMS, "processing.guarantee=exactly_once_v2"),
        (why_duplicated, "fetch fetch", {"has_new_group": True}, "a new group id"),
        (why_duplicated, "fetch fetch", {"shares_no_group": True}, "with assign()"),
        (why_duplicated, "fetch kill fetch", {"pace": NEVER, "rereads_all": True}, "the beginning"),
        (why_duplicated, "fetch kill fetch", {"pace": NEVER, "rereads_all": True}, CHECK_LOG),
        (why_duplicated, "fetch kill fetch", NO_GROUP | {"rereads_all": True}, JOIN_GROUP),
        (why_duplicated, "fetch kill fetch commit", {}, "not idempotent"),
        (why_duplicated, "fetch kill fetch commit", TOPIC, "in one Kafka transaction"),
        (
            why_duplicated,
            "fetch kill fetch end",
            TOPIC | {"has_transactional_offsets": True},
            "current group metadata",
        ),
        (
            why_duplicated,
            "fetch term fetch",
            {"stopping": "unhandled"},
            "At SIGTERM, the service ends",
        ),
        (why_duplicated, "fetch term fetch", {"stopping": "unclosed"}, "without closing its"),
        (why_duplicated, "fetch term fetch", saw("commit-one-short"), "cause of commit-one-short"),
        (why_duplicated, "fetch freeze fetch commit", {}, "both results are kept"),
        (why_duplicated, "fetch unsure write", TOPIC, "sends a record again"),
        (
            why_duplicated,
            "fetch unsure write",
            TOPIC | saw("stored-twice"),
            "cause of stored-twice",
        ),
        (why_duplicated, "fetch lost-call call", {}, "A call to db is made again"),
        (why_duplicated, "fetch lost-call call", NEXT_ROUND, "A call to db is made again"),
        (why_duplicated, "fetch lost-call call", {"began_s": 2.5}, "A call to db is made again"),
        (why_duplicated, "fetch lost-call call kill fetch call", NEXT_ROUND, "was not committed"),
        (
            why_duplicated,
            "fetch unsure write kill fetch write",
            TOPIC | NEXT_ROUND,
            "not committed",
        ),
        (why_duplicated, "fetch join fetch lost-call call", {}, "A call to db is made again"),
        (why_duplicated, "fetch audit-commit fetch unsure write commit", TOPIC, "sends a record"),
        (why_duplicated, "fetch unsure kill start fetch write", TOPIC, "was not committed"),
        (why_reordered, "fetch refused to-retries commit-retry", TOPIC, "put into retries"),
        (why_reordered, "fetch", saw("retry-overtaken"), "cause of retry-overtaken"),
        (why_reordered, "fetch refused write", TOPIC, "sent again after later ones"),
        (why_reordered, "fetch reset to-retries commit-retry", {}, "put into retries"),
        (why_reordered, "", {"is_parallel": True}, "in parallel"),
        (why_stuck, "fetch", saw("eviction-loop"), "cause of eviction-loop"),
        (why_stuck, "fetch", EVICTED_OFTEN | at("idle+backlog"), "many records at once"),
        (why_stuck, "fetch", at("idle+unreadable+backlog"), "may be unable to handle"),
        (why_stuck, "fetch", at("idle+tombstone"), "does not get past it"),
        (why_stuck, "fetch", at("idle+tombstone") | {"end": "exits"}, "exits at every start"),
        (why_stuck, "fetch", at("idle+unreadable") | SPRING, "ErrorHandlingDeserializer"),
        (why_stuck, "fetch", at("idle+sigkill+transactions"), "a transaction's marker"),
        (
            why_stuck,
            "fetch",
            {"summary": RoundSummary((), refusals=2)},
            "a producer that was fenced",
        ),
        (why_stuck, "fetch", {"has_members": False}, "The consumer has stopped"),
        (why_stuck, "fetch", at("write+silent-node") | {"has_members": False}, "silent node"),
        (why_stuck, "fetch exit start", {"has_members": False}, "The consumer has stopped"),
        (why_stuck, "", at("idle+first-node-silent") | {"has_members": False}, "bootstrap server"),
        (why_stuck, "exit", at("idle+first-node-silent") | {"end": "exits"}, "bootstrap server"),
        (why_stuck, "fetch", {"is_polling": False}, "has stopped fetching"),
        (why_stuck, "", NO_OFFSETS | {"is_polling": False}, "After OffsetFetch has failed"),
        (why_stuck, "fetch", NO_OFFSETS | {"is_polling": False}, "has stopped fetching"),
        (why_stuck, "fetch void abort fetch", FENCED, "a producer that was fenced"),
        (why_stuck, "fetch refused", PASSED_OVER, "only the other partitions"),
        (why_stuck, "fetch reset", PASSED_OVER, "paused and not resumed"),
        (why_duplicated, "fetch held-commit kill failed-commit fetch commit", {}, "not idempotent"),
        (
            why_duplicated,
            "fetch write join fetch write end",
            TOPIC | EXACT | {"reader": "aiokafka"},
            "on_partitions_revoked()",
        ),
    ],
)
def test_a_mistake_is_named_if_the_trace_shows_it(why, words, facts, text):
    found = mistake(why, words, facts)
    assert text in f"{found.cause} {found.fix}"
    if found.id:
        check_id(found.id, ["db", "cache"])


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
        (why_lost, "fetch leader-ack commit", TOPIC | at("write+sigkill")),  # no leader has changed
        (why_lost, "fetch write commit", TOPIC | at("write+isolated-node")),
        (why_lost, "fetch refused write commit", TOPIC),
        (why_lost, "fetch reset to-retries commit fetch-retry commit-retry", {}),
        (why_lost, "fetch join call commit", {}),
        # The retry topic has it, although nothing was committed in that partition.
        (why_lost, "commit-other-retry fetch reset to-retries commit", {}),
        (why_lost, f"fetch to-retries fetch-retry call {RETRIED_AGAIN} commit-retry-again", {}),
        (why_lost, "fetch other-reset call commit", {}),
        (why_lost, "fetch kill start commit", {}),  # the new instance has never seen it
        (why_lost, "fetch call kill start fetch join commit", {}),
        (why_lost, "fetch unsure duplicate commit", TOPIC),
        (why_lost, "fetch audit-commit kill start commit", {}),
        (why_lost, "fetch call audit-commit fetch commit", {}),
        (too_high, "fetch audit-commit fetch commit", {}),
        (too_high, "fetch fetch commit", {}),  # as by a second reader that never commits
        (why_duplicated, "fetch fetch write write commit", TOPIC),
        (why_duplicated, "fetch node-crash fetch write end write", TOPIC | saw("commit-goes-back")),
        (why_duplicated, "fetch node-crash fetch write write commit", TOPIC),
        (why_duplicated, f"fetch to-retries fetch-retry {RETRIED_AGAIN} commit-retry-again", {}),
        (why_duplicated, "fetch call call", at("idle+aborted-input")),
        # These are the stages of a pipeline.
        (why_reordered, "fetch reset call to-retries commit-retry", {}),
        (why_reordered, "fetch to-retries fetch-retry refused commit-retry", TOPIC),
        (not_higher, "fetch kill fetch", {}),
        (too_high, "fetch kill", {}),
        (too_high, "kill", {"name": ""}),
        (why_duplicated, "fetch kill fetch", {"pace": NEVER}),
        (why_duplicated, "fetch commit kill fetch", {}),
        (why_duplicated, "fetch commit kill fetch", NO_OFFSETS),
        (why_duplicated, "fetch commit short-commit kill fetch", NO_OFFSETS | FROM_START),
        (why_duplicated, "fetch write kill start write", TOPIC),
        (why_duplicated, "fetch call call", {}),
        (why_duplicated, "fetch", {"stopping": "unhandled"}),
        (why_reordered, "fetch write", TOPIC),
        (why_lost, "down fetch join fetch up commit", {}),
        (why_lost, "fetch other-reset join commit", {}),
        (why_lost, "down fetch up commit", at("db.1+down+eviction")),
        (why_stuck, "fetch reset", {}),
        (why_stuck, "fetch void abort", FENCED),  # it may hang anywhere
        (why_stuck, "fetch", PASSED_OVER),  # nothing has given it a reason to pause
        (why_duplicated, "fetch held-commit kill fetch commit", {}),
        (why_stuck, "fetch exit", {"end": "exits", "has_members": False}),
        (why_stuck, "fetch exit start fetch exit start", {"has_members": False}),
        (why_stuck, "exit start exit start", {"is_polling": False}),
        (why_stuck, "feed", FED | {"is_polling": False, "has_group": False}),
        (why_lost, "skip-committed audit-commit commit", SKIPPED),  # either group may have had it
        (why_lost, "fetch commit", NO_ACKS | at("idle+backlog")),  # nothing could drop a write
        (why_lost, "feed void ack", FED | TOPIC),  # no write has failed
        (why_duplicated, "fetch call call", {"has_new_group": True}),  # it came only once
        (why_duplicated, "fetch call call", {"shares_no_group": True}),
        (too_high, "fetch", {"has_new_group": True}),
        (why_reordered, "fetch write", TOPIC | saw("retry-overtaken", "audit")),
        (why_stuck, "fetch", {"end": "evictions"} | at("idle+backlog")),  # no member was too slow
        (why_stuck, "fetch refused", at("write+down+tombstone")),
        (why_stuck, "kill exit exit", at("idle+sigkill+tombstone") | {"end": "exits"}),
        (why_stuck, "fetch refused", at("write+down+transactions")),
    ],
)
def test_no_mistake_is_named_if_the_trace_does_not_show_one(why, words, facts):
    assert mistake(why, words, facts).cause == ""


def test_a_loss_with_acks_1_is_still_accepted_by_an_entry_without_a_cause():
    found = mistake(why_lost, "fetch leader-ack commit", TOPIC | at("idle+rolling-restart"))
    assert ("acks=1" in found.cause, found.id) == (True, "acks-1")


PYTHON = TOPIC | {"reader": "kafka-python", "writer": "kafka-python"}
KAFKAJS = TOPIC | {"reader": "kafkajs", "writer": "kafkajs"}
AIOKAFKA = TOPIC | {"reader": "aiokafka", "writer": "aiokafka"}
LATER = {"findings": [checked("commit-before-output", "warning")]}  # sent after their commits
NO_DLQ = {"missing_topics": ["orders-dlq"]}
NOT_POLLING = {"is_polling": False}
REJECTED = PYTHON | at("write+rejection")


@pytest.mark.parametrize(
    ("why", "words", "facts", "advised", "contradicted"),
    [
        (why_lost, "fetch commit refused exit", REJECTED, "only after the work", "send()"),
        (why_lost, "fetch commit refused exit", PYTHON, "only after the work", "send()"),
        (why_lost, "fetch commit kill", PYTHON, "only after the work", "send()"),
        (why_lost, "fetch refused commit exit", REJECTED, "commit nothing more", "send()"),
        (why_lost, "fetch refused commit exit", PYTHON, "commit nothing more", "send()"),
        (why_lost, "fetch refused commit", REJECTED, "stop without a commit", "retry"),
        (why_lost, "fetch call commit refused", REJECTED, "from an outbox", "commit"),
        (why_lost, "fetch call refused commit", REJECTED, "a commit. With an outbox", "retry"),
        (why_lost, "fetch refused refused commit", PYTHON, "for good", "retry"),
        (why_lost, "fetch refused commit", KAFKAJS, "retry it or stop", "await"),
        (why_lost, "fetch refused refused commit", KAFKAJS, "stop without a commit", "await"),
        (why_lost, "fetch call refused commit", KAFKAJS, "only once the output", "await"),
        (why_lost, "fetch unacked commit", KAFKAJS, "acks: -1", "await"),
        # Its timer commits while the handler waits for a write.
        (why_lost, "fetch refused commit kill", AIOKAFKA, "only after the work", "send_and_wait"),
        (why_lost, "fetch commit kill", TOPIC | SPRING | LATER, "finish the work", "send()"),
        (why_lost, "fetch commit kill", {"reader": "librdkafka"}, "commit or store", "set enable"),
        (why_lost, "acquire accept kill", KAFKAJS, "must be acknowledged", "await"),
        (why_lost, "fetch reset commit", {}, "retry", "give up"),
        (why_lost, "fetch reset reset commit", {}, "give up", "retry"),
        (why_lost, "fetch blind-reset commit", {}, "give up", "retry"),
        (why_lost, "down fetch commit up", {"framework": "quarkus"}, "last exception", "Retry"),
        (why_lost, "feed reset reset ack", FED, "respond with an error", "retry"),
        (why_duplicated, "fetch unsure idempotent-write", TOPIC, "again yourself", "idempotent"),
        (why_reordered, "fetch refused idempotent-write", TOPIC, "only after", "idempotent"),
        (why_duplicated, "fetch lost-call call", {}, "a unique key", "offset"),
        (too_high, "feed kill feed ack", FED, "skip a known one", "offset"),
        (
            why_duplicated,
            "fetch kill fetch commit",
            PYTHON | {"has_transactions": True},
            "send_offsets_to_transaction()",
            "pass transactional_id",
        ),
    ],
)
def test_no_fix_advises_what_the_trace_contradicts(why, words, facts, advised, contradicted):
    fix = mistake(why, words, facts).fix
    assert advised in fix
    assert contradicted not in fix


@pytest.mark.parametrize(
    ("why", "words", "facts", "said", "seeming"),
    [
        (why_lost, "fetch reset commit", NO_DLQ, "orders-dlq, which does not", FAILED_CALL),
        (why_lost, "fetch commit", NO_DLQ | at("idle+tombstone"), "orders-dlq", "After a tombst"),
        (why_stuck, "fetch", NO_DLQ | at("idle+unreadable"), "orders-dlq", "cannot handle"),
        (why_lost, "fetch call refused refused commit", TOPIC, "each try", "is not made again"),
        (why_lost, "fetch commit kill", at("idle+sigkill+tombstone"), EARLY, "After a tombstone"),
        (why_stuck, "kill start", at("idle+sigkill+tombstone"), "", "cannot handle"),
        (why_stuck, "kill fetch", at("idle+sigkill+tombstone"), "may be unable", "cannot handle"),
        (why_lost, "fetch reset commit", at("db.1+reset+tombstone"), FAILED_CALL, "After a tombst"),
        (why_lost, "skip fetch commit kill", SKIPPED, EARLY, "at the end"),
        (why_lost, "fetch commit", {"unanswered_link": "db"}, "no call to db has", FAILED_CALL),
        (why_stuck, "fetch", NOT_POLLING | at("idle+sigkill+transactions"), "stopped", "marker"),
        (why_stuck, "start join", at("idle+first-node-silent"), "", "bootstrap server"),
        (why_stuck, "fetch", EVICTED_OFTEN, "a batch takes longer", "many records"),
        (
            why_duplicated,
            "fetch term failed-commit fetch",
            {"stopping": "unclosed"},
            "was not committed",
            "without a last commit",
        ),
        (
            why_duplicated,
            "fetch lost-call call kill fetch call",
            NEXT_ROUND,
            "not comm",
            "made again",
        ),
    ],
)
def test_the_trace_corrects_a_cause_that_only_seems_to_fit(why, words, facts, said, seeming):
    found = mistake(why, words, facts)
    assert said in found.cause
    assert seeming not in found.cause


@pytest.mark.parametrize(
    ("words", "facts", "expected"),
    [
        ("fetch write write", {"reads_committed": True}, "aborted-records-delivered"),
        ("fetch write write", EXACT | {"promises_exactly_once": True}, "aborted-records-read"),
        ("fetch write write", {"is_downstream": True}, ""),
        ("fetch unsure write", {"reads_committed": True}, "write-sent-again"),
    ],
)
def test_a_client_is_blamed_for_aborted_records_only_if_it_asked_for_committed_ones(
    words, facts, expected
):
    assert mistake(why_duplicated, words, TOPIC | facts | {"has_aborted_twin": True}).id == expected


def test_a_missing_topic_is_not_blamed_if_no_record_has_failed():
    assert "orders-dlq" not in mistake(why_lost, "fetch commit kill", NO_DLQ).cause
    assert "orders-dlq" not in mistake(why_stuck, "fetch", NO_DLQ).cause


def test_commits_that_keep_failing_are_not_said_to_have_ceased():
    assert "keep failing" in mistake(why_uncommitted, "fetch failed-commit failed-commit", {}).cause


def test_a_service_that_exits_at_a_failed_write_is_not_told_to_wait_for_its_writes():
    fix = mistake(why_lost, "fetch commit refused exit", TOPIC | SPRING | WENT_ON).fix
    assert ("finish the work" in fix, "send()" in fix) == (True, False)


def test_spring_kafka_is_not_told_to_set_its_own_default():
    assert "enable.auto.commit" not in mistake(why_lost, "fetch commit kill", TOPIC | SPRING).fix


@pytest.mark.parametrize("facts", [{}, PASSED_OVER])
def test_a_service_that_fetches_nothing_is_not_said_to_have_paused(facts):
    assert "paus" not in " ".join(
        mistake(why_stuck, "fetch reset", facts | {"is_polling": False})[1:3]
    )


def test_the_diagnosis_names_only_rules_that_exist():
    source = "".join(each.read_text() for each in Path(diagnosis.__file__).parent.glob("*.py"))
    named = set(re.findall(r'"([a-z]+(?:-[a-z]+)+)"', source)) - {e.rstrip(":*") for e in OWN_IDS}
    assert len(named) > 10
    assert named <= {each.NAME for each in RULES}


@pytest.mark.parametrize(
    ("words", "is_advised"), [("fetch term fetch", True), ("fetch term failed-commit fetch", False)]
)
def test_a_service_that_closes_its_consumer_without_a_commit_is_told_to_make_one(words, is_advised):
    found = mistake(why_duplicated, words, {})
    assert found.fix.startswith("commit the finished records at SIGTERM") is is_advised
