"""An accepted failure covers its own harm and cause, and hides no other."""

import tomllib
from dataclasses import replace

import pytest

from kbroker.drills.accepting.matching import entries_covering, entries_for
from kbroker.drills.accepting.tables import REASON, accept_text, read_accepted
from kbroker.drills.events.observations import Observations
from kbroker.drills.judge.attribute.part import Part
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.explain import findings
from kbroker.drills.judge.explain.diagnosis.mistakes import Mistake
from kbroker.drills.judge.explain.diagnosis.stalls import why_stuck
from kbroker.drills.judge.rounds import _accepted
from kbroker.drills.own_findings import own_finding
from kbroker.drills.report_types import Accepted, Diagnosis
from kbroker.harness.control.errors import InvalidArgument
from tests.kbroker.drills.failures import EARLY_ID
from tests.kbroker.drills.samples import (
    STALLED,
    checked,
    legal_scenarios,
    observed,
    options,
    profile,
    record,
    records,
    scenario,
    verdict_on,
)

UNNAMED = Accepted(reason="r", harm="lost", where=["out"], scenarios=["db.2+reset"])
EARLY, IGNORED = EARLY_ID, "failed-call-committed:db"
NAMED = replace(UNNAMED, id=EARLY)


BY_SYMPTOM = replace(UNNAMED, id="harm-after:fault-at-db")
LIBRARY = "librdkafka-skips-old-formats"


def found(*ids, rule="lost", sources=("out",), **fields):
    diagnoses = [Diagnosis(each) for each in ids]
    return own_finding(rule, "", diagnoses=diagnoses, sources=list(sources), **fields)


@pytest.mark.parametrize(
    ("entry", "name", "finding", "is_covered"),
    [
        (NAMED, "commit+sigkill", found(EARLY), True),
        (NAMED, "commit+sigkill", found(EARLY, level="warning"), True),
        (NAMED, "db.2+reset", found(IGNORED), False),
        (NAMED, "db.2+reset", found(""), False),
        (NAMED, "db.2+reset", found(EARLY, ""), False),
        (NAMED, "db.2+reset", found(EARLY, rule="duplicated"), False),
        (NAMED, "db.2+reset", found(EARLY, sources=["out", "audit"]), False),
        (replace(NAMED, where=[]), "db.2+reset", found(EARLY, sources=["audit"]), True),
        (replace(UNNAMED, id=IGNORED), "db.2+reset", found("failed-call-committed:cache"), False),
        (replace(UNNAMED, id=LIBRARY), "db.2+reset", found(LIBRARY), True),
        (replace(UNNAMED, id=LIBRARY), "db.2+reset", found(EARLY), False),
        (replace(UNNAMED, id=LIBRARY), "db.2+reset", found(""), False),
        (BY_SYMPTOM, "db.1+down+sigkill", found(""), True),
        (BY_SYMPTOM, "cache.1+reset", found(""), False),
        (BY_SYMPTOM, "db.2+reset", found(EARLY), False),
        (UNNAMED, "db.2+reset", found(""), True),
        (UNNAMED, "db.2+reset+sigkill", found(""), True),
        (replace(UNNAMED, scenarios=["write+reset"]), "write+reset+sigkill", found(""), True),
        (UNNAMED, "db.2+reset", found(EARLY), False),
        (UNNAMED, "db.1+reset", found(""), False),
        (UNNAMED, "db.2+down", found(""), False),
        (replace(UNNAMED, scenarios=["db.2+reset+sigkill"]), "db.2+reset", found(""), False),
        (
            replace(UNNAMED, harm="stored-twice"),
            "write+reset",
            checked("stored-twice", topic="out"),
            True,
        ),
        (
            replace(UNNAMED, harm="stored-twice"),
            "db.2+reset",
            checked("stored-twice", topic="b"),
            False,
        ),
    ],
)
def test_an_entry_covers_only_its_harm_from_its_cause(entry, name, finding, is_covered):
    expected = replace(finding, level="note", accepted_by=[1]) if is_covered else finding
    assert _accepted(options(accepted=[entry]), observed(name), finding) == expected


def test_an_entry_without_an_id_covers_its_own_scenario_whichever_that_is():
    for each in legal_scenarios()[::7]:
        entry = replace(UNNAMED, scenarios=[str(each)])
        assert entries_covering([entry], Observations(scenario=each), found("")), each


def test_several_entries_together_cover_the_causes_and_places_of_a_finding():
    entries = [NAMED, replace(NAMED, where=["audit"]), replace(UNNAMED, where=[])]
    finding = found(EARLY, "", sources=["audit", "out"])
    assert entries_covering(entries, observed("db.2+reset"), finding) == [1, 2, 3]


def test_an_unnamed_cause_is_not_covered_if_its_fault_did_not_happen():
    assert not entries_covering([UNNAMED], observed("db.2+reset", unreached="no call"), found(""))


@pytest.mark.parametrize(("earlier", "numbers"), [("db.1+down", [1]), ("db.1+reset", [])])
def test_the_last_scenario_of_a_history_is_covered_only_after_the_others(earlier, numbers):
    entry = replace(UNNAMED, scenarios=["db.1+down,db.2+reset"])
    last = observed("db.2+reset", earlier=[scenario(earlier)])
    assert entries_covering([entry], last, found("")) == numbers


def test_a_cause_that_is_only_a_symptom_counts_as_unnamed():
    stalled = observed("db.2+reset", has_members=False, **STALLED)
    part = Part(observed=stalled, service=stalled.hit, profile=profile())
    assert why_stuck(part.evidence([])).cause
    assert findings.stuck(part, []).diagnoses == [Diagnosis()]


def judged(missing, *entries, **fields):
    round_ = observed("db.2+reset", **fields)
    return verdict_on(options(accepted=entries), round_, Differences(missing=missing))


def test_a_result_that_another_mistake_has_lost_in_the_same_round_still_fails(monkeypatch):
    mistakes = {"out": Mistake(EARLY, "Early.", ""), "audit": Mistake(IGNORED, "Ignored.", "")}
    monkeypatch.setattr(findings, "why_lost", lambda evidence: mistakes[evidence.topic])
    missing = [*records("1", "2"), record("3", topic="audit")]
    (whole,) = judged(missing).findings
    assert (whole.id, whole.count) == (EARLY, 3)
    assert whole.diagnoses == [Diagnosis(EARLY), Diagnosis(IGNORED)]
    new, old = judged(missing, replace(NAMED, where=[])).findings
    assert (new.level, new.cause, new.results) == ("error", "Ignored.", ["audit: k = 3"])
    assert (old.accepted_by, old.count) == ([1], 2)


def test_an_entry_still_accepts_a_mistake_whose_sentence_has_been_reworded(monkeypatch):
    monkeypatch.setattr(findings, "why_lost", lambda _: Mistake(EARLY, "New words.", ""))
    (finding,) = judged(records("1"), NAMED).findings
    assert (finding.cause, finding.accepted_by) == ("New words.", [1])


def test_a_finding_without_a_known_mistake_has_the_id_of_its_symptom():
    assert [each.id for each in judged(records("1")).findings] == [BY_SYMPTOM.id]


@pytest.mark.parametrize(
    "finding",
    [found(EARLY, IGNORED, ""), found(LIBRARY)],
)
def test_the_printed_entries_have_ids_and_accept_their_finding(finding):
    round_ = observed("db.2+reset")
    text = accept_text(entries_for([], round_, finding)).replace(REASON, "r")
    entries = read_accepted(tomllib.loads(text)["accept"], ["db"])
    assert all(each.id for each in entries)
    assert entries_covering(entries, round_, finding)


@pytest.mark.parametrize(
    ("wrong", "right"),
    [
        ("comit-before-work:output", "commit-before-work:output"),
        ("commit-before-work:results", "commit-before-work:result"),
        ("failed-call-commited:db", "failed-call-committed:db"),
        ("failed-call-committed", "failed-call-committed:NAME"),
        ("left-group:db", "left-group"),
        ("librdkafka-skips-old-format", LIBRARY),
    ],
)
def test_an_unknown_id_is_refused_with_a_suggestion(wrong, right):
    with pytest.raises(InvalidArgument, match=rf"Unknown id '{wrong}'\. Did you mean {right}\?"):
        read_accepted(
            [{"reason": "r", "harm": "lost", "id": wrong, "scenarios": ["write+reset"]}], []
        )


def test_another_error_of_the_same_round_still_fails():
    errors = judged(records("1"), UNNAMED, findings=[checked("commit-past-end")]).errors
    assert [each.rule for each in errors] == ["commit-past-end"]


@pytest.mark.parametrize(
    ("earlier", "numbers"),
    [(["db.1+down", "commit+sigkill"], [1]), (["commit+sigkill", "db.1+down"], [])],
)
def test_a_history_covers_its_last_scenario_only_if_the_others_came_in_its_order(earlier, numbers):
    entry = replace(UNNAMED, scenarios=["db.1+down,commit+sigkill,db.2+reset"])
    last = observed("db.2+reset", earlier=[scenario(each) for each in earlier])
    assert entries_covering([entry], last, found("")) == numbers
