from typing import TYPE_CHECKING

import pytest

from .harness import Harness

if TYPE_CHECKING:
    import trio


@pytest.fixture
async def harness(nursery: trio.Nursery) -> Harness:
    harness = Harness()
    nursery.start_soon(harness.run)
    return harness
