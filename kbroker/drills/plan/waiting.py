"""Decides when a service has finished processing its test input, or is stuck.

The wait ends as soon as all output is there. A service counts as stuck or as having lost output
only after a period of inactivity, which is longer if the baseline run was slow. The first try of a
scenario uses short timeouts, and the rerun that confirms a failure waits as long as the user
allows. So a busy machine does not make a service fail.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.faults.profile import TIMER_S

if TYPE_CHECKING:
    from kbroker.drills.events.observations import End
    from kbroker.drills.faults.profile import Pace
    from kbroker.drills.faults.scenarios import Scenario

EXITS_MAX: Final = 4  # in a row without progress
GAPS: Final = 4  # a silence counts once it is so many times what the baseline run took
PAUSE_S: Final = 0.05  # for results to appear behind a fetch
SETTLE_S: Final = 0.3  # for duplicates to appear behind the last result
AUTO_COMMIT_S: Final = 6.5  # stock clients commit every 5 s
# How long a result may be missing once its input is committed, and a service may make no progress.
SUSPECT_LOST_S: Final = 4.0
LOST_S: Final = 15.0
SUSPECT_STUCK_S: Final = 10.0
WARNED_STUCK_S: Final = 30.0  # if a stall is only a warning, which gets no patient rerun
PATIENCE_S: Final = 60.0


class Limits(NamedTuple):
    lost_s: float
    stuck_s: float
    # Replaces `lost_s` before a missing result or a failing invariant is reported. It is longer if
    # the user has asked for that, which must not slow down the waits for optional events.
    late_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class State:
    """A snapshot of a service's progress on its test input, used to decide when to stop waiting."""

    quiet_s: float = 0.0  # since the service last did anything, even if it had done it before
    stalled_s: float = 0.0  # since its last new result or commit
    has_results: bool = False
    is_complete: bool = False  # no result of the round is missing
    is_fetched: bool = False  # the service was sent all records of the partitions that it reads
    is_committed: bool = False  # all of the input is committed
    is_drained: bool = False  # so are the other topics that it reads, such as retry topics
    is_rebalancing: bool = False
    exits: int = 0  # since the last progress


def limits_of(pace: Pace, patience_s: float | None, *, is_thorough: bool) -> Limits:
    """Return how long to wait before output counts as lost, and the service as stuck.

    The timeouts are long if `is_thorough`, as when a failure is being confirmed, and otherwise
    short.
    """
    pause_s = GAPS * pace.gap_s
    stuck_s = patience_s or (PATIENCE_S if is_thorough else SUSPECT_STUCK_S)
    lost_s = min(LOST_S, max(stuck_s, SUSPECT_LOST_S)) if is_thorough else SUSPECT_LOST_S
    usual_s = 2 * (pace.start_s + pace.work_s) + pace.commit_lag_s
    late_s = max(lost_s, patience_s or 0.0) if is_thorough else lost_s
    waits = (lost_s + pace.start_s, stuck_s + usual_s, late_s + pace.start_s)
    return Limits(*(max(each, pause_s) for each in waits))


def timeout_of(timeout_s: float | None, scenario: Scenario) -> float | None:
    """Return the user's --timeout, extended for a longer fault or more load than the default."""
    if timeout_s is None:
        return None
    usual = scenario.plain
    share = max(scenario.backlog_copies / (usual.backlog_copies or 1), 1.0)
    # The waits after a long outage are longer by as much again.
    return share * timeout_s + 2 * max(scenario.lasts_s - usual.lasts_s, 0.0) + scenario.load.wait_s


def baseline_end(state: State, pace: Pace, stuck_s: float, silence_s: float) -> End | None:
    """Return how a run without faults has ended, such as "finished", or None to keep waiting.

    `pace` is the service's speed so far. Output may still come for `silence_s` seconds after the
    last commit.
    """
    is_committed = state.is_committed and state.is_drained
    if is_committed and state.is_complete:
        return "finished"
    if is_committed and state.has_results:
        needed_s = silence_s
    elif is_committed or (state.is_fetched and state.has_results):
        needed_s = AUTO_COMMIT_S + pace.start_s
    else:
        return given_up(state, stuck_s)
    needed_s = max(needed_s, GAPS * pace.gap_s)
    if state.quiet_s >= needed_s and not state.is_rebalancing:
        return "finished"
    return given_up(state, max(stuck_s, needed_s))


def round_end(state: State, pace: Pace, limits: Limits, *, needs_commit: bool) -> End | None:
    """Return how a fault scenario has ended, such as "finished", or None to keep waiting.

    It can finish while output is missing, since that may still arrive during a later scenario.
    """
    pause_s = GAPS * pace.gap_s
    if state.is_complete:
        if state.is_committed and not state.is_rebalancing:
            return "finished"
        if state.is_rebalancing or not state.is_fetched:
            needed_s = limits.lost_s + GAPS * pace.start_s
        else:
            needed_s = 2 * pace.commit_lag_s + TIMER_S if needs_commit else SETTLE_S
        if state.quiet_s < max(needed_s, pause_s) and not given_up(state, limits.stuck_s):
            return None
        return "uncommitted" if needs_commit and not state.is_committed else "finished"
    is_silent = state.quiet_s >= max(TIMER_S + 2 * pace.work_s, pause_s)
    if is_consumed(state, pace) and is_silent and not state.is_rebalancing:
        return "finished"
    return given_up(state, limits.stuck_s)


def last_end(state: State, limits: Limits) -> End | None:
    """Return how the final wait for late output has ended, such as "finished", or None to go on."""
    if state.is_complete:
        return "finished"
    if state.is_drained and state.quiet_s >= limits.late_s and not state.is_rebalancing:
        return "finished"
    return given_up(state, max(limits))


def is_consumed(state: State, pace: Pace) -> bool:
    return state.is_committed or (state.is_fetched and pace.commit_s is None)


def has_paused(state: State, pace: Pace) -> bool:
    """Return True if the service seems to have handled its input so far, and may get more."""
    if state.is_committed:
        return True
    # A service that handles batches of a fixed size commits only once it gets more.
    needed_s = max(TIMER_S if pace.commits_promptly else PAUSE_S, 2 * pace.gap_s)
    if not state.has_results:
        needed_s += pace.work_s
    return state.is_fetched and state.quiet_s >= needed_s


def given_up(state: State, stuck_s: float) -> End | None:
    if state.exits >= EXITS_MAX:
        return "exits"
    return "stuck" if state.stalled_s >= stuck_s else None
