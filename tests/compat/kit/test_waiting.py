"""The kit's waits return what they waited for, and explain a timeout."""

import asyncio

import pytest

from kbroker.compat.kit import waiting
from kbroker.compat.kit.waiting import WaitTimeout, comes_to, read_until, until
from tests.compat.command.scripted import Clock
from tests.kit.trio_waiting import until_async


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


def test_a_wait_tries_once_more_after_its_deadline_and_explains_only_then(monkeypatch):
    monkeypatch.setattr(waiting, "time", clock := Clock())
    tried = []
    with pytest.raises(WaitTimeout, match=r"after 4 s: at 6$"):
        until(lambda: tried.append(clock.now), lambda: f"at {clock.now}", timeout_s=4, interval_s=2)
    assert tried == [0, 2, 4, 6]


def test_a_wait_without_an_explanation_names_its_condition():
    with pytest.raises(WaitTimeout, match=r": list$"):
        until(list, timeout_s=0)


def test_a_wait_for_a_value_ends_at_that_value():
    left = [4, 3, 2, 1]

    async def read():
        return left.pop()

    comes_to(left.pop, 1, interval_s=0)
    asyncio.run(waiting.comes_to_asyncio(read, 3))
    assert left == [4]


def test_a_wait_for_a_value_has_both_values_unless_a_wait_inside_it_timed_out(monkeypatch):
    async def read():
        return 1

    def compared(wait):
        with pytest.raises(WaitTimeout) as failure:
            wait()
        return failure.value.compared

    monkeypatch.setattr(waiting.Limit, "default_s", 0)
    assert compared(lambda: comes_to(lambda: 1, 2)) == (2, 1)
    assert compared(lambda: asyncio.run(waiting.comes_to_asyncio(read, 2))) == (2, 1)
    assert compared(lambda: comes_to(lambda: until(list), 2)) == ()


def test_only_a_wait_without_a_limit_of_its_own_follows_the_default(monkeypatch):
    monkeypatch.setattr(waiting, "time", Clock())
    monkeypatch.setattr(waiting.Limit, "default_s", 3)
    for wait, *arguments in ((until, int), (comes_to, int, 1), (read_until, int, bool)):
        with pytest.raises(WaitTimeout, match="after 3 s"):
            wait(*arguments)
        with pytest.raises(WaitTimeout, match="after 50 s"):
            wait(*arguments, timeout_s=50)
