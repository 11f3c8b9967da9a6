"""What a run says that it has covered: essential faults, scenarios, groups and producers."""

from dataclasses import replace

import pytest

from kbroker.drills.report_building.coverage import essential_results, never_hit, part_results
from kbroker.drills.report_types import DrillReport
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.wording import conclusion
from tests.kbroker.drills.plan.schedules import (
    GROUPS,
    ORDERS,
    SYSTEM,
    TWO_GROUPS,
    scheduled,
    states,
)
from tests.kbroker.drills.reports import outcomes
from tests.kbroker.drills.samples import observed, scenario


@pytest.mark.parametrize(
    ("skip", "names"),
    [
        ("deployment", ["a deployment"]),
        ("db.2+sigterm", ["a deployment"]),
        ("slow-write", []),
        ("zombie", ["a takeover during a freeze"]),
        ("write+second-instance", ["a rebalance", "a takeover during a freeze"]),
    ],
)
def test_an_essential_fault_is_skipped_if_any_scenario_that_it_needs_is(skip, names):
    found = states(scheduled(skip=[skip]))
    assert [each for each in found if found[each] == "skipped"] == names


def test_essential_faults_that_happened_or_were_impossible_or_missed_have_different_states():
    verdicts = {
        scenario("write+down"): Verdict(observed()),
        scenario("db.2+down"): Verdict(observed(unreached="no call came")),
    }
    results = {e.name: e for e in essential_results(scheduled(), verdicts, "it was interrupted")}
    shown = ("an outage of Kafka", "a fenced producer", "an outage of each link", "an eviction")
    assert [(e.state, e.reason, e.is_missing) for e in map(results.get, shown)] == [
        ("happened", "", False),
        ("not applicable", "no transaction was made", False),
        ("not reached", "no call came", True),
        ("untried", "it was interrupted", True),
    ]


def test_a_takeover_that_the_service_prevents_does_not_fail_the_run():
    verdicts = {scenario("db.2+freeze"): Verdict(observed(unreached="the second instance ended"))}
    assert states(scheduled(), verdicts)["a takeover during a freeze"] == "not applicable"


def test_a_kept_takeover_is_due_even_if_the_rebalance_is_skipped():
    schedule = scheduled(kept=["db.2+freeze"], skip=["write+second-instance"])
    verdicts = {scenario("db.2+freeze"): Verdict(observed(unreached="the second instance ended"))}
    assert scenario("db.2+freeze") in schedule.essential
    assert states(schedule, verdicts)["db.2+freeze"] == "not reached"


def test_a_kept_history_that_was_not_run_to_its_end_on_one_start_is_not_reached():
    schedule = scheduled(kept=["db.2+long-down,commit+refused"])
    verdicts = {each: Verdict(observed()) for each in schedule.essential}
    kept = essential_results(schedule, verdicts, "", {schedule.histories[0]: "it was cut"})[-1]
    assert (kept.state, kept.reason) == ("not reached", "it was cut")
    kept = essential_results(schedule, verdicts, "it ended", {schedule.histories[0]: ""})[-1]
    assert (kept.state, kept.reason) == ("untried", "it ended")


def test_an_essential_fault_has_not_happened_while_any_of_its_scenarios_is_missing():
    verdicts = {scenario("write+sigterm"): Verdict(observed())}
    assert states(scheduled(), verdicts)["a deployment"] == "untried"
    verdicts[scenario("db.2+sigterm")] = Verdict(observed(unreached="no call came"))
    assert states(scheduled(), verdicts)["a deployment"] == "not reached"
    (name,) = {each.to_skip for each in essential_results(scheduled(), verdicts, "")} - {""}
    assert states(scheduled(skip=[name]), verdicts)["a deployment"] == "skipped"
    results = essential_results(scheduled(), verdicts, "", reached=[scenario("db.2+sigterm")])
    assert {each.name: each.state for each in results}["a deployment"] == "happened"


def test_the_summary_says_how_much_of_each_part_of_the_search_was_tried():
    names = ("db.1+reset", "db.2+reset", "idle+unreadable", "idle+gzip", "idle+sigkill+lz4")
    scenarios = [scenario(each) for each in names]
    report = DrillReport(
        command=["x"],
        is_service=True,
        drills=[outcomes.drill("baseline"), outcomes.drill("db.1+reset")],
        untried=list(names[1:]),
        parts=part_results(scenarios, scenarios[:1]),
        order=7,
    )
    assert (
        "It tried 1 of the 2 faults that reach the service's code (1 of 3 scenarios), and 0 of "
        "the 2 faults that its client absorbs (0 of 2 scenarios)."
    ) in conclusion(report)


def test_the_groups_and_producers_that_no_scenario_has_hit_are_named():
    def check(seen, happened, expected):
        assert never_hit(seen, [scenario(each) for each in happened.split()]) == expected

    producing = replace(SYSTEM, services={"orders": replace(ORDERS, producers=("tx",))})
    of_payments = [f"the group {each} of payments" for each in GROUPS]
    rows = [
        (ORDERS, "", []),
        (TWO_GROUPS, "commit@billing+eviction write@audit-*+down", ["the group audit-*"]),
        (SYSTEM, "orders:write+sigkill payments:write+sigkill", of_payments),
        (SYSTEM, "idle+backlog", ["the group orders of orders", *of_payments]),
        (producing, "orders:commit+down", ["the transactional producer tx of orders"]),
    ]
    for row in rows:
        check(*row)
