"""Writes a backlog (many copies of the sample input at once), and waits until it is consumed."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.events import UnusualInputWritten
from kbroker.drills.faults.fault import Target
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.plan.waiting import baseline_end, round_end
from kbroker.drills.seed.inputs import NO_POSITION

from .counting import follow_results

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.drills.events.observations import End
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.plan.waiting import State
    from kbroker.drills.seed.inputs import Input

    from .live_system import LiveSystem

type Change = Callable[[Page], Awaitable[list[Input]]]  # returns the input of a copy

EVICTIONS_MAX: Final = 3  # without a commit between them
WRITE_MAX: Final = 50_000  # records at a time
# Several topics take turns, since a join may expect their timestamps to advance together.
COPIES_A_TURN: Final = 100


async def write_backlog(live: LiveSystem, scenario: Scenario) -> Page:
    """Begin a round by writing its backlog, which is many copies of the sample input.

    Returns the `Page` that collects the first copy's results. The results are judged only if ids
    tell the copies apart.
    """
    copies, is_judged = scenario.backlog_copies, live.ledger.separates_copies
    pages = await _open_pages(live, copies, is_judged=is_judged, is_extra=False)
    follow_results(live, scenario, pages if is_judged else pages[:1], copies)
    await _write(live, scenario, pages[0], [each.copy.inputs for each in pages])
    return pages[0]


async def add_backlog(
    live: LiveSystem, scenario: Scenario, counted: list[Page], change: Change | None
) -> None:
    """Write a backlog, many copies of the sample input, in the middle of a round.

    Each copy's `Page`, which collects its results, is appended to `counted`. `change` replaces the
    input of some copies with unusual records.
    """
    pages = await _open_pages(live, scenario.backlog_copies, is_judged=True, is_extra=True)
    counted += pages
    copies, count = [each.copy.inputs for each in pages], scenario.unusual_copies
    if change is not None:
        for at in (each * len(pages) // count for each in range(count)):
            copies[at] = await change(pages[at])
            await trio.lowlevel.checkpoint()
    await _write(live, scenario, pages[0], copies)


async def _open_pages(
    live: LiveSystem, count: int, *, is_judged: bool, is_extra: bool
) -> list[Page]:
    pages = []
    for _ in range(count):
        pages.append(live.open_page(is_judged=is_judged, is_extra=is_extra))
        await trio.lowlevel.checkpoint()  # thousands would hold up the brokers of all jobs
    return pages


async def _write(
    live: LiveSystem, scenario: Scenario, first: Page, copies: Sequence[list[Input]]
) -> None:
    inputs = list(copies[0])  # only the first copy keeps its positions, for stories
    topics = list(dict.fromkeys(each.topic for each in inputs))  # tables come first
    for start in range(1, len(copies), COPIES_A_TURN):
        of_turn = copies[start : start + COPIES_A_TURN]
        turn = (each._replace(first=NO_POSITION) for copy in of_turn for each in copy)
        # A copy alternates between its topics, which would make each record a write of its own.
        inputs += sorted(turn, key=lambda each: topics.index(each.topic))
    began_s, fault = trio.current_time(), scenario.of(Target.LOAD)
    assert fault is not None, "a backlog is a load"
    parts = (inputs[start : start + WRITE_MAX] for start in range(0, len(inputs), WRITE_MAX))
    with live.writer.batching(scenario.load.batch_bytes):
        if all([await live.feed(first, each) for each in parts]):
            live.log.add(UnusualInputWritten(began_s, fault))


async def wait_drained(live: LiveSystem, page: Page) -> End:
    """Wait until the service has consumed a backlog or is stuck, and return the outcome."""
    progress, pace = live.progress, live.pace
    limits, is_looping = live.round.limits._replace(stuck_s=progress.stuck_s), _eviction_loop(live)

    def decide(state: State) -> End | None:
        if is_looping():
            return "evictions"
        if page.is_judged:
            return round_end(state, pace, limits, needs_commit=False)
        if state.is_committed:
            return "finished"
        if pace.commit_s is None:
            return baseline_end(state, pace, limits.stuck_s, TIMER_S)
        return round_end(state, pace, limits, needs_commit=True)

    return await progress.decide(decide)


def records_per_second(live: LiveSystem, page: Page, copies: int) -> float | None:
    """Return the rate at which a backlog was just drained."""
    measured = live.progress.measure()
    # The results of an idempotent service end with the first copy, so only its commit tells.
    has_all = page.is_judged or len(page.outputs) >= copies * live.expected_results.size
    seconds = measured.work_s if has_all else measured.commit_s
    return copies * live.system.template.record_count / seconds if seconds else None


def _eviction_loop(live: LiveSystem) -> Callable[[], bool]:
    """Return a function that says whether members keep being replaced without any commit."""
    reading, members = live.readings, set[str]()
    usual_count, committed = len(reading.members), reading.committed

    def is_looping() -> bool:
        nonlocal committed
        if committed != reading.committed:
            committed = reading.committed
            members.clear()
        # A member that was evicted comes back with a new id.
        members.update(each.member_id for each in reading.members)
        return len(members) >= usual_count + EVICTIONS_MAX

    return is_looping
