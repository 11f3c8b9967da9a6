import random

from kbroker.broker.coordinators.runtime.deadlines import NEVER, Deadline, Deadlines


class Owner:
    """The owner of the deadlines."""

    index = 0


OWNER = Owner()


def test_postponing_a_deadline_does_not_grow_the_heap() -> None:
    deadlines: Deadlines[str] = Deadlines()
    deadline = Deadline(OWNER, "due")
    for due_ms in range(100, 10_000):
        deadlines.set(deadline, due_ms)
    assert len(deadlines) == 1
    assert deadlines.next_ms() == 100
    assert list(deadlines.expired(9_998)) == []
    assert deadlines.next_ms() == 9_999
    assert list(deadlines.expired(9_999)) == [deadline]
    assert deadlines.next_ms() == NEVER


def test_moving_a_deadline_earlier_makes_it_fire_only_at_the_earlier_time() -> None:
    deadlines: Deadlines[str] = Deadlines()
    deadline = Deadline(OWNER, "due")
    deadlines.set(deadline, 300_000)
    deadlines.set(deadline, 10)
    assert list(deadlines.expired(10)) == [deadline]
    assert list(deadlines.expired(300_000)) == []


def test_a_deadline_that_is_cancelled_and_set_again_fires_once() -> None:
    deadlines: Deadlines[str] = Deadlines()
    deadline = Deadline(OWNER, "due")
    deadlines.set(deadline, 10)
    deadlines.cancel(deadline)
    deadlines.set(deadline, 10)  # the same time again
    assert list(deadlines.expired(20)) == [deadline]
    assert list(deadlines.expired(20)) == []


def test_a_deadline_set_to_a_past_time_while_firing_waits_for_the_next_poll() -> None:
    deadlines: Deadlines[str] = Deadlines()
    deadline = Deadline(OWNER, "due")
    deadlines.set(deadline, 10)
    fired = 0
    for due in deadlines.expired(20):
        fired += 1
        deadlines.set(due, 15)
    assert fired == 1
    assert list(deadlines.expired(20)) == [deadline]


def test_cancelled_deadlines_are_dropped_in_bulk_and_the_others_fire_on_time() -> None:
    deadlines: Deadlines[int] = Deadlines()
    kept, rebuilds = [], 0
    for step in range(10_000):
        due_ms = step * 7919 % 10_000 + 1  # each time once, out of order
        deadline = Deadline(OWNER, due_ms)
        deadlines.set(deadline, due_ms - step % 3)
        deadlines.set(deadline, due_ms)  # this postpones two of three
        if step % 100 == 0:
            kept.append(deadline)
        else:
            size = len(deadlines)
            deadlines.cancel(deadline)
            rebuilds += len(deadlines) < size
    assert len(deadlines) < 1_000
    assert rebuilds < 100  # each one reads the whole heap
    assert set(deadlines.scheduled()) == set(kept)
    for deadline in sorted(kept, key=lambda each: each.event):
        assert list(deadlines.expired(deadline.event)) == [deadline]


def test_deadlines_fire_as_in_a_simple_model_under_random_operations() -> None:
    """Each deadline fires at the time that it was last set to."""
    rng = random.Random(7)
    deadlines: Deadlines[str] = Deadlines()
    fifty = [Deadline(OWNER, "due") for _ in range(50)]
    due: dict[Deadline[str], int] = {}
    now_ms = 0
    for _ in range(5_000):
        deadline = rng.choice(fifty)
        match rng.randrange(4):
            case 0:
                deadlines.cancel(deadline)
                due.pop(deadline, None)
            case 1 | 2:
                due[deadline] = now_ms + rng.randrange(1, 100)
                deadlines.set(deadline, due[deadline])
            case _:
                now_ms += rng.randrange(30)
                expected = {d for d, at_ms in due.items() if at_ms <= now_ms}
                assert set(deadlines.expired(now_ms)) == expected
                for each in expected:
                    del due[each]


def test_moving_a_deadline_earlier_repeatedly_does_not_grow_the_heap() -> None:
    deadlines: Deadlines[str] = Deadlines()
    deadline, other = (Deadline(OWNER, "due") for _ in range(2))
    for step in range(2_000):
        deadlines.set(deadline, 1_000_000 - step)
    deadlines.set(other, 500)
    deadlines.cancel(other)
    assert len(deadlines) < 10
    assert list(deadlines.expired(1_000_000)) == [deadline]


def test_postponed_and_cancelled_deadlines_cause_no_wake_up() -> None:
    deadlines: Deadlines[int] = Deadlines()
    cancelled, *postponed = sessions = [Deadline(OWNER, due_ms) for due_ms in (1, 2, 3)]
    for each in sessions:
        deadlines.set(each, each.event)
        deadlines.set(each, 100 - each.event)
    deadlines.cancel(cancelled)
    deadlines.skip_outdated()
    assert deadlines.next_ms() == 97
    assert list(deadlines.expired(100)) == postponed[::-1]
