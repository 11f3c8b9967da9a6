"""A request whose version is not under test goes out in one that the broker serves."""

import pytest

from kbroker.compat.behaviour import groups, topic_requests
from kbroker.compat.command.scenario_checks import scenario_checks
from kbroker.compat.differential.recording import record
from kbroker.compat.differential.scenario_runner import Side, askable, run_all
from kbroker.compat.differential.scenarios import (
    group_offsets,
    idempotence,
    offsets,
    scenario,
    transactions,
)
from kbroker.compat.differential.topic_requests import make_topic
from kbroker.compat.guard import Guard
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.raw import Connector
from kbroker.compat.served import NotServed, Prefer, fitted
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest

# Older than topic ids and batched requests.
OLD = {
    ApiKey.PRODUCE: range(3, 8),
    ApiKey.FETCH: range(4, 11),
    ApiKey.LIST_OFFSETS: range(1, 5),
    ApiKey.METADATA: range(8),
    ApiKey.CREATE_TOPICS: range(2, 4),
    ApiKey.FIND_COORDINATOR: range(3),
    ApiKey.OFFSET_COMMIT: range(2, 7),
    ApiKey.OFFSET_FETCH: range(1, 6),
    ApiKey.LEAVE_GROUP: range(3),
    ApiKey.DESCRIBE_GROUPS: range(0),
    ApiKey.DESCRIBE_TRANSACTIONS: range(0),
}


@pytest.mark.parametrize(
    ("served", "version"), [(range(14), 11), (range(8), 7), (range(12, 14), 12)]
)
def test_the_nearest_served_version_is_chosen(served, version):
    request = request_for.produce("t", b"")
    assert fitted(request, Prefer(11), {ApiKey.PRODUCE: served}) == (request, version)


@pytest.mark.parametrize(
    ("message", "wanted", "served"),
    [
        (request_for.produce("t", b""), Prefer(11), range(3)),
        (request_for.produce("t", b""), Prefer(11), range(13, 14)),
        (request_for.produce("t", b""), Prefer(11, oldest=8), range(8)),
        (request_for.fetch("", 0, topic_id=b"i" * 16), Prefer(17), range(13)),
        (request_for.fetch("t", 0, leader_epoch=3), Prefer(17), range(9)),
        (request_for.committed_offsets("g"), Prefer(9), range(2)),
        (FindCoordinatorRequest(coordinator_keys=["a", "b"]), Prefer(6), range(4)),
        (FindCoordinatorRequest(coordinator_keys=["a"], key_type=2), Prefer(6), range(6)),
    ],
)
def test_a_version_that_would_change_the_request_is_not_used(message, wanted, served):
    with pytest.raises(NotServed, match=f"v{wanted.version} is not advertised"):
        fitted(message, wanted, {message.API_KEY: served})


def test_without_topic_ids_in_metadata_a_request_uses_names_or_is_not_sent():
    served = OLD | {ApiKey.FETCH: range(18), ApiKey.CONSUMER_GROUP_HEARTBEAT: range(2)}
    assert fitted(request_for.fetch("t", 0), Prefer(17), served)[1] == 12
    with pytest.raises(NotServed, match="Metadata v10"):
        fitted(ConsumerGroupHeartbeatRequest(), Prefer(1), served)


def test_the_helpers_of_tests_work_with_old_versions(broker, unique, asked_versions):
    name = unique("old")
    with broker.connect() as raw:
        raw.served |= OLD
        topic_id = topic_requests.make_topic(raw, name)
        topic_requests.produce(raw, name, batch(b"a"))
        fetched = topic_requests.fetch(raw, topic_requests.fetch_request(topic_id, 0))
        groups.coordinate(raw, name)
        groups.commit(raw, name, name, 7)
        (committed,) = groups.fetch_offsets(raw, name).topics[0].partitions
    assert (fetched.high_watermark, committed.committed_offset) == (1, 7)
    assert asked_versions == {(key, OLD[key][-1]) for key, _ in asked_versions}


@pytest.mark.parametrize(
    ("chosen", "check_id", "remark"),
    [
        (transactions.producers, "InitProducerId/v4", ""),
        (offsets.listed, "ListOffsets/v4", ""),
        (idempotence.pipelined, "Produce/v13", "sent as v7, since v13 is not advertised"),
        (group_offsets.removed, "OffsetFetch/v9", "sent as v5, since v9 is not advertised"),
    ],
)
def test_a_broker_with_fewer_versions_equals_its_own_recording(broker, chosen, check_id, remark):
    side = Side.of(broker.host, broker.port, broker.connector)
    recording = record(side, [chosen], software="itself", settings={}, seed="a")
    old = Side(side.host, side.port, side.node_id, side.served | OLD, {}, side.connector)
    (observed,) = run_all([chosen], {"r": old}, askable(side.served, side.served), "a", at_once=1)
    checks = {c.id: c for c in scenario_checks(chosen, recording, old.served, observed["r"])}
    assert {check.outcome for check in checks.values()} <= {"equal", "not supported"}
    assert chosen.is_runnable(old.served)
    judged = checks[f"{chosen.name}/{check_id}"]
    assert (judged.outcome, judged.reason) == ("equal", remark)


def replayed(broker, steps):
    side = Side.of(broker.host, broker.port, broker.connector)
    return run_all([scenario()(steps)], {"r": side}, side.served, "a", at_once=1)[0]["r"]


def test_a_refused_config_costs_only_the_steps_with_its_topic(broker):
    def refused(peer):
        for topic in (make_topic(peer, "new", no_such_key="1"), make_topic(peer, "plain")):
            peer.probe(topic.name, request_for.list_offset(topic.name, -1), 1)

    steps = replayed(broker.through(Connector(Guard(""))), refused).transcript
    assert [step.why_not_sent for step in steps] == ["no.such.key is refused", ""]


def test_a_scenario_ends_at_a_step_with_the_name_of_another(broker):
    def repeating(peer):
        for label in ("", "again", "again"):
            with peer.labelled(label):
                peer.note("a", 1)

    observed = replayed(broker, repeating)
    assert [step.step for step in observed.transcript] == ["a", "a #again"]
    assert observed.end.startswith("RepeatedStep")
