"""The pool of reusable worker tasks."""

from typing import TYPE_CHECKING

import pytest
import trio
import trio.testing

from kbroker.broker.server.workers import IDLE_MAX, Workers

if TYPE_CHECKING:
    from collections.abc import Awaitable


class Employer:
    """Records the worker tasks that it runs in, and how each job ended."""

    def __init__(self) -> None:
        self.tasks: list[trio.lowlevel.Task] = []
        self.ends: list[str] = []

    async def run(self, work: Awaitable[None]) -> None:
        self.tasks.append(trio.lowlevel.current_task())
        try:
            await work
        except trio.Cancelled:
            self.ends.append("cancelled")
            raise
        self.ends.append("done")


async def moment() -> None:
    await trio.lowlevel.checkpoint()


async def for_ever() -> None:
    await trio.sleep_forever()


@pytest.fixture
def employer() -> Employer:
    return Employer()


async def test_an_idle_worker_task_is_reused_for_the_next_job(
    employer: Employer, nursery: trio.Nursery
) -> None:
    workers = Workers(nursery)
    for _ in range(3):
        workers.begin(employer.run(moment()))
        await trio.testing.wait_all_tasks_blocked()
    assert len(set(employer.tasks)) == 1
    assert employer.ends == ["done"] * 3


async def test_concurrent_jobs_get_a_task_each_and_idle_tasks_are_bounded(
    employer: Employer, nursery: trio.Nursery
) -> None:
    workers = Workers(nursery)
    gate = trio.Event()
    for _ in range(2):
        for _ in range(IDLE_MAX + 5):
            workers.begin(employer.run(gate.wait()))
        await trio.testing.wait_all_tasks_blocked()
        assert len(set(employer.tasks)) == len(employer.tasks) == IDLE_MAX + 5
        gate.set()
        await trio.testing.wait_all_tasks_blocked()
        assert len(nursery.child_tasks) == IDLE_MAX
        gate = trio.Event()
        employer.tasks.clear()


@pytest.mark.parametrize("is_idle_before", [False, True])
@pytest.mark.parametrize("has_begun", [False, True])
async def test_a_cancelled_job_still_starts_and_ends_its_worker_task(
    is_idle_before: bool, has_begun: bool, employer: Employer, nursery: trio.Nursery
) -> None:
    workers = Workers(nursery)
    if is_idle_before:
        workers.begin(employer.run(moment()))
        await trio.testing.wait_all_tasks_blocked()
    worker = workers.begin(employer.run(for_ever()))
    if has_begun:
        await trio.testing.wait_all_tasks_blocked()
    worker.cancel()
    await trio.testing.wait_all_tasks_blocked()
    assert employer.ends[-1] == "cancelled"
    assert not nursery.child_tasks
    workers.begin(employer.run(moment()))
    await trio.testing.wait_all_tasks_blocked()
    assert employer.ends[-1] == "done"


async def test_idle_worker_tasks_end_with_their_nursery(employer: Employer) -> None:
    async with trio.open_nursery() as nursery:
        workers = Workers(nursery)
        workers.begin(employer.run(moment()))
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    assert employer.ends == ["done"]
