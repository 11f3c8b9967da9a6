"""The alarm rings once, at the earliest time that was set."""

import trio
import trio.testing

from kbroker.common.alarm import Alarm


async def test_an_alarm_rings_at_the_earliest_time_and_forgets_the_others(autojump_clock, nursery):
    rung = []
    alarm = Alarm(lambda: rung.append(trio.current_time()))
    alarm.set(5)  # before it runs
    nursery.start_soon(alarm.run)
    await trio.testing.wait_all_tasks_blocked()
    alarm.set(3)
    alarm.set(4)
    await trio.sleep(10)
    assert rung == [3]
    alarm.set(20)
    await trio.sleep(100)
    assert rung == [3, 20]


async def test_an_alarm_can_be_set_while_it_rings_and_for_a_past_time(autojump_clock, nursery):
    rung = []

    def ring():
        rung.append(trio.current_time())
        if len(rung) == 1:
            alarm.set(7)

    alarm = Alarm(ring)
    nursery.start_soon(alarm.run)
    await trio.sleep(2)
    alarm.set(1)
    assert rung == []
    await trio.sleep(100)
    assert rung == [2, 7]
