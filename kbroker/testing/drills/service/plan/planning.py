"""Decides which cells can happen to a service. It does no I/O."""

from __future__ import annotations

from itertools import product
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.control.drills.catalogue import CALM
from kbroker.harness.control.drills.drilling import CLUSTER_NODES_MIN
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.testing.drills.judging import CALM_IS_NEEDED
from kbroker.testing.drills.service.troubles.cells import (
    NEED_A_CLUSTER,
    CallFault,
    CallMoment,
    Cell,
    Incident,
    Link,
    Oddity,
    Phase,
    Site,
    parse_cell,
)
from kbroker.testing.drills.service.troubles.named import NAMED, drill_of

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from kbroker.testing.drills.service.events.habits import Habits
    from kbroker.testing.drills.service.troubles.cells import Callee
    from kbroker.testing.drills.service.troubles.named import ServiceDrill

MOMENTS_MAX: Final = 4  # of one link in one phase

_F: Final = CallFault
_OF_REQUESTS: Final = (_F.RESET, _F.LOST_RESPONSE, _F.TIMED_OUT, _F.REFUSED, _F.DELAYED, _F.DOWN)
_OF_LINKS: Final = (
    *(_F.RESET, _F.LOST_RESPONSE, _F.REFUSED, _F.DELAYED),
    *(_F.DOWN, _F.LONG_DOWN, _F.RECORD_DOWN),
)
_FAULTS: Final[dict[Callee, tuple[CallFault, ...]]] = {
    Site.WRITE: (*_OF_REQUESTS, _F.LONG_DOWN, _F.PARTITION_DOWN, _F.SPLIT, _F.ABORTABLE),
    Site.COMMIT: _OF_REQUESTS,
    Site.END: _OF_REQUESTS,
    Site.FETCH: (_F.LOST_RESPONSE, _F.REFUSED, _F.DELAYED, _F.DOWN, _F.SHORT, _F.DENIED),
    **dict.fromkeys((Site.ENLIST, Site.INIT, Site.JOIN, Site.OFFSETS), (_F.REFUSED,)),
    Site.HEARTBEAT: (_F.REFUSED,),
    Site.BUSY: (_F.FLAKY,),
    **dict.fromkeys((Site.DUE_COMMIT, Site.WORK, Site.IDLE), ()),
}
_OF_PROCESSES: Final = (
    *(Incident.SIGKILL, Incident.SIGTERM, Incident.EVICTION),
    *(Incident.SECOND_INSTANCE, Incident.FREEZE),
)
_REBALANCES: Final = (Incident.EVICTION, Incident.SECOND_INSTANCE, Incident.FREEZE)
_PAIRED: Final = (
    _F.RESET,
    _F.LOST_RESPONSE,
    _F.DELAYED,
    _F.DOWN,
    _F.PARTITION_DOWN,
    _F.RECORD_DOWN,
)
_WHILE_BUSY: Final = (Incident.SIGTERM, Incident.SIGKILL, *_REBALANCES[:2])
_NUMBERS_MAX: Final[dict[Callee, int]] = {Site.WORK: 99, Site.IDLE: 1, Site.BUSY: 1}
_NOT_CALLED: Final[dict[Callee, str]] = {
    Site.FETCH: "nothing was fetched",
    Site.WRITE: "nothing was produced",
    Site.COMMIT: "nothing was committed",
    **dict.fromkeys((Site.END, Site.ENLIST, Site.INIT), "no transaction was made"),
}


class Planned(NamedTuple):
    """A drill with those of its cells that can happen. Without any, `reason` says why."""

    drill: ServiceDrill
    reason: str | None = None


def chosen_drills(
    only: Sequence[str], skip: Sequence[str], links: Collection[str]
) -> list[ServiceDrill]:
    """Return the drills that are known before the calm run. Raises InvalidArgument."""
    if CALM.name in skip:
        raise InvalidArgument(CALM_IS_NEEDED)
    cells = [_cell_named(name, links) for name in dict.fromkeys(only)]
    for name in skip:
        _cell_named(name, links)
    named = [each for each in NAMED.values() if each.name in only or not only]
    found = [*named, *(drill_of(each) for each in cells if each is not None)]
    return [each for each in found if each.name not in skip]


def plan(
    habits: Habits, only: Sequence[str], skip: Sequence[str], *, has_cluster: bool
) -> list[Planned]:
    """Return the chosen drills, and without `only` one for each other cell that can happen."""
    links = {str(callee) for _, callee in habits.calls if isinstance(callee, Link)}
    skipped = {_cell_named(name, links) for name in skip}
    drills = [_fitted(each, habits) for each in chosen_drills(only, skip, links)]
    if not only:
        named = (_fitted(each, habits) for each in NAMED.values())
        taken = {cell for each in named for cell in each.cells} | skipped
        others = (each for each in dict.fromkeys(_cells(habits)) if each not in taken)
        drills += [drill_of(e) for e in others if not why_impossible(e, habits, has_cluster)]
    found = []
    for each in drills:
        reasons = {cell: why_impossible(cell, habits, has_cluster) for cell in each.cells}
        if each.needs_transactions and not habits.has_transactions:
            reasons = dict.fromkeys(reasons, _NOT_CALLED[Site.END])
        cells = tuple(c for c, reason in reasons.items() if reason is None and c not in skipped)
        reason = None if cells else next(iter(reasons.values())) or "its cells are skipped"
        found.append(Planned(each._replace(cells=cells), reason))
    return found


def why_impossible(cell: Cell, habits: Habits, has_cluster: bool) -> str | None:
    """Return why a cell cannot happen to a service, or None."""
    if cell.incident in NEED_A_CLUSTER and not has_cluster:
        return f"it needs a cluster: add --nodes {CLUSTER_NODES_MIN}"
    return (
        _why_no_moment(cell.moment, habits)
        or _why_no_fault(cell, habits)
        or _why_no_incident(cell, habits)
        or _why_no_oddity(cell, habits)
    )


def _why_no_moment(moment: CallMoment, habits: Habits) -> str | None:
    callee, phase = moment.callee, Phase.WORKING if moment.phase is Phase.FIRST else moment.phase
    if moment.is_timed:
        return None
    if callee is Site.HEARTBEAT:
        return None if habits.has_group else "the service has no consumer group"
    if callee is Site.DUE_COMMIT:
        commits = habits.calls.get((phase, Site.COMMIT), 0)
        if commits >= habits.record_count or habits.has_transactions:
            return "the service does not commit by a timer"
        callee = Site.COMMIT
    if habits.calls.get((phase, callee)):
        return None
    if phase is Phase.WORKING and callee in _NOT_CALLED:
        return _NOT_CALLED[callee]
    return "the calm run made no such call"


def _why_no_fault(cell: Cell, habits: Habits) -> str | None:
    callee, fault, is_write = cell.moment.callee, cell.fault, cell.moment.callee is Site.WRITE
    if isinstance(callee, Link) and fault is _F.REFUSED and callee not in habits.http_links:
        return f"the calls to {callee} are not plain HTTP"
    if fault is _F.RECORD_DOWN and callee not in habits.links_with_ids:
        return f"no call to {callee} shows an id of the seed file"
    is_broken_off = cell.incident is Incident.SIGKILL or fault is _F.RESET
    if is_write and habits.acks == {0} and not is_broken_off:
        return "no write waited for its acknowledgement"
    if is_write and fault is _F.REFUSED and not habits.has_refusable_writes:
        return "every write was idempotent, or had acks=0"
    is_in_transaction = (is_write and habits.has_transactions) or (
        cell.moment.callee is Site.COMMIT and habits.has_transactional_offsets
    )
    if fault in (_F.LOST_RESPONSE, _F.RESET) and is_in_transaction:
        # See `Cautions` for librdkafka's hang after it has lost its last connection.
        is_moot = cell.incident is Incident.SIGKILL
        return None if is_moot else "a producer's connection is not closed within a transaction"
    if is_write and fault is _F.TIMED_OUT and -1 not in habits.acks:
        return "no write waited for replicas"
    if fault in (_F.PARTITION_DOWN, _F.SPLIT) and habits.written_partitions < 2:
        return "the service writes to only one partition"
    if fault is _F.ABORTABLE and not habits.has_transactions:
        return "no transaction was made"
    if fault is _F.ABORTABLE and habits.has_transactional_offsets:
        return "its transactions have offsets, so that an eviction aborts them"
    return None


def _why_no_incident(cell: Cell, habits: Habits) -> str | None:
    incident = cell.incident
    if incident in (Incident.EVICTION, Incident.FREEZE) and not habits.has_group:
        return "the service reads its input without a consumer group"
    if incident is Incident.EVICTION and habits.has_streams_group:
        return "members of a streams group are not evicted"
    is_of_member = cell.moment.callee in (Site.HEARTBEAT, Site.DUE_COMMIT) or (
        cell.moment.callee is Site.COMMIT and not habits.has_transactional_offsets
    )
    if incident is Incident.SECOND_INSTANCE and habits.has_consumer_protocol and is_of_member:
        # librdkafka gives up on a heartbeat that waits behind the held call. If its response had
        # the new assignment, the member never learns of that, and the rebalance does not end.
        return "the call would hold up the heartbeats that bring the new assignment"
    has_failed_write = cell.fault and cell.moment.callee is Site.WRITE
    if incident in _REBALANCES and has_failed_write and habits.has_transactions:
        # librdkafka's abort hangs until the transaction times out if a batch waits for its retry.
        return "a rebalance is not combined with a failed write in a transaction"
    is_at_risk = incident is Incident.NODE_CRASH or cell.moment.callee is not Site.COMMIT
    if incident in NEED_A_CLUSTER and is_at_risk and habits.acks - {-1}:
        return "something was written without acks=all, which the next leader may lack"
    return None


def _why_no_oddity(cell: Cell, habits: Habits) -> str | None:
    if habits.is_fed and cell.oddity not in (Oddity.NONE, Oddity.COLD):
        return "the input comes from --feed"
    if cell.oddity is Oddity.EMPTY_OBJECT and not habits.has_json_input:
        return "the input is not made of JSON objects"
    if cell.oddity is Oddity.ABORTED and not habits.reads_committed:
        return "the service also reads aborted records: isolation.level is read_uncommitted"
    return None


def _cell_named(name: str, links: Collection[str]) -> Cell | None:
    """Return the cell with a name, or None for a drill's name. Raises InvalidArgument."""
    if name in NAMED or name == CALM.name:
        return None
    if (cell := parse_cell(name, links)) is None:
        raise unknown("drill", name, NAMED)
    callee, phase = cell.moment.callee, cell.moment.phase
    is_of_request = cell.incident in NEED_A_CLUSTER and (
        callee not in (Site.FETCH, Site.WRITE, Site.COMMIT, Site.END)
    )
    if (
        (cell.fault and cell.fault not in _FAULTS.get(callee, _OF_LINKS))
        or (cell.oddity and cell.moment != CallMoment(Site.IDLE))
        or (cell.incident is Incident.FENCING and callee is not Site.END)
        or (cell.incident is Incident.REJECTION and cell not in _rejections(cell.moment))
        or (cell.incident is Incident.BLACKOUT and cell.fault)
        or (callee is Site.BUSY and (phase or cell.incident not in ("", *_WHILE_BUSY)))
        or (phase in (Phase.START, Phase.STOP) and cell.incident not in ("", Incident.SIGKILL))
        or (cell.moment.is_timed and phase in (Phase.START, Phase.STOP))
        or cell.moment.number > _NUMBERS_MAX.get(callee, cell.moment.number)
        or is_of_request
    ):
        raise InvalidArgument(f"The parts of the cell {name} do not go together.")
    return cell


def _fitted(drill: ServiceDrill, habits: Habits) -> ServiceDrill:
    """Add the calls to links to a named drill, and take out timed moments that it does not need."""
    if drill.name not in NAMED:
        return drill
    moments = [each for each in _moments(habits, Phase.WORKING) if isinstance(each.callee, Link)]
    firsts = {each.callee: each for each in reversed(moments)}.values()
    more = [Cell(each, incident=drill.at_links) for each in firsts if drill.at_links]
    kept = [
        e for e in drill.cells if e.moment.callee is not Site.WORK or habits.needs_timed_moments
    ]
    return drill._replace(cells=(*kept, *more))


def _cells(habits: Habits) -> Iterator[Cell]:
    """Yield the cells for the calls of the calm run, whether or not they can happen."""
    for moment in _moments(habits, Phase.WORKING):
        faults = _FAULTS.get(moment.callee, _OF_LINKS)
        yield from (Cell(moment, each) for each in faults)
        yield from _rejections(moment)
        if moment.callee in (Site.WRITE, Site.COMMIT):
            yield Cell(moment, incident=Incident.BLACKOUT)
        paired = [each for each in faults if each in _PAIRED]
        yield from (Cell(moment, *each) for each in product(paired, _OF_PROCESSES))
        if moment.callee in (Site.WRITE, Site.COMMIT, Site.END) or isinstance(moment.callee, Link):
            yield from (Cell(moment, incident=each) for each in _OF_PROCESSES)
        if isinstance(moment.callee, Link):
            yield Cell(moment, _F.DOWN, Incident.ROLLING_RESTART)
    yield from (Cell(incident=each) for each in (Incident.SIGTERM, Incident.SIGKILL))
    yield from (Cell(oddity=each) for each in (Oddity.EMPTY_OBJECT, Oddity.GAPS))
    busy = product((_F.NONE, _F.FLAKY), (Incident.NONE, *_WHILE_BUSY))
    yield from (Cell(CallMoment(Site.BUSY), *each) for each in busy if any(each))
    if habits.needs_timed_moments:
        yield Cell(CallMoment(Site.WORK, 30), incident=Incident.EVICTION)
    yield Cell(CallMoment(Site.COMMIT, phase=Phase.FIRST), _F.RESET, Incident.SIGKILL)
    for moment in (*_moments(habits, Phase.START), *_moments(habits, Phase.STOP)):
        faults = _FAULTS.get(moment.callee, _OF_LINKS)
        yield from (Cell(moment, each) for each in faults if each in (_F.REFUSED, _F.DOWN))
        if isinstance(moment.callee, Link):
            yield Cell(moment, _F.RESET)
        # Requests that only lead up to the first fetch change nothing that outlasts a kill.
        if moment.callee not in (Site.JOIN, Site.OFFSETS):
            yield Cell(moment, incident=Incident.SIGKILL)


def _rejections(moment: CallMoment) -> list[Cell]:
    """Return the cells in which Kafka rejects the writes of the work, or those of a link's outage.

    A service may write dead letters in an outage although its calm run has written nothing.
    """
    faults = (_F.DOWN, _F.LONG_DOWN) if isinstance(moment.callee, Link) else ()
    faults_here = (_F.NONE,) if moment.callee is Site.WRITE else faults
    return [Cell(moment, each, Incident.REJECTION) for each in faults_here]


def _moments(habits: Habits, phase: Phase) -> Iterator[CallMoment]:
    for (of_phase, callee), count in habits.calls.items():
        is_routine = callee is Site.HEARTBEAT or (phase is Phase.STOP and callee is Site.FETCH)
        if of_phase is phase and not is_routine:
            numbers = link_numbers(count, habits, phase) if isinstance(callee, Link) else [1]
            yield from (CallMoment(callee, each, phase) for each in numbers)


def link_numbers(count: int, habits: Habits, phase: Phase) -> list[int]:
    """Choose among a link's calls those of one piece of work, the last first.

    One write may take several calls, such as BEGIN, INSERT and COMMIT. If each record has calls of
    its own, those of the second are chosen, so that some work is done and some is not.
    """
    if phase is not Phase.WORKING:
        # The calls of a stop are few, and those of a timer would only add to their count.
        return [1] if phase is Phase.STOP else list(dict.fromkeys([count, 1]))
    each = round(count / habits.record_count)
    last, size = (2 * each, each) if each and habits.record_count > 1 else (count, count)
    return list(range(last, last - min(size, MOMENTS_MAX), -1))
