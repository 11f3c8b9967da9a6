import pytest
import trio

from kbroker.drills.turns import Turns


class Jobs:
    def __init__(self):
        self.told, self.starts = [], []
        self.turns = Turns(self.told.append)

    async def start(self, seconds, after_s=0):
        """Run rounds of a second on one start."""
        await trio.sleep(after_s)
        async with self.turns.turn() as number:
            began_s = trio.current_time()
            for _ in range(seconds):
                await trio.sleep(1)
                if self.turns.should_leave:
                    break
            self.starts.append((began_s, trio.current_time(), number))


async def test_starts_that_overlap_have_different_numbers_and_a_free_one_is_reused(autojump_clock):
    jobs = Jobs()
    async with trio.open_nursery() as nursery:
        for seconds, after_s in [(2, 0), (9, 1), (1, 3)]:
            nursery.start_soon(jobs.start, seconds, after_s)
    assert sorted(jobs.starts) == [(0, 2, 1), (1, 10, 2), (3, 4, 1)]


async def test_a_job_that_runs_alone_ends_the_others_starts_and_delays_new_ones(autojump_clock):
    jobs = Jobs()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(jobs.start, 100)
        nursery.start_soon(jobs.start, 1, 3)
        await trio.sleep(1.5)
        async with jobs.turns.alone():
            await jobs.start(2)
            async with jobs.turns.alone():
                await jobs.start(2)
    assert jobs.starts == [(0, 2, 1), (2, 4, 1), (4, 6, 1), (6, 7, 1)]


@pytest.mark.parametrize("notes", [["failed_start"], ["false_alarm"] * 3])
async def test_jobs_that_seem_to_disturb_each_other_go_on_one_at_a_time(autojump_clock, notes):
    jobs = Jobs()
    async with trio.open_nursery() as nursery:
        for seconds, after_s in [(5, 0), (100, 0.5), (2, 2), (2, 2)]:
            nursery.start_soon(jobs.start, seconds, after_s)
        await trio.sleep(1.25)
        for each in notes:
            getattr(jobs.turns, f"note_{each}")()
    assert jobs.starts == [(0.5, 1.5, 2), (0, 5, 1), (5, 7, 1), (7, 9, 1)]
    assert len(jobs.told) == 1


async def test_a_failed_start_with_a_single_job_is_not_blamed_on_parallel_jobs(autojump_clock):
    jobs = Jobs()
    await jobs.start(1)
    jobs.turns.note_failed_start()
    assert jobs.told == []
