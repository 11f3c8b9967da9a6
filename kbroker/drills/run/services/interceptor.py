"""Intercepts a service's calls to Kafka and to other servers, and can hold or fail them."""

from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.connection import CLIENT_ID
from kbroker.drills.faults.conditions import Ongoing, Place
from kbroker.drills.faults.events import (
    CallArrived,
    Called,
    FaultInjected,
    LinkEffect,
    RequestFailed,
    Restored,
)
from kbroker.drills.faults.fault import Spread
from kbroker.drills.faults.moments import SITE_OF_API, Link, Site, site_of
from kbroker.drills.faults.profile import Trait
from kbroker.harness.control.chaos.cautions import Cautions
from kbroker.harness.control.chaos.repertoire import REPERTOIRES, Kind, Provocation
from kbroker.harness.control.rules import REQUEST, Effect, FaultRule
from kbroker.harness.control.targets import Filter
from kbroker.harness.control.triggers.outage import Outage

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

    from kbroker.drills.events.log import EventLog
    from kbroker.drills.faults.fault import CallFault, Fault, RequestFilter
    from kbroker.drills.faults.moments import Callee
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.links.relay import Relay
    from kbroker.harness.control.chaos.facts import Facts

_WRITES: Final = ("POST", "PUT", "PATCH")
_DROPPED: Final = Effect(disconnect="before")


@dataclass(slots=True, eq=False)
class Call:
    callee: Callee
    request: Facts | None = None  # None on a link
    ids: Collection[int] = ()  # that a call on a link shows
    method: str = ""  # of a call in plain HTTP/1
    is_conditional: bool = False  # it has a field such as If-Match
    fault: Fault | None = None  # that is injected into this call
    is_dropped: bool = False  # in place of that fault
    released: trio.Event = field(default_factory=trio.Event)

    def release(self, fault: Fault | None = None, *, is_dropped: bool = False) -> None:
        """Let a held call go on, with `fault` injected if given. Only the first release counts."""
        if not self.released.is_set():
            self.fault, self.is_dropped = fault, is_dropped
            self.released.set()

    @property
    def effect(self) -> Effect:
        call_fault = self.fault and self.fault.call_fault
        if self.is_dropped:
            return _DROPPED
        return call_fault.effect(self.request) if call_fault and self.request else Effect()

    @property
    def link_effect(self) -> LinkEffect:
        call_fault = self.fault and self.fault.call_fault
        if self.is_dropped:
            return LinkEffect(resets=True)
        return (call_fault and self.link_effect_of(call_fault)) or LinkEffect()

    def link_effect_of(self, call_fault: CallFault) -> LinkEffect | None:
        return call_fault.link_effect(
            is_http=bool(self.method),
            is_write=self.method in _WRITES,
            is_conditional=self.is_conditional,
        )

    @property
    def is_carried_out(self) -> bool:
        """True if the broker handles the request, whatever becomes of its response."""
        effect = self.effect
        return effect.disconnect != "before" and (effect.error is None or effect.after)


@dataclass(slots=True, eq=False)
class Trap:
    """Holds back one call of the service: the `number`th, from 1, for which `wants` is True."""

    wants: Callable[[Call], bool]
    number: int = 1
    call: Call | None = None
    sprung: trio.Event = field(default_factory=trio.Event)

    def catch(self, call: Call) -> bool:
        """Count a call, and return True if it is the one to hold."""
        if self.call is not None or not self.wants(call):
            return False
        self.number -= 1
        if self.number == 0:
            self.call = call
            self.sprung.set()
        return self.call is call

    async def wait(self, limit_s: float) -> None:
        with trio.move_on_after(max(limit_s, 0)):
            await self.sprung.wait()


@dataclass(slots=True)
class _LastingFault:
    """A fault that goes on after the call at which it began."""

    callee: Callee
    fault: Fault
    call_fault: CallFault
    place: tuple[str, int] | None  # of the first call, if the fault is not that of all partitions
    record_id: int | None  # of the first call, if the fault is only that of one record
    outage: Outage = field(default_factory=lambda: Outage(float("inf")))
    others: set[tuple[str, int]] = field(default_factory=set)  # the other partitions that it hit


class Interceptor:
    def __init__(self, log: EventLog) -> None:
        self.log = log
        self.relays: dict[Link, Relay] = {}
        # What the calls have shown so far, for the profile of the baseline run.
        self.http_links: set[Link] = set()
        self.links_with_writes: set[Link] = set()
        self.links_with_conditions: set[Link] = set()  # in such writes
        self.links_with_ids: set[Link] = set()  # on which a call has shown one
        self.traits: set[Trait] = set()
        self.created_topics: set[str] = set()  # that the service has asked to create
        self._cautions = Cautions()
        # What the fault of the present round has set up.
        self._traps: list[Trap] = []
        self._filters: dict[Fault, RequestFilter] = {}
        self._lasting: _LastingFault | None = None
        self._ongoing: dict[Fault, Ongoing] = {}

    @contextmanager
    def trap(self, wants: Callable[[Call], bool], number: int = 1) -> Iterator[Trap]:
        """Hold the `number`th call that `wants` accepts, until it is released or the block ends.

        A call that is still held at the end goes on without a fault.
        """
        trap = Trap(wants, number)
        self._traps.append(trap)
        try:
            yield trap
        finally:
            self._traps.remove(trap)
            if trap.call is not None:
                trap.call.release()

    def is_fit(self, call: Call, scenario: Scenario) -> bool:
        """Return True if the scenario's fault applies to this call, and a client can survive it."""
        call_fault, request = scenario.call_fault, call.request
        if call_fault is not None and call_fault.spread is Spread.RECORD and not call.ids:
            return False
        if request is None:
            return call_fault is None or call.link_effect_of(call_fault) is not None
        if not all(each.held.fits(request) for each in scenario.faults):
            return False
        if call_fault is not None and call_fault.condition is not None:
            return call_fault.condition.can_begin_at(request)
        if scenario.kills or (request.acks == 0 and not scenario.needs_acks):
            return True
        kind = next((e.held.caution for e in scenario.faults if e.held.caution), Kind.HARSH)
        effect = Effect() if call_fault is None else call_fault.effect(request)
        return self._cautions.allows(Provocation(kind, effect), request)

    def begin_fault(self, call: Call, fault: Fault) -> None:
        """Begin an outage: inject `fault` into later calls like `call`, until `end_fault`."""
        call_fault = fault.call_fault
        assert call_fault is not None
        if call_fault.condition is not None and call.request is not None:
            self._ongoing[fault] = Ongoing(call_fault.condition, call.request)
            return
        is_local = call_fault.spread is Spread.PARTITION
        place = next(iter(call.request.places), None) if is_local and call.request else None
        # A call may also show the copy's {{round}}, which is lower than the ids of its records.
        record_id = max(call.ids) if call_fault.spread is Spread.RECORD else None
        self._lasting = _LastingFault(call.callee, fault, call_fault, place, record_id)
        if (
            isinstance(call.callee, Link)
            and (effect := call.link_effect_of(call_fault)) is not None
        ):
            self.relays[call.callee].begin_outage(effect)

    def end_fault(self) -> None:
        for each in self._ongoing.values():
            each.time_out()
        if (lasting := self._lasting) is None:
            return
        lasting.outage.end()
        if isinstance(lasting.callee, Link):
            self.relays[lasting.callee].end_outage()
            self.log.add(Restored(trio.current_time(), lasting.callee))
        # An outage goes on refusing the batches that would overtake one that it has refused.
        if lasting.callee is not Site.WRITE:
            self._lasting = None

    def forget_fault(self) -> None:
        self.end_fault()
        self._lasting = None
        self._ongoing.clear()

    def begin_filter(self, fault: Fault) -> None:
        assert fault.request_filter is not None
        self._filters[fault] = fault.request_filter(self._cautions)

    def end_filters(self) -> None:
        self._filters.clear()

    async def on_link(
        self, link: Link, ids: Collection[int], method: str, is_conditional: bool = False
    ) -> LinkEffect:
        call = Call(link, ids=ids, method=method, is_conditional=is_conditional)
        self.http_links.update([link] if method else [])
        self.links_with_writes.update([link] if method in _WRITES else [])
        self.links_with_conditions.update([link] if method in _WRITES and is_conditional else [])
        self.links_with_ids.update([link] if ids else [])
        try:
            await self._hold_if_wanted(call)
            lasting = self._lasting
            if lasting is not None and lasting.callee == link and lasting.record_id in (None, *ids):
                call = replace(call, fault=lasting.fault)
        finally:  # an outage resets the connection of the call at which it begins
            self.log.add(Called(trio.current_time(), link, ids, call.link_effect, call.fault))
        return call.link_effect

    async def on_request(self, request: Facts) -> FaultRule | None:
        """Return the fault rule, if any, that the broker must apply to a request of the service.

        If a `Trap` holds the request, this first waits for its release.
        """
        if request.client_id == CLIENT_ID:
            return None
        if request.api in REPERTOIRES:
            self._cautions.note(request)
        self.traits.update(each for each in Trait if getattr(request, each.value))
        self.created_topics.update(request.topics if request.api == "CreateTopics" else ())
        if (site := site_of(request)) is None:
            return self._rule_of_filters(request) or self._rule_of_conditions(request)
        call = Call(site, request)
        await self._hold_if_wanted(call)
        condition = (
            call.fault.call_fault.condition if call.fault and call.fault.call_fault else None
        )
        if call.fault is not None and (condition or call.effect != Effect()):
            text = "was reset" if call.is_dropped else call.fault.story_clause
            self.log.add(RequestFailed(trio.current_time(), site, text))
        if rule := self._rule_of_filters(request) or self._rule_of_conditions(request):
            return rule
        if self._lasting is not None and self._lasting.callee in (site, SITE_OF_API[request.api]):
            return self._rule_of_lasting(self._lasting, call, request)
        if call.fault is None:
            return None
        place = None if condition is None else condition.place_in(request)
        return self._rule(call.fault, request, call.effect, place)

    async def _hold_if_wanted(self, call: Call) -> None:
        self.log.add(CallArrived(trio.current_time(), call.callee, call.request))
        if any(trap.catch(call) for trap in self._traps):
            await call.released.wait()

    def _rule_of_filters(self, request: Facts) -> FaultRule | None:
        for fault, effect_for in self._filters.items():
            if rule := self._rule(fault, request, effect_for(request, trio.current_time())):
                return rule
        return None

    def _rule_of_conditions(self, request: Facts) -> FaultRule | None:
        for fault, each in self._ongoing.items():
            effect = each.effect_on(request, trio.current_time())
            if rule := self._rule(fault, request, effect, each.place):
                return rule
        return None

    def _rule_of_lasting(
        self, lasting: _LastingFault, call: Call, request: Facts
    ) -> FaultRule | None:
        fault, call_fault, place = lasting.fault, lasting.call_fault, lasting.place
        if call.fault is not None and call_fault.later_effect is not None:
            return self._rule(fault, request, call.effect, place)
        if place is not None and place not in request.places:
            # A partition that does not know the producer would let the next batch overtake.
            is_on = lasting.outage.until_s > 0 and not request.has_first_batch
            other = next(iter(request.places), None)
            if not (call_fault.other_partitions and is_on and other) or other in lasting.others:
                return None
            lasting.others.add(other)
            return self._rule(fault, request, call_fault.other_partitions(request), other)
        if not lasting.outage.refuses(Place(*place or ()).part_of(request), trio.current_time()):
            return None
        return self._rule(
            fault, request, (call_fault.later_effect or call_fault.effect)(request), place
        )

    def _rule(
        self,
        fault: Fault,
        request: Facts,
        effect: Effect,
        place: tuple[str | None, int | None] | None = None,
    ) -> FaultRule | None:
        if effect == Effect():
            return None
        self.log.add(FaultInjected(trio.current_time(), fault))
        topic, partition = place or (None, None)
        return FaultRule(REQUEST, Filter(request.api, topic=topic, partition=partition), effect)
