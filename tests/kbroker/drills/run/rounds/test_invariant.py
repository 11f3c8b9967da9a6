"""Runs a scripted command of --invariant."""

import pytest
import trio

from kbroker.drills.faults.profile import Pace
from kbroker.drills.plan.waiting import limits_of
from kbroker.drills.run.rounds import invariant
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.samples import given


def failing(monkeypatch, seconds):
    """Return a live system whose invariant fails for some time."""
    end_s = trio.current_time() + seconds

    async def run_shell(command, environment, limit_s):
        assert command == "check 1"
        ending = ("failed", 3) if trio.current_time() < end_s else (None, 0)
        return b"1 is off\n2 is off\n", *ending

    monkeypatch.setattr(invariant, "run_shell", run_shell)
    return live_system_of({"in": [given()]}, invariant="check {job}")


@pytest.mark.parametrize("seconds", [0, 10])
async def test_an_invariant_may_fail_for_as_long_as_a_result_may_be_missing(
    autojump_clock, monkeypatch, seconds
):
    assert await invariant.violation_of(failing(monkeypatch, seconds)) is None


async def test_an_invariant_may_fail_for_as_long_as_the_user_allows(autojump_clock, monkeypatch):
    live = failing(monkeypatch, 40)
    live.round.limits = limits_of(Pace(), 120, is_thorough=True)
    assert await invariant.violation_of(live) is None
    assert 30 < live.progress.longest_wait_s < 40


@pytest.mark.parametrize("is_busy", [False, True])
async def test_an_invariant_that_keeps_failing_is_reported_later_if_the_services_are_busy(
    autojump_clock, monkeypatch, is_busy
):
    live, began_s = failing(monkeypatch, 1000), trio.current_time()

    async def look(*, lines):
        live.reading.activity += is_busy
        return True

    live.watch.look = look
    assert await invariant.violation_of(live) == ("failed", ["1 is off", "2 is off"], 3)
    assert (trio.current_time() - began_s >= live.limits.stuck_s) == is_busy
