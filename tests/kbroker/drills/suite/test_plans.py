"""Which requests the triggers of drills hit."""

from dataclasses import replace

import pytest

from kbroker.common.releases.release import RELEASES
from kbroker.drills.suite.plans import DRILLS
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.chaos.repertoire import REPERTOIRES
from kbroker.harness.control.operations.faults import _check_effect
from kbroker.harness.control.rules import Effect
from kbroker.harness.control.triggers.aim import Aim
from kbroker.harness.control.triggers.outage import STRAGGLERS_MAX
from kbroker.harness.control.triggers.steps import Do, Fence, Sleep

T0 = ("t", 0)
PRODUCE = Facts("Produce", "app", ["t"], [], has_other_nodes=True, acks=-1, connection="a")
FETCH = Facts("Fetch", "app", ["t"], [], has_other_nodes=True)
COMMIT = Facts("OffsetCommit", "app", ["t"], ["g"], True, offered={T0: 5}, committed={})
TXN_COMMIT = COMMIT._replace(api="TxnOffsetCommit", transactional_id="x")
END = Facts("EndTxn", "app", [], [], True, transactional_id="x", commits_transaction=True)
TXN_WRITE = PRODUCE._replace(transactional_id="x", version=11)
ABORT = END._replace(commits_transaction=False)
LATEST = Facts("ListOffsets", "app", ["t"], [], asks_latest=(T0,))
STREAMS_HEARTBEAT = Facts("StreamsGroupHeartbeat", "app", [], ["g"])


def last_hit(drill, *requests):
    aiming = Aim(DRILLS[drill].triggers)
    return [aiming.decide(each, 0.0) for each in requests][-1]


def batch(sequence, epoch=0):
    return PRODUCE._replace(has_producer_id=True, batches=(("t", 0, 7, epoch, sequence),))


def test_an_outage_refuses_all_topics_and_clients_until_it_is_over():
    aiming = Aim(DRILLS["short-outage"].triggers)
    other = PRODUCE._replace(topics=["u"], client_id="other", acks=1)
    first, *further = (aiming.decide(each, 10.0) for each in [PRODUCE] * 50 + [other])

    assert (first.is_new, first.provocation.effect.error) == (True, "NOT_ENOUGH_REPLICAS")
    assert {each.is_new for each in further} == {False}
    assert further[-1].provocation.effect.error == "NOT_LEADER_OR_FOLLOWER"
    assert aiming.decide(PRODUCE._replace(acks=0), 11.0) is None
    assert aiming.decide(PRODUCE, 12.9)
    # Both topics have had their outage, so the retries pass.
    assert [aiming.decide(each, 13.0) for each in (PRODUCE, other)] == [None, None]


def test_after_an_outage_no_batch_overtakes_one_that_was_refused():
    aiming = Aim(DRILLS["short-outage"].triggers)
    assert aiming.decide(batch(0), 0.0)
    assert aiming.decide(batch(5), 1.0)
    late = [batch(5), batch(3, epoch=1), batch(3), batch(0), batch(3), batch(5)]
    assert [bool(aiming.decide(each, 4.0)) for each in late] == [1, 0, 1, 0, 0, 0]


def test_an_outage_ends_also_for_a_producer_that_gives_up_a_batch():
    aiming = Aim(DRILLS["short-outage"].triggers)
    assert all(aiming.decide(batch(0), 0.0) for _ in range(20))
    refused = [bool(aiming.decide(batch(1), 4.0)) for _ in range(STRAGGLERS_MAX + 1)]
    assert refused == [True] * STRAGGLERS_MAX + [False]


@pytest.mark.parametrize(
    ("drill", "requests", "effect"),
    [
        ("lost-response", [PRODUCE], Effect(disconnect="after")),
        ("lost-response", [batch(0)], Effect(disconnect="after")),
        (
            "lost-response",
            [PRODUCE._replace(transactional_id="x")],
            Effect("REQUEST_TIMED_OUT", after=True),
        ),
        ("refused-write", [PRODUCE], Effect("NOT_LEADER_OR_FOLLOWER", 0.1)),
        ("refused-write", [batch(3)], None),
        ("slow-write", [batch(0)], Effect(delay=3)),
        ("failed-fetch", [FETCH], Effect("NOT_LEADER_OR_FOLLOWER")),
        ("lost-commit", [COMMIT], Effect(disconnect="after")),
        ("lost-commit", [TXN_COMMIT], Effect("COORDINATOR_NOT_AVAILABLE", after=True)),
        ("lost-commit", [END], Effect(disconnect="after")),
        ("lost-commit", [ABORT], None),
        ("slow-commit", [COMMIT], Effect(delay=1.5)),
        ("slow-commit", [TXN_COMMIT], Effect(delay=1.5)),
        ("slow-commit", [END], Effect(delay=1.5)),
        ("slow-commit", [ABORT], None),
        ("eviction", [COMMIT], Effect(evict=True)),
        ("eviction", [TXN_COMMIT], Effect(evict=True)),
        ("eviction", [Facts("Heartbeat", "app", [], ["g"], committed={T0: 1})], Effect(evict=True)),
        ("eviction", [LATEST, COMMIT], None),
        ("eviction", [COMMIT] * 5, None),  # nothing was committed since the first eviction
        ("eviction", [STREAMS_HEARTBEAT, COMMIT], None),
        ("early-eviction", [STREAMS_HEARTBEAT, COMMIT], None),
        ("early-eviction", [LATEST, COMMIT], Effect(evict=True)),
        ("early-eviction", [TXN_COMMIT], Effect(evict=True)),
        ("early-eviction", [COMMIT, COMMIT, COMMIT._replace(connection="b")], None),
        ("early-eviction", [COMMIT._replace(committed={T0: 1})], None),
        ("early-eviction", [COMMIT._replace(committed=None)], None),
        ("early-eviction", [COMMIT._replace(offered={T0: 0})], None),
        ("busy-coordinator", [COMMIT], Effect("NOT_COORDINATOR")),
        ("busy-coordinator", [PRODUCE], None),
        ("busy-coordinator", [FETCH], None),
        ("aborted", [TXN_COMMIT], Effect(evict=True)),
        ("aborted", [STREAMS_HEARTBEAT, TXN_COMMIT], None),
        ("aborted", [TXN_WRITE], Effect("TRANSACTION_ABORTABLE")),
        ("aborted", [TXN_WRITE._replace(version=10)], Effect("INVALID_TXN_STATE")),
        ("aborted", [PRODUCE], None),
        ("aborted", [END], None),
        ("aborted", [ABORT], None),
        ("aborted", [COMMIT, TXN_WRITE], None),  # offsets may follow
        ("aborted", [COMMIT, TXN_WRITE, ABORT, TXN_WRITE], None),
        ("aborted", [COMMIT, TXN_WRITE, END, TXN_WRITE], Effect("TRANSACTION_ABORTABLE")),
        ("aborted", [LATEST, TXN_COMMIT, END, TXN_WRITE], None),
        (
            "aborted",
            [TXN_COMMIT._replace(committed=None), END, TXN_WRITE],
            Effect("TRANSACTION_ABORTABLE"),
        ),
        ("fenced", [ABORT], None),
        ("moved-leader", [PRODUCE._replace(acks=1)], None),
        ("moved-leader", [PRODUCE._replace(has_other_nodes=False)], None),
        ("lost-node", [PRODUCE._replace(has_other_nodes=False)], None),
        ("lost-node", [PRODUCE._replace(acks=1), COMMIT], None),
    ],
)
def test_each_drill_hits_a_request_with_its_effect_or_spares_it(drill, requests, effect):
    hit = last_hit(drill, *requests)
    assert (hit and hit.provocation.effect) == effect


@pytest.mark.parametrize(
    ("drill", "facts", "step"),
    [
        ("fenced", END, Fence()),
        ("moved-leader", PRODUCE, Do("move_leader", of_request=("topic", "partition"))),
        ("moved-leader", FETCH, Do("move_leader", of_request=("topic", "partition"))),
        ("moved-leader", COMMIT, Do("move_coordinator", of_request=("group",))),
        ("moved-leader", END, Do("move_coordinator", of_request=("transactional_id",))),
        ("lost-node", PRODUCE, Do("kill", of_request=("node",))),
        ("lost-node", COMMIT, Do("kill", of_request=("node",))),
    ],
)
def test_a_drill_with_a_first_step_runs_it_before_the_request_is_served(drill, facts, step):
    assert last_hit(drill, facts).trigger.before == (step,)


def test_only_the_first_write_of_a_transaction_makes_it_abort():
    trigger = replace(DRILLS["aborted"].triggers[1], gap=1)
    start = ABORT._replace(api="InitProducerId")
    requests = [*[TXN_WRITE] * 5, ABORT, *[TXN_WRITE] * 5, start, TXN_WRITE]
    aiming = Aim([trigger])
    assert [at for at, each in enumerate(requests) if aiming.decide(each, 0.0)] == [0, 12]


def test_a_lost_node_returns_and_catches_up():
    pause, start, wait = last_hit("lost-node", PRODUCE).trigger.after
    assert (pause, start, wait.operation) == (Sleep(3), Do("start", {}, ("node",)), "wait.isr")


@pytest.mark.parametrize("name", RELEASES)
def test_each_effect_of_a_drill_is_a_rule_that_users_can_add(name):
    class ThreeNodes:
        nodes = (1, 2, 3)
        release = RELEASES[name]

    for trigger in (each for drill in DRILLS.values() for each in drill.triggers):
        assert set(trigger.apis) <= REPERTOIRES.keys()
        for api in trigger.apis:
            for effect in {each.effect for each in trigger.provocations} - {Effect()}:
                _check_effect(ThreeNodes, effect, api)
