"""Settings and functions for the tests of transactions on several nodes."""

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

import trio

from kbroker.compat.kit.producers import TransactionalState
from kbroker.wire.messages.find_coordinator import FindCoordinatorResponse
from tests.sim.simulator.broker import Caller
from tests.sim.simulator.cluster import PORT

from .replicated import apart

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from tests.sim.simulator.cluster import SimCluster

LIMIT_S = 200.0
NAME = "tx"


def settings(node_id: int) -> dict[str, str]:
    return {
        **apart(node_id),
        "transaction.state.log.num.partitions": "1",
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
    }


@asynccontextmanager
async def calling(cluster: SimCluster, node_id: int) -> AsyncIterator[Caller]:
    stream = await cluster.here.open_stream(cluster.node(node_id).name, PORT)
    try:
        yield Caller(stream)
    finally:
        await stream.aclose()


async def coordinator(cluster: SimCluster, *through: int) -> int:
    """Wait until the first of the nodes knows the transaction coordinator, and return its id."""
    request = TransactionalState(NAME).find_request()
    while True:
        async with calling(cluster, through[0]) as caller:
            found = (await caller.call(request, FindCoordinatorResponse, 4)).coordinators[0]
        if not found.error_code:
            return found.node_id
        await trio.sleep(0.05)
