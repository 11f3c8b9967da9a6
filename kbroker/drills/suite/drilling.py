"""Injects a drill's faults into the brokers of a test suite, and reports what happened.

This also runs in each broker that the suite starts itself.
"""

import json
import logging
import os
from dataclasses import asdict
from typing import TYPE_CHECKING, Final, TypedDict

import trio

from kbroker.common.jobs import keep_running
from kbroker.drills.monitor import Monitor
from kbroker.drills.timeline import Noted
from kbroker.harness.check.events import Written
from kbroker.harness.control.reports import incident_text
from kbroker.harness.control.triggers.aim import is_refusable
from kbroker.harness.control.triggers.firing import Firing

from .plans import find_drill

if TYPE_CHECKING:
    from kbroker.harness.check.checker import CheckOutcome
    from kbroker.harness.check.events import Event
    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.messages import Fields

    from .plans import SuiteDrill

SAVE_S: Final = 0.25
TEXTS_MAX: Final = 200  # of the faults

log = logging.getLogger("kbroker.control")


class DrillAccount(TypedDict):
    """One broker's or cluster's report on a drill: faults injected and findings, as JSON types."""

    pid: int
    is_final: bool  # the checker has judged as if the clients had finished
    nodes: int
    hits: int
    is_reached: bool
    seen: dict[str, int]
    has_refusable_writes: bool
    failures: list[str]  # the contained exceptions
    findings: list[Fields]
    faults: list[str]
    unchecked: list[str]
    moments: list[Noted]
    moment_count: int


def named_drilling(hub: Hub, name: str) -> Drilling:
    """Return the fault injector for the drill called `name`. Raises InvalidArgument."""
    return Drilling(hub, find_drill(name))


class Drilling(Monitor):
    """Injects one drill's faults into a broker or cluster, and starts over after each reset."""

    def __init__(self, hub: Hub, drill: SuiteDrill) -> None:
        super().__init__(hub)
        self.drill = drill
        self.firing = Firing(hub, drill.triggers, self._note_hit)
        self._has_refusable_writes = False
        self._kinds: set[str] = set()
        self._faults: dict[str, None] = {}  # from before the last reset
        self._path: str | None = None
        self._saved = (0, 0, 0)
        self.intercept(self.firing.decide)
        self.listen(self._note_write)

    async def begin(self) -> None:
        await self.firing.begin(self.drill.opening)
        if self._hub.modes.drill_dir is not None:
            await self.save_in(self._hub.modes.drill_dir)

    async def before_reset(self) -> None:
        self._faults = self._faults_with(await self._outcome(is_final=False))

    async def after_reset(self) -> None:
        await self.firing.begin(self.drill.opening)

    async def end(self) -> None:
        await self._hub.known_failures()
        await self.save(is_final=True)

    def _note_hit(self, request: Facts, began_s: float) -> None:
        where = ", ".join(request.groups or request.topics) or request.transactional_id
        text = f"{self.drill.name} at {request.api}" + (f" for {where}" if where else "")
        self.timeline.add(Noted(began_s, "fault", request.client_id, text))

    def _note_write(self, event: Event) -> None:
        if isinstance(event, Written) and not self._has_refusable_writes:
            self._has_refusable_writes = is_refusable(event)

    async def account(self, *, is_final: bool = True) -> DrillAccount:
        """Return a report of the faults injected and the problems found so far.

        With `is_final`, the clients are assumed to have finished.
        """
        return self._account(await self._outcome(is_final=is_final), is_final)

    async def _outcome(self, *, is_final: bool) -> CheckOutcome:
        assert self._hub.checking is not None, "a drill implies the checker"
        return await self._hub.checking.outcome(is_final=is_final)

    def _faults_with(self, outcome: CheckOutcome) -> dict[str, None]:
        self._kinds.update(each.kind for each in outcome.incidents)
        if self._hub.strict_refusals:
            self._kinds.add("strict")
        texts = [*self._faults, *(incident_text(asdict(each)) for each in outcome.incidents)]
        texts += [f"strict mode refused {each}" for each in self._hub.strict_refusals]
        return dict.fromkeys(texts[:TEXTS_MAX])

    def _account(self, outcome: CheckOutcome, is_final: bool) -> DrillAccount:
        drill, faults = self.drill, self._faults_with(outcome)
        is_reached = self.firing.hits > 0
        if drill.evidence:
            has_evidence = not self._kinds.isdisjoint(drill.evidence)
            is_reached = has_evidence and (is_reached or not drill.triggers)
        mishaps = (f"A step of the drill failed: {each}" for each in self.firing.failures)
        return {
            "pid": os.getpid(),
            "is_final": is_final,
            "nodes": len(self._hub.nodes),
            "hits": self.firing.hits,
            "is_reached": is_reached,
            "seen": asdict(outcome.seen),
            "has_refusable_writes": self._has_refusable_writes,
            "failures": self._hub.failures.texts,
            "findings": [asdict(each) for each in outcome.findings],
            "faults": list(faults),
            "unchecked": [*outcome.unchecked, *mishaps],
            "moments": self.timeline.moments(),
            "moment_count": self.timeline.count,
        }

    async def save_in(self, directory: str) -> None:
        """Keep saving the drill's report to a new file, in case the broker is never stopped.

        The file exists before any client is served, so that `kbroker drill` knows to wait for it.
        """
        self._path = f"{directory}/{os.urandom(8).hex()}.json"
        await self.save(is_final=False)
        self._hub.nursery.start_soon(keep_running, "saving the drill's report", self._keep_saving)

    async def _keep_saving(self) -> None:
        while self._path is not None:
            await trio.sleep(SAVE_S)
            if self._saved != (
                self.firing.hits,
                self.timeline.count,
                len(self._hub.failures.texts),
            ):
                await self.save(is_final=False)

    async def save(self, *, is_final: bool) -> None:
        """Rewrite the report file, if `save_in` has chosen one and it is not final yet."""
        account = await self.account(is_final=is_final)
        if (path := self._path) is None:
            return
        if is_final:
            self._path = None
        self._saved = (account["hits"], account["moment_count"], len(account["failures"]))
        try:
            # Blocking, so that an older account cannot overtake a newer one.
            _replace_file(path, json.dumps(account))
        except OSError as error:
            log.error("Cannot report on the drill %s: %s", self.drill.name, error)


def _replace_file(path: str, text: str) -> None:
    with open(f"{path}.new", "w", encoding="utf-8", newline="") as file:
        file.write(text)
    os.replace(f"{path}.new", path)
