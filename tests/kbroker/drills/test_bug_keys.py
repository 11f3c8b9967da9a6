"""One bug has one identity in all scenarios, and another bug with the same harm has another."""

from dataclasses import replace

import pytest

from kbroker.drills.bug_keys import bug_of, symptom_of
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.own_findings import own_finding
from kbroker.drills.report_types import Diagnosis
from tests.kbroker.drills.samples import (
    STALLED,
    checked,
    observed,
    options,
    records,
    verdict_on,
)

LEFT = STALLED | {"has_members": False, "is_polling": False}
MISSED = {"unreached": "no call came"}


def exiting(error):
    return STALLED | {"end": "exits", "exit": f"exited with status 1: {error}"}


def judged(name, fields):
    verdict = verdict_on(options(), observed(name, **fields), Differences(missing=records("1")))
    return verdict.observed, verdict.findings[0]


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (("commit+eviction", LEFT), ("db.2+reset", LEFT)),
        (("commit+eviction", LEFT), ("sync-group+server-error", LEFT | MISSED)),
        (("commit+eviction", STALLED), ("sync-group+server-error", STALLED | MISSED)),
        (("commit+eviction", STALLED), ("heartbeat+refused", STALLED | {"is_polling": False})),
        (("db.1+reset", STALLED), ("db.2+down:lasts=7s+sigkill", STALLED)),
        (
            ("db.1+reset", exiting("12:01 OSError: cannot reach db-1:5432 for 'ann'")),
            ("commit+sigkill", exiting("12:07 OSError: cannot reach db-2:6543 for 'bob'")),
        ),
        (("db.1+reset", {}), ("db.2+down+large", {})),
        (("commit+sigkill", {}), ("work.30+sigkill", {})),
        (("commit+sigkill", {}), ("db.1+reset", {})),
        (("commit+sigkill", {}), ("db.1+reset", MISSED)),
    ],
)
def test_failures_that_show_the_same_are_one_bug(one, other):
    assert bug_of(*judged(*one)) == bug_of(*judged(*other))


def test_failures_that_show_something_else_are_different_bugs():
    rounds = [
        *(("db.1+reset", each) for each in ({}, LEFT, STALLED, STALLED | MISSED)),
        *(("db.1+reset", exiting(e)) for e in ("OSError: gone", "OSError: full", "KeyError", "")),
        *((e, STALLED) for e in ("cache.1+reset", "write+reset", "commit+eviction", "write+move")),
        ("cache.1+reset", exiting("")),
    ]
    assert len({bug_of(*judged(*each)) for each in rounds}) == len(rounds)


@pytest.mark.parametrize(
    "change",
    [
        {"rule": "wrong"},
        {"sources": ["audit"]},
        {"service": "payments"},
        {"diagnoses": [Diagnosis("acks-0")]},
    ],
)
def test_a_loss_is_another_bug_with_another_harm_output_service_or_diagnosis(change):
    round_, loss = judged("db.1+reset", {})
    assert bug_of(round_, loss) != bug_of(round_, replace(loss, **change))


@pytest.mark.parametrize("fields", [{"has_group": False}, {"exit": "exited with status 1"}])
def test_a_service_without_a_group_or_between_two_starts_has_not_left_its_group(fields):
    assert symptom_of(*judged("db.1+reset", LEFT | fields)) != "left-group"


def test_a_named_cause_is_one_bug_whatever_its_level_and_its_fix():
    for found in (
        own_finding("lost", "", diagnoses=[Diagnosis("acks-0")]),
        checked("stored-twice"),
    ):
        other = replace(found, level="warning", fix="another fix", cause="Other words.")
        assert bug_of(observed("db.1+reset"), found) == bug_of(observed("commit+sigkill"), other)


@pytest.mark.parametrize(
    ("name", "fields", "symptom"),
    [
        ("db.1+reset", LEFT, "left-group"),
        ("db.1+reset", STALLED, "stands-still:fault-at-db"),
        ("write+reset", STALLED, "stands-still:producer"),
        ("commit+eviction", STALLED, "stands-still:consumer"),
        ("write+move", STALLED, "stands-still:cluster"),
        ("db.1+reset", {"end": "unrecovered"}, "keeps-setting-aside"),
        ("db.1+reset", exiting("KeyError: 'id'"), "keeps-exiting:KeyError"),
        ("db.1+reset", exiting("panic: bad password hunter"), "keeps-exiting:panic-9ed7"),
        ("db.1+reset+sigkill", {}, "harm-after:fault-at-db+sigkill"),
        ("db.1+reset", MISSED, "harm-before:fault-at-db"),
    ],
)
def test_a_symptom_that_users_may_have_accepted_keeps_its_id(name, fields, symptom):
    assert symptom_of(*judged(name, fields)) == symptom
