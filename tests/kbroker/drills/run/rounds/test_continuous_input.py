"""The input at the moment `busy`, for a scripted service on a virtual clock."""

from dataclasses import replace
from itertools import pairwise

import pytest
import trio

from kbroker.drills.judge.compare.ledger import Ledger
from kbroker.drills.run.context.feed import RoundFeed
from kbroker.drills.run.context.load import RoundLoad
from kbroker.drills.run.context.round_context import RoundContext
from kbroker.drills.run.rounds import continuous_input
from kbroker.drills.run.rounds.continuous_input import AHEAD_COPIES, STREAM_S, streamed
from kbroker.drills.run.system.feeding import TopicFeeder
from kbroker.drills.run.system.progress import ResultCount
from kbroker.drills.seed.inputs import Portions
from tests.kbroker.drills.readers import FIRST, group
from tests.kbroker.drills.run.scripted import ORDERS, Scripted
from tests.kbroker.drills.samples import PROMPT, profile, scenario


def handling_a_copy_in(busy_s):
    return Scripted(profile(pace=replace(PROMPT, busy_s=busy_s)))


async def times_of_input(service, name="busy+sigkill", fault_s=0):
    """Return the time at which each record is written, around a fault of this length."""

    async def write(topic, entries, on_locations):
        times.extend([trio.current_time()] * len(entries))
        await real(topic, entries, on_locations)

    live, times, real = service.live, [], service.live.feeder.write
    live.feeder.write, pages = write, [live.open_page()]
    live.progress.begin(ResultCount, 60, None)
    load = RoundLoad(live, scenario(name), pages)
    feed = RoundFeed(live, pages[0], Portions([], pages[0].copy.inputs, [], []), load)
    async with streamed(RoundContext(live, scenario(name), feed), pages):
        await trio.sleep(fault_s)
    assert len(times) == ORDERS * len(pages), "each copy that is judged is written whole"
    return times


async def test_a_few_copies_come_at_once_and_the_others_at_the_pace_of_the_baseline_run(
    autojump_clock,
):
    firsts = (await times_of_input(handling_a_copy_in(2), fault_s=4))[::ORDERS]
    assert firsts == pytest.approx([0] * (1 + AHEAD_COPIES) + [0, 2, 4], abs=0.1)


async def test_the_stream_ends_at_its_limit_although_the_fault_goes_on(autojump_clock):
    times = await times_of_input(handling_a_copy_in(15), fault_s=3 * STREAM_S)
    assert times[-1] == pytest.approx(STREAM_S, abs=0.1)
    assert len(times) == (1 + AHEAD_COPIES + 2) * ORDERS


async def test_the_stream_of_a_fast_service_has_a_limit_of_copies(autojump_clock, monkeypatch):
    monkeypatch.setattr(continuous_input, "COPIES_MAX", 5)
    assert len(await times_of_input(Scripted(), fault_s=5)) == (1 + 5) * ORDERS


async def test_without_ids_one_copy_is_spread_over_the_fault(autojump_clock):
    service = Scripted()
    service.live.ledger = Ledger(None)
    times = await times_of_input(service, fault_s=10)
    assert (len(times), times[0], times[-1] > 1) == (ORDERS, 0, True)


async def test_a_trickle_sets_the_pace_of_the_stream(autojump_clock):
    times = await times_of_input(Scripted(), "busy+sigkill+trickle:gap=2s", fault_s=6)
    assert [b - a for a, b in pairwise(times[:4])] == pytest.approx([2] * 3, abs=0.1)


async def test_no_input_piles_up_behind_a_feeder_that_is_busy(autojump_clock, monkeypatch):
    monkeypatch.setattr(TopicFeeder, "is_idle", property(lambda _: trio.current_time() >= 2))
    times = await times_of_input(Scripted(), fault_s=2)
    assert min(each for each in times if each) >= 2
    assert times.count(0) < ORDERS


async def test_the_stream_goes_on_until_the_group_is_stable_again(autojump_clock):
    def set_groups(_):
        state = "PreparingRebalance" if trio.current_time() < 3 else "Stable"
        real([group({FIRST: service.done}, [FIRST], state)])

    service = handling_a_copy_in(1)
    real, service.live.reading.set_groups = service.live.reading.set_groups, set_groups
    assert 3 < (await times_of_input(service))[-1] < 6
