import pytest
import trio

from .harness import Harness


@pytest.fixture
async def harness(nursery: trio.Nursery) -> Harness:
    harness = Harness()
    nursery.start_soon(harness.run)
    return harness
