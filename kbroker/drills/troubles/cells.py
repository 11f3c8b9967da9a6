"""A cell is a moment and the troubles of one round. Its name joins them: `db.2+reset+sigkill`.

A trouble may have other sizes than its definition, as in `db.2+down:lasts=48s+sigkill`.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.errors import suggestion

from .definitions import TROUBLES
from .moments import IDLE, CallMoment, Link, Phase, Site, parse_moment
from .trouble import OUTAGE_S, Excuse, Load, Nodes, Start, Target

if TYPE_CHECKING:
    from collections.abc import Collection

    from .moments import Callee
    from .sizes import Size
    from .trouble import CallFault, Trouble

_NUMBERS_MAX: Final[dict[Callee, int]] = {Site.WORK: 99, Site.IDLE: 1, Site.BUSY: 1}


@dataclass(frozen=True, slots=True)
class Cell:
    """The troubles of one round. `Cell()` has none."""

    moment: CallMoment = IDLE
    troubles: tuple[Trouble, ...] = ()

    def __str__(self) -> str:
        return "+".join(map(str, (self.moment, *self.troubles)))

    def of(self, target: Target) -> Trouble | None:
        return next((each for each in self.troubles if each.target is target), None)

    def size(self, which: Size) -> float:
        """Return the value of a size. If troubles share it, the last one counts."""
        having = (each for each in reversed(self.troubles) if which in each.sizes)
        return next((each.size(which) for each in having), which.default)

    @property
    def plain(self) -> Cell:
        """The cell with the default sizes."""
        return Cell(self.moment, tuple(each.plain for each in self.troubles))

    @property
    def is_drawn(self) -> bool:
        """True if only some searches have it: for its sizes, or for a load beside a trouble."""
        return self != self.plain or bool(self.troubles[1:] and self.of(Target.LOAD))

    def includes(self, other: Cell) -> bool:
        """Return True if it has the troubles of another cell at its moment, and none is smaller.

        A size that is the default in the other cell stands for any.
        """
        own = {each.plain: each for each in self.troubles}
        is_only_load = all(each.target is Target.LOAD for each in other.troubles)
        return (is_only_load or self.moment == other.moment) and all(
            each.plain in own and all(own[each.plain].size(s) >= n for s, n in each.chosen.items())
            for each in other.troubles
        )

    def resized(self, trouble: Trouble, which: Size, value: float) -> Cell:
        """Return the cell with another value for a size of one of its troubles."""
        changed = (
            e.sized({which: value}) if e.plain is trouble.plain else e for e in self.troubles
        )
        return Cell(self.moment, tuple(changed))

    @property
    def faulty(self) -> Trouble | None:
        """The trouble that has a fault for the held call."""
        return next((each for each in self.troubles if each.fault), None)

    @property
    def fault(self) -> CallFault | None:
        return None if self.faulty is None else self.faulty.fault

    @property
    def parts(self) -> list[Cell]:
        """The cells that each have one of the troubles of a pair. A load is one of a pair."""
        if (load := self.of(Target.LOAD)) and self.troubles[1:]:
            return [Cell(self.moment, self.troubles[:-1]), Cell(IDLE, (load,))]
        pair = (self.of(Target.SYSTEM), self.of(Target.CALL))
        if None in pair:
            return []
        return [Cell(self.moment, tuple(e for e in self.troubles if e is not out)) for out in pair]

    @property
    def broker_settings(self) -> dict[str, str]:
        return {key: text for each in self.troubles for key, text in each.broker_settings.items()}

    @property
    def needs_new_broker(self) -> bool:
        has_own = any(each.start is Start.OWN for each in self.troubles)
        return has_own or self.moment.phase is Phase.FIRST or bool(self.broker_settings)

    @property
    def is_last(self) -> bool:
        """True if no round can follow it on the same start."""
        return any(e.broker_settings or e.start is not Start.SHARED for e in self.troubles)

    @property
    def wants_cluster(self) -> bool:
        return any(each.nodes is not Nodes.ANY for each in self.troubles)

    @property
    def has_action(self) -> bool:
        return any(each.action for each in self.troubles)

    @property
    def needs_acks(self) -> bool:
        return all(each.needs_acks for each in self.troubles)

    @property
    def kills(self) -> bool:
        return any(each.kills for each in self.troubles)

    @property
    def ends_instance(self) -> bool:
        return (
            self.moment.is_in_restart
            or self.moment.is_in_fresh_start
            or any(each.restarts or each.stops_gracefully for each in self.troubles)
        )

    @property
    def load(self) -> Load:
        return next((each.load for each in self.troubles if each.target is Target.LOAD), Load())

    @property
    def backlog_copies(self) -> int:
        return self.load.copies

    @property
    def begins_with_backlog(self) -> bool:
        """True if a backlog takes the place of the round's portions, and is not added to them."""
        needs_portions = any(each.prepare or each.needs_portions for each in self.troubles)
        return bool(self.backlog_copies) and self.moment == IDLE and not needs_portions

    @property
    def bad_record(self) -> str | None:
        return next((each.bad_record for each in self.troubles if each.bad_record), None)

    @property
    def aborts_input(self) -> bool:
        return any(each.aborts_input for each in self.troubles)

    @property
    def lasts_s(self) -> float:
        return max((each.lasts_s for each in self.troubles), default=0.0)

    @property
    def is_long(self) -> bool:
        return self.lasts_s > 2 * OUTAGE_S

    @property
    def wait_s(self) -> float:
        """The time in which a round only waits, however fast the machine is."""
        return self.lasts_s + self.load.wait_s

    def excuses(self, harm: Excuse) -> bool:
        callee = self.moment.callee
        return any(
            harm in each.excuses | each.excuses_at.get(callee, Excuse.NOTHING)
            for each in self.troubles
        )

    @property
    def only_warns(self) -> bool:
        return self.excuses(Excuse.ALL)

    @property
    def sentence(self) -> str:
        moment, faulty = self.moment, self.faulty
        what = "is under way" if faulty is None else faulty.clause
        clauses = [] if moment.is_timed else [f"{moment.call_text} {what}"]
        clauses += [each.clause for each in self.troubles if each is not faulty]
        text = moment.opening + (", and ".join(clauses) or "nothing goes wrong")
        return f"{text[:1].upper()}{text[1:]}."


def parse_cell(name: str, links: Collection[str]) -> Cell | None:
    """Return the cell with this name, or None if a part is unknown. It need not be legal."""
    first, *words = name.split("+")
    moment, troubles = parse_moment(first, links), tuple(filter(None, map(_parse_trouble, words)))
    return Cell(moment, troubles) if moment and words and len(troubles) == len(words) else None


def _parse_trouble(word: str) -> Trouble | None:
    name, *parts = word.split(":")
    if (trouble := TROUBLES.get(name)) is None:
        return None
    left, values = {each.name: each for each in trouble.sizes}, {}
    for key, _, text in (each.partition("=") for each in parts):
        if (size := left.pop(key, None)) is None or (value := size.parse(text)) is None:
            return None
        values[size] = value
    return trouble.sized(values)


def why_misspelled(name: str, links: Collection[str]) -> str | None:
    """Return a sentence on the first part of a cell's name that is not valid.

    Returns None for a single word that is no trouble, since it may be meant for a named drill.
    """
    first, *words = name.split("+")
    where = f"in {name[:200]!r}"
    if parse_moment(first, links) is None and (trouble := _parse_trouble(first)):
        return f"The trouble {trouble.name} needs a moment, as in {_example(trouble, links)}."
    if words and parse_moment(first, links) is None:
        return f"Unknown moment {first[:200]!r} {where}.{_hint_at_moment(first, links)}"
    for word in words:
        if (trouble := TROUBLES.get(kind := word.partition(":")[0])) is None:
            return f"Unknown trouble {kind[:200]!r} {where}.{suggestion(kind, TROUBLES)}"
        if not _parse_trouble(word):
            usual = "".join(f":{e.name}={e.spelled(e.default)}" for e in trouble.sizes)
            how = f"Write them as in {trouble}{usual}" if usual else f"{trouble} has none"
            return f"The sizes in {word[:200]!r} are not valid. {how}."
    return None


def _example(trouble: Trouble, links: Collection[str]) -> Cell:
    """Return a cell with only this trouble, which is legal unless its sizes are not."""
    callees: list[Callee] = [*Site, Link(next(iter(links), "db"))]
    cells = (Cell(CallMoment(each, phase=min(trouble.phases)), (trouble,)) for each in callees)
    return min(cells, key=lambda each: bool(why_illegal(each.plain)))


def _hint_at_moment(name: str, links: Collection[str]) -> str:
    as_link = parse_moment(name, name.split("."))
    if as_link is not None and as_link.is_on_link and name[-1].isdigit():
        return f" A call to {str(as_link.callee)[:200]} needs a link of that name."
    return suggestion(name, [*Site, *(f"{each}.1" for each in links)])


def why_illegal(cell: Cell) -> str | None:
    """Return why no round can play a cell, whatever the service is, or None.

    This alone decides it: for the names that users give, for the plan, and for the named drills.
    """
    moment, troubles = cell.moment, cell.troubles
    is_too_late = moment.number > _NUMBERS_MAX.get(moment.callee, moment.number)
    has_no_phases = moment.callee is Site.BUSY and moment.phase
    if is_too_late or has_no_phases or (moment.is_timed and moment.is_in_restart):
        return f"there is no moment {moment}"
    for first, second in pairwise(troubles):
        if first.target is second.target:
            return f"a round cannot have both {first} and {second}"
        if first.target.value > second.target.value:
            return f"{second} must come before {first}"
    unloaded = Cell(moment, tuple(each for each in troubles if each.target is not Target.LOAD))
    for each in troubles:
        for size, value in each.chosen.items():
            if not size.steps[0] <= value <= size.steps[-1]:
                least, most = size.spelled(size.steps[0]), size.spelled(size.steps[-1])
                return f"{each.name} takes {size.name} from {least} to {most}"
        if not moment.is_among(each.at) or moment.phase not in each.phases:
            return f"{each} does not happen at {moment}"
        if not each.goes_with(cell if each.target is Target.LOAD else unloaded):
            others = " and ".join(str(other) for other in unloaded.troubles if other is not each)
            return f"at {moment}, {each} does not happen {f'with {others}' if others else 'alone'}"
    return None
