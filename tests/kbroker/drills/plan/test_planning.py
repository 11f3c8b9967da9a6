from dataclasses import replace

import pytest

from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.faults.profile import Trait
from kbroker.drills.plan.planning import Skipped, chosen_drills, plan, why_impossible
from kbroker.drills.plan.ranking import cost_s
from kbroker.harness.control.errors import InvalidArgument
from tests.kbroker.drills.samples import DB, profile, scenario, working

from .plans import CALLS, WITH_LINK, scenarios_of

TRANSACTIONAL = {"has_transactions": True, "calls": CALLS | working(Site.END)}


def names(*arguments, **asked):
    return [str(each) for each in scenarios_of(*arguments, **asked)]


@pytest.mark.parametrize(
    "name",
    [
        *("db.3+reset", "db.3+lost-response", "db.3+delayed", "db.3+down", "db.3+sigterm"),
        *("db.3+sigkill", "db.3+freeze", "db.3+eviction", "db.3+second-instance"),
        *("write+down+sigkill", "write+partition-down", "write+split", "commit+move"),
        *("idle+sigterm", "idle+rolling-restart", "start.db.2+reset", "stop.commit+sigkill"),
        *("db.3+long-down", "write+long-down", "write+rejection", "db.3+down+rejection"),
        *("write+blackout", "busy+sigkill", "busy+flaky", "busy+flaky+sigterm", "idle+gaps"),
    ],
)
def test_a_default_run_has_every_kind_of_fault_at_the_calls_of_the_baseline_run(name):
    assert name in names()


@pytest.mark.parametrize("seen", [WITH_LINK, profile(**TRANSACTIONAL), profile(is_fed=True)])
def test_each_planned_scenario_can_be_repeated_alone_by_its_name(seen):
    scenarios = scenarios_of(seen)
    assert [scenarios_of(seen, only=[str(each)]) for each in scenarios] == [
        [each] for each in scenarios
    ]


def test_a_service_with_one_link_has_a_hundred_scenarios():
    assert len(names()) >= 100


def test_a_call_that_the_baseline_run_did_not_make_is_no_moment():
    callees = {each.moment.callee for each in scenarios_of(profile(calls=working(Site.FETCH)))}
    assert callees == {Site.FETCH, Site.HEARTBEAT, Site.WORK, Site.IDLE, Site.BUSY}


@pytest.mark.parametrize(
    ("calls", "record_count", "numbers"),
    [
        (3, 1, {1, 2, 3}),
        (15, 5, {4, 5, 6}),
        (5, 5, {2}),
        (2, 50, {1, 2}),
        (90, 1, {87, 88, 89, 90}),
    ],
)
def test_the_moments_of_a_link_are_the_calls_of_one_piece_of_work(calls, record_count, numbers):
    scenarios = scenarios_of(profile(calls=working(DB, count=calls), record_count=record_count))
    assert {each.moment.number for each in scenarios if each.moment.callee == DB} == numbers


@pytest.mark.parametrize(
    ("name", "without", "within", "reason"),
    [
        ("commit+eviction", {"has_group": False}, {}, "no consumer group"),
        ("write+freeze", {"has_group": False}, {}, "no consumer group"),
        ("commit+eviction", {"has_streams_group": True}, {}, "streams group"),
        ("commit+second-instance", {"has_consumer_protocol": True}, {}, "heartbeats"),
        ("write+down", {"acks": {0}}, {}, "acknowledgement"),
        ("write+timed-out", {"acks": {1}}, {}, "replicas"),
        ("write+refused", {}, {"has_refusable_writes": True}, "idempotent"),
        ("write+split", {"written_partitions": 1}, {}, "only one partition"),
        ("write+move", {"acks": {1, -1}}, {}, "acks=all"),
        ("commit+node-crash", {"acks": {1}}, {}, "acks=all"),
        ("commit+isolated-node", {"acks": {1}}, {}, "acks=all"),
        ("write+isolated-node", {"acks": {0}}, {"acks": {1}}, "acknowledgement"),
        ("write+lost-response", TRANSACTIONAL, {}, "in a transaction"),
        ("write+down+eviction", TRANSACTIONAL, {}, "in a transaction"),
        ("write+abortable", {}, TRANSACTIONAL, "no transaction"),
        ("end+fencing", {}, TRANSACTIONAL, "no transaction"),
        ("due-commit+sigkill", {}, {"record_count": 9}, "timer"),
        ("db.1+refused", {"calls": CALLS}, {"calls": CALLS, "http_links": {DB}}, "HTTP"),
        ("db.1+record-down", {"calls": CALLS}, {"calls": CALLS, "links_with_ids": {DB}}, "an id"),
        ("idle+empty-object", {}, {"has_json_input": True}, "JSON"),
        ("idle+tombstone", {"is_fed": True}, {}, "--feed"),
        ("idle+aborted-input", {}, {"reads_committed": True}, "read_uncommitted"),
    ],
)
def test_a_scenario_that_cannot_happen_to_a_service_has_a_reason(name, without, within, reason):
    assert reason in why_impossible(scenario(name), profile(**without), True)
    assert why_impossible(scenario(name), profile(**within), True) is None


def test_without_a_cluster_a_lost_node_is_listed_with_its_reason_and_a_restart_still_happens():
    reasons = {each.drill.name: each.reason for each in plan(WITH_LINK, [], [], has_cluster=False)}
    assert (reasons["lost-node"], reasons["rolling-restart"]) == (
        "it needs a cluster: add --nodes 3",
        None,
    )
    assert reasons["aborted"] == "no transaction was made"


@pytest.mark.parametrize(
    ("only", "skip", "expected"),
    [
        (
            ["zombie", "db.2+reset", "db.2+reset"],
            [],
            ["write+freeze", "db.3+freeze", "db.2+reset"],
        ),
        (["lost-response"], ["write+timed-out"], ["write+lost-response"]),
        (["zombie", "slow-write"], ["zombie"], ["write+delayed"]),
        (["baseline"], [], []),
    ],
)
def test_drills_and_scenarios_are_chosen_and_skipped_by_name(only, skip, expected):
    assert names(only=only, skip=skip) == expected


def test_skipping_a_drill_or_a_scenario_removes_its_scenarios_from_the_plan():
    left_out = set(names()) - set(names(skip=["short-outage", "db.3+reset", "crash-at-work"]))
    assert left_out == {"write+down", "db.3+reset", "write+sigkill", "db.3+sigkill"}


@pytest.mark.parametrize(
    ("drill", "fault", "left"),
    [
        ("second-instance", "second-instance", []),
        ("zombie", "freeze", []),
        ("deployment", "sigterm", []),
        ("eviction", "eviction", ["first.commit+eviction"]),  # which is the drill early-eviction
    ],
)
def test_skipping_the_drill_of_a_fault_removes_that_fault_at_any_moment(drill, fault, left):
    def split(found):
        having = [each for each in found if fault in each.split("+")]
        return having, {*found} - {*having}

    (before, others), (after, kept) = split(names()), split(names(skip=[drill]))
    assert any(each.count("+") > 1 for each in before)
    assert (after, kept) == (left, others)


def test_skipping_a_drill_of_one_service_leaves_its_fault_to_the_others():
    services = ["orders", "payments"]
    skipped = Skipped(["payments:second-instance"], [], services)
    busy = scenario("busy+second-instance")
    assert [each for each in services if replace(busy, service=each) in skipped] == ["payments"]


@pytest.mark.parametrize(
    ("only", "skip", "message"),
    [
        (["zombi"], [], "Did you mean zombie"),
        ([], ["zombi"], "Did you mean zombie"),
        ([], ["baseline"], "cannot be skipped"),
        (["cache.1+reset"], [], "Unknown moment 'cache.1' in .*A call to cache needs a link"),
        (["comit+reset"], [], "Unknown moment 'comit' in .*Did you mean commit"),
        (["db.0+reset"], [], r"Unknown moment 'db.0' in .*Did you mean db.1\?$"),
        (["idle+retension:deleted=1"], [], "Unknown fault 'retension' .*Did you mean retention"),
        (["write+down+"], [], "Unknown fault '' in 'write"),
        (["no-leader"], [], r"needs a moment, as in fetch\+no-leader\."),
        (["status-404:lasts=7s"], [], r"needs a moment, as in db.1\+status-404:lasts=7s\."),
        (["late-start"], [], r"needs a moment, as in first.idle\+late-start\."),
        (["db.1+split"], [], "do not go together"),
        (["db.1+move"], [], "do not go together"),
        (["idle+reset"], [], "do not go together"),
        (["write+tombstone"], [], "do not go together"),
        (["commit+rejection"], [], "do not go together"),
        (["write+down+blackout"], [], "do not go together"),
        (["write+flaky"], [], "do not go together"),
        (["busy+rolling-restart"], [], "do not go together"),
        (["fetch+fencing"], [], "do not go together"),
        (["stop.commit+freeze"], [], "do not go together"),
        (["start.idle+sigkill"], [], "do not go together"),
    ],
)
def test_a_wrong_choice_is_refused_before_the_baseline_run(only, skip, message):
    with pytest.raises(InvalidArgument, match=message):
        chosen_drills(only, skip, ["db"])


def test_a_rebalance_can_meet_a_transactional_write_that_does_not_fail():
    assert why_impossible(scenario("write+eviction"), profile(**TRANSACTIONAL), True) is None


@pytest.mark.parametrize("name", ["db.1+down", "db.1+delayed", "db.1+sigkill", "start.db.1+reset"])
def test_an_outage_and_a_new_start_cost_more_than_a_reset(name):
    assert cost_s(scenario(name), WITH_LINK) > cost_s(scenario("db.1+reset"), WITH_LINK)


@pytest.mark.parametrize("call_fault", ["delayed", "down"])
def test_a_kill_cuts_an_outage_short_so_that_the_pair_costs_less(call_fault):
    killed, stopped = (scenario(f"write+{call_fault}+{each}") for each in ("sigkill", "sigterm"))
    assert cost_s(killed, WITH_LINK) < cost_s(stopped, WITH_LINK)


def test_errors_are_planned_only_for_the_requests_that_come_again():
    started = (Site.METADATA, Site.OFFSETS, Site.LIST_OFFSETS)
    calls = CALLS | working(Site.METADATA) | {(Phase.START, each): 1 for each in started}
    moments = {e.split("+")[0] for e in names(profile(calls=calls)) if e.endswith("+server-error")}
    assert moments == {
        *("fetch", "write", "commit", "heartbeat", "offsets"),
        *("start.get-metadata", "start.offsets", "first.list-offsets"),
    }


def test_errors_are_planned_only_for_the_parts_of_the_protocol_that_the_service_uses():
    added = set(names(profile(traits={Trait.FETCH_SESSIONS}))) - set(names(profile()))
    assert {"fetch+evicted-session", "idle+no-sessions"} <= added
    assert "fetch+lagging-leader" not in {*added, *names(profile())}


def test_admin_requests_get_faults_only_if_the_baseline_run_made_them():
    calls = CALLS | {(Phase.START, each): 1 for each in (Site.CREATE, Site.DESCRIBE_CLUSTER)}
    calls |= working(Site.ALTER_CONFIGS) | {(Phase.STOP, Site.DESCRIBE_GROUPS): 1}
    of_controller = ("server-error", "no-controller", "slow-controller")
    assert set(names(profile(calls=calls))) - set(names(profile(calls=CALLS))) == {
        "start.describe-cluster+server-error",
        *(f"alter-configs+{each}" for each in of_controller),
        *(f"first.create-topics+{each}" for each in (*of_controller, "created-meanwhile")),
    }


@pytest.mark.parametrize(
    ("fields", "scenarios"),
    [
        ({}, {"commit+fenced-instance", "heartbeat+fenced-instance"}),
        (
            {"has_consumer_protocol": True},
            {"commit+fenced-instance", "start.heartbeat+unreleased-instance"},
        ),
        ({"has_streams_group": True}, set()),
    ],
)
def test_a_static_member_gets_the_faults_of_its_kind_of_group(fields, scenarios):
    dynamic = profile(calls=CALLS | {(Phase.START, Site.HEARTBEAT): 1}, **fields)
    static = replace(dynamic, traits={Trait.STATIC_MEMBERS})
    assert set(names(static)) - set(names(dynamic)) == scenarios


@pytest.mark.parametrize(
    ("size", "seen", "reason"),
    [
        ("", {"input_topics": 1}, "only one input topic"),
        ("", {"is_fed": True}, "--feed"),
        ("", {"separates_copies": False}, "add {{id}}"),
        (":skip=2", {}, "skips all"),
    ],
)
def test_a_quiet_topic_that_cannot_be_made_has_a_reason(size, seen, reason):
    tried = scenario(f"idle+quiet-topic{size}")
    assert reason in why_impossible(tried, profile(**{"input_topics": 2} | seen), True)
    assert why_impossible(tried, profile(input_topics=3), True) is None
