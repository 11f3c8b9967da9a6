"""Virtual time does not pass while a worker thread is only slow."""

import time

import pytest
import trio

from tests.sim.simulator.clock import TickingClock, patient_clock

CLOCKS = {"ticking": lambda threads: TickingClock(1, threads), "jumping": patient_clock}


@pytest.mark.parametrize("kind", CLOCKS)
def test_no_timeout_expires_while_a_slow_thread_runs(busy_threads, kind):
    async def wait_for_a_thread():
        with trio.move_on_after(300) as timeout:
            await trio.to_thread.run_sync(time.sleep, 0.2)
            await trio.lowlevel.checkpoint()
        return timeout.cancelled_caught

    assert not trio.run(wait_for_a_thread, clock=CLOCKS[kind](busy_threads))
