"""The virtual time of the tests, which stands still while a worker thread is at work."""

import math
import threading
import time
from typing import TYPE_CHECKING

import trio
import trio.testing

from .sim.simulator.clock import HELD_S

if TYPE_CHECKING:
    import pytest


async def test_the_virtual_clock_does_not_jump_while_a_worker_thread_runs(
    autojump_clock: trio.testing.MockClock,
) -> None:
    with trio.move_on_after(1) as timeout:
        for _ in range(3):
            await trio.to_thread.run_sync(time.sleep, 0.03)
            assert trio.current_time() < 1
    assert not timeout.cancelled_caught


async def test_the_virtual_clock_jumps_past_a_blocked_worker_thread(
    autojump_clock: trio.testing.MockClock,
) -> None:
    gate = threading.Event()
    began_s = trio.current_time()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(lambda: trio.to_thread.run_sync(gate.wait))
        await trio.sleep(60)
        gate.set()
    assert trio.current_time() - began_s >= 60


async def test_the_virtual_clock_waits_for_a_worker_thread_that_a_busy_machine_delays(
    autojump_clock: trio.testing.MockClock,
) -> None:
    with trio.move_on_after(1) as timeout:
        await trio.to_thread.run_sync(time.sleep, 1.5 * HELD_S)
    assert not timeout.cancelled_caught


async def test_the_virtual_clock_jumps_for_a_worker_thread_that_waits_for_the_event_loop(
    autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.sim.simulator.clock.PATIENCE_S", math.inf)
    await trio.to_thread.run_sync(trio.from_thread.run, trio.sleep, 60)
    assert trio.current_time() >= 60
