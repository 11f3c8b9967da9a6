"""The clock that leaves out stalls."""

import pytest
import trio

from kbroker.common.stall_guard import LATE_MS_MAX, SLEEP_MS_MIN, StallGuard

SESSION_MS = 45_000


async def test_without_a_stall_a_deadline_is_met_exactly(autojump_clock):
    await StallGuard().sleep(SESSION_MS)
    assert trio.current_time() == pytest.approx(SESSION_MS / 1000)


@pytest.mark.parametrize("stall_ms", [3000, 600_000])
def test_a_process_that_is_always_busy_reaches_a_deadline_after_dozens_of_passes(stall_ms):
    passes = 0
    guard = StallGuard(lambda: passes * stall_ms)
    while guard.now_ms() < SESSION_MS and passes < 100:
        guard.plan_wake_ms(SESSION_MS)
        passes += 1
    assert 24 < passes < 100


@pytest.mark.parametrize(("late_ms", "is_due"), [(LATE_MS_MAX, True), (LATE_MS_MAX + 1, False)])
def test_a_stall_in_the_last_sleep_postpones_the_deadline(late_ms, is_due):
    real_ms = 0
    guard = StallGuard(lambda: real_ms)
    real_ms = guard.plan_wake_ms(SLEEP_MS_MIN) + late_ms
    assert (guard.now_ms() >= SLEEP_MS_MIN) is is_due


@pytest.mark.parametrize("is_woken", [False, True])
def test_other_deadlines_do_not_stop_the_clock_of_a_busy_process(is_woken):
    passes = 0
    guard = StallGuard(lambda: passes * 300)
    while passes <= SESSION_MS // SLEEP_MS_MIN:
        guard.plan_wake_ms(guard.now_ms() + 1)
        if is_woken:
            guard.expect_wake()
        passes += 1
    assert guard.now_ms() == SESSION_MS


def test_a_stall_of_many_short_requests_that_read_the_clock_is_left_out():
    real_ms = 0
    guard = StallGuard(lambda: real_ms)
    wake_ms = guard.plan_wake_ms(SESSION_MS)
    times = []
    while real_ms < 2 * SESSION_MS:
        real_ms += LATE_MS_MAX // 2
        times.append(guard.now_ms())
    assert times == sorted(times)
    assert times[-1] <= wake_ms + LATE_MS_MAX
