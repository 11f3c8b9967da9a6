"""Defines `Scenario`: a set of faults, and the point at which they are injected.

Its name joins these, as in `db.2+reset+sigkill`: reset the second call to `db`, and kill the
service. A fault may have parameters, as in `db.2+down:lasts=48s+sigkill`. With several services,
the name begins with the targeted one, as in `payments:commit+sigkill`.
"""

import re
from dataclasses import dataclass, replace
from itertools import pairwise, permutations
from typing import TYPE_CHECKING, Final

from .fault import OUTAGE_S, Does, Exemption, Load, Nodes, Start, Target
from .moments import IDLE, CallMoment, Phase, Site

if TYPE_CHECKING:
    from .fault import CallFault, Fault
    from .moments import Callee
    from .sizes import Size

_NUMBERS_MAX: Final[dict[Callee, int]] = {Site.WORK: 99, Site.IDLE: 1, Site.BUSY: 1}
_OPEN_S_MAX: Final = 55.0  # a transaction of the input times out after a minute


@dataclass(frozen=True, slots=True)
class Scenario:
    """Faults to inject together, and when to inject them. `Scenario()` has no fault."""

    moment: CallMoment = IDLE
    faults: tuple[Fault, ...] = ()
    service: str = ""  # empty if there is only one, or the faults hit all

    def __str__(self) -> str:
        name = "+".join(map(str, (self.moment, *self.faults)))
        return f"{self.service}:{name}" if self.service else name

    def of(self, target: Target) -> Fault | None:
        return next((each for each in self.faults if each.target is target), None)

    def size(self, which: Size) -> float:
        """Return the value of a fault parameter. If several faults have it, the last one wins."""
        having = (each for each in reversed(self.faults) if which in each.sizes)
        return next((each.size(which) for each in having), which.default)

    @property
    def plain(self) -> Scenario:
        """The same scenario with all fault parameters at their defaults."""
        return replace(self, faults=tuple(each.plain for each in self.faults))

    @property
    def hits_all(self) -> bool:
        """True if the faults hit all services of a system, so the scenario names no service."""
        is_between_calls = self.moment.callee in (Site.IDLE, Site.BUSY)
        return is_between_calls and not any(each.hits_one_service for each in self.faults)

    @property
    def general(self) -> Scenario:
        """The same scenario, not restricted to one service, group, producer or topic."""
        is_restricted = self.service or self.moment.aim
        return Scenario(self.aimed("").moment, self.faults) if is_restricted else self

    def aimed(self, aim: str) -> Scenario:
        return replace(self, moment=replace(self.moment, aim=aim))

    def in_service(self, service: str) -> Scenario:
        """Return the scenario directed at one service of a system, unless it hits all services."""
        return replace(self, service="" if self.hits_all else service)

    def stands_for(self, other: Scenario) -> bool:
        """Return True if `other` is this scenario, at most narrowed to one target.

        A target is a service, group, producer or topic.
        """
        is_open = self.service in ("", other.service) and self.moment.aim in ("", other.moment.aim)
        return is_open and self.general == other.general

    @property
    def is_drawn(self) -> bool:
        """True if a fault has non-default parameters, or is combined with an input load."""
        return self != self.plain or bool(self.faults[1:] and self.of(Target.LOAD))

    def includes(self, other: Scenario) -> bool:
        """Return True if this scenario injects every fault of `other` at the same point.

        Each non-default parameter of `other` must be at least as large in this scenario. If `other`
        names no service, group, producer or topic, it matches any.
        """
        own = {each.plain: each for each in self.faults}
        is_only_load = all(each.target is Target.LOAD for each in other.faults)
        is_there = is_only_load or other.stands_for(replace(self, faults=other.faults))
        return is_there and all(
            each.plain in own and all(own[each.plain].size(s) >= n for s, n in each.chosen.items())
            for each in other.faults
        )

    def resized(self, fault: Fault, which: Size, value: float) -> Scenario:
        """Return a copy in which the parameter `which` of `fault` is set to `value`."""
        changed = (e.sized({which: value}) if e.plain is fault.plain else e for e in self.faults)
        return replace(self, faults=tuple(changed))

    @property
    def faulty(self) -> Fault | None:
        """The fault that makes the targeted request or call fail or hang, or None."""
        return next((each for each in self.faults if each.call_fault), None)

    @property
    def call_fault(self) -> CallFault | None:
        return None if self.faulty is None else self.faulty.call_fault

    @property
    def parts(self) -> list[Scenario]:
        """The two simpler scenarios into which a pair of faults splits, or an empty list.

        A scenario with an input load, such as a backlog, splits into that load and all other
        faults.
        """
        if (load := self.of(Target.LOAD)) and self.faults[1:]:
            return [self._with_only(self.faults[:-1]), Scenario(IDLE, (load,))]
        pair = (self.of(Target.SYSTEM), self.of(Target.CALL) or self.unusual_input)
        if None in pair:
            return []
        return [self._with_only(tuple(e for e in self.faults if e is not out)) for out in pair]

    def _with_only(self, faults: tuple[Fault, ...]) -> Scenario:
        return Scenario(self.moment, faults).in_service(self.service)

    @property
    def broker_settings(self) -> dict[str, str]:
        return {key: text for each in self.faults for key, text in each.broker_settings.items()}

    @property
    def needs_new_broker(self) -> bool:
        has_own = any(each.start is Start.OWN for each in self.faults)
        return has_own or self.moment.phase is Phase.FIRST or bool(self.broker_settings)

    @property
    def is_last(self) -> bool:
        """True if the brokers and the service must be started afresh after this scenario."""
        return any(e.broker_settings or e.start is not Start.SHARED for e in self.faults)

    @property
    def wants_cluster(self) -> bool:
        return any(each.nodes is not Nodes.ANY for each in self.faults)

    @property
    def is_absorbed(self) -> bool:
        """True if one of its faults is meant to be handled by the client library alone."""
        return any(each.is_absorbed for each in self.faults)

    @property
    def has_action(self) -> bool:
        return any(each.action for each in self.faults)

    @property
    def needs_acks(self) -> bool:
        return all(each.held.needs_acks for each in self.faults)

    def does(self, any_of: Does) -> bool:
        return any(each.does & any_of for each in self.faults)

    @property
    def kills(self) -> bool:
        return self.does(Does.KILL)

    @property
    def ends_instance(self) -> bool:
        needs_start = self.moment.is_in_restart or self.moment.is_in_fresh_start
        return needs_start or self.does(Does.RESTART | Does.STOP_GRACEFULLY)

    @property
    def load(self) -> Load:
        return next((each.load for each in self.faults if each.target is Target.LOAD), Load())

    @property
    def backlog_copies(self) -> int:
        return self.load.copies

    @property
    def begins_with_backlog(self) -> bool:
        """True if all input is produced as one backlog, instead of the usual small portions."""
        needs_portions = any(each.prepare for each in self.faults) or self.does(Does.USE_PORTIONS)
        return bool(self.backlog_copies) and self.moment == IDLE and not needs_portions

    @property
    def unusual_input(self) -> Fault | None:
        return next((each for each in self.faults if each.prepare), None)

    @property
    def unusual_copies(self) -> int:
        """How many of a backlog's copies of the input file get a fault's unusual records added."""
        fault = self.unusual_input
        return min(self.backlog_copies, fault.backlog_copies_max) if fault else 0

    @property
    def leads(self) -> bool:
        """True if two of the faults together exercise code that neither exercises alone."""
        return any(a in b.pairing.leads_with for a, b in permutations(self.faults, 2))

    @property
    def bad_record(self) -> str | None:
        return next((each.bad_record for each in self.faults if each.bad_record), None)

    @property
    def has_unreadable_record(self) -> bool:
        """True if the input gets a malformed record at which standard frameworks stop.

        It is False for a record that is unusual but valid.
        """
        return any(e.bad_record and Exemption.STOPS in e.exemptions for e in self.faults)

    @property
    def aborts_input(self) -> bool:
        return self.does(Does.ABORT_INPUT)

    @property
    def lasts_s(self) -> float:
        return max((each.lasts_s for each in self.faults), default=0.0)

    @property
    def is_long(self) -> bool:
        return self.lasts_s > 2 * OUTAGE_S

    @property
    def wait_s(self) -> float:
        """The scenario's fixed waiting time: the fault's duration plus the pauses in the input."""
        return self.lasts_s + self.load.wait_s

    def exempts(self, harm: Exemption) -> bool:
        by_callee = {} if self.call_fault is None else self.call_fault.exemptions_at
        is_excused_here = harm in by_callee.get(self.moment.callee, Exemption.NOTHING)
        return is_excused_here or any(harm in each.exemptions for each in self.faults)

    @property
    def sentence(self) -> str:
        moment, faulty = self.moment, self.faulty
        what = "is under way" if faulty is None else faulty.clause
        aim = f" ({moment.party} {moment.aim})" if moment.aim else ""
        clauses = [] if moment.is_timed else [f"{moment.call_text}{aim} {what}"]
        clauses += [each.clause for each in self.faults if each is not faulty]
        text = moment.opening + (", and ".join(clauses) or "nothing goes wrong")
        text += f", {self.unusual_copies} of them with such input" * bool(self.unusual_copies)
        return naming(self.service, f"{text[:1].upper()}{text[1:]}.")


def naming(service: str, sentences: str) -> str:
    """Replace "the service" in a text with a service's name, or else begin with "In NAME,"."""
    if not service:
        return sentences
    named, count = re.subn(r"\b[Tt]he service\b", lambda _: service, sentences)
    return named if count else f"In {service}, {sentences[:1].lower()}{sentences[1:]}"


def why_illegal(scenario: Scenario) -> str | None:
    """Return why a scenario's faults cannot occur together or at its chosen point, or else None.

    This does not depend on any service. It is the only such check, for scenarios that users name,
    that the planner generates, and that the named drills list.
    """
    moment, faults = scenario.moment, scenario.faults
    is_too_late = moment.number > _NUMBERS_MAX.get(moment.callee, moment.number)
    has_no_phases = moment.callee is Site.BUSY and moment.phase
    if is_too_late or has_no_phases or (moment.is_timed and moment.is_in_restart):
        return f"there is no moment {moment}"
    if moment.aim and moment.party is None:
        return f"{replace(moment, aim='')} has no group, producer or topic to aim at"
    if scenario.service and scenario.hits_all:
        return f"{scenario.general} hits all services, and so names none"
    for first, second in pairwise(faults):
        if first.target is second.target:
            return f"a round cannot have both {first} and {second}"
        if first.target.value > second.target.value:
            return f"{second} must come before {first}"
    unloaded = Scenario(moment, tuple(each for each in faults if each.target is not Target.LOAD))
    for each in faults:
        for size, value in each.chosen.items():
            if not size.steps[0] <= value <= size.steps[-1]:
                least, most = size.spelled(size.steps[0]), size.spelled(size.steps[-1])
                return f"{each.name} takes {size.name} from {least} to {most}"
        if not moment.is_among(each.at) or moment.phase not in each.phases:
            return f"{each} does not happen at {moment}"
        if each.is_alone and faults[1:]:
            return f"{each} happens only alone"
        if not each.goes_with(scenario if each.target is Target.LOAD else unloaded):
            others = " and ".join(str(other) for other in unloaded.faults if other is not each)
            return f"at {moment}, {each} does not happen {f'with {others}' if others else 'alone'}"
    paced_s = scenario.load.paced_records * scenario.load.gap_s
    outlasts_timeout = paced_s and paced_s + scenario.lasts_s > _OPEN_S_MAX
    if scenario.does(Does.KEEP_TRANSACTION_OPEN) and outlasts_timeout:
        return f"a transaction of the input would time out during {faults[-1]}"
    return None
