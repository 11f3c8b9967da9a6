"""The tests detect a task that blocks the event loop, by computing or by waiting."""

import math
import os
import socket
import sys
import time
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.storage.disk.os_disk import OsDisk
from kbroker.turns.driver import Turns

from .conftest import turns
from .turns import ROOT, TURN_S_MAX, VIRTUAL_TURN_STEPS, user_time

if TYPE_CHECKING:
    from collections.abc import Callable


@pytest.fixture(autouse=True)
def steady_machine(monkeypatch):
    """Fix the limit, since a machine's speed can halve between two measurements of it."""
    monkeypatch.setattr("tests.turns.ADDITIONS_S", math.inf)


async def found(work: Callable[[], object], *, code="work()") -> str:
    """Run `code` in a task that appears to be the broker's, and return the reported faults."""
    assert not turns.faults
    names = {"work": work, "turn": Turns(ordinary=0)}
    text = f"async def serve():\n {code}"
    exec(compile(text, f"{ROOT}/kbroker/broker/server/server.py", "exec"), names)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(names["serve"])
    said, turns.faults = "\n".join(turns.faults), []
    return said


def compute(cpu_s: float) -> None:
    # One clock after the other: a thread that keeps asking for its exact time can miss all ticks.
    for clock, end in [(each, each() + cpu_s) for each in (user_time, time.thread_time)]:
        while clock() < end:
            sum(range(1000))


def keep_the_kernel_busy(cpu_s: float) -> None:
    end = time.thread_time() + cpu_s
    while time.thread_time() < end:
        os.urandom(1 << 20)


async def test_a_task_that_holds_the_event_loop_too_long_is_reported() -> None:
    assert "serve: a turn of " in await found(lambda: compute(TURN_S_MAX * 2))
    assert await found(lambda: compute(TURN_S_MAX / 4)) == ""


async def test_in_virtual_time_a_turn_ends_after_a_number_of_steps(mock_clock):
    steps = f"for _ in range(8): work(); [await turn.step() for _ in range({VIRTUAL_TURN_STEPS})]"
    assert await found(lambda: compute(TURN_S_MAX / 4), code=steps) == ""


async def test_the_steps_of_one_turn_add_up(mock_clock):
    steps = "for _ in range(8): work(); await turn.step()"
    assert "serve: a turn of " in await found(lambda: compute(TURN_S_MAX / 4), code=steps)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a clock for user mode")
async def test_time_that_a_turn_spends_in_the_kernel_is_not_reported() -> None:
    assert await found(lambda: keep_the_kernel_busy(TURN_S_MAX * 2)) == ""


async def test_a_turn_is_not_charged_more_ticks_than_its_thread_ran(monkeypatch):
    monkeypatch.setattr("tests.turns.user_time", lambda: 10 * time.thread_time())
    assert await found(lambda: keep_the_kernel_busy(TURN_S_MAX / 4)) == ""


@pytest.mark.parametrize("name", ["slow_import", "test_slow_import"])  # pytest loads the second
async def test_a_first_import_is_not_reported_whichever_loader_runs_it(name, tmp_path, monkeypatch):
    cpu_s = TURN_S_MAX * 2
    (tmp_path / f"{name}.py").write_text(
        f"from {__name__} import compute\ncompute({cpu_s})\n", "utf-8"
    )
    monkeypatch.syspath_prepend(tmp_path)
    assert await found(lambda: import_module(name)) == ""
    del sys.modules[name]


@pytest.mark.parametrize(
    ("work", "call"),
    [
        (lambda: socket.getaddrinfo("127.0.0.1", 1), "socket.getaddrinfo"),
        (lambda: time.sleep(0), "sleep"),
        (lambda: OsDisk().fsync_dir(str(Path(__file__).parent)), "fsync_dir"),
    ],
)
async def test_a_blocking_call_on_the_event_loop_is_reported_however_short_it_is(
    work: Callable[[], object], call: str
) -> None:
    assert f"serve calls {call}" in await found(work)


async def test_blocking_calls_in_threads_and_in_test_code_are_not_reported() -> None:
    await trio.to_thread.run_sync(time.sleep, 0)
    blocking: Callable[[float], None] = time.sleep
    blocking(0)
    compute(TURN_S_MAX * 1.1)
    assert not turns.faults
