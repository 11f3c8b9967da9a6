"""Delayed responses: when the purgatory resumes their owners."""

import pytest
import trio
import trio.testing

from kbroker.broker.requests.delayed import DelayedCoroutine, DelayedOperation
from kbroker.broker.server.held_responses import HELD_MAX, SERVING_S
from kbroker.broker.server.purgatory import STALE_DEADLINES_MAX, Purgatory


class Parked(DelayedOperation):
    """A delayed response that is its own owner, and completes whenever it is resumed."""

    def __init__(self, purgatory, events, deadline_s=1000, *, is_due=False, sent=lambda: None):
        super().__init__(deadline_s)
        self.is_due = is_due
        self.resumed = []
        self._events, self._sent = events, sent
        self.ticket = purgatory.add(self, self)

    def try_end_wait(self, *, is_expired):
        self._is_expired = is_expired
        return True

    def on_complete(self):
        return self._is_expired

    def resume(self, result, now_s):
        self.resumed.append((now_s, result))
        self._events.append("r")
        return self._send

    def _send(self):
        self._events.append("s")
        self._sent()


@pytest.fixture
async def purgatory(nursery):
    return Purgatory(nursery)


async def test_each_response_is_resumed_once_at_its_own_deadline(purgatory, autojump_clock):
    parked = [Parked(purgatory, [], deadline_s) for deadline_s in (3, 1, 2, 2, 9, 4)]
    purgatory.cancel(parked[1].ticket)
    parked[4].expire_by(2.5)
    parked[5].expire_by(8)
    await trio.sleep(20)
    assert [each.resumed for each in parked] == [
        [(3, True)],
        [],
        [(2, True)],
        [(2, True)],
        [(2.5, True)],
        [(4, True)],
    ]


async def test_a_response_that_is_due_outside_a_request_is_sent_without_delay(
    purgatory, autojump_clock
):
    purgatory.call_then_complete_due(lambda: None)
    at_once, later = Parked(purgatory, [], is_due=True), Parked(purgatory, [])
    await trio.sleep(1)
    later.wake()
    assert not later.resumed  # not in the middle of an append
    await trio.sleep(1)
    assert (at_once.resumed, later.resumed) == ([(0, False)], [(1, False)])


async def test_a_response_that_is_removed_is_not_resumed(purgatory, autojump_clock):
    before, after = Parked(purgatory, []), Parked(purgatory, [])
    before.wake()
    purgatory.cancel(before.ticket)
    purgatory.cancel(after.ticket)
    after.wake()
    await trio.sleep(2000)
    assert before.resumed == after.resumed == []


async def test_due_responses_are_sent_in_groups_and_so_are_those_that_they_make_due(
    purgatory, mock_clock
):
    events = []
    last = Parked(purgatory, events)
    for _ in range(HELD_MAX + 2):
        Parked(purgatory, events, is_due=True)
    Parked(purgatory, events, is_due=True, sent=last.wake)
    purgatory.call_then_complete_due(lambda: None)
    assert "".join(events) == "".join("r" * size + "s" * size for size in (HELD_MAX, 3, 1))


async def test_responses_that_do_not_fit_in_a_turn_are_sent_in_the_next(purgatory, mock_clock):
    events = []
    for _ in range(3 * HELD_MAX):
        Parked(purgatory, events, is_due=True, sent=lambda: mock_clock.jump(SERVING_S / 10))
    purgatory.call_then_complete_due(lambda: None)
    assert events.count("s") == HELD_MAX
    await trio.testing.wait_all_tasks_blocked()
    assert events.count("s") == 3 * HELD_MAX


async def test_deadlines_of_removed_responses_are_dropped_and_the_others_still_fire(
    purgatory, autojump_clock
):
    staying = [Parked(purgatory, [], deadline_s) for deadline_s in (7, 6, 9, 5)]
    staying[2].expire_by(3)
    for _ in range(5 * STALE_DEADLINES_MAX):
        purgatory.cancel(Parked(purgatory, []).ticket)
    assert len(purgatory._deadlines) < 2 * STALE_DEADLINES_MAX
    await trio.sleep(10)
    assert [each.resumed for each in staying] == [[(at_s, True)] for at_s in (7, 6, 3, 5)]


async def test_a_finished_coroutine_responds_at_once_and_leaves_a_backlog_to_the_alarm(
    purgatory, mock_clock
):
    events = []

    async def make_others_due():
        for _ in range(3):
            Parked(purgatory, events, is_due=True)
        return "own "

    class Owner:
        def resume(self, result, _now_s):
            return lambda: events.append(result)

    purgatory.add(DelayedCoroutine(make_others_due()), Owner())
    await trio.testing.wait_all_tasks_blocked()
    assert "".join(events) == "own rrrsss"
