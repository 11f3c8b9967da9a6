"""The waits for a stable group, and for one that is ready to read, never end early."""

import threading

import pytest

from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.kbroker.coordinators.group.streams.streams_group import join_request, stateful
from tests.kit.waiting import until

from .clients import TIMEOUT_S, ask, missing

SMALL = {"offsets.topic.num.partitions": 1, "share.coordinator.state.topic.num.partitions": 1}
pytestmark = pytest.mark.kafka(topics={"t": 4, "in": 2, "log": 2}, settings=SMALL)
PROTOCOLS = {
    "cooperative": {"partition_assignment_strategy": "cooperative-sticky"},
    "consumer": {"group_protocol": "consumer"},
}


def counts(kafka):
    return [len(each.partitions) for each in kafka.groups()["g"].members]


def produce_everywhere(kafka):
    kafka.produce("t", [{"value": b"v", "partition": index} for index in range(4)])


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_group_is_not_stable_while_a_member_revokes_partitions(kafka, clients, protocol):
    revoking, may_finish = threading.Event(), threading.Event()

    def on_revoke(*_):
        revoking.set()
        may_finish.wait(TIMEOUT_S)

    clients.consume("g", "t", on_revoke=on_revoke, **PROTOCOLS[protocol])
    clients.callback(may_finish.set)
    kafka.wait.reading("g", members=1)
    clients.consume("g", "t", **PROTOCOLS[protocol])
    assert revoking.wait(TIMEOUT_S)
    reason = missing(kafka.wait.group, "g", members=2)
    assert reason.startswith(("no member of g owns t-", "g is Reconciling"))
    may_finish.set()
    kafka.wait.group("g", members=2)
    assert counts(kafka) == [2, 2]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_consumer_with_latest_reads_all_that_is_written_after_wait_reading(
    kafka, clients, protocol
):
    options = {"auto_offset_reset": "latest", **PROTOCOLS[protocol]}
    clients.consume("other", "t", **options)  # it has the same client id, and fetches first
    kafka.wait.reading("other")
    with kafka.faults.add(api="OffsetFetch", group="g", delay=0.3):
        seen = clients.consume("g", "t", **options)
        kafka.wait.reading("g", members=1)
    produce_everywhere(kafka)
    kafka.wait.group("g", lag=0)
    assert len(seen) == 4


@pytest.mark.slow
def test_the_timeout_for_the_lag_says_that_the_consumer_has_skipped_records(kafka, clients):
    with kafka.faults.add(api="ListOffsets", error="NOT_LEADER_OR_FOLLOWER"):
        clients.consume("g", "t", auto_offset_reset="latest")
        kafka.wait.group("g", members=1)
        assert missing(kafka.wait.reading, "g") == "rdkafka in g does not fetch t-0 yet."
        kafka.produce("t", [b"v"], partition=2)
    kafka.wait.reading("g")
    reason = missing(kafka.wait.group, "g", lag=0)
    assert "began to read t-2 at offset 1" in reason
    assert "auto.offset.reset=latest" in reason


def share_heartbeat(kafka, member, epoch=0):
    request = ShareGroupHeartbeatRequest(
        group_id="g", member_id=member, member_epoch=epoch, subscribed_topic_names=["t"]
    )
    return ask(kafka, request).member_epoch


def test_a_share_group_is_not_stable_until_each_member_has_its_latest_assignment(kafka):
    def beat(*members):
        epochs.update({each: share_heartbeat(kafka, each, epochs.get(each, 0)) for each in members})
        return all(counts(kafka))

    epochs = {}
    ask(kafka, FindCoordinatorRequest(coordinator_keys=["g"]))
    until(lambda: beat("one"))
    kafka.wait.group("g", members=1, timeout=0)
    assert missing(kafka.wait.reading, "g") == "g does not fetch t-0 yet."
    until(lambda: beat("two"))
    assert "without its latest assignment" in missing(kafka.wait.group, "g", members=2)
    beat("one")
    kafka.wait.group("g", members=2, timeout=0)
    assert counts(kafka) == [2, 2]


def test_waits_for_a_streams_group_time_out_until_its_members_reconcile_and_fetch(kafka):
    ask(kafka, FindCoordinatorRequest(coordinator_keys=["g"]))
    ask(kafka, join_request("one", topology=stateful()))
    kafka.wait.group("g", members=1, timeout=0)
    assert missing(kafka.wait.reading, "g") == "kbroker in g does not fetch in-0 yet."
    ask(kafka, join_request("two", topology=stateful()))
    assert missing(kafka.wait.group, "g", members=2) == "g is Reconciling, not Stable."
