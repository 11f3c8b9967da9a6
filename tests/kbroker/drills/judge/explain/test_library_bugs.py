from typing import get_args

import pytest

from kbroker.drills.catalogue import NAMED
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.faults.scenarios import why_illegal
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.explain.diagnosis.duplicates import why_duplicated
from kbroker.drills.judge.explain.diagnosis.libraries import FACTS
from kbroker.drills.judge.explain.diagnosis.losses import why_lost
from kbroker.drills.judge.explain.diagnosis.stalls import why_stuck
from kbroker.harness.check.libraries import FRAMEWORKS, LIBRARIES
from kbroker.harness.check.libraries.known_bugs import KNOWN_BUGS
from kbroker.harness.check.libraries.rows import Fact
from tests.kbroker.drills.samples import (
    STALLED,
    checked,
    observed,
    options,
    profile,
    record,
    scenario,
    verdict_on,
)
from tests.kbroker.drills.traces import IN

from .mistakes import EXACT, NO_OFFSETS, TOPIC, at, mistake, saw

PANIC = {"output": "panic: markRead: negative count", "end": "exits"}
NO_FETCH = NO_OFFSETS | {"is_polling": False}
UNEXPECTED = at("offsets+server-error") | {"errors": [("OffsetFetch", "UNKNOWN_SERVER_ERROR")]}
AT_1 = {"summary": RoundSummary((), rewinds={IN: 1})}
FENCED = {"errors": [("InitProducerId", "PRODUCER_FENCED")], "end": "exits"}
TWICE = "fetch write join fetch write end"


def using(library, software, where):
    names = frozenset(filter(None, [software]))
    return TOPIC | at(where) | {"reader": library, "writer": library, "software": names}


KAFKA_GO = using("kafka-go", "", "idle+empty-markers")
GAPS = using("kafka-go", "", "idle+gaps")
KAFKAJS = using("kafkajs", "", "idle+first-node-silent")
SILENT = using("kafkajs", "", "write+silent-node")
RDKAFKA = using(
    "librdkafka", "confluent-kafka-python 2.16.0-rdkafka-2.16.0", "offsets+old-coordinator"
)
HANGING = RDKAFKA | at("commit+no-coordinator")
AIOKAFKA = using("aiokafka", "aiokafka-0.15.0", "write+rejection")
REBALANCED = AIOKAFKA | EXACT | at("write+second-instance")
DAMAGED = using("java", "apache-kafka-java 4.4.0", "fetch+damaged-batch")
SEEK = "KafkaException: If needed, please seek past the record to continue consumption."
FRANZ = using("franz-go", "kgo v1.20.7", "write+split")
PLATFORMATIC = using("", "platformatic-kafka 2.15.0", "commit+sigkill")


@pytest.mark.parametrize(
    ("why", "words", "facts", "text"),
    [
        (why_stuck, "fetch exit", KAFKA_GO | PANIC, "may be a known bug of kafka-go 0.4.51"),
        (why_stuck, "fetch exit", KAFKA_GO | PANIC, "No fix is known."),
        (why_duplicated, "fetch write commit fetch write", GAPS | AT_1, "goes back to offset 1"),
        (why_stuck, "join term start", KAFKAJS, "may be a known bug of KafkaJS 2.2.4"),
        (why_stuck, "fetch dropped", SILENT, "metadataMaxAge"),
        (why_stuck, "join", RDKAFKA | NO_FETCH, "is a known bug of librdkafka 2.16"),
        (why_stuck, "join", RDKAFKA | NO_FETCH | {"software": {"confluent-kafka-go"}}, "may be"),
        (why_stuck, "fetch join", RDKAFKA | NO_FETCH | UNEXPECTED, "or an unknown error"),
        (why_stuck, "fetch", DAMAGED | {"output": SEEK}, "after a batch with a wrong checksum"),
        (why_stuck, "fetch void", HANGING, "may be a known bug of librdkafka 2.16, which hangs"),
        (why_lost, "fetch refused end", AIOKAFKA, "is a known bug of aiokafka 0.15.0"),
        (why_duplicated, TWICE, REBALANCED, "on_partitions_revoked"),
        (why_stuck, "join", AIOKAFKA | at("idle+recreated-input"), "creates a missing topic"),
        (why_lost, "fetch duplicate commit", FRANZ, "use 1.22.3"),
        (why_stuck, "kill exit", PLATFORMATIC | FENCED, "cannot restart a transactional"),
    ],
)
def test_a_known_bug_is_named_if_library_fault_and_symptom_fit(why, words, facts, text):
    found = mistake(why, words, facts)
    assert found.is_of_library
    assert text in f"{found.cause} {found.fix}"


@pytest.mark.parametrize(
    ("why", "words", "facts"),
    [
        # Another library or version.
        (why_stuck, "join term start", KAFKAJS | {"reader": "java"}),
        (why_lost, "fetch duplicate commit", FRANZ | {"software": {"kgo v1.22.3"}}),
        (why_lost, "fetch duplicate commit", FRANZ | {"software": {"kgo v1.20.70"}}),
        (why_stuck, "kill exit", PLATFORMATIC | FENCED | {"software": frozenset()}),
        # Another fault, or one that did not happen.
        (why_stuck, "fetch exit", KAFKA_GO | PANIC | at("idle+tombstone")),
        (why_stuck, "fetch void", HANGING | at("heartbeat+no-coordinator")),
        (why_stuck, "join term start", KAFKAJS | {"unreached": "it never came"}),
        # A mistake of the service in the same scenario.
        (why_stuck, "fetch exit", KAFKA_GO | PANIC | {"output": "panic: nil map"}),
        (why_duplicated, "fetch write exit fetch write", GAPS | AT_1),
        (why_stuck, "term start join", KAFKAJS),
        (why_stuck, "fetch dropped write", SILENT),
        (why_stuck, "join", RDKAFKA | NO_FETCH | {"has_members": False}),
        (why_stuck, "fetch join", RDKAFKA | UNEXPECTED | {"is_polling": True}),
        (why_stuck, "join exit start", RDKAFKA | NO_FETCH),
        (why_stuck, "join", RDKAFKA | NO_FETCH | {"errors": []}),
        (why_stuck, "fetch void abort", HANGING),
        (why_lost, "fetch refused commit", AIOKAFKA),
        (why_lost, "fetch refused abort end", AIOKAFKA),
        (why_duplicated, TWICE, REBALANCED | saw("commit-one-short")),
        (why_duplicated, "fetch write end join fetch write", REBALANCED),
        (why_duplicated, "fetch write join end join fetch write", REBALANCED),
        (why_duplicated, "join fetch write fetch write end", REBALANCED),
        (why_lost, "fetch refused commit", FRANZ),
    ],
)
def test_a_library_is_not_blamed_unless_all_three_fit(why, words, facts):
    assert not mistake(why, words, facts).is_of_library


def findings_at_panic(**given):
    loop = checked("restart-loop", fix="catch the failure")
    ended = observed("idle+empty-markers", **STALLED | PANIC, findings=[loop])
    differences = Differences(missing=[record("a")])
    return verdict_on(options(**given), ended, differences, profile(reader="kafka-go")).findings


def test_no_finding_tells_a_service_to_catch_its_librarys_panic():
    found = {e.rule: ("kafka-go 0.4.51" in e.library_bug, e.fix) for e in findings_at_panic()}
    assert found == {"stuck": (True, ""), "restart-loop": (True, "")}


def test_each_bug_that_a_report_can_name_has_an_id_of_its_own():
    assert {each.id for each in findings_at_panic()} == {"kafka-go-panics-at-empty-batches"}
    assert all(bool(each.id) == bool(each.sign) for each in KNOWN_BUGS)
    ids = [each.id for each in KNOWN_BUGS if each.id]
    assert len(ids) == len(set(ids))


def test_each_row_names_only_what_exists():
    assert set(FACTS) == set(get_args(Fact))
    for bug in KNOWN_BUGS:
        assert bug.product.row in LIBRARIES | FRAMEWORKS
        assert all(
            each in NAMED or why_illegal(scenario(each)) is None for each in bug.scenarios
        ), bug
        assert bug.harms or not (bug.sign or bug.test), bug
        assert bug.program or not bug.test, bug
