"""A coordinator that is created late catches up with the broker's life cycle."""

import trio

from kbroker.broker.coordinators.runtime.lazy import LazyCoordinator


def recording():
    """Return a lazy coordinator, and the list of the calls that reach its coordinator."""
    calls = []

    class Recorder:
        def __init__(self):
            calls.append("create")

        def __getattr__(self, name):
            return lambda *arguments: calls.append(name)

    return LazyCoordinator(Recorder), calls


async def test_an_unused_coordinator_is_never_created(nursery):
    lazy, calls = recording()
    await nursery.start(lazy.run)
    await lazy.wait_loaded()
    lazy.begin_large_loads()
    lazy.on_topics_deleted([("t", bytes(16))])
    lazy.shutdown()
    assert calls == []


async def test_a_coordinator_elected_after_startup_runs_and_loads_large_partitions(nursery):
    lazy, calls = recording()
    await nursery.start(lazy.run)
    lazy.begin_large_loads()
    lazy.on_elected(0, None, 0)
    lazy.shutdown()
    assert calls == ["create", "start", "begin_large_loads", "on_elected", "shutdown"]


async def test_a_coordinator_created_before_the_broker_runs_starts_only_when_it_runs(nursery):
    lazy, calls = recording()
    lazy.on_resigned(0)
    assert calls == ["create", "on_resigned"]
    await nursery.start(lazy.run)
    lazy.begin_large_loads()
    assert calls[2:] == ["start", "begin_large_loads"]


async def test_a_coordinator_created_after_the_stop_is_not_started():
    lazy, calls = recording()
    async with trio.open_nursery() as nursery:
        await nursery.start(lazy.run)
        nursery.cancel_scope.cancel()
    lazy.get()
    assert calls == ["create"]
