"""Which requests triggers hit."""

from dataclasses import replace

import pytest

from kbroker.client.connection import CLIENT_ID
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.chaos.repertoire import Kind, Provocation
from kbroker.harness.control.rules import Effect
from kbroker.harness.control.triggers import aim
from kbroker.harness.control.triggers.aim import Aim
from kbroker.harness.control.triggers.steps import Trigger

T0 = ("t", 0)
PRODUCE = Facts("Produce", "app", ["t"], [], has_other_nodes=True, acks=-1, connection="a")
FETCH = Facts("Fetch", "app", ["t"], [], has_other_nodes=True)
COMMIT = Facts("OffsetCommit", "app", ["t"], ["g"], True, offered={T0: 5}, committed={})
WRITES = Trigger(apis=("Produce",), per="topic", times=100)
A, B = (
    Provocation(Kind.HARSH, Effect(each)) for each in ("NOT_ENOUGH_REPLICAS", "KAFKA_STORAGE_ERROR")
)


def hits(trigger, requests):
    """Return the positions of the requests that are hit."""
    aiming = Aim([trigger])
    return [at for at, each in enumerate(requests) if aiming.decide(each, 0.0)]


def on(connection, request=PRODUCE):
    return request._replace(connection=connection)


def test_the_first_request_is_hit_and_then_the_gaps_double():
    assert hits(WRITES, [PRODUCE] * 30) == [0, 4, 11, 24]


def test_skip_delays_the_first_hit_and_times_ends_the_hits():
    assert hits(replace(WRITES, skip=2, times=2), [PRODUCE] * 30) == [2, 6]


def test_only_requests_of_the_apis_that_meet_the_condition_count():
    trigger = replace(WRITES, skip=1, when=lambda facts: facts.acks == -1)
    assert hits(trigger, [FETCH, PRODUCE._replace(acks=1), PRODUCE, PRODUCE]) == [3]


@pytest.mark.parametrize(("per", "expected"), [("topic", [0, 2]), ("group", [0, 4]), (None, [0])])
def test_each_topic_or_group_has_its_own_series(per, expected):
    requests = [COMMIT, COMMIT, *[COMMIT._replace(topics=["u"])] * 2, COMMIT._replace(groups=["h"])]
    assert hits(Trigger(apis=("OffsetCommit",), per=per), requests) == expected


def test_a_hit_counts_for_all_topics_of_its_request():
    both = PRODUCE._replace(topics=["t", "u"])
    assert hits(WRITES, [both, both, PRODUCE._replace(topics=["u"])]) == [0]


def test_the_next_tests_client_is_hit_at_once_but_a_reconnected_one_is_not():
    assert hits(replace(WRITES, gap=50), map(on, "abbccdd")) == [0, 3, 5]


def test_a_new_client_begins_with_the_shortest_gap():
    assert hits(WRITES, [PRODUCE] * 6 + [on("b")] * 5) == [0, 4, 6, 10]


def test_the_same_connection_id_on_another_node_is_a_new_client():
    assert hits(WRITES, [PRODUCE, PRODUCE, PRODUCE._replace(node=2)]) == [0, 2]


def test_new_clients_neither_cut_skip_short_nor_exceed_times():
    assert hits(replace(WRITES, skip=3), map(on, "abcd")) == [3]
    assert hits(replace(WRITES, times=2), map(on, "aabbccdd")) == [0, 2]


def test_a_client_is_hit_at_most_twice_in_a_row_in_one_api():
    requests = [PRODUCE._replace(topics=[name]) for name in "tuvvw"]
    assert hits(WRITES, requests) == [0, 1, 3, 4]
    assert hits(WRITES, [*requests[:2], requests[2]._replace(client_id="other")]) == [0, 1, 2]


def test_kbrokers_own_commands_are_never_hit():
    assert hits(WRITES, [PRODUCE._replace(client_id=CLIENT_ID), PRODUCE]) == [1]


def test_a_hit_that_is_due_waits_until_the_steps_of_the_last_have_ended():
    aiming = Aim([WRITES])
    assert aiming.decide(PRODUCE, 0.0, is_busy=True) is None
    assert aiming.decide(PRODUCE, 0.0) == (WRITES, None, True)


def test_topics_beyond_the_limit_are_left_alone(monkeypatch):
    monkeypatch.setattr(aim, "SERIES_MAX", 1)
    assert hits(WRITES, [PRODUCE, PRODUCE._replace(topics=["u"])]) == [0]


def test_provocations_take_turns_and_forbidden_ones_are_left_out():
    def chosen(request):
        aiming = Aim([replace(WRITES, provocations=(A, B))])
        return [hit.provocation for _ in range(12) if (hit := aiming.decide(request, 0.0))]

    assert chosen(PRODUCE) == [A, B, A]
    assert chosen(PRODUCE._replace(acks=1)) == [B, B, B]
    assert chosen(PRODUCE._replace(acks=0)) == []
