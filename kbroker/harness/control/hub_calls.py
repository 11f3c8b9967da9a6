"""The remote calls from the `Agent` beside each broker to the test hub (`Hub`).

    hit, is_active = await ask_hub(call_hub, HubCalls.take, rule=3)

They follow the same rules as the calls in the other direction (`calls.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Concatenate, Final, ParamSpec, TypeAlias, TypeVar

from kbroker.common.failures import Failure

from .history import Event
from .hub import Modes

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from .hub import Hub
    from .link import Call
    from .messages import Fields

    P = ParamSpec("P")
    T = TypeVar("T")
    HubMethod: TypeAlias = Callable[Concatenate["HubCalls", P], Awaitable[T]]

AUTO_CREATED_MAX: Final = 10_000


class HubCalls:
    """The methods that a node can call on its test hub. `caller` is the way to call it back."""

    def __init__(self, hub: Hub, caller: Call) -> None:
        self._hub = hub
        self._caller = caller

    async def join(
        self, *, node: int, modes: tuple[Any, ...], storage: tuple[list[str], str, dict[str, str]]
    ) -> Fields:
        """Register a node, and return the state for `Calls.set_state`."""
        return await self._hub.register(node, self._caller, Modes(*modes), storage)

    async def take(self, *, rule: int, is_lookup: bool = False) -> tuple[int, bool]:
        """Count a match of a fault rule. Return its hits if it fires, and whether it is active."""
        counted = self._hub.rules.by_id.get(rule)
        if counted is None:
            return 0, False
        if is_lookup:  # a request of the rule's `until`
            counted.is_active &= not counted.hits
            return 0, counted.is_active
        return counted.hits if counted.take() else 0, counted.is_active

    async def hold(self, *, rule: int, hit: int) -> None:
        """Wait until a held request is released."""
        if counted := self._hub.rules.by_id.get(rule):
            await counted.wait_released(hit)

    async def provoke(self, *, facts: tuple[Any, ...]) -> Fields | None:
        """Return the fault rule that a drill, or else chaos mode, picks for a request, or None."""
        hub, rule = self._hub, None
        is_whole = len(hub.nodes) > 1 and not hub.cut_off()
        if hub.interceptor is not None:
            rule = await hub.interceptor.provoke(facts, is_whole=is_whole)
        if rule is None and hub.chaos is not None:
            rule = hub.chaos.provoke(facts, is_whole=is_whole)
        return None if rule is None else rule.fields()

    async def refused(self, *, kind: str) -> None:
        """Count a refusal by strict mode."""
        self._hub.strict_refusals[kind] += 1

    async def failed(self, *, origin: str, text: str) -> None:
        """Report a contained exception."""
        self._hub.failures.add(Failure(origin, text))

    async def event(self, *, event: tuple[Any, ...]) -> None:
        """Add an `Event`, as a plain tuple, to the report of a failed test."""
        self._hub.history.add(Event(*event))

    async def auto_created(self, *, topic_id: bytes) -> None:
        """Mark a topic as created automatically, for the report of a failed test."""
        if len(self._hub.auto_created) < AUTO_CREATED_MAX:
            self._hub.auto_created.add(topic_id)


async def ask_hub(
    call_hub: Call, method: HubMethod[P, T], /, *unused: P.args, **arguments: P.kwargs
) -> T:
    """Call a method of `HubCalls`, locally or remotely. Raises ControlError."""
    assert not unused, "the parameters of HubCalls are keyword-only"
    result: T = await call_hub(method.__name__, arguments)
    return result
