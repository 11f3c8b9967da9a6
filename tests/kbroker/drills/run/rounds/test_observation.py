"""How far each service of a system has got when a round ends."""

from kbroker.drills.run.rounds.observation import new_round, with_end
from kbroker.drills.run.services.supervisor import Exit
from tests.kbroker.drills.readers import FIRST, group
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.samples import given, service


async def test_a_service_that_never_rejoins_is_unfinished_although_it_has_committed_all():
    live = live_system_of({"in": [given()]}, named_services=[service("a"), service("b")])
    for each in live.services:
        each.reading.group_ids.add(each.name)
    live.readings.set_groups([group({FIRST: 0}, name="a"), group({FIRST: 0}, name="b")])
    live.readings.set_groups([group({FIRST: 0}, name="a"), group({FIRST: 0}, (), name="b")])
    ended = with_end(live, new_round(live), "stuck").services.values()
    assert [(each.name, each.has_caught_up) for each in ended] == [("a", True), ("b", False)]


async def test_a_service_that_keeps_exiting_is_unfinished_although_it_has_no_input_left():
    live = live_system_of({"in": [given()]}, named_services=[service("a"), service("b")])
    live.services[1].instances.last_exit = Exit(1, "exited with status 1")
    ended = with_end(live, new_round(live), "exits").services.values()
    assert [(each.name, each.has_caught_up) for each in ended] == [("a", True), ("b", False)]
