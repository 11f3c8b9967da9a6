"""Carries out one drill beside a hub, and gives an account of it."""

from __future__ import annotations

import json
import logging
import os
from dataclasses import asdict
from typing import TYPE_CHECKING, Any, Final, NotRequired, TypedDict

import trio

from kbroker.client.errors import ClientError
from kbroker.client.transactional_producer import fence_producer
from kbroker.common.clock import monotonic_s
from kbroker.drills.catalogue import CALM, DRILLS
from kbroker.harness.check.events import Evicted, Written
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.chaos.repertoire import REPERTOIRES
from kbroker.harness.control.errors import ControlError, unknown
from kbroker.harness.control.operations import perform
from kbroker.harness.control.reports import trouble_text
from kbroker.harness.control.rules import REQUEST, Effect, FaultRule
from kbroker.harness.control.targets import Filter

from .aim import Aim, is_refusable
from .steps import CLUSTER_NODES_MIN, Do, Fence, Sleep, arguments_of
from .timeline import Noted, Timeline

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.harness.check.checker import CheckOutcome
    from kbroker.harness.check.events import Event
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.messages import Fields
    from kbroker.harness.control.rules import CountedRule

    from .aim import Hit
    from .steps import Drill, Step

SAVE_S: Final = 0.25
TEXTS_MAX: Final = 200  # of the troubles, and of the steps that failed

log = logging.getLogger("kbroker.control")


class DrillAccount(TypedDict):
    """What a drill has come to on one broker or cluster. It has only the types of JSON."""

    pid: int
    is_final: bool  # the checker has judged as if the clients had finished
    nodes: int
    hits: int
    is_reached: bool
    seen: dict[str, int]
    has_refusable_writes: NotRequired[bool]  # the tests may start a broker of an older version
    findings: list[Fields]
    troubles: list[str]
    unchecked: list[str]
    moments: list[Noted]
    moment_count: int


def find_drill(name: str) -> Drill:
    """Return the drill with this name, or the calm run. Raises InvalidArgument."""
    if name != CALM.name and name not in DRILLS:
        raise unknown("drill", name, DRILLS)
    return DRILLS.get(name, CALM)


class Drilling:
    """One drill on one hub. It outlasts resets, after which the trouble begins anew."""

    def __init__(self, hub: Hub, drill: Drill) -> None:
        self.drill = drill
        self.hits = 0
        self.timeline = Timeline()
        self.clearings = 0  # the removals of dead members that are under way; they are no trouble
        self.listeners: list[Callable[[Event], None]] = []  # get each event of the checker
        # The drills of a service decide here about each request, in place of the triggers.
        self.intercept: Callable[[Facts], Awaitable[FaultRule | None]] | None = None
        self._hub = hub
        self._aim = Aim(drill.triggers)
        self._busy = 0  # the hits whose steps are in progress
        self._has_refusable_writes = False
        self._kinds: set[str] = set()
        self._troubles: dict[str, None] = {}  # from before the last reset
        self._mishaps: dict[str, None] = {}
        self._path: str | None = None
        self._saved = (0, 0)

    @property
    def is_busy(self) -> bool:
        """Whether the steps of a hit are in progress."""
        return self._busy > 0

    def feed(self, event: Event) -> None:
        if self.clearings and isinstance(event, Evicted):
            text = "a dead member is removed, as its session would expire"
            self.timeline.add(Noted(event.by.time_s, "group", event.group, text))
        else:
            self.timeline.feed(event)
        if isinstance(event, Written) and not self._has_refusable_writes:
            self._has_refusable_writes = is_refusable(event)
        for listen in self.listeners:
            listen(event)

    async def begin(self) -> None:
        """Begin the trouble, or begin it anew on a broker whose data was replaced."""
        self._aim = Aim(self.drill.triggers)
        await self.carry_out(self.drill.opening)

    async def remember(self) -> None:
        """Keep what the application was put through, which a reset makes the checker forget."""
        self._troubles = self._troubles_with(await self._outcome(is_final=False))

    async def provoke(self, described: tuple[Any, ...], *, is_whole: bool) -> CountedRule | None:
        """Hit a request if it is due. Return the rule that its agent must apply, if any."""
        facts = Facts(*described)
        if not is_whole or len(self._hub.nodes) < CLUSTER_NODES_MIN:
            facts = facts._replace(has_other_nodes=False)
        rule = await (self.intercept or self._by_triggers)(facts)
        if rule is None:
            return None
        counted = self._hub.rules.add(rule, count=1)
        counted.hit_now()
        return counted

    async def _by_triggers(self, facts: Facts) -> FaultRule | None:
        if facts.api not in REPERTOIRES:  # only a service's troubles concern it
            return None
        hit = self._aim.decide(facts, monotonic_s(), is_busy=self.is_busy)
        if hit is None:
            return None
        if hit.is_new and not await self._strike(hit, facts):
            return None
        if hit.provocation is None or hit.provocation.effect == Effect():
            return None
        return FaultRule(REQUEST, Filter(facts.api), hit.provocation.effect)

    async def _strike(self, hit: Hit, facts: Facts) -> bool:
        """Carry out a hit's first steps and start the others. Return False if the first failed."""
        trigger, has_struck, done = hit.trigger, False, trio.Event()
        where = ", ".join(facts.groups or facts.topics) or facts.transactional_id
        text = f"{self.drill.name} at {facts.api}" + (f" for {where}" if where else "")

        async def run() -> None:
            nonlocal has_struck
            try:
                began_s = monotonic_s()
                if has_struck := await self.carry_out(trigger.before, facts):
                    self.hits += 1
                    self.timeline.add(Noted(began_s, "trouble", facts.client_id, text))
                    done.set()
                    await self.carry_out(trigger.after, facts)
            finally:
                self._busy -= 1
                done.set()

        # In a task of the hub, since the steps may end the node that serves the request.
        self._busy += 1
        self._hub.nursery.start_soon(run)
        await done.wait()
        return has_struck

    async def carry_out(self, steps: Sequence[Step], request: Facts | None = None) -> bool:
        """Carry out steps in order. If one fails, note that in the account and return False."""
        for step in steps:
            try:
                await self._step(step, request)
            except (ControlError, ClientError) as error:
                if len(self._mishaps) < TEXTS_MAX:
                    self._mishaps[f"A step of the drill failed: {error}"] = None
                return False
        return True

    async def _step(self, step: Step, request: Facts | None) -> None:
        match step:
            case Sleep():
                await trio.sleep(step.seconds)
            case Do():
                given = {} if request is None else arguments_of(request)
                named = {name: given[name] for name in step.of_request}
                await perform(self._hub, step.operation, step.arguments | named)
            case Fence():
                assert request is not None
                assert request.transactional_id is not None
                async with self._hub.client() as cluster:
                    await fence_producer(cluster, request.transactional_id)

    async def account(self, *, is_final: bool = True) -> DrillAccount:
        """Return the account. With `is_final`, judge as if the clients had finished."""
        return self._account(await self._outcome(is_final=is_final), is_final)

    async def _outcome(self, *, is_final: bool) -> CheckOutcome:
        assert self._hub.checking is not None, "a drill implies the checker"
        return await self._hub.checking.outcome(is_final=is_final)

    def _troubles_with(self, outcome: CheckOutcome) -> dict[str, None]:
        self._kinds.update(each.kind for each in outcome.troubles)
        if self._hub.strict_refusals:
            self._kinds.add("strict")
        texts = [*self._troubles, *(trouble_text(asdict(each)) for each in outcome.troubles)]
        texts += [f"strict mode refused {each}" for each in self._hub.strict_refusals]
        return dict.fromkeys(texts[:TEXTS_MAX])

    def _account(self, outcome: CheckOutcome, is_final: bool) -> DrillAccount:
        drill, troubles = self.drill, self._troubles_with(outcome)
        is_reached = self.hits > 0
        if drill.evidence:
            has_evidence = not self._kinds.isdisjoint(drill.evidence)
            is_reached = has_evidence and (is_reached or not drill.triggers)
        return {
            "pid": os.getpid(),
            "is_final": is_final,
            "nodes": len(self._hub.nodes),
            "hits": self.hits,
            "is_reached": is_reached,
            "seen": asdict(outcome.seen),
            "has_refusable_writes": self._has_refusable_writes,
            "findings": [asdict(each) for each in outcome.findings],
            "troubles": list(troubles),
            "unchecked": [*outcome.unchecked, *self._mishaps],
            "moments": self.timeline.moments(),
            "moment_count": self.timeline.count,
        }

    async def save_in(self, directory: str) -> None:
        """Keep the account in a file of its own, for a test that never stops its broker.

        The file exists before any client is served, so that the runner knows to wait for it.
        """
        self._path = f"{directory}/{os.urandom(8).hex()}.json"
        await self.save(is_final=False)
        self._hub.nursery.start_soon(self._keep_saving)

    async def _keep_saving(self) -> None:
        while self._path is not None:
            await trio.sleep(SAVE_S)
            if self._saved != (self.hits, self.timeline.count):
                await self.save(is_final=False)

    async def save(self, *, is_final: bool) -> None:
        """Replace the file of the account, if there is to be one. A final account stays."""
        account = await self.account(is_final=is_final)
        if (path := self._path) is None:
            return
        if is_final:
            self._path = None
        self._saved = (account["hits"], account["moment_count"])
        try:
            # Blocking, so that an older account cannot overtake a newer one.
            _replace_file(path, json.dumps(account))
        except OSError as error:
            log.error("Cannot report on the drill %s: %s", self.drill.name, error)


def _replace_file(path: str, text: str) -> None:
    with open(f"{path}.new", "w", encoding="utf-8", newline="") as file:
        file.write(text)
    os.replace(f"{path}.new", path)
