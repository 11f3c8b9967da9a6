"""The size of some work decides whether it may pause, and the clock decides when."""

from itertools import pairwise

import pytest

from kbroker.broker.requests.response_turns import ResponseTurns
from kbroker.turns import driver
from kbroker.turns.driver import TURN_S, Turns
from kbroker.turns.steps import LARGE_ENTRIES, ORDINARY_ENTRIES
from tests.kbroker.broker.turn_probe import at_each_turn


@pytest.fixture(params=["run", "step"])
def steps_by_turn(request, monkeypatch):
    """Return a function that takes `count` steps of `step_s`, and returns those of each turn."""

    async def measure(turns, count, step_s):
        done = []
        monkeypatch.setattr(driver, "current_time", lambda: len(done) * step_s)
        steps = (done.append(None) for _ in range(count))

        async def step_by_step():
            for _ in steps:
                await turns.step()

        work = turns.run(steps) if request.param == "run" else step_by_step()
        return [b - a for a, b in pairwise(await at_each_turn(work, done.__len__))]

    return measure


async def test_ordinary_work_does_not_pause_however_slow_the_machine_is(steps_by_turn):
    assert await steps_by_turn(Turns(), ORDINARY_ENTRIES, 60) == [ORDINARY_ENTRIES]


@pytest.mark.parametrize("fitting", [3, 30])
async def test_a_turn_has_as_many_steps_as_fit_into_its_time(steps_by_turn, fitting):
    first, *later, _ = await steps_by_turn(Turns(), 300, TURN_S / (fitting - 0.5))
    assert first == ORDINARY_ENTRIES + 1 + fitting
    assert set(later) == {fitting}


@pytest.mark.parametrize("step_s", [0, TURN_S / 500, 60])
@pytest.mark.parametrize("count", [LARGE_ENTRIES, LARGE_ENTRIES + 1])
async def test_only_its_size_makes_a_response_wait_for_large_ones(steps_by_turn, step_s, count):
    waited = []

    class Queue:
        async def next_turn(self, turns):
            waited.append(turns)

    await steps_by_turn(ResponseTurns(Queue()), count, step_s)
    assert len(waited) == count - LARGE_ENTRIES
