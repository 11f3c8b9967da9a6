"""Which requests chaos hits, and which provocations it must leave out."""

from itertools import pairwise

import pytest

from kbroker.common.releases.release import RELEASES
from kbroker.harness.control.chaos import cautions, director
from kbroker.harness.control.chaos.cautions import Cautions
from kbroker.harness.control.chaos.director import Director
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.chaos.repertoire import REPERTOIRES, Kind
from kbroker.harness.control.operations.faults import _check_effect
from kbroker.harness.control.rules import RULES_MAX, Rules
from kbroker.wire.api_keys import API_TABLE

T0, T1 = ("t", 0), ("t", 1)
PRODUCE = Facts("Produce", "app", ["t"], [], has_other_nodes=True, acks=-1)
FETCH = Facts("Fetch", "app", ["t"], [], has_other_nodes=True)
COMMIT = Facts("OffsetCommit", "app", ["t"], ["g"], offered={T0: 5}, committed={})
HEARTBEAT = Facts("Heartbeat", "app", [], ["g"], committed={T0: 1})
IN_TRANSACTION = PRODUCE._replace(transactional_id="x")
TXN_COMMIT = COMMIT._replace(api="TxnOffsetCommit", transactional_id="x")
END = Facts("EndTxn", "app", [], [], transactional_id="x", commits_transaction=True)


def allowed(facts, *earlier, noted=None):
    noted = noted or Cautions()
    for each in (*earlier, facts):
        noted.note(each)
    return [each for each in REPERTOIRES[facts.api].provocations if noted.allows(each, facts)]


def kinds(facts, *earlier, noted=None):
    return {each.kind for each in allowed(facts, *earlier, noted=noted)}


def hit(kind, facts):
    """Return cautions that have seen such a hit."""
    noted = Cautions()
    noted.note_hit(next(each for each in allowed(facts, noted=noted) if each.kind is kind), facts)
    return noted


def hits(seed, requests):
    """Return the command of each hit, by the index of its request."""
    chaos = Director(seed, Rules())
    rules = [chaos.decide(each) for each in requests]
    return {index: rule.command() for index, rule in enumerate(rules) if rule}


@pytest.mark.parametrize("name", RELEASES)
def test_each_provocation_is_a_rule_that_users_can_add(name):
    class ThreeNodes:
        nodes = (1, 2, 3)
        release = RELEASES[name]

    for api, repertoire in REPERTOIRES.items():
        assert set(repertoire.opening) <= {each.kind for each in repertoire.provocations}
        if not ThreeNodes.release.has_api(next(k for k, a in API_TABLE.items() if a.name == api)):
            continue
        for each in repertoire.provocations:
            _check_effect(ThreeNodes, each.effect, api)


def test_the_hits_of_a_topic_depend_on_the_seed_and_not_on_other_topics():
    alone = hits(7, [PRODUCE] * 100)
    mixed = hits(7, [PRODUCE, PRODUCE._replace(topics=["u"], client_id="other")] * 100)
    assert [each for each in mixed.values() if "--topic t" in each] == list(alone.values())
    assert hits(8, [PRODUCE] * 100) != alone


def test_the_first_two_writes_are_unacknowledged_and_refused_with_every_seed():
    for seed in range(20):
        first, second, third, *_ = hits(seed, [PRODUCE] * 20).items()
        assert (first[0], second[0]) == (0, 1)
        assert {"after" in first[1], "after" in second[1]} == {True, False}
        assert "--delay" in first[1] + second[1]
        assert third[0] > 6


def test_hits_become_rarer_but_never_end():
    gaps = [b - a for a, b in pairwise(hits(0, [PRODUCE] * 5000))]
    assert len(gaps) < 25
    assert all(director.GAP_MAX / 2 <= each <= director.GAP_MAX + 1 for each in gaps[7:])


def test_a_client_is_not_hit_three_times_in_a_row_however_many_topics_it_writes():
    indexes = list(hits(0, [PRODUCE._replace(topics=list("abcd"))] * 12))
    assert indexes[:8] == [0, 1, 3, 4, 6, 7, 9, 10]


def test_the_first_eviction_waits_a_limited_time_for_a_commit_that_advances():
    idle = COMMIT._replace(committed={T0: 5})
    assert hits(0, [idle] * 3 + [COMMIT]) == {
        3: "faults add --api OffsetCommit --group g --evict --skip 3 --count 1"
    }
    assert min(hits(0, [idle] * 30)) == director.OPENING_REQUESTS_MAX


@pytest.mark.parametrize(
    "facts",
    [
        PRODUCE._replace(acks=0),
        PRODUCE._replace(client_id="kbroker"),
        Facts("ConsumerGroupHeartbeat", "app", [], ["g"], is_leaving=True),
        Facts("InitProducerId", "app", [], []),
    ],
)
def test_requests_that_are_exempt_from_chaos_are_never_hit(facts):
    assert hits(0, [facts] * 50) == {}


@pytest.mark.parametrize("api", ["JoinGroup", "SyncGroup", "OffsetFetch"])
def test_a_join_is_hit_only_after_the_group_has_started(api):
    joins = [Facts(api, "app", [], ["g"])] * 50
    assert hits(0, joins) == {}
    assert hits(0, [HEARTBEAT, *joins]).keys() - {0}


def test_a_write_with_acks_1_gets_only_what_needs_no_replicas():
    found = {each.effect[:5] for each in allowed(PRODUCE._replace(acks=1))}
    assert found == {
        (None, None, False, "after", False),
        ("NOT_LEADER_OR_FOLLOWER", 0.1, False, None, False),
    }


def test_the_first_batch_of_an_idempotent_producer_is_not_refused():
    assert kinds(PRODUCE._replace(has_first_batch=True)) == {Kind.UNACKNOWLEDGED, Kind.MOVED}


def test_only_a_fetch_with_a_session_can_lose_it():
    for has_session in (False, True):
        errors = [each.effect.error for each in allowed(FETCH._replace(has_session=has_session))]
        assert ("FETCH_SESSION_ID_NOT_FOUND" in errors) == has_session


def test_a_leader_moves_only_in_a_whole_cluster_and_if_all_writes_wait_for_replicas():
    assert Kind.MOVED in kinds(FETCH, PRODUCE._replace(acks=1, topics=["u"]))
    assert Kind.MOVED not in kinds(FETCH, PRODUCE._replace(acks=1))
    assert Kind.MOVED not in kinds(FETCH._replace(has_other_nodes=False))
    for is_whole in (False, True):
        chaos = Director(0, Rules())
        for _ in range(2000):
            chaos.provoke(tuple(FETCH), is_whole=is_whole)
        assert any(each.rule.effect.move for each in chaos.done) == is_whole


def test_a_client_that_writes_with_acks_0_keeps_its_connections():
    blind = PRODUCE._replace(acks=0)
    assert Kind.UNACKNOWLEDGED not in kinds(FETCH, blind)
    assert Kind.UNACKNOWLEDGED in kinds(FETCH, blind._replace(client_id="other"))


def test_a_transactional_producer_is_disconnected_only_from_its_coordinator():
    for facts in (IN_TRANSACTION, TXN_COMMIT, END):
        assert any(each.effect.disconnect for each in allowed(facts)) == (facts is END)


def test_a_group_must_commit_between_two_evictions():
    noted = hit(Kind.EVICTED, COMMIT)
    assert Kind.EVICTED not in kinds(COMMIT, noted=noted)
    assert Kind.EVICTED in kinds(COMMIT._replace(committed={T0: 1}), noted=noted)


def test_nobody_is_evicted_while_a_member_would_start_again_at_the_latest_offset():
    other_member = HEARTBEAT._replace(client_id="other")
    latest = Facts("ListOffsets", "other", ["t"], [], asks_latest=(T1,))
    assert Kind.EVICTED not in kinds(COMMIT, other_member, latest)
    assert Kind.EVICTED in kinds(COMMIT._replace(committed={T1: 0}), other_member, latest)
    assert Kind.EVICTED in kinds(COMMIT, latest)


def test_a_heartbeat_evicts_only_from_a_group_with_plain_commits():
    assert Kind.EVICTED in kinds(HEARTBEAT, COMMIT)
    assert Kind.EVICTED not in kinds(HEARTBEAT, TXN_COMMIT)
    assert Kind.EVICTED not in kinds(HEARTBEAT._replace(committed={}))
    assert Kind.EVICTED not in kinds(HEARTBEAT._replace(committed=None))


@pytest.mark.parametrize("commit", [COMMIT, TXN_COMMIT], ids=lambda each: each.api)
def test_a_member_of_a_streams_group_gets_every_fault_but_an_eviction(commit):
    heartbeat = Facts("StreamsGroupHeartbeat", "app", [], ["g"])
    assert kinds(commit, heartbeat) == kinds(commit) - {Kind.EVICTED}
    assert Kind.EVICTED in kinds(commit, heartbeat._replace(groups=["other"]))


def test_an_eviction_and_another_fault_do_not_meet_before_a_transaction_commits():
    noted = hit(Kind.EVICTED, TXN_COMMIT)
    assert not kinds(END._replace(commits_transaction=False), noted=noted)
    assert not kinds(IN_TRANSACTION, noted=noted)
    assert kinds(IN_TRANSACTION, END, noted=noted)
    noted = hit(Kind.REFUSED, IN_TRANSACTION)
    assert Kind.EVICTED not in kinds(TXN_COMMIT, noted=noted)
    assert Kind.EVICTED in kinds(TXN_COMMIT, END, noted=noted)


def test_once_its_notes_on_clients_are_full_chaos_uses_only_faults_that_need_none(monkeypatch):
    monkeypatch.setattr(cautions, "NOTES_MAX", 2)
    assert kinds(FETCH, PRODUCE._replace(acks=1, topics=["u", "v"])) == {Kind.SHORT, Kind.REFUSED}


def test_the_series_and_the_list_of_hits_are_bounded(monkeypatch):
    monkeypatch.setattr(director, "SERIES_MAX", RULES_MAX + 5)
    chaos = Director(0, Rules())
    for name in map(str, range(RULES_MAX + 10)):
        chaos.decide(FETCH._replace(topics=[name], client_id=name))
    assert (chaos.hits, len(chaos.done)) == (RULES_MAX + 5, RULES_MAX)
