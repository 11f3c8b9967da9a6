"""Serves the remote calls that a node makes to its test hub (`Hub`)."""

from typing import TYPE_CHECKING, Any, Final

from kbroker.common.failures import Failure

from .calls import HubCalls
from .history import Event
from .hub import Modes
from .operations import perform

if TYPE_CHECKING:
    from .hub import Hub
    from .link import Call
    from .messages import Fields

AUTO_CREATED_MAX: Final = 10_000


class NodeServer(HubCalls):
    """Serves one node, which `caller` calls back. `HubCalls` documents the methods."""

    def __init__(self, hub: Hub, caller: Call) -> None:
        self._hub = hub
        self._caller = caller

    async def join(
        self, *, node: int, modes: tuple[Any, ...], storage: tuple[list[str], str, dict[str, str]]
    ) -> Fields:
        is_first = not self._hub.nodes
        state = self._hub.register(node, self._caller, Modes(*modes), storage)
        if is_first:
            await _attach_parts(self._hub)
        return state

    async def take(self, *, rule: int, is_lookup: bool = False) -> tuple[int, bool]:
        counted = self._hub.rules.by_id.get(rule)
        if counted is None:
            return 0, False
        if is_lookup:  # a request of the rule's `until`
            counted.is_active &= not counted.hits
            return 0, counted.is_active
        return counted.hits if counted.take() else 0, counted.is_active

    async def hold(self, *, rule: int, hit: int) -> None:
        if counted := self._hub.rules.by_id.get(rule):
            await counted.wait_released(hit)

    async def carry_out(self, *, operation: str, arguments: Fields) -> None:
        await perform(self._hub, operation, arguments, by="fault rule")

    async def provoke(self, *, facts: tuple[Any, ...]) -> Fields | None:
        hub, rule = self._hub, None
        is_whole = len(hub.nodes) > 1 and not hub.cut_off()
        if hub.interceptor is not None:
            rule = await hub.interceptor.provoke(facts, is_whole=is_whole)
        if rule is None and hub.chaos is not None:
            rule = hub.chaos.provoke(facts, is_whole=is_whole)
        return None if rule is None else rule.fields()

    async def refused(self, *, kind: str) -> None:
        self._hub.strict_refusals[kind] += 1

    async def failed(self, *, origin: str, text: str) -> None:
        self._hub.failures.add(Failure(origin, text))

    async def event(self, *, event: tuple[Any, ...]) -> None:
        self._hub.history.add(Event(*event))

    async def auto_created(self, *, topic_id: bytes) -> None:
        if len(self._hub.auto_created) < AUTO_CREATED_MAX:
            self._hub.auto_created.add(topic_id)


async def _attach_parts(hub: Hub) -> None:
    """Start the checker and the drill's fault injection, if the nodes' settings enable them."""
    if hub.modes.check:
        from .checking import Checking

        checking = hub.checking = Checking(hub)
        hub.nursery.start_soon(checking.run)
    if hub.modes.drill is not None:
        if hub.interceptor is None:
            assert hub.make_interceptor is not None, "open_hub was given none"
            hub.interceptor = hub.make_interceptor(hub, hub.modes.drill)
        await hub.interceptor.begin()
