"""The scenarios of a system's services and of their groups."""

from collections import Counter
from dataclasses import replace
from functools import cache

import pytest

from kbroker.drills.faults.fault import Does, Target
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.scenarios import why_illegal
from kbroker.drills.options.services import ServiceOptions
from kbroker.drills.options.values import Shard
from kbroker.drills.plan.planning import chosen_drills, why_impossible
from kbroker.drills.plan.round_robin import in_fair_order
from kbroker.drills.plan.schedule import schedule_of
from kbroker.harness.control.errors import InvalidArgument
from tests.kbroker.drills.samples import options, scenario, working

from .schedules import (
    GROUPS,
    LINKS,
    ORDERS,
    STOCK,
    SYSTEM,
    TWO_GROUPS,
    WRITES,
    names,
    scheduled,
)


def of_system(drawn=1, **asked):
    services = [ServiceOptions(name=each, command=[each]) for each in SYSTEM.services]
    given = replace(options(links=LINKS, **asked), command=[], named_services=services)
    return schedule_of(given, SYSTEM, drawn)


default_run = cache(of_system)


def test_a_name_with_a_service_and_an_aim_is_read_and_explained():
    def check(name, sentence):
        assert (str(scenario(name)), scenario(name).sentence) == (name, sentence)

    rows = [
        (
            "payments:commit@a.b-*+eviction",
            "A commit (group a.b-*) is under way, and payments is evicted from its group.",
        ),
        ("payments:idle+sigkill", "payments is killed and started again."),
        (
            "payments:end@tx+fencing",
            "In payments, the commit of a transaction (transactional producer tx) is under way, "
            "and the producer is fenced.",
        ),
    ]
    for row in rows:
        check(*row)


def test_a_wrong_service_or_aim_is_refused_before_the_baseline_run():
    def check(name, services, message):
        with pytest.raises(InvalidArgument, match=message):
            chosen_drills([name], [], ["db"], services)

    known = list(SYSTEM.services)
    rows = [
        ("paymnts:commit+sigkill", known, "Unknown service 'paymnts'.*payments"),
        ("x:eviction", known, "one of: orders, payments, stock"),
        ("payments:eviction", [], r"no \[services\]"),
        ("payments:evicton", known, "eviction"),
        ("payments:comit+sigkill", known, "Unknown moment 'comit'"),
        ("payments:", known, "needs a drill or a scenario"),
        ("payments:idle+backlog", known, "hits all services"),
        ("payments:rolling-restart", known, "hits all services"),
        ("commit@a/b+sigkill", [], "only letters"),
        ("db.1@billing+sigkill", [], "db.1 has no group"),
    ]
    for row in rows:
        check(*row)
    with pytest.raises(InvalidArgument, match="Unknown service 'paymnts'"):
        chosen_drills([], ["paymnts:"], [], known)


def test_splitting_a_pair_keeps_its_service_and_aim_except_for_a_fault_that_hits_all():
    assert names(scenario("a:commit@g+reset+sigkill").parts) == [
        *("a:commit@g+reset", "a:commit@g+sigkill")
    ]
    assert names(scenario("a:idle+sigterm+tombstone").parts) == ["idle+tombstone", "a:idle+sigterm"]
    assert names(scenario("a:commit@g+sigkill+backlog").parts) == [
        "a:commit@g+sigkill",
        "idle+backlog",
    ]


def test_a_scenario_matches_a_name_without_a_service_or_aim_but_not_one_with_another():
    whole = scenario("a:commit@g+reset+sigkill")
    assert all(
        whole.includes(scenario(e)) for e in ("commit+reset", "a:commit+reset", "commit@g+reset")
    )
    assert not any(whole.includes(scenario(e)) for e in ("b:commit+reset", "a:commit@h+reset"))
    assert not scenario("commit+reset").includes(scenario("a:commit+reset"))


def test_each_service_and_group_meets_the_essential_faults_that_can_happen_to_it():
    schedule = default_run()
    fixed = {each.name: names(each.scenarios) for each in schedule.fixed}
    assert fixed["an eviction of payments"] == [f"payments:commit@{e}+eviction" for e in GROUPS]
    assert fixed["a deployment of payments"] == ["payments:write+sigterm", "payments:db.2+sigterm"]
    assert fixed["a deployment of stock"] == ["stock:write+sigterm"]
    assert fixed["a rebalance of stock"] == fixed["an outage of each link of orders"] == []
    assert fixed["a rolling restart"] == ["idle+rolling-restart"]
    needs_broker = [each.needs_new_broker for each in schedule.scenarios[: len(schedule.essential)]]
    assert needs_broker == sorted(needs_broker, reverse=True)


def test_a_single_service_meets_a_fault_once_for_each_group():
    schedule = scheduled(replace(TWO_GROUPS, record_count=90))
    assert {f"due-commit@{e}+sigkill" for e in GROUPS} <= set(names(schedule.essential))
    assert {e.moment.aim for e in schedule.scenarios if e.moment.callee is Site.COMMIT} == set(
        GROUPS
    )


def test_a_group_beside_a_transactional_one_also_meets_the_crashes_at_its_commits():
    seen = replace(TWO_GROUPS, calls=WRITES | working(Site.END), has_transactions=True)
    expected = {"end+sigkill", *(f"commit@{e}+reset+sigkill" for e in GROUPS)}
    assert expected <= set(names(scheduled(seen, budget_s=0).essential))


def test_the_search_names_a_service_unless_the_fault_hits_all():
    scenarios = default_run().scenarios
    assert len(set(scenarios)) == len(scenarios)
    assert all(bool(e.service) != e.hits_all and not why_illegal(e) for e in scenarios)
    assert {
        *(
            "idle+tombstone",
            "idle+backlog",
            "idle+deleted-records",
            "orders:idle+sigterm+tombstone",
        ),
        *("payments:commit@billing+node-crash", "payments:idle+idle-close", "stock:busy+flaky"),
        *("payments:busy+eviction", "payments:idle+deleted-group", "stock:idle+recreated-output"),
    } <= set(names(scenarios))
    assert {e.service for e in scenarios if e.unusual_input} == {"", "orders"}
    assert {e.service for e in scenarios if e.of(Target.LOAD)} == {"", *SYSTEM.services}
    assert {e.service for e in scenarios if e.does(Does.START_SECOND)} == {"orders", "payments"}
    assert all(
        e.moment.aim for e in scenarios if (e.service, e.moment.callee) == ("payments", "commit")
    )


def test_no_node_crashes_if_any_service_writes_without_all_acks():
    careless = {"stock": replace(STOCK, acks=frozenset({1}))}
    crash = scenario("orders:write+node-crash")
    assert why_impossible(crash, SYSTEM, True) is None
    assert "acks=all" in why_impossible(
        crash, replace(SYSTEM, services=SYSTEM.services | careless), True
    )


def test_the_search_begins_with_many_kinds_and_gives_each_service_and_group_its_turns():
    schedule = default_run()
    searched = schedule.scenarios[len(schedule.essential) :]
    first = searched[:60]
    turns = Counter(each.service for each in first)
    assert min(turns[each] for each in SYSTEM.services) >= 8
    aims = [each.moment.aim for each in searched if each.moment.aim][:20]
    assert min(map(aims.count, GROUPS)) >= 7
    assert len({each.plain.faults for each in first}) >= 25


def test_the_shards_share_the_essential_scenarios_of_all_services():
    shards = [of_system(budget_s=0, shard=Shard(each, 2)).essential for each in (1, 2)]
    assert sorted(names([*shards[0], *shards[1]])) == sorted(names(default_run().essential))


def test_only_and_skip_without_a_service_or_an_aim_apply_to_all_of_them():
    def check(only, skip, expected):
        assert set(names(of_system(only=only, skip=skip).scenarios)) == expected

    orders, audit, billing = (
        f"{each}+eviction"
        for each in ("orders:commit", "payments:commit@audit-*", "payments:commit@billing")
    )
    rows = [
        (["eviction"], [], {orders, audit, billing}),
        (["commit+eviction"], [], {orders, audit, billing}),
        (["payments:eviction"], [], {audit, billing}),
        (["commit@billing+eviction"], [], {billing}),
        (["eviction"], ["payments:"], {orders}),
        (["eviction"], ["orders:eviction"], {audit, billing}),
        (["eviction"], ["payments:commit+eviction"], {orders}),
        (["eviction"], ["commit@billing+eviction"], {orders, audit}),
        (["payments:eviction"], ["commit+eviction"], set()),
        (["db.2+down", "idle+backlog"], [], {"payments:db.2+down", "idle+backlog"}),
    ]
    for row in rows:
        check(*row)


def test_a_skipped_service_meets_only_the_faults_that_hit_all():
    assert {each.service for each in of_system(budget_s=0, skip=["payments:"]).scenarios} == {
        "",
        "orders",
        "stock",
    }


def test_a_history_stays_with_one_service_and_one_group():
    expected = [
        [f"{each}+eviction", f"{each}+sigkill"]
        for each in ("orders:commit", "payments:commit@audit-*", "payments:commit@billing")
    ]
    kept = of_system(budget_s=0, kept=["commit+eviction,commit+sigkill"])
    assert [names(each) for each in kept.histories] == expected
    sequence = of_system(only=["commit+eviction", "commit+sigkill"])
    assert names(sequence.scenarios) == [name for each in expected for name in each]


def test_an_aim_that_the_baseline_run_has_not_seen_is_not_reached():
    (drill,) = scheduled(TWO_GROUPS, only=["commit@biling+eviction"]).drills
    assert drill.reason.endswith("of the group biling, but only of audit-* and billing")
    assert why_impossible(scenario("commit@orders+eviction"), ORDERS, True) is None


def test_a_service_with_several_groups_gets_no_more_turns_than_the_others():
    places = ("orders:commit", "stock:commit", *(f"payments:commit@{each}" for each in "abcd"))
    kinds = ("sigkill", "sigterm", "eviction", "reset")
    scenarios = [scenario(f"{each}+{kind}") for kind in kinds for each in places]
    for number in range(5):
        first = in_fair_order(scenarios, SYSTEM, number)[:3]
        assert {each.service for each in first} == {*SYSTEM.services}
