"""Picks the key events of a drill's timeline, and positions all events on the time axis.

A drill is mostly waiting, and what matters happens within milliseconds. So the axis keeps the order
of the events, but shortens long pauses and moves the key events apart.
"""

from dataclasses import dataclass
from itertools import accumulate, pairwise
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.report_types import Moment

FAULTS_MAX: Final = 4  # among the key moments
PAUSES_MAX: Final = 5
PAUSE_S_MIN: Final = 0.25
PAUSE_FACTOR: Final = 5
# These are shares of the time that is drawn to scale.
PAUSE_WIDTH: Final = 0.12
KEY_DISTANCE: Final = 0.06
KEY_DISTANCE_IN_LANE: Final = 0.12


@dataclass(frozen=True, slots=True, kw_only=True)
class Scale:
    """A timeline's events in order, with their positions. `keys` and `pauses` are their indexes."""

    moments: list[Moment]
    places: list[float]  # from 0 to 1
    keys: list[int]  # the moments that tell the story
    pauses: list[int]  # the moments after which a pause is shortened
    turn: int | None  # the first crash or failed request, or else the first fault


def scale_of(
    timeline: Sequence[Moment], service_of: Callable[[Moment], str | None] = lambda _: ""
) -> Scale:
    """Position the events of a non-empty timeline on an axis, and pick those to highlight.

    `service_of` returns an event's service, or None to keep a fetch, write or commit from being
    highlighted.
    """
    moments = sorted(timeline, key=lambda each: each.time)
    turn = _turn(moments)
    keys = [] if turn is None else _keys(moments, turn, service_of)
    gaps = [later.time - earlier.time for earlier, later in pairwise(moments)]
    pauses = _pauses(gaps)
    busy_s = sum(gap for at, gap in enumerate(gaps) if at not in pauses) or 1.0
    widths = [PAUSE_WIDTH if at in pauses else gap / busy_s for at, gap in enumerate(gaps)]
    for left, right in pairwise(keys):
        is_one_lane = moments[left].kind == moments[right].kind
        distance = KEY_DISTANCE_IN_LANE if is_one_lane else KEY_DISTANCE
        lacking = max(0.0, distance - sum(widths[left:right]))
        for at in range(left, right):
            widths[at] += lacking / (right - left)
    ends = [0.0, *accumulate(widths)]
    places = [each / ends[-1] if ends[-1] else 0.5 for each in ends]
    return Scale(moments=moments, places=places, keys=keys, pauses=pauses, turn=turn)


def is_blow(moment: Moment) -> bool:
    """Return True for a fault, a signal to the service, or a failed exit."""
    if moment.kind == "process":
        return moment.failure is not None or moment.text.startswith("SIG")
    return moment.kind == "fault"


def _turn(moments: Sequence[Moment]) -> int | None:
    # A fault rule is often added long before it hits, so the request that fails says more.
    blows = [at for at, each in enumerate(moments) if is_blow(each)]
    crashes = [at for at in blows if moments[at].kind == "process"]
    failures = [at for at, each in enumerate(moments) if each.failure is not None]
    return next(iter(sorted(crashes + failures) or blows), None)


def _keys(
    moments: Sequence[Moment], turn: int, service_of: Callable[[Moment], str | None]
) -> list[int]:
    """Return the indexes of the events to highlight around the first failure, at index `turn`.

    They are the first faults, each service's last work before `turn`, and its first work after it.
    """
    faults = [at for at, each in enumerate(moments) if is_blow(each) or each.failure is not None]
    lanes = [(service_of(each), each.kind) for each in moments]
    told = [at for at, (service, _) in enumerate(lanes) if service is not None]
    before = {lanes[at]: at for at in told if at < turn}
    after = {lanes[at]: at for at in told[::-1] if at > turn}
    keys = {turn, *faults[:FAULTS_MAX]}
    keys |= {
        at
        for (_, kind), at in before.items()
        if kind in ("fetch", "write", "commit", "transaction")
    }
    keys |= {at for (_, kind), at in after.items() if kind in ("fetch", "write")}
    return sorted(keys)


def _pauses(gaps: Sequence[float]) -> list[int]:
    """Return the indexes of the long gaps between events, which the time axis shortens."""
    longest = sorted(range(len(gaps)), key=lambda at: -gaps[at])[: PAUSES_MAX + 1]
    for count in range(len(longest) - 1, 0, -1):
        rest_s = sum(gaps) - sum(gaps[at] for at in longest[:count])
        next_s = gaps[longest[count]]
        long_s = min(PAUSE_FACTOR * next_s, max(2 * next_s, rest_s))
        if gaps[longest[count - 1]] >= max(PAUSE_S_MIN, long_s):
            return sorted(longest[:count])
    return []
