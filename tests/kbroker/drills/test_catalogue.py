from kbroker.drills.catalogue import NAMED
from kbroker.drills.plan.planning import chosen_drills
from kbroker.drills.suite.plans import DRILLS

OF_SERVICES = """
crash-after-commit crash-before-commit crash-during-write crash-at-work deployment
second-instance zombie denied-fetch transactional-input backlog empty-value tombstone
unreadable-record
"""


def test_the_names_of_earlier_releases_keep_working():
    assert NAMED.keys() >= {*DRILLS, *OF_SERVICES.split()}


def test_each_scenario_of_a_named_drill_can_be_chosen_by_the_name_that_a_report_gives():
    scenarios = list(
        dict.fromkeys(scenario for each in NAMED.values() for scenario in each.scenarios)
    )
    drills = chosen_drills([str(each) for each in scenarios], [], [])
    assert [each.scenarios for each in drills] == [(each,) for each in scenarios]
