"""Fires triggers at client requests: runs their actions and returns the fault rules to apply."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.client.transactional_producer import fence_producer
from kbroker.common.clock import monotonic_s
from kbroker.common.jobs import run_contained
from kbroker.harness.control.chaos.repertoire import REPERTOIRES
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.operations import perform
from kbroker.harness.control.rules import REQUEST, Effect, FaultRule
from kbroker.harness.control.targets import Filter

from .aim import Aim
from .steps import Do, Fence, Sleep, arguments_of

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.hub import Hub

    from .aim import Hit
    from .steps import Step, Trigger

FAILURES_MAX: Final = 200


class Firing:
    def __init__(
        self, hub: Hub, triggers: Sequence[Trigger], on_hit: Callable[[Facts, float], None]
    ) -> None:
        """Call `on_hit` whenever a trigger fires, with the request and monotonic_s() at firing."""
        self.hits = 0
        self.failures: dict[str, None] = {}  # the errors of steps
        self._hub = hub
        self._triggers = triggers
        self._on_hit = on_hit
        self._aim = Aim(triggers)
        self._busy = 0  # the hits whose steps are in progress

    @property
    def is_busy(self) -> bool:
        """Whether the actions of a fired trigger are still running."""
        return self._busy > 0

    async def begin(self, opening: Sequence[Step]) -> None:
        """Restart all triggers' request counts, and run the `opening` actions at once."""
        self._aim = Aim(self._triggers)
        await self._carry_out(opening)

    async def decide(self, facts: Facts) -> FaultRule | None:
        """Fire a trigger if one is due. Return the fault rule to apply to the request, or None."""
        if facts.api not in REPERTOIRES:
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
        """Run a trigger's `before` actions, then start its `after` actions in the background.

        Returns False, and skips the `after` actions, if a `before` action fails.
        """
        trigger, has_struck, done = hit.trigger, False, trio.Event()

        async def run() -> None:
            nonlocal has_struck
            try:
                began_s = monotonic_s()
                if has_struck := await self._carry_out(trigger.before, facts):
                    self.hits += 1
                    self._on_hit(facts, began_s)
                    done.set()
                    await self._carry_out(trigger.after, facts)
            finally:
                self._busy -= 1
                done.set()

        # In a task of the hub, since the steps may end the node that serves the request.
        self._busy += 1
        self._hub.nursery.start_soon(run_contained, "a trigger", run)
        await done.wait()
        return has_struck

    async def _carry_out(self, steps: Sequence[Step], request: Facts | None = None) -> bool:
        """Run actions in order. If one fails, add its error to `failures` and return False."""
        for step in steps:
            try:
                await self._step(step, request)
            except (ControlError, ClientError) as error:
                if len(self.failures) < FAILURES_MAX:
                    self.failures[str(error)] = None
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
