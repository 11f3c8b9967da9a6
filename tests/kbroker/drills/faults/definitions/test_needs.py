"""The services that faults spare. Faults share most needs, so one stands for the others."""

from dataclasses import replace

import pytest

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.moments import CallMoment, Site
from kbroker.drills.faults.profile import Trait
from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.plan.planning import why_impossible
from tests.kbroker.drills.samples import DB, profile, scenario, working

# A transactional service in a classic group, which has all else that some fault needs.
SERVICE = profile(
    calls=working(Site.COMMIT, DB),
    traits=frozenset(Trait),
    patterns=("in.*",),
    **dict.fromkeys(("links_with_writes", "links_with_conditions"), (DB,)),
    **dict.fromkeys(("has_json_input", "has_headers", "reads_committed", "reads_one_topic"), True),
    **dict.fromkeys(("logs_in", "uses_tls", "has_transactions", "has_transactional_offsets"), True),
    has_refusable_writes=True,
)


def is_spared(name, **facts):
    """Ask only the fault's needs, at a call for which no moment has a need of its own."""
    tried, seen = Scenario(CallMoment(DB), (FAULTS[name],)), replace(SERVICE, **facts)
    return not all(each.is_met(tried, seen) for each in FAULTS[name].needs)


def without(trait):
    return {"traits": frozenset(Trait) - {trait}}


@pytest.mark.parametrize(
    ("names", "facts"),
    [
        ("empty-object", {"has_json_input": False}),
        ("no-headers", {"has_headers": False}),
        ("aborted-input interleaved-aborts", {"reads_committed": False}),
        ("more-partitions", {"reads_one_topic": False}),
        ("matching-topic", {"patterns": ()}),
        ("expired-login", {"logs_in": False}),
        ("untrusted-certificate", {"uses_tls": False}),
        ("no-end-offset", {"may_skip": False}),
        ("status-404", {"links_with_writes": ()}),
        ("status-412", {"links_with_conditions": ()}),
        ("unstable-offsets", {"has_transactional_offsets": False}),
        ("transaction-timeout expired-producer", {"has_transactions": False}),
        ("idle-close expired-offsets mid-batch", {"calls": {}}),
        ("partition-down expired-producer", {"written_partitions": 0}),
        ("move node-crash node-gone more-output-partitions", {"acks": {1, -1}}),
        ("freeze mid-batch", {"has_group": False}),
        (
            "rebalance-timeout other-assignor upgrade fenced-instance",
            {"has_consumer_protocol": True},
        ),
        ("rebalance-timeout other-assignor upgrade eviction", {"has_streams_group": True}),
        ("rebalance-timeout other-assignor upgrade expired-offsets", {"has_share_group": True}),
        ("retention backlog", {"is_fed": True}),
        ("evicted-session", without(Trait.FETCH_SESSIONS)),
        ("lagging-leader", without(Trait.LEADER_EPOCHS)),
        ("read-replica", without(Trait.READ_REPLICAS)),
        ("mutation-quota", without(Trait.QUOTA_ERRORS)),
        ("fenced-instance", without(Trait.STATIC_MEMBERS)),
        ("unstable-offsets", without(Trait.STABLE_OFFSETS)),
    ],
)
def test_a_fault_spares_a_service_that_lacks_what_it_needs(names, facts):
    for name in names.split():
        assert (is_spared(name), is_spared(name, **facts)) == (False, True), name


@pytest.mark.parametrize(
    ("names", "facts"),
    [
        ("heartbeat-interval group-version unreleased-instance", {"has_consumer_protocol": True}),
        ("heartbeat-interval standby-tasks", {"has_streams_group": True}),
        ("heartbeat-interval expired-locks", {"has_share_group": True}),
        ("abortable", {"has_transactional_offsets": False}),
    ],
)
def test_some_faults_happen_only_to_another_kind_of_service(names, facts):
    for name in names.split():
        assert (is_spared(name), is_spared(name, **facts)) == (True, False), name


def test_a_service_without_an_input_topic_is_spared_each_fault_of_records():
    assert all(is_spared(name, is_fed=True) for name, each in FAULTS.items() if each.prepare)


@pytest.mark.parametrize(
    ("name", "possible", "impossible"),
    [
        ("heartbeat+loading-coordinator", {"has_consumer_protocol": True}, {}),
        ("heartbeat+fenced-instance", {}, {"has_consumer_protocol": True}),
        ("heartbeat+second-instance", {}, {"has_consumer_protocol": True}),
        ("commit+transaction-timeout", {}, {"has_transactional_offsets": False}),
        ("commit+fencing", {}, {"has_transactional_offsets": False}),
        ("commit+full-disk", {}, {"has_share_group": True}),
        ("commit+timed-out", {}, {"has_share_group": True}),
        ("idle+recreated-output", {}, {"acks": {0}}),
    ],
)
def test_a_need_can_depend_on_the_moment(name, possible, impossible):
    assert why_impossible(scenario(name), replace(SERVICE, **possible), True) is None
    assert why_impossible(scenario(name), replace(SERVICE, **impossible), True)
