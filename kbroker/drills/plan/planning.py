"""Decides which cells can happen to a service. It does no I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.catalogue import CALM, NAMED, drill_of
from kbroker.drills.judging import CALM_IS_NEEDED
from kbroker.drills.troubles.cells import Cell, why_illegal
from kbroker.drills.troubles.definitions import TROUBLES
from kbroker.drills.troubles.moments import LOOKUPS, OF_ADMINS, CallMoment, Link, Phase, Site
from kbroker.drills.troubles.names import parse_cell, why_misspelled
from kbroker.drills.troubles.trouble import Nodes, Pairing, Spread, Target
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from kbroker.drills.catalogue import NamedDrill
    from kbroker.drills.troubles.moments import Callee
    from kbroker.drills.troubles.profile import Profile

MOMENTS_MAX: Final = 4  # of one link in one phase
WORK_PERCENT: Final = 30  # of the timed moment that is planned besides those of named drills

_NOT_CALLED: Final[dict[Callee, str]] = {
    Site.FETCH: "nothing was fetched",
    Site.WRITE: "nothing was produced",
    Site.COMMIT: "nothing was committed",
    **dict.fromkeys((Site.END, Site.ENLIST, Site.INIT), "no transaction was made"),
}


class Planned(NamedTuple):
    """A drill with those of its cells that can happen. Without any, `reason` says why."""

    drill: NamedDrill
    reason: str | None = None


def chosen_drills(
    only: Sequence[str], skip: Sequence[str], links: Collection[str]
) -> list[NamedDrill]:
    """Return the drills that are known before the calm run. Raises InvalidArgument."""
    if CALM.name in skip:
        raise InvalidArgument(CALM_IS_NEEDED)
    # A cell has several spellings, such as lasts=2m and lasts=120s.
    cells = dict.fromkeys(cell_named(name, links) for name in only)
    skipped = {str(cell_named(name, links) or name) for name in skip}
    named = [each for each in NAMED.values() if each.name in only or not only]
    found = [*named, *(drill_of(each) for each in cells if each is not None)]
    return [each for each in found if each.name not in skipped]


def plan(
    profile: Profile,
    only: Sequence[str],
    skip: Sequence[str],
    *,
    has_cluster: bool,
    more: Sequence[Cell] = (),
) -> list[Planned]:
    """Return the chosen drills, and without `only` one for each other cell that can happen.

    The cells of `more` are among the others, even if no definition plans them.
    """
    links = {str(callee) for _, callee in profile.calls if isinstance(callee, Link)}
    skipped = {cell_named(name, links) for name in skip}
    drills = [_fitted(each, profile) for each in chosen_drills(only, skip, links)]
    if not only:
        named = (_fitted(each, profile) for each in NAMED.values())
        taken = {cell for each in named for cell in each.cells} | skipped
        unwanted = skipped | {cell for name in skip if name in NAMED for cell in NAMED[name].cells}
        # Skipping an input or a load skips it beside a restart and within a backlog too.
        wanted = (e for e in _cells(profile) if not e.unusual_input or unwanted.isdisjoint(e.parts))
        others = (each for each in dict.fromkeys([*wanted, *more]) if each not in taken)
        drills += [drill_of(e) for e in others if not why_impossible(e, profile, has_cluster)]
    found = []
    for each in drills:
        reasons = {cell: why_impossible(cell, profile, has_cluster) for cell in each.cells}
        if each.needs_transactions and not profile.has_transactions:
            reasons = dict.fromkeys(reasons, _NOT_CALLED[Site.END])
        cells = tuple(c for c, reason in reasons.items() if reason is None and c not in skipped)
        reason = None if cells else next(iter(reasons.values())) or "its cells are skipped"
        found.append(Planned(each._replace(cells=cells), reason))
    return found


def why_impossible(cell: Cell, profile: Profile, has_cluster: bool) -> str | None:
    """Return why a cell cannot happen to a service, or None."""
    if not has_cluster and any(each.nodes is Nodes.CLUSTER_NEEDED for each in cell.troubles):
        return f"it needs a cluster: add --nodes {CLUSTER_NODES_MIN}"
    needs = (need for each in cell.troubles for need in each.needs)
    return (
        _why_no_moment(cell.moment, profile)
        or _why_no_fit_call(cell, profile)
        or next((each.missing for each in needs if not each.is_met(cell, profile)), None)
    )


def _why_no_moment(moment: CallMoment, profile: Profile) -> str | None:
    callee, phase = moment.callee, Phase.WORKING if moment.phase is Phase.FIRST else moment.phase
    if moment.is_timed:
        return None
    if moment.is_in_rejoin and (not profile.has_group or profile.has_streams_group):
        return "the service has no consumer group from which it can be evicted"
    if moment.is_in_rejoin or moment.is_in_fresh_start:
        phase = Phase.START  # it makes the calls that it made then
    if callee is Site.HEARTBEAT:
        return None if profile.has_group else "the service has no consumer group"
    if callee is Site.DUE_COMMIT:
        commits = profile.calls.get((phase, Site.COMMIT), 0)
        if commits >= profile.record_count or profile.has_transactions or profile.has_share_group:
            return "the service does not commit by a timer"
        callee = Site.COMMIT
    if profile.calls.get((phase, callee)):
        return None
    if phase is Phase.WORKING and callee in _NOT_CALLED:
        return _NOT_CALLED[callee]
    return "the calm run made no such call"


def _why_no_fit_call(cell: Cell, profile: Profile) -> str | None:
    callee, fault = cell.moment.callee, cell.fault
    if callee is Site.WRITE and profile.acks == {0} and cell.needs_acks:
        return "no write waited for its acknowledgement"
    is_to_leader = profile.has_share_group and callee in (Site.FETCH, Site.COMMIT)
    if is_to_leader and fault and fault.condition and "ShareFetch" not in fault.condition.errors:
        return "the fetches and acknowledgements of a share group do not get that error"
    if fault is None or not isinstance(callee, Link):
        return None
    if fault.link_effect(is_http=callee in profile.http_links) is None:
        return f"the calls to {callee} are not plain HTTP"
    if fault.spread is Spread.RECORD and callee not in profile.links_with_ids:
        return f"no call to {callee} shows an id of the seed file"
    return None


def cell_named(name: str, links: Collection[str]) -> Cell | None:
    """Return the cell with a name, or None for a drill's name. Raises InvalidArgument."""
    if name in NAMED or name == CALM.name:
        return None
    if (cell := parse_cell(name, links)) is None:
        reason = why_misspelled(name, links)
        raise InvalidArgument(reason) if reason else unknown("drill", name, NAMED)
    if reason := why_illegal(cell):
        raise InvalidArgument(f"The parts of the cell {name} do not go together: {reason}.")
    return cell


def _fitted(drill: NamedDrill, profile: Profile) -> NamedDrill:
    """Add the calls to links to a named drill, and take out timed moments that it does not need."""
    if drill.name not in NAMED:
        return drill
    more = [Cell(each, drill.at_links) for each in link_moments(profile) if drill.at_links]
    kept = [
        e for e in drill.cells if e.moment.callee is not Site.WORK or profile.needs_timed_moments
    ]
    return drill._replace(cells=(*kept, *more))


def _cells(profile: Profile) -> Iterator[Cell]:
    """Yield the legal cells that definitions plan for the calm run's calls, possible or not."""
    sites = (Site.IDLE, Site.BUSY, Site.HEARTBEAT, Site.DUE_COMMIT)
    moments = [
        *_moments(profile, Phase.WORKING),
        *map(CallMoment, sites),
        *[CallMoment(Site.WORK, WORK_PERCENT)] * profile.needs_timed_moments,
        *map(CallMoment, (Site.JOIN, Site.SYNC, Site.OFFSETS)),
        CallMoment(Site.COMMIT, phase=Phase.FIRST),
        *(CallMoment(each, phase=Phase.FIRST) for each in (Site.LIST_OFFSETS, Site.CREATE)),
        *_moments(profile, Phase.START),
        *_moments(profile, Phase.STOP),
    ]
    troubles = TROUBLES.values()
    others = [each for each in troubles if each.target is Target.CALL or each.prepare]
    paired = [each for each in troubles if each.pairing != Pairing()]
    for moment in moments:
        singles = [(each,) for each in troubles if each.planned(moment)]
        pairs = [(a, b) for a in others for b in paired if b.pairing.planned(moment, a)]
        in_order = (tuple(sorted(each, key=lambda e: e.target.value)) for each in pairs)
        cells = (Cell(moment, each) for each in (*singles, *in_order))
        yield from (each for each in cells if why_illegal(each) is None)
    # Before any input, only those are worth a new start that can happen at no later time.
    early = (each for each in troubles if Phase.WORKING not in each.phases)
    cells = (Cell(CallMoment(Site.IDLE, phase=Phase.FIRST), (each,)) for each in early)
    yield from (each for each in cells if why_illegal(each) is None)


def _moments(profile: Profile, phase: Phase) -> Iterator[CallMoment]:
    for (of_phase, callee), count in profile.calls.items():
        if of_phase is phase and _comes_again(callee, phase, profile):
            numbers = link_numbers(count, profile, phase) if isinstance(callee, Link) else [1]
            yield from (CallMoment(callee, each, phase) for each in numbers)


def _comes_again(callee: Callee, phase: Phase, profile: Profile) -> bool:
    """Return False for a call that the calm run may have made in that phase only by chance."""
    if callee is Site.LIST_OFFSETS:  # a later start has committed offsets, unless it never commits
        return phase is Phase.START and profile.pace.commit_s is None
    if callee in OF_ADMINS:  # a later start may find its topics, and create none
        return phase is Phase.WORKING or (phase is Phase.START and callee is not Site.CREATE)
    if callee is Site.HEARTBEAT:  # with KIP-848 and in a share group, the first one joins
        return phase is Phase.START and profile.is_assigned_by_heartbeats
    if callee in LOOKUPS:
        return phase is (Phase.STOP if callee is Site.LEAVE else Phase.START)
    return (phase, callee) != (Phase.STOP, Site.FETCH)


def link_moments(profile: Profile) -> list[CallMoment]:
    """Return one call of the work to each link, which is the same in every run of a service.

    That is the first call if records share their calls, since the number of batches varies.
    """
    found = []
    for (phase, callee), count in profile.calls.items():
        if phase is Phase.WORKING and isinstance(callee, Link):
            is_batched = not round(count / profile.record_count)
            number = 1 if is_batched else link_numbers(count, profile, phase)[0]
            found.append(CallMoment(callee, number))
    return sorted(found, key=str)


def link_numbers(count: int, profile: Profile, phase: Phase) -> list[int]:
    """Choose among a link's calls those of one piece of work, the last first.

    One write may take several calls, such as BEGIN, INSERT and COMMIT. If each record has calls of
    its own, those of the second are chosen, so that some work is done and some is not.
    """
    if phase is not Phase.WORKING:
        # The calls of a stop are few, and those of a timer would only add to their count.
        return [1] if phase is Phase.STOP else list(dict.fromkeys([count, 1]))
    each = round(count / profile.record_count)
    last, size = (2 * each, each) if each and profile.record_count > 1 else (count, count)
    return list(range(last, last - min(size, MOMENTS_MAX), -1))
