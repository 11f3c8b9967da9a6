"""The error that each API gets in each state of the brokers, as in Apache Kafka."""

import pytest

from kbroker.drills.faults.conditions import Ongoing
from kbroker.drills.faults.definitions import FAULTS
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.rules import Effect

MOVED, UNKNOWN = "NOT_LEADER_OR_FOLLOWER", "UNKNOWN_TOPIC_OR_PARTITION"
LOADING, UNAVAILABLE = "COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE"
READS, SHARES = "Fetch ListOffsets OffsetForLeaderEpoch", "ShareFetch ShareAcknowledge"
LEADERS = f"Produce {READS} {SHARES} DeleteRecords DescribeProducers"
HEARTBEATS = "ConsumerGroupHeartbeat StreamsGroupHeartbeat ShareGroupHeartbeat"
TRANSACTIONS = "InitProducerId AddPartitionsToTxn AddOffsetsToTxn EndTxn"
COMMITS = "OffsetCommit TxnOffsetCommit"
COORDINATORS = (
    f"JoinGroup SyncGroup Heartbeat LeaveGroup {HEARTBEATS} OffsetFetch {COMMITS} {TRANSACTIONS} "
    "DescribeGroups ConsumerGroupDescribe DescribeTransactions"
)
CHANGES = "CreateTopics CreatePartitions AlterConfigs IncrementalAlterConfigs"
OF_TOPICS, LISTS = "DescribeConfigs DescribeTopicPartitions", "ListGroups ListTransactions"
ALL = f"{LEADERS} {COORDINATORS} {CHANGES} {OF_TOPICS} {LISTS} Metadata FindCoordinator"
ALL += " DescribeCluster"
# The newest version, with all that any fault needs.
REQUEST = Facts("", "app", ["in"], ["g"], places=(("in", 1), ("in", 2)), version=20)._replace(
    transactional_id="t",
    has_session=True,
    has_leader_epoch=True,
    requires_stable=True,
    is_new_member=True,
    asks_latest=(("in", 1), ("in", 2)),
)
EVERYWHERE, TOPIC, PARTITION = (None, None), ("in", None), ("in", 1)
# By fault: what it concerns, and the errors by APIs. A later entry overrides an earlier one.
ERRORS = {
    "old-leader": (PARTITION, {LEADERS: MOVED}),
    "no-leader": (PARTITION, {LEADERS: MOVED, "Metadata": "LEADER_NOT_AVAILABLE"}),
    "lagging-leader": (PARTITION, {LEADERS: MOVED, READS: "UNKNOWN_LEADER_EPOCH"}),
    "no-end-offset": (PARTITION, {"ListOffsets": "OFFSET_NOT_AVAILABLE"}),
    "failed-disk": (PARTITION, {LEADERS: "KAFKA_STORAGE_ERROR"}),
    "unknown-topic": (
        TOPIC,
        {
            f"{LEADERS} AddPartitionsToTxn {OF_TOPICS}": UNKNOWN,
            f"Produce Fetch {SHARES} {COMMITS}": "UNKNOWN_TOPIC_ID",
        },
    ),
    "unknown-partition": (PARTITION, {f"{LEADERS} {COMMITS} AddPartitionsToTxn": UNKNOWN}),
    "old-coordinator": (EVERYWHERE, {COORDINATORS: "NOT_COORDINATOR"}),
    "no-coordinator": (EVERYWHERE, {f"{COORDINATORS} FindCoordinator": UNAVAILABLE}),
    "loading-coordinator": (
        EVERYWHERE,
        {
            f"{COORDINATORS} {LISTS}": LOADING,
            "Heartbeat": None,
            "SyncGroup": "REBALANCE_IN_PROGRESS",
        },
    ),
    "unstable-offsets": (PARTITION, {"OffsetFetch": "UNSTABLE_OFFSET_COMMIT"}),
    "busy-transaction": (EVERYWHERE, {TRANSACTIONS: "CONCURRENT_TRANSACTIONS"}),
    "full-group": (EVERYWHERE, {f"JoinGroup {HEARTBEATS}": "GROUP_MAX_SIZE_REACHED"}),
    # No moment is that of OffsetForLeaderEpoch.
    "server-error": (EVERYWHERE, {ALL: "UNKNOWN_SERVER_ERROR", "OffsetForLeaderEpoch": None}),
    "corrupt": (PARTITION, {"Produce Fetch ShareFetch": "CORRUPT_MESSAGE"}),
    "evicted-session": (EVERYWHERE, {"Fetch": "FETCH_SESSION_ID_NOT_FOUND"}),
    "no-controller": (EVERYWHERE, {CHANGES: "REQUEST_TIMED_OUT"}),
    "lost-share-session": (EVERYWHERE, {}),  # a request that opens a session is spared
    "full-share-sessions": (EVERYWHERE, {"ShareFetch": "SHARE_SESSION_LIMIT_REACHED"}),
}


def effect(name, api, **fields):
    return FAULTS[name].call_fault.effect(REQUEST._replace(api=api, **fields))


@pytest.mark.parametrize("name", ERRORS)
def test_a_state_of_the_brokers_gives_each_api_the_error_that_kafka_would_return(name):
    (place, errors), condition = ERRORS[name], FAULTS[name].call_fault.condition
    wanted = {api: error for apis, error in errors.items() for api in apis.split()}
    assert set(condition.errors) <= set(ALL.split())
    assert {api: effect(name, api) for api in ALL.split()} == {
        api: Effect(wanted.get(api)) for api in ALL.split()
    }
    assert Ongoing(condition, REQUEST).place == place


@pytest.mark.parametrize(
    ("name", "api", "version", "error", "before"),
    [
        ("no-end-offset", "ListOffsets", 5, "OFFSET_NOT_AVAILABLE", "LEADER_NOT_AVAILABLE"),
        ("failed-disk", "Produce", 4, "KAFKA_STORAGE_ERROR", MOVED),
        ("failed-disk", "Fetch", 6, "KAFKA_STORAGE_ERROR", MOVED),
        ("unknown-topic", "Produce", 13, "UNKNOWN_TOPIC_ID", UNKNOWN),
        ("unknown-topic", "Fetch", 13, "UNKNOWN_TOPIC_ID", UNKNOWN),
        ("unknown-topic", "OffsetCommit", 10, "UNKNOWN_TOPIC_ID", UNKNOWN),
        ("unknown-topic", "TxnOffsetCommit", 6, "UNKNOWN_TOPIC_ID", UNKNOWN),
        ("loading-coordinator", "TxnOffsetCommit", 2, LOADING, UNAVAILABLE),
        ("abortable", "Produce", 11, "TRANSACTION_ABORTABLE", "INVALID_TXN_STATE"),
    ],
)
def test_an_older_version_gets_the_error_that_it_knows(name, api, version, error, before):
    assert [effect(name, api, version=e).error for e in (version, version - 1)] == [error, before]


@pytest.mark.parametrize(
    ("name", "api", "fields", "error"),
    [
        ("lagging-leader", "ListOffsets", {"has_leader_epoch": False}, MOVED),
        ("no-end-offset", "ListOffsets", {"asks_latest": ()}, None),
        ("no-leader", "Produce", {"acks": 0}, None),
        ("no-coordinator", "ConsumerGroupHeartbeat", {"is_leaving": True}, None),
        ("no-coordinator", "InitProducerId", {"transactional_id": None}, None),
        ("loading-coordinator", "InitProducerId", {"transactional_id": None}, LOADING),
        ("busy-transaction", "InitProducerId", {"transactional_id": None}, None),
        ("unstable-offsets", "OffsetFetch", {"requires_stable": False}, None),
        ("full-group", "JoinGroup", {"is_new_member": False}, None),
        ("server-error", "Fetch", {"places": ()}, None),
        ("evicted-session", "Fetch", {"has_session": False}, None),
        ("lost-share-session", "ShareFetch", {"is_new_member": False}, "SHARE_SESSION_NOT_FOUND"),
        (
            "lost-share-session",
            "ShareAcknowledge",
            {"is_new_member": False},
            "SHARE_SESSION_NOT_FOUND",
        ),
        ("full-share-sessions", "ShareFetch", {"is_new_member": False}, None),
        ("created-meanwhile", "CreatePartitions", {}, "INVALID_PARTITIONS"),
        ("refused", "Produce", {}, MOVED),
        ("refused", "ShareAcknowledge", {}, MOVED),
        ("down", "Produce", {"acks": 1}, MOVED),
        ("long-down", "Produce", {"acks": 1}, MOVED),
    ],
)
def test_an_error_depends_on_what_the_request_asks_for(name, api, fields, error):
    assert effect(name, api, **fields).error == error


def test_only_a_former_leader_or_coordinator_keeps_refusing_until_the_client_looks_it_up():
    ends = {name: FAULTS[name].call_fault.condition.until for name in ERRORS}
    assert {name: api for name, api in ends.items() if api} == {
        "old-leader": "Metadata",
        "old-coordinator": "FindCoordinator",
    }


@pytest.mark.parametrize(
    ("name", "fitting", "unfit"),
    [
        ("read-replica", {"may_read_follower": True, "has_other_nodes": True}, {}),
        ("mutation-quota", {"knows_quota_error": True}, {}),
        ("fencing", {"transactional_id": "t"}, {}),
        ("fenced-instance", {"instance_id": "i"}, {"is_leaving": True}),
        ("unreleased-instance", {"instance_id": "i", "is_new_member": True}, {}),
        ("lost-share-session", {"api": "ShareAcknowledge"}, {}),
        ("full-share-sessions", {"api": "ShareFetch"}, {}),
        ("timed-out", {}, {"api": "ShareAcknowledge"}),
    ],
)
def test_a_fault_waits_for_a_request_that_can_meet_it(name, fitting, unfit):
    plain, fits = Facts("Fetch", "app", [], []), FAULTS[name].held.fits
    request = plain._replace(**fitting)
    others = [request._replace(**{each: getattr(plain, each)}) for each in fitting]
    others += [request._replace(**unfit)] if unfit else []
    assert fits(request)
    assert not any(map(fits, others))
