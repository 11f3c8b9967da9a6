"""Sees each call of the service, to Kafka and on its links, and can hold one and make it fail."""

from __future__ import annotations

import time
from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.connection import CLIENT_ID
from kbroker.harness.control.chaos.cautions import Cautions
from kbroker.harness.control.chaos.repertoire import REFUSAL_DELAY_S, Kind, Provocation
from kbroker.harness.control.drills.aim import Outage
from kbroker.harness.control.drills.catalogue import ABORTABLE_VERSION
from kbroker.harness.control.rules import REQUEST, Effect, FaultRule
from kbroker.harness.control.targets import Filter
from kbroker.testing.drills.service.events.trace import Called, Restored, Struck
from kbroker.testing.drills.service.troubles.cells import CallFault, Incident, Link, Site
from kbroker.testing.drills.service.troubles.flakiness import Flakiness

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.testing.drills.service.events.trace import Trace
    from kbroker.testing.drills.service.troubles.cells import Callee, Cell

    from .relay import Relay

_MOVED: Final = "NOT_LEADER_OR_FOLLOWER"
# It stands for any error that reaches the application, such as the end of delivery.timeout.ms.
_REJECTED: Final = Effect("TOPIC_AUTHORIZATION_FAILED")
_SITES: Final = {
    "Fetch": Site.FETCH,
    "Produce": Site.WRITE,
    **dict.fromkeys(("OffsetCommit", "TxnOffsetCommit"), Site.COMMIT),
    "EndTxn": Site.END,
    **dict.fromkeys(("AddPartitionsToTxn", "AddOffsetsToTxn"), Site.ENLIST),
    "InitProducerId": Site.INIT,
    "JoinGroup": Site.JOIN,
    "OffsetFetch": Site.OFFSETS,
    **dict.fromkeys(
        ("Heartbeat", "ConsumerGroupHeartbeat", "StreamsGroupHeartbeat"), Site.HEARTBEAT
    ),
}
_KINDS: Final[dict[object, Kind]] = {
    **dict.fromkeys((CallFault.RESET, CallFault.LOST_RESPONSE), Kind.UNACKNOWLEDGED),
    CallFault.REFUSED: Kind.REFUSED,
    Incident.MOVE: Kind.MOVED,
    Incident.NODE_CRASH: Kind.CRASHED,
}


@dataclass(slots=True, eq=False)
class Call:
    callee: Callee
    request: Facts | None = None  # None on a link
    ids: Collection[int] = ()  # that a call on a link shows
    is_http: bool = False
    fault: CallFault = CallFault.NONE
    released: trio.Event = field(default_factory=trio.Event)

    def release(self, fault: CallFault = CallFault.NONE) -> None:
        """Let a held call go on with this fault. Only the first release counts."""
        if not self.released.is_set():
            self.fault = fault
            self.released.set()


@dataclass(slots=True, eq=False)
class Trap:
    """Holds the call with `number` among those that it `wants`."""

    wants: Callable[[Call], bool]
    number: int = 1
    call: Call | None = None
    sprung: trio.Event = field(default_factory=trio.Event)


@dataclass(slots=True)
class _Spell:
    """A fault that goes on after the call at which it began."""

    callee: Callee
    fault: CallFault
    place: tuple[str, int] | None  # of the first call, if the fault is not that of all partitions
    outage: Outage
    record_id: int | None = None  # of the first call, if the fault is only that of one record
    others: set[tuple[str, int]] = field(default_factory=set)  # that SPLIT has hit


class Switchboard:
    def __init__(self, trace: Trace) -> None:
        self.trace = trace
        self.counts: Counter[Callee] = Counter()  # a user of them clears them
        self.relays: dict[Link, Relay] = {}
        self.http_links: set[Link] = set()
        self.links_with_ids: set[Link] = set()  # on which a call has shown one
        self._is_rejecting = False
        self._flakiness: Flakiness | None = None
        self._cautions = Cautions()
        self._traps: list[Trap] = []
        self._spell: _Spell | None = None

    @contextmanager
    def trap(self, wants: Callable[[Call], bool], number: int = 1) -> Iterator[Trap]:
        """Hold a call during the block. If it is still held afterwards, it goes on unharmed."""
        trap = Trap(wants, number)
        self._traps.append(trap)
        try:
            yield trap
        finally:
            self._traps.remove(trap)
            if trap.call is not None:
                trap.call.release()

    def is_fit(self, call: Call, cell: Cell) -> bool:
        """Return False for a request that even a correct client would not survive in this cell."""
        if cell.fault is CallFault.RECORD_DOWN:
            return bool(call.ids)
        if call.request is None:
            return call.is_http or cell.fault is not CallFault.REFUSED
        if cell.incident is Incident.SIGKILL:
            return True
        if call.request.acks == 0 and cell.fault is CallFault.RESET:
            return True  # the loss is the fault of that setting
        kind = _KINDS.get(cell.fault) or _KINDS.get(cell.incident, Kind.HARSH)
        effect = effect_of(cell.fault, call.request)
        return self._cautions.allows(Provocation(kind, effect), call.request)

    def begin_spell(self, call: Call, fault: CallFault) -> None:
        """Make the calls like this one fail too, until `end_spell`."""
        is_local = fault in (CallFault.PARTITION_DOWN, CallFault.SPLIT)
        place = call.request.places[0] if is_local and call.request else None
        # The id of a round is below those of its records.
        record_id = max(call.ids) if fault is CallFault.RECORD_DOWN else None
        self._spell = _Spell(call.callee, fault, place, Outage(float("inf")), record_id)
        if isinstance(call.callee, Link) and _on_link(call, fault) is CallFault.DOWN:
            self.relays[call.callee].set_down(True)

    def end_spell(self) -> None:
        spell = self._spell
        if spell is None:
            return
        spell.outage.until_s = float("-inf")
        if isinstance(spell.callee, Link):
            self.relays[spell.callee].set_down(False)
            self.trace.add(Restored(time.monotonic(), spell.callee))
        # An outage goes on refusing the batches that would overtake one that it has refused.
        if spell.callee is not Site.WRITE:
            self._spell = None

    def forget_spell(self) -> None:
        self.end_spell()
        self._spell = None

    @contextmanager
    def rejecting(self) -> Iterator[None]:
        """Give all writes an error that no client retries, during the block."""
        self._is_rejecting = True
        try:
            yield
        finally:
            self._is_rejecting = False

    def begin_flakiness(self) -> None:
        self._flakiness = Flakiness(self._cautions)

    def end_flakiness(self) -> None:
        self._flakiness = None

    async def on_link(self, link: Link, ids: Collection[int], is_http: bool) -> CallFault:
        call = Call(link, ids=ids, is_http=is_http)
        self.http_links.update([link] if is_http else [])
        self.links_with_ids.update([link] if ids else [])
        try:
            await self._hold_if_wanted(call)
            spell = self._spell
            if spell is not None and spell.callee == link and spell.record_id in (None, *ids):
                call.fault = spell.fault
        finally:  # an outage resets the connection of the call at which it begins
            call.fault = _on_link(call, call.fault)
            self.trace.add(Called(time.monotonic(), link, ids, call.fault))
        return call.fault

    async def on_request(self, request: Facts) -> FaultRule | None:
        """Return the rule that the broker must apply to a request, once it may go on."""
        if request.client_id == CLIENT_ID:
            return None
        self._cautions.note(request)
        site = _SITES.get(request.api)
        is_abort = site is Site.END and not request.commits_transaction
        is_plain_init = site is Site.INIT and not request.transactional_id
        if site is None or is_abort or is_plain_init:
            return self._rule_of_flakiness(request)
        call = Call(site, request)
        await self._hold_if_wanted(call)
        if call.fault not in (CallFault.NONE, CallFault.DELAYED):
            self.trace.add(Struck(time.monotonic(), site, call.fault))
        if self._is_rejecting and site is Site.WRITE and request.acks != 0:
            return FaultRule(REQUEST, Filter(request.api), _REJECTED)
        spell = self._spell
        if spell is not None and spell.callee is site:
            return self._rule_of_spell(spell, call, request)
        return _rule(request, call.fault) or self._rule_of_flakiness(request)

    def _rule_of_flakiness(self, request: Facts) -> FaultRule | None:
        if self._flakiness is None:
            return None
        effect = self._flakiness.effect_for(request, time.monotonic())
        return None if effect == Effect() else FaultRule(REQUEST, Filter(request.api), effect)

    async def _hold_if_wanted(self, call: Call) -> None:
        self.counts[call.callee] += 1
        for trap in self._traps:
            if trap.call is None and trap.wants(call):
                trap.number -= 1
                if trap.number == 0:
                    trap.call = call
                    trap.sprung.set()
                    await call.released.wait()
                    return

    def _rule_of_spell(self, spell: _Spell, call: Call, request: Facts) -> FaultRule | None:
        if call.fault in (CallFault.SPLIT, CallFault.LONG_DOWN):
            return _rule(request, call.fault, spell.place)
        if spell.fault is CallFault.SPLIT and spell.place not in request.places:
            # A partition that does not know the producer would let the next batch overtake.
            is_on = spell.outage.until_s > 0 and not request.has_first_batch
            if not (is_on and request.places) or request.places[0] in spell.others:
                return None
            spell.others.add(request.places[0])
            return _rule(request, CallFault.REFUSED, request.places[0])
        if spell.place is not None and spell.place not in request.places:
            return None
        is_hit = spell.outage.refuses(request, time.monotonic())
        begins_otherwise = spell.fault in (CallFault.SPLIT, CallFault.LONG_DOWN)
        fault = CallFault.DOWN if begins_otherwise else spell.fault
        return _rule(request, fault, spell.place) if is_hit else None


def _on_link(call: Call, fault: CallFault) -> CallFault:
    """Return what a relay does to a call in an outage. Any other fault stays as it is."""
    if fault not in (CallFault.LONG_DOWN, CallFault.RECORD_DOWN):
        return fault
    if call.is_http:
        return CallFault.REFUSED
    return CallFault.DOWN if fault is CallFault.LONG_DOWN else CallFault.RESET


def effect_of(fault: CallFault, request: Facts) -> Effect:
    """Return what Apache Kafka can do to this request. chaos/repertoire.py has the sources."""
    is_write, is_of_log = request.api == "Produce", request.api in ("Produce", "Fetch")
    match fault:
        case CallFault.RESET:
            return Effect(disconnect="before")
        case CallFault.LOST_RESPONSE:
            return Effect(disconnect="after")
        case CallFault.TIMED_OUT:
            error = "REQUEST_TIMED_OUT" if is_write else "COORDINATOR_NOT_AVAILABLE"
            return Effect(error, after=True)
        case CallFault.SPLIT:
            return Effect(_MOVED, after=True)
        case CallFault.LONG_DOWN if request.acks == -1:  # the write that is under way as it begins
            return Effect("NOT_ENOUGH_REPLICAS_AFTER_APPEND", after=True)
        case CallFault.LONG_DOWN:
            return Effect(_MOVED)
        case CallFault.REFUSED if is_of_log:
            return Effect(_MOVED, REFUSAL_DELAY_S if is_write else None)
        case CallFault.REFUSED if request.api != "OffsetFetch":
            return Effect("NOT_COORDINATOR")
        case CallFault.DOWN | CallFault.PARTITION_DOWN if is_of_log:
            return Effect("NOT_ENOUGH_REPLICAS" if request.acks == -1 else _MOVED)
        case CallFault.REFUSED | CallFault.DOWN:
            return Effect("COORDINATOR_LOAD_IN_PROGRESS")
        case CallFault.SHORT:
            return Effect(max_bytes=1)
        case CallFault.DENIED:
            return Effect("TOPIC_AUTHORIZATION_FAILED")
        case CallFault.ABORTABLE:
            is_modern = request.version >= ABORTABLE_VERSION
            return Effect("TRANSACTION_ABORTABLE" if is_modern else "INVALID_TXN_STATE")
    return Effect()


def _rule(
    request: Facts, fault: CallFault, place: tuple[str, int] | None = None
) -> FaultRule | None:
    if (effect := effect_of(fault, request)) == Effect():
        return None
    topic, partition = place or (None, None)
    return FaultRule(REQUEST, Filter(request.api, topic=topic, partition=partition), effect)
