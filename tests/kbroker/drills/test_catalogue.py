from kbroker.drills.catalogue import NAMED
from kbroker.drills.plan.planning import chosen_drills


def test_each_scenario_of_a_named_drill_can_be_chosen_by_the_name_that_a_report_gives():
    scenarios = list(
        dict.fromkeys(scenario for each in NAMED.values() for scenario in each.scenarios)
    )
    drills = chosen_drills([str(each) for each in scenarios], [], [])
    assert [each.scenarios for each in drills] == [(each,) for each in scenarios]
