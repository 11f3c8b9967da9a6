"""Patterns and unsteady entries in a baseline."""

from dataclasses import replace

import pytest

from kbroker.compat.reports import conclude
from kbroker.compat.reports.areas import AREAS
from kbroker.compat.reports.baseline import Accepted, Baseline, read_baseline
from kbroker.compat.reports.findings import findings_of
from kbroker.compat.reports.renewing import renewed
from kbroker.compat.reports.results import BROKER_FAILS, Check, Obstacle, Outcome

from .runs import KNOWN, error, failed, findings, run_of

ALL_AREAS = [Check(area, area) for area in AREAS]
RENAMED = "a/test_every_advertised_version_of_common_apis_returns_x"
FIXED = Check(KNOWN.id, "produce", Outcome.EQUAL)


@pytest.mark.parametrize(
    ("form", "pattern", "step", "is_accepted"),
    [
        (2, "a.*/v*: one", "a.b/Produce/v9: one", True),
        (2, "a.*/v*: one", "a.b/Produce/v9: one more", False),
        (2, "a/test_b[*]", "a/test_b[1]", True),
        (2, "a?*", "ab", False),
        (2, r"a=\*", "a=b", False),
        (2, r"a=\*", "a=*", True),
        (1, "a=*", "a=b", False),
        (1, "a=*", "a=*", True),
        (1, "a: one", "a: one #again", True),
        (2, "a/test_every_advertised_api_version_returns_x", RENAMED, True),
    ],
)
def test_only_an_asterisk_of_format_2_is_a_wildcard(tmp_path, form, pattern, step, is_accepted):
    path = tmp_path / "known.toml"
    path.write_text(f"format = {form}\n[[accepted]]\nfields = ['x']\nsteps = ['{pattern}']")
    for _ in ("as it was typed", "as it is written again"):
        baseline = read_baseline(path)
        assert bool(baseline.accepting(step, "x")) is is_accepted
        path.write_text(baseline.text())


def test_a_pattern_is_dropped_only_if_a_whole_run_found_all_its_steps_equal():
    baseline = Baseline([Accepted(("base_offset*",), ("a.b/*",))])
    assert baseline.gone([FIXED, *ALL_AREAS]) == [("a.b/*", "base_offset*")]
    assert baseline.gone([FIXED]) == baseline.gone([KNOWN, *ALL_AREAS]) == []
    assert baseline.gone([replace(FIXED, not_compared=["one"]), *ALL_AREAS]) == []


def test_an_unsteady_entry_stays_whether_or_not_it_differs(tmp_path):
    baseline = Baseline([Accepted(("base_offset*",), (f"{KNOWN.id}: one",), unsteady=True)])
    for check in (KNOWN, FIXED):
        (path := tmp_path / "known.toml").write_text(renewed(baseline, [check]).text())
        assert (read_baseline(path), baseline.gone([check])) == (baseline, [])


@pytest.mark.parametrize(("expected", "steps"), [("INVALID_CONFIG", 1), ("PRODUCER_FENCED", 5)])
def test_many_steps_become_a_pattern_unless_they_risk_data(expected, steps):
    checks = [error(expected, "NONE", step=step) for step in "abcde"]
    baseline = renewed(Baseline(), checks)
    assert [len(one.steps) for one in baseline.entries] == [steps]
    found = findings(*checks, error(expected, "INVALID_RECORD", step="a"), baseline=baseline)
    assert [(one["accepted"], one["count"]) for one in found] == [(False, 1), (True, 5)]


def test_a_crash_is_accepted_by_its_api_in_any_check_and_by_an_older_entry_in_its_own():
    def crash(name, api):
        return failed(BROKER_FAILS, f"behaviour.groups/test_{name}", api=api, request={})

    def is_accepted(baseline, check):
        return findings_of([check], baseline)[0].is_accepted

    older = Baseline([Accepted((BROKER_FAILS,), ("behaviour.groups/test_a",))])
    checks = crash("a", "Fetch"), crash("b", "Fetch"), crash("b", "Produce")
    assert [is_accepted(renewed(None, checks[:1]), one) for one in checks] == [True, True, False]
    assert [is_accepted(older, one) for one in checks] == [True, False, False]
    assert older.gone(checks) == []


def test_the_summary_names_a_cause_that_is_accepted_only_since_its_check_was_not_judged(capsys):
    stored = error("PRODUCER_FENCED", "NONE", name="c.d")
    baseline = renewed(None, [KNOWN, stored.unjudged(Obstacle.TOO_SLOW)])
    assert conclude(run_of(KNOWN), baseline=baseline) == 0
    assert "not_judged" not in capsys.readouterr().out
    assert conclude(run_of(KNOWN, stored), baseline=baseline) == 0
    assert "Produce: NONE instead of PRODUCER_FENCED (risks data)" in capsys.readouterr().out
