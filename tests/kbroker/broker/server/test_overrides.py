"""Host names in `max.connections.per.ip.overrides`, while their lookups are slow."""

import math
import queue
from functools import partial
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.compat.kit.waiting import TIMEOUT_S

from .service import Service

if TYPE_CHECKING:
    from tests.sim.simulator.network import MemoryNetwork


@pytest.fixture(autouse=True)
def _endless_patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fail a test, rather than slow it down, if the virtual clock takes a held lookup for work."""
    monkeypatch.setattr("tests.sim.simulator.clock.PATIENCE_S", math.inf)


class SlowNames:
    """DNS lookups that block their thread until the test gives the result."""

    def __init__(self, network: MemoryNetwork, *names: str) -> None:
        # The virtual clock can tell that a thread waits in a `Queue`, but not in a `SimpleQueue`.
        self._answers = {name: queue.Queue[list[str] | OSError]() for name in names}
        self._asked = self._answered = 0
        for name in names:
            network.names[name] = partial(self._look_up, name)

    def _look_up(self, name: str) -> list[str]:
        self._asked += 1
        answer = self._answers[name].get(timeout=TIMEOUT_S)
        self._answered += 1
        if isinstance(answer, OSError):
            raise answer
        return answer

    async def answer(self, name: str, *addresses: str, error: OSError | None = None) -> None:
        """Complete a lookup and wait until the broker has the result, even if it asks again."""
        answered = self._answered + 1
        self._answers[name].put(error or list(addresses))
        while not self._is_settled(answered):  # noqa: ASYNC110 (in a thread)
            await trio.sleep(0.001)
        await trio.testing.wait_all_tasks_blocked()

    def _is_settled(self, answered: int) -> bool:
        """Return True if `answered` lookups are complete and all other threads are blocked."""
        in_threads = trio.testing.active_thread_count()
        return self._answered >= answered and in_threads == self._asked - self._answered


async def overridden(service: Service, hosts: str) -> list[int]:
    """Return how many of three connections from each host are served."""
    counts = []
    for host in hosts:
        streams = [await service.connect(client=f"10.0.0.{host}") for _ in range(3)]
        counts.append(await service.served(*streams))
        for each in streams:
            await each.aclose()
        await trio.sleep(0.1)
    return counts


KEY = "max.connections.per.ip.overrides"


async def test_connections_are_served_while_the_host_name_of_an_ip_override_is_resolved(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service()
    names = SlowNames(service.network, "slow.example")
    async with service.running():
        service.change(**{KEY: "10.0.0.1:1,slow.example:2"})
        assert await overridden(service, "12") == [1, 3]
        await names.answer("slow.example", "10.0.0.2", "10.0.0.3")
        assert await overridden(service, "1234") == [1, 2, 2, 3]
        # The old addresses apply until the new lookup completes.
        service.change(**{KEY: "slow.example:1"})
        assert await overridden(service, "1234") == [3, 1, 1, 3]
        await names.answer("slow.example", "10.0.0.4")
        assert await overridden(service, "1234") == [3, 3, 3, 1]
        service.change(**{KEY: "slow.example:2"})
        await names.answer("slow.example", error=OSError("no server answers"))
        assert await overridden(service, "4") == [2]


async def test_a_late_dns_result_does_not_restore_a_replaced_ip_override(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service()
    names = SlowNames(service.network, "old.example", "new.example")
    async with service.running():
        service.change(**{KEY: "old.example:1"})
        await trio.testing.wait_all_tasks_blocked()
        service.change(**{KEY: "new.example:2"})
        await names.answer("old.example", "10.0.0.1")
        await names.answer("new.example", "10.0.0.2")
        assert await overridden(service, "12") == [3, 2]


async def test_no_connection_is_accepted_until_the_initial_ip_overrides_are_resolved(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service(**{KEY: "slow.example:1"})
    names = SlowNames(service.network, "slow.example")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(service.server.run, 10)
        await trio.testing.wait_all_tasks_blocked()
        with pytest.raises(ConnectionRefusedError):
            await service.connect(client="10.0.0.1")
        await names.answer("slow.example", "10.0.0.1")
        assert await overridden(service, "1") == [1]
        service.server.stop()


async def test_a_cancelled_start_does_not_wait_for_a_dns_lookup() -> None:
    service = Service(**{KEY: "slow.example:1"})
    names = SlowNames(service.network, "slow.example")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(service.server.run, 10)
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    assert nursery.cancel_scope.cancelled_caught
    await names.answer("slow.example")
