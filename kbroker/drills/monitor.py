"""Records what clients do on the brokers, and passes events and requests on to a drill."""

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from kbroker.harness.check.events import Evicted
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN

from .timeline import Noted, Timeline

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator

    from kbroker.harness.check.events import Event
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.rules import CountedRule, FaultRule


class Monitor:
    """Sees the brokers' requests and events, and records a timeline of them.

    Every drill installs one as the `RequestInterceptor`. By itself, it injects no fault.
    """

    def __init__(self, hub: Hub) -> None:
        self.timeline = Timeline()
        self.services: dict[str, str] = {}  # the names of those of a system, by their listeners
        self._hub = hub
        self._listeners: list[Callable[[Event], None]] = []
        self._decide: Callable[[Facts], Awaitable[FaultRule | None]] | None = None
        self._clearings = 0

    def listen(self, listener: Callable[[Event], None]) -> None:
        """Pass each later event of the checker to `listener`."""
        self._listeners.append(listener)

    def intercept(self, decide: Callable[[Facts], Awaitable[FaultRule | None]]) -> None:
        """Hold each later request until `decide` returns a fault rule to apply to it, or None."""
        self._decide = decide

    def begin_timeline(self) -> None:
        self.timeline = Timeline()

    @contextmanager
    def clearing_away(self) -> Iterator[None]:
        """Log evictions during the block as the removal of dead members, and not as faults."""
        self._clearings += 1
        try:
            yield
        finally:
            self._clearings -= 1

    def feed(self, event: Event) -> None:
        service = self.services.get(event.by.listener, "")
        if self._clearings and isinstance(event, Evicted):
            text = "a dead member is removed, as its session would expire"
            self.timeline.add(Noted(event.by.time_s, "group", event.group, text), service)
        else:
            self.timeline.feed(event, service)
        for listen in self._listeners:
            listen(event)

    async def provoke(self, described: tuple[Any, ...], *, is_whole: bool) -> CountedRule | None:
        facts = Facts(*described)
        if not is_whole or len(self._hub.nodes) < CLUSTER_NODES_MIN:
            facts = facts._replace(has_other_nodes=False)
        if self._decide is None or (rule := await self._decide(facts)) is None:
            return None
        counted = self._hub.rules.add(rule, count=1)
        counted.hit_now()
        return counted

    # A service's rounds begin and end by themselves. Only a test suite's drill needs these.

    async def begin(self) -> None:
        pass

    async def before_reset(self) -> None:
        pass

    async def after_reset(self) -> None:
        pass

    async def end(self) -> None:
        pass
