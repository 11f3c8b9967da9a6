"""When the heap is trimmed to return memory to the OS."""

import platform
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest
import trio
import trio.testing

from kbroker.broker.server.heap import CALM_S, FEWER_MIN, HeapTrimmer

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


def counting(done: list[None]) -> Callable[[], Awaitable[None]]:
    async def trim() -> None:
        await trio.lowlevel.checkpoint()
        done.append(None)

    return trim


@pytest.mark.parametrize(
    ("counts", "trims"),
    [
        ([0, FEWER_MIN - 1, 0], 0),
        ([0, FEWER_MIN, 0], 1),
        ([FEWER_MIN * 2, FEWER_MIN, FEWER_MIN // 2], 1),  # too few are left for a second trim
        ([FEWER_MIN, 0, FEWER_MIN, 0], 2),
    ],
)
async def test_the_heap_is_trimmed_after_many_connections_have_closed(
    counts: list[int], trims: int, nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    done: list[None] = []
    heap = HeapTrimmer(counting(done))
    nursery.start_soon(heap.run)
    for count in counts:
        heap.count(count)
        await trio.sleep(CALM_S * 3)
    assert len(done) == trims
    nursery.cancel_scope.cancel()


async def test_the_heap_is_not_trimmed_while_connections_are_still_closing(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    done: list[None] = []
    heap = HeapTrimmer(counting(done))
    nursery.start_soon(heap.run)
    for count in range(FEWER_MIN * 2, 0, -1):
        heap.count(count)
        await trio.sleep(CALM_S / 4)
    assert not done
    await trio.sleep(CALM_S * 3)
    assert len(done) == 1
    nursery.cancel_scope.cancel()


COUNT_PAGE_FAULTS = """
import resource, sys, trio
from contextlib import nullcontext
from kbroker.local.preparation import broker_process
from kbroker.broker.server.heap import HeapTrimmer

async def start():
    with trio.move_on_after(0):
        await HeapTrimmer().run()

with broker_process() if sys.argv[1] == "True" else nullcontext():
    trio.run(start)
for _ in range(5):
    before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
    [bytearray(3 << 20) for _ in range(4)]
print(resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before)
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="tests the allocator of glibc")
@pytest.mark.parametrize("is_own", [True, False])
def test_large_buffers_reuse_their_pages_only_in_a_process_of_our_own(is_own: bool) -> None:
    command = [sys.executable, "-c", COUNT_PAGE_FAULTS, str(is_own)]
    assert (int(subprocess.check_output(command, timeout=60)) < 16) == is_own
