"""Runs the user's --invariant command once the service has finished a round's input."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.events.observations import Violation
from kbroker.drills.judge.compare.outputs import parse_lines
from kbroker.drills.processes import run_shell
from kbroker.drills.run.results.results_command import RESULTS_S

if TYPE_CHECKING:
    from kbroker.drills.run.system.live_system import LiveSystem

PAUSE_S_MIN: Final = 0.1
LINES_MAX: Final = 100  # of its output that are kept


async def violation_of(live: LiveSystem) -> Violation | None:
    """Run the command of --invariant until it passes. Return its output if it keeps failing.

    Work that Kafka does not show, as in an outbox table, may still be under way. So the command may
    fail for as long as the round would wait for a missing result.
    """
    if live.invariant is None:
        return None
    progress, limits, began_s = live.progress, live.round.limits, trio.current_time()
    waited_s = 0.0
    while True:
        printed, failure, status = await run_shell(*live.invariant, RESULTS_S)
        if failure is None:
            progress.longest_wait_s = max(progress.longest_wait_s, waited_s)
            return None
        waited_s = trio.current_time() - began_s
        if min(waited_s, progress.state.quiet_s) >= limits.late_s or waited_s >= max(limits):
            lines = [str(each) for each in parse_lines(printed)[:LINES_MAX]]
            return Violation(failure, lines, status)
        pause_end_s = trio.current_time() + max(PAUSE_S_MIN, waited_s / 4)
        while trio.current_time() < pause_end_s:
            await trio.sleep(PAUSE_S_MIN)
            await progress.look()
