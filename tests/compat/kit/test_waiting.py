"""The kit's waits return what they waited for, and explain a timeout."""

import pytest

from kbroker.compat.kit.waiting import WaitTimeout, comes_to, read_until, until, until_async


def test_a_wait_returns_the_first_result_that_satisfies_it():
    assert until(iter([0, None, 3]).__next__, interval_s=0) == 3
    assert read_until(iter([2, 1, 0]).__next__, lambda left: not left, interval_s=0) == 0


def test_a_wait_that_times_out_fails_with_its_explanation():
    with pytest.raises(WaitTimeout, match="after 0 s: no leader"):
        until(lambda: False, "no leader", timeout_s=0)
    with pytest.raises(WaitTimeout, match="loading"):
        read_until(lambda: "loading", lambda state: state == "ready", timeout_s=0)
    with pytest.raises(WaitTimeout, match="expected 2; last result: 1"):
        comes_to(lambda: 1, 2, timeout_s=0)


async def test_an_async_wait_awaits_its_condition_and_times_out_on_trios_clock(autojump_clock):
    async def never():
        return False

    assert await until_async(iter([0, 3]).__next__) == 3
    with pytest.raises(WaitTimeout, match=r"after 120 s: .*never"):
        await until_async(never, interval_s=10)
