"""Intercepts a broker's requests, records them in the journal, and applies the fault rules.

If no fault rule, chaos mode or drill applies to a request, the only cost is its journal entry, and
no task is needed to wait for its response.
"""

from contextlib import contextmanager, nullcontext
from functools import partial
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final, NoReturn

import trio

from kbroker.broker.apis import apis_of
from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.broker.requests.results import completed
from kbroker.broker.requests.services import CloseConnection
from kbroker.client.connection import LAUNCHER_CLIENT_ID, NODE_CLIENT_ID
from kbroker.common.security.principal import CONTROL
from kbroker.harness.control.acknowledgements import SHARE_APIS
from kbroker.harness.control.calls import HubCalls, ask_hub
from kbroker.harness.control.journal import Journal, new_entry
from kbroker.harness.control.link import LinkClosed
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchRequest
from kbroker.wire.messages.produce import ProduceRequest
from kbroker.wire.messages.share_fetch import ShareFetchRequest

from .interludes import evict_sender, hold, move_away
from .members import Members
from .outcomes import DelayedOutcome, Pause, discard, note_failure
from .readers import Readers
from .refusals import Refusals
from .responses import note_response

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator

    from kbroker.broker.requests.api import Api, Handle
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.broker.server.dispatch import Dispatcher, Intercept
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.harness.control.chaos.scout import Scout
    from kbroker.harness.control.journal import Entry
    from kbroker.harness.control.link import Call
    from kbroker.harness.control.rules import FaultRule
    from kbroker.harness.control.targets import TopicName
    from kbroker.wire.message import Message

    from .network import ControlledNetwork

GONE_POLL_S: Final = 0.5
_INTERNAL_CLIENTS: Final = (NODE_CLIENT_ID, LAUNCHER_CLIENT_ID)


class _ClosedByRule(CloseConnection):
    is_event = False  # the journal has it, with the request


class Tap:
    """Intercepts one broker's requests. It lasts across restarts of the broker."""

    def __init__(self, network: ControlledNetwork, call_hub: Call) -> None:
        self.journal = Journal()
        self.members = Members(network)
        self.readers = Readers(network)
        self.rules: dict[int, FaultRule] = {}
        self.is_refusing = False
        self.pause = Pause()
        self.scout: Scout | None = None  # set if there is chaos
        # Wraps the interception of each API, for the checker.
        self.around: Callable[[Api, Intercept], Intercept] | None = None
        self._network = network
        self._call_hub = call_hub

    def install(self, dispatcher: Dispatcher, services: Services) -> None:
        """Intercept all APIs of a broker that is about to start."""
        image = services.image

        def topic_name(topic_id: bytes) -> str | None:
            topic = image.topics_by_id.get(topic_id)
            return None if topic is None else topic.name

        self.members = Members(self._network)
        self.readers = Readers(self._network)
        for api in apis_of(services.config.release):
            hook = self._hook(api, topic_name)
            dispatcher.intercept(api.key, self.around(api, hook) if self.around else hook)

    def _hook(self, api: Api, topic_name: TopicName) -> Intercept:
        """Return the hook for one API. A closure costs each request less than a `partial` does."""
        name = api.name

        def intercept(request: Message, ctx: RequestContext, handle: Handle) -> Result:
            if ctx.connection.principal is CONTROL:
                return handle(request, ctx)
            is_internal = ctx.client_id in _INTERNAL_CLIENTS
            rules = self._rules_for(name, ctx) if self.rules else []
            if is_internal and not rules and not self.pause.is_on:
                return handle(request, ctx)
            entry = new_entry(name, request, ctx, topic_name)
            if not is_internal:
                self.journal.add(entry)
                if type(request) is FetchRequest:
                    self.readers.heard(request, ctx, topic_name)
                elif type(request) is not ProduceRequest:
                    self.members.heard(request, ctx)
            try:
                if self.is_refusing and not is_internal:
                    self._disconnect(ctx)
                if self.rules or self.scout or self.pause.is_on:
                    handle = self._disturbed(api, topic_name, rules, entry, request, ctx, handle)
                result = handle(request, ctx)
            except BaseException as error:
                note_failure(entry, error)
                raise
            if type(result) is CoroutineType:
                return self._wait_and_note(result, entry, topic_name)
            if isinstance(result, DelayedOperation):
                is_connected = partial(self._network.is_connected, ctx.connection)
                return DelayedOutcome(result, entry, self.pause, topic_name, is_connected)
            note_response(entry, result, topic_name)
            return result

        return intercept

    def _rules_for(self, api: str, ctx: RequestContext) -> list[tuple[int, FaultRule]]:
        """Return the rules that match a request's API, node and client."""
        is_from_client = ctx.client_id not in _INTERNAL_CLIENTS
        return [
            (rule_id, rule)
            for rule_id, rule in self.rules.items()
            if (is_from_client or (ctx.client_id == NODE_CLIENT_ID and rule.internal))
            and rule.filter.accepts(api, ctx.services.node_id, ctx.client_id)
        ]

    def _disturbed(
        self,
        api: Api,
        topic_name: TopicName,
        rules: list[tuple[int, FaultRule]],
        entry: Entry,
        request: Message,
        ctx: RequestContext,
        handle: Handle,
    ) -> Handle:
        """Return `handle`, wrapped to inject faults into this request if any may apply.

        The wrapper waits while the broker is paused, and applies the matching fault rules and any
        fault that chaos mode or a drill chooses. It also ends rules that last until a request of
        this API.
        """
        is_from_client = ctx.client_id not in _INTERNAL_CLIENTS
        scout = self.scout
        if scout is not None and not (is_from_client and scout.watches(api.name)):
            scout = None
        if rules or scout or self.pause.is_on:
            refusals = Refusals(request, ctx, topic_name)
            rules = [each for each in rules if each[1].filter.among(refusals.served)]
            if rules or scout or self.pause.is_on:
                entry.convert()  # before a fault changes the request
                _copy_records(request)
                handle = partial(self._with_faults, api, rules, scout, refusals, entry, handle)
        if self.rules and is_from_client and (ended := self._ended_by(api, ctx)):
            handle = partial(self._after_ending, ended, handle)
        return handle

    def _ended_by(self, api: Api, ctx: RequestContext) -> list[int]:
        return [
            rule_id
            for rule_id, rule in self.rules.items()
            if rule.until == api.name and rule.filter.client_id in (None, ctx.client_id)
        ]

    async def _after_ending(
        self, rule_ids: list[int], proceed: Handle, request: Message, ctx: RequestContext
    ) -> Message | None:
        """Serve a Metadata or FindCoordinator, after ending the fault rules that last until one.

        A rule that has not fired yet stays active.
        """
        for each in rule_ids:
            await self._take(each, is_lookup=True)
        response: Message | None = await completed(proceed(request, ctx))
        return response

    async def _wait_and_note(
        self, result: Awaitable[Any], entry: Entry, topic_name: TopicName
    ) -> Message | None:
        try:
            response: Message | None = await result
            await self.pause.wait()
        except BaseException as error:
            note_failure(entry, error)
            raise
        note_response(entry, response, topic_name)
        return response

    async def _with_faults(
        self,
        api: Api,
        rules: list[tuple[int, FaultRule]],
        scout: Scout | None,
        refusals: Refusals,
        entry: Entry,
        proceed: Handle,
        request: Message,
        ctx: RequestContext,
    ) -> Message | None:
        """Serve a request under the fault rules in order, then any fault from chaos or a drill.

        A partition or group that one rule fails with an error is not matched against later rules.
        """

        async def apply(rule_id: int, rule: FaultRule, hit: int = 1) -> None:
            entry.faults += (rule_id,)
            await self._precede(rule_id, hit, rule, refusals, request, ctx)
            await self._fail(api, rule, refusals, entry, proceed, ctx)

        await self.pause.wait()
        for rule_id, rule in rules:
            if rule.filter.among(refusals.served) and (hit := await self._take(rule_id)):
                await apply(rule_id, rule, hit)
        if scout is None or not refusals.served:
            return await refusals.respond(api, proceed)
        # Killing the sender of a held acknowledgement stands for a crash just after it.
        with _losing_later(ctx.connection) if api.name in SHARE_APIS else nullcontext():
            provoked = await scout.ask(api.name, request, refusals.served, ctx)
            if provoked is not None:
                await apply(*provoked)
            return await refusals.respond(api, proceed)

    async def _take(self, rule_id: int, *, is_lookup: bool = False) -> int:
        """Ask the test hub, which counts for all nodes, if a fault rule fires on this request.

        Returns how often the rule has fired, including this time, or 0 if it does not fire.
        """
        try:
            hit, is_active = await ask_hub(
                self._call_hub, HubCalls.take, rule=rule_id, is_lookup=is_lookup
            )
        except LinkClosed:  # the rules end with their hub
            hit, is_active = 0, False
        if not is_active:
            self.rules.pop(rule_id, None)
        return hit

    async def _precede(
        self,
        rule_id: int,
        hit: int,
        rule: FaultRule,
        refusals: Refusals,
        request: Message,
        ctx: RequestContext,
    ) -> None:
        """Apply the effects of a fault rule, such as a delay, that precede serving the request."""
        effect = rule.effect
        if effect.delay:
            self.members.disturb(ctx.connection)
            await trio.sleep(effect.delay)
        if effect.hold:
            self.members.disturb(ctx.connection)
            await hold(self._call_hub, rule_id, hit, ctx)
        if effect.evict:
            await evict_sender(self._call_hub, request, ctx)
        if effect.move:
            assert rule.filter.api is not None
            first, *_ = rule.filter.among(refusals.served)
            await move_away(self._call_hub, rule.filter.api, first, ctx)
        if effect.redirect:
            refusals.redirect(rule.filter.among(refusals.served))
        if effect.damage:
            refusals.damaged.update(rule.filter.among(refusals.served))
        if effect.max_bytes is not None and isinstance(request, FetchRequest | ShareFetchRequest):
            request.max_bytes = min(request.max_bytes, effect.max_bytes)

    async def _fail(
        self,
        api: Api,
        rule: FaultRule,
        refusals: Refusals,
        entry: Entry,
        proceed: Handle,
        ctx: RequestContext,
    ) -> None:
        """Inject the rule's error for the matching partitions or groups, if it has an error.

        Raises CloseConnection if the rule drops the connection or withholds the response.
        """
        wanted, effect = rule.filter, rule.effect
        if effect.error is not None:
            targets = wanted.among(refusals.served)
            if effect.after:
                await discard(refusals.carry_out(targets, proceed), entry, refusals.topic_name)
            is_by_topic = wanted.topic is not None or wanted.partition is not None
            refusals.add(targets, ErrorCode[effect.error], is_by_topic=is_by_topic)
            if ErrorCode[effect.error].retriable:  # then a live member may connect anew
                self.members.disturb(ctx.connection)
        if effect.no_response:
            entry.outcome = "no_response"
            await self._wait_gone(ctx)
        if effect.disconnect == "after":
            await discard(refusals.respond(api, proceed), entry, refusals.topic_name)
        if effect.no_response or effect.disconnect:
            self._disconnect(ctx)

    async def _wait_gone(self, ctx: RequestContext) -> None:
        self.members.disturb(ctx.connection)
        # Nothing is read from a connection while a request waits, so nothing reports its end.
        while self._network.is_connected(ctx.connection) and not ctx.services.stopping.is_set():
            with trio.move_on_after(GONE_POLL_S):
                await ctx.services.stopping.wait()

    def _disconnect(self, ctx: RequestContext) -> NoReturn:
        self.members.disturb(ctx.connection)
        raise _ClosedByRule("a fault rule says so")


@contextmanager
def _losing_later(connection: ConnectionInfo) -> Iterator[None]:
    """Keep a connection's share sessions until the block ends, even if the connection closes."""
    actions, connection.on_close = connection.on_close or {}, None
    try:
        yield
    finally:
        for name, action in actions.items():
            connection.when_lost(name, action)


def _copy_records(request: Message) -> None:
    """Copy a Produce's records out of the connection's buffer, which is reused during a wait."""
    if isinstance(request, ProduceRequest):
        for topic in request.topic_data:
            for each in topic.partition_data:
                if isinstance(each.records, memoryview):
                    each.records = memoryview(bytearray(each.records))
