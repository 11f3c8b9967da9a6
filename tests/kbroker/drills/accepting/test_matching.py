"""An accepted failure covers its own harm and cause, and hides no other."""

from dataclasses import replace

import pytest

from kbroker.drills.accepting.matching import entries_covering
from kbroker.drills.events.played import Played
from kbroker.drills.findings import own_finding
from kbroker.drills.judge.attribute.habits import habits_of
from kbroker.drills.judge.attribute.part import Part
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.explain import findings
from kbroker.drills.judge.explain.diagnosis.mistakes import Mistake
from kbroker.drills.judge.explain.diagnosis.stalls import why_stuck
from kbroker.drills.judge.rounds import _accepted
from kbroker.drills.results import Accepted
from tests.kbroker.drills.samples import (
    STALLED,
    cell,
    checked,
    legal_cells,
    options,
    played,
    profile,
    record,
    records,
    verdict_on,
)

UNNAMED = Accepted(reason="r", harm="lost", where=["out"], cells=["db.2+reset"])
NAMED = replace(UNNAMED, cause="Early.")
AT_DB = replace(UNNAMED, symptom="The harm comes after a fault at db.")


def found(*causes, rule="lost", sources=("out",), **fields):
    return own_finding(rule, "", causes=list(causes), sources=list(sources), **fields)


@pytest.mark.parametrize(
    ("entry", "name", "finding", "is_covered"),
    [
        (NAMED, "commit+sigkill", found("Early."), True),
        (NAMED, "commit+sigkill", found("Early.", level="warning"), True),
        (NAMED, "db.2+reset", found("Ignored."), False),
        (NAMED, "db.2+reset", found(""), False),
        (NAMED, "db.2+reset", found("Early.", ""), False),
        (NAMED, "db.2+reset", found("Early.", rule="repeated"), False),
        (NAMED, "db.2+reset", found("Early.", sources=["out", "audit"]), False),
        (replace(NAMED, where=[]), "db.2+reset", found("Early.", sources=["audit"]), True),
        (UNNAMED, "db.2+reset", found(""), True),
        (UNNAMED, "db.2+reset+sigkill", found(""), True),
        (replace(UNNAMED, cells=["write+reset"]), "write+reset+sigkill", found(""), True),
        (AT_DB, "db.1+down+sigkill", found(""), True),
        (AT_DB, "cache.1+reset", found(""), False),
        (AT_DB, "db.2+reset", found("Early."), False),
        (UNNAMED, "db.2+reset", found("Early."), False),
        (UNNAMED, "db.1+reset", found(""), False),
        (UNNAMED, "db.2+down", found(""), False),
        (replace(UNNAMED, cells=["db.2+reset+sigkill"]), "db.2+reset", found(""), False),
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
    assert _accepted(options(accepted=[entry]), played(name), finding) == expected


def test_an_entry_without_a_cause_or_a_symptom_covers_its_own_cell_whichever_that_is():
    for each in legal_cells()[::7]:
        entry = replace(UNNAMED, cells=[str(each)])
        assert entries_covering([entry], Played(cell=each), found("")), each


def test_several_entries_together_cover_the_causes_and_places_of_a_finding():
    entries = [NAMED, replace(NAMED, where=["audit"]), replace(UNNAMED, where=[])]
    finding = found("Early.", "", sources=["audit", "out"])
    assert entries_covering(entries, played("db.2+reset"), finding) == [1, 2, 3]


def test_an_unnamed_cause_is_not_covered_if_its_trouble_did_not_happen():
    assert not entries_covering([UNNAMED], played("db.2+reset", unreached="no call"), found(""))


@pytest.mark.parametrize(("earlier", "numbers"), [("db.1+down", [1]), ("db.1+reset", [])])
def test_the_last_cell_of_a_history_is_covered_only_after_the_others(earlier, numbers):
    entry = replace(UNNAMED, cells=["db.1+down,db.2+reset"])
    last = played("db.2+reset", earlier=[cell(earlier)])
    assert entries_covering([entry], last, found("")) == numbers


def test_a_cause_that_is_only_a_symptom_counts_as_unnamed():
    stalled = played("db.2+reset", has_members=False, **STALLED)
    part = Part(played=stalled, service=stalled.hit, habits=habits_of(profile()))
    assert why_stuck(part.evidence([])).cause
    assert findings.stuck(part, []).causes == [""]


def judged(missing, *entries, **fields):
    round_ = played("db.2+reset", **fields)
    return verdict_on(options(accepted=entries), round_, Differences(missing=missing))


def test_a_result_that_another_mistake_has_lost_in_the_same_round_still_fails(monkeypatch):
    causes = {"out": "Early.", "audit": "Ignored."}
    monkeypatch.setattr(findings, "why_lost", lambda evidence: Mistake(causes[evidence.topic], ""))
    missing = [*records("1", "2"), record("3", topic="audit")]
    (whole,) = judged(missing).findings
    assert (whole.cause, whole.causes, whole.count) == ("Early.", ["Early.", "Ignored."], 3)
    new, old = judged(missing, replace(NAMED, where=[])).findings
    assert (new.level, new.cause, new.results) == ("error", "Ignored.", ["audit: k = 3"])
    assert (old.accepted_by, old.count) == ([1], 2)


def test_another_error_of_the_same_round_still_fails():
    errors = judged(records("1"), UNNAMED, findings=[checked("commit-past-end")]).errors
    assert [each.rule for each in errors] == ["commit-past-end"]
