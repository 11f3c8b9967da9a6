"""A broker or machine that is only slow causes no difference, and one that is stuck does."""

import sys
from math import inf

import pytest

from kbroker.compat.command import slowness
from kbroker.compat.command.slowness import after_a_pause, outlasting_sessions
from kbroker.compat.command.supervising import Worker
from kbroker.compat.command.testing import time_limits
from kbroker.compat.command.watching import Watch
from kbroker.compat.marks import Timed
from kbroker.compat.reports.results import Check, Difference, Field, Outcome

WRONG = Difference(step="wrong", fields=(Field("base_offset", 0, 1),))
SILENT = Difference(step="silent", actual="silent", fields=(Field("", {}, "silent"),))
EXPIRED = Difference(step="late", fields=(Field("error_code", "NONE", "UNKNOWN_MEMBER_ID"),))
LATE = "REQUEST_TIMED_OUT", "ILLEGAL_GENERATION", "COORDINATOR_LOAD_IN_PROGRESS"
TEST = "behaviour.timeouts/test_a"


def differing(*differences, name="a.b/StreamsGroupHeartbeat/v0"):
    return Check(name, "", Outcome.DIFFERENT, differences=list(differences))


def run_a_test(monkeypatch, *, calls, seconds_each):
    """Run a test of some calls, with a look at it in each second. The timeout is 1 s."""
    monkeypatch.setattr(slowness, "TESTS", ("a_test",))
    now = 0

    def wait():
        nonlocal now
        for _ in range(seconds_each):
            now += 1
            look(0, sys._getframe())

    look = time_limits(1, lambda: now)
    exec(compile(f"for _ in range({calls}): wait()", "a_test", "exec"), {"wait": wait})
    now += 100
    look(0, sys._getframe())  # an exception outside the test would end pytest
    return now


def test_a_test_that_is_stuck_in_one_call_fails(monkeypatch):
    with pytest.raises(pytest.fail.Exception, match="no progress for 4 s"):
        run_a_test(monkeypatch, calls=1, seconds_each=5)


def test_a_slow_test_may_go_on_and_is_not_judged_in_the_end(monkeypatch):
    assert run_a_test(monkeypatch, calls=2, seconds_each=4) == 108
    with pytest.raises(pytest.skip.Exception, match="too slow to judge") as skip:
        run_a_test(monkeypatch, calls=3, seconds_each=4)
    assert isinstance(skip.value.__cause__, TimeoutError)


def test_a_pause_excuses_only_what_it_can_cause():
    assert after_a_pause(differing(WRONG, SILENT, EXPIRED), 3).differences == [WRONG]
    check = after_a_pause(differing(Difference(step="", marks={Timed.FAILURE})), 3)
    assert check.outcome is Outcome.NOT_JUDGED
    assert check.reason == "too slow to judge: the broker or this machine paused for 3 s"


@pytest.mark.parametrize(
    ("name", "how", "is_excused"),
    [
        *((TEST, {"codes": ("NONE", code)}, True) for code in LATE),
        *((TEST, {"actual": {"error_code": code}}, True) for code in LATE),
        (TEST, {"codes": ("REBALANCE_IN_PROGRESS", "NONE")}, True),
        (TEST, {"codes": ("NONE", "INVALID_RECORD")}, False),
        (TEST, {"mismatches": ("other values",)}, False),
        ("a.b/Fetch/v4", {"is_preparation": True, "actual": "silent"}, True),
        (TEST, {"is_preparation": True, "actual": {"error_code": "INVALID_CONFIG"}}, False),
        ("clients.groups/test_a", {}, True),
        ("clients.groups/test_a", {"codes": ("NONE", "INVALID_RECORD")}, False),
    ],
)
def test_a_pause_excuses_timeouts_and_their_effects_on_groups(name, how, is_excused):
    failed = Difference(step="late", failure="test_timeouts: assert time.monotonic()", **how)
    check = after_a_pause(differing(WRONG, failed, name=name), 3)
    assert (check.outcome, check.not_compared) == (Outcome.DIFFERENT, ["late"] * is_excused)


@pytest.mark.parametrize(
    ("pause", "failed_at", "reason"),
    [
        *((pause, inf, "") for pause in ((0, 9), (21, 30))),
        *((pause, inf, "too slow") for pause in ((12, 15), (5, 15), (15, 25), (5, 25))),
        ((0, 9), 15, "the run "),
        ((0, 9), 25, ""),
    ],
)
def test_a_pause_or_failure_excuses_only_the_checks_that_it_met(pause, failed_at, reason):
    worker, watch, check = Worker.__new__(Worker), Watch(None), differing(SILENT)
    worker.checks, worker.done_at = {check.id: check}, {check.id: 20}
    worker._started_at = {"a.b/Metadata/v1": 10}
    watch._pauses.append(pause)
    if failed_at < inf:
        watch.failure, watch.well_at = "does not respond", failed_at
    (found,) = worker.results(watch, is_complete=False)
    assert (found.reason[:8], bool(found.differences)) == (reason, not reason)


def test_a_scenario_that_outlasts_its_members_sessions_is_blamed_only_for_silence():
    checks = [differing(WRONG, SILENT), differing(WRONG, name="a.b/ListGroups/v5")]
    assert outlasting_sessions(checks, 44) == checks
    assert outlasting_sessions(checks[1:], 45) == checks[1:]
    silent, excused = outlasting_sessions(checks, 45)
    assert (silent.differences, excused.outcome) == ([SILENT], Outcome.NOT_JUDGED)
