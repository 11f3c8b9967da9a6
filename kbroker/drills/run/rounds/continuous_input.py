"""Keeps a service busy with continuous input while a fault lasts.

A round's usual input is soon handled. Races need more: a fetch that is under way when its partition
is taken away, or records that wait in a buffer when the process stops.
"""

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.run.context.feed import TRICKLE_S
from kbroker.drills.seed.inputs import in_batches
from kbroker.harness.control.link import plain_nursery

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Sequence

    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.run.context.load import RoundLoad
    from kbroker.drills.run.context.round_context import RoundContext
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seed.inputs import Input

STREAM_S: Final = 20.0  # at most, since a service can be found stuck only when input has ended
COPIES_MAX: Final = 100
ONE_COPY_S: Final = 4.0  # over which the input is spread if its ids cannot tell copies apart
LEAD_S: Final = 0.5  # of input before the fault, and after it
AHEAD_COPIES: Final = 2  # that come at once, so that records wait even if the service keeps pace


@asynccontextmanager
async def streamed(context: RoundContext, pages: list[Page]) -> AsyncIterator[None]:
    """Keep writing input during the block, if the scenario needs a busy service for its faults.

    The input is copies of the user's sample records. Each copy's `Page`, which collects its
    results, is appended to `pages`.
    """
    live, scenario = context.live, context.scenario
    if scenario.moment.callee is not Site.BUSY:
        yield
        return
    own = context.feed.take_during()
    live.round.is_streaming = True
    try:
        with context.filtering():
            async with plain_nursery() as nursery:
                nursery.start_soon(_stream, live, pages, own, context.feed.load)
                await trio.sleep(LEAD_S if scenario.has_action else scenario.lasts_s)
                yield
                await live.progress.allow(
                    lambda state: live.readings.is_reading and not state.is_rebalancing, STREAM_S
                )
                await trio.sleep(LEAD_S)
                live.round.is_streaming = False
    finally:
        live.round.is_streaming = False


async def _stream(
    live: LiveSystem, pages: list[Page], own: Sequence[Input], load: RoundLoad
) -> None:
    """Write the records `own`, then copies of the sample input at the service's usual pace.

    Stops when streaming is turned off, after `COPIES_MAX` copies, or after `STREAM_S` seconds.
    """
    deadline, busy_s = trio.current_time() + STREAM_S, live.pace.busy_s
    has_more = live.ledger.separates_copies
    await _trickle(live, load, pages[0], own, 0.0 if has_more else ONE_COPY_S, deadline)
    for number in range(COPIES_MAX if has_more else 0):
        if not live.round.is_streaming or trio.current_time() >= deadline:
            break
        pages.append(page := live.open_page(is_extra=True))
        seconds = 0.0 if number < AHEAD_COPIES else max(busy_s, TIMER_S / 4)
        await _trickle(live, load, page, page.copy.inputs, seconds, deadline)
    live.round.is_streaming = False
    live.interceptor.end_filters()  # from now on, a silence counts against the service


async def _trickle(
    live: LiveSystem,
    load: RoundLoad,
    page: Page,
    inputs: Sequence[Input],
    seconds: float,
    deadline: float,
) -> None:
    """Write `inputs` evenly over `seconds`, or one every `load.gap_s` if that is set.

    Once streaming has ended or `deadline` has passed, the rest is written without pauses.
    """
    batches = [[each] for each in inputs] if load.gap_s else in_batches(inputs)
    for each in batches:
        due_s = trio.current_time() + (load.gap_s or seconds / len(batches))
        await load.send(page, each)
        while live.round.is_streaming and (now_s := trio.current_time()) < deadline:
            # The command of --feed sets its own pace, and its queue must not grow.
            if now_s >= due_s and live.feeder.is_idle:
                break
            pause_s = min(due_s - now_s, TRICKLE_S) if now_s < due_s else TRICKLE_S
            await live.progress.wait_for_news(pause_s)
