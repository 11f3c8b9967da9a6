"""The rank of each kind of field, error code, step and test."""

from dataclasses import replace
from itertools import groupby
from operator import itemgetter

import pytest

from kbroker.common.releases.release import DEFAULT
from kbroker.compat.command.fairness import differing_fields
from kbroker.compat.differential.recording import read, recorded
from kbroker.compat.marks import Access, Harmless, Unsent
from kbroker.compat.reports.circumstances import error_codes, leaves
from kbroker.compat.reports.impact import causes
from kbroker.compat.reports.results import NULL_OR_EMPTY, OTHER_VALUES, Difference, Field
from kbroker.compat.reports.tables import lookup
from kbroker.compat.reports.text import field_rows

from .runs import differing, findings

DATA, CLIENTS, DETAIL, WORDING = "risks data", "breaks clients", "detail", "wording"


def rank(name="a.b/A/v1", step="a", **difference):
    ((cause, _),) = causes(name, Difference(step=step, **difference))
    return cause.severity.label


def of_codes(api, expected, actual, **more):
    return rank(api=api, fields=(Field("error_code", expected, actual),), **more)


def test_a_field_is_ranked_by_what_clients_do_with_it():
    fields = {
        DATA: """Fetch.key Fetch.value Fetch.headers Fetch.record_count Fetch.crc Fetch.offset
        Fetch.base_offset Fetch.last_offset_delta Fetch.last_stable_offset Fetch.first_offset
        Fetch.aborted_transactions Fetch.producer_id ListOffsets.offset ShareFetch.records
        OffsetForLeaderEpoch.end_offset OffsetFetch.committed_offset DeleteRecords.low_watermark
        ShareFetch.acquired_records ShareFetch.last_offset ShareFetch.delivery_count""",
        CLIENTS: """Fetch.high_watermark Fetch.log_start_offset Fetch.attributes Fetch.timestamp
        OffsetFetch.metadata InitProducerId.producer_id EndTxn.producer_epoch JoinGroup.leader
        JoinGroup.members SyncGroup.assignment ConsumerGroupHeartbeat.assignment Metadata.host
        StreamsGroupHeartbeat.active_tasks FindCoordinator.port Metadata.leader_id
        DescribeCluster.brokers Produce.responses OffsetCommit.partition_index
        Produce.log_append_time_ms""",
        DETAIL: """Fetch.throttle_time_ms Fetch.session_id
        Metadata.leader_epoch Metadata.topic_authorized_operations JoinGroup.generation_id
        ApiVersions.max_version ApiVersions.finalized_features DescribeConfigs.value
        ListGroups.group_state Metadata.cluster_id""",
        WORDING: "DescribeConfigs.documentation StreamsGroupHeartbeat.status_detail",
    }
    expected = {name: label for label, names in fields.items() for name in names.split()}
    found = {n: rank(api=n.split(".")[0], fields=(Field(n.split(".")[1], 1, 2),)) for n in expected}
    assert found == expected


def test_a_write_risks_data_if_it_succeeds_where_kafka_protects_data():
    codes = """UNKNOWN_PRODUCER_ID INVALID_PRODUCER_EPOCH INVALID_PRODUCER_ID_MAPPING
    INVALID_TXN_STATE TRANSACTION_ABORTABLE CORRUPT_MESSAGE INVALID_RECORD UNKNOWN_MEMBER_ID
    STALE_MEMBER_EPOCH FENCED_INSTANCE_ID REBALANCE_IN_PROGRESS UNKNOWN_TOPIC_ID
    NOT_ENOUGH_REPLICAS OFFSET_OUT_OF_RANGE INVALID_RECORD_STATE"""
    assert [code for code in codes.split() if of_codes("Produce", code, "NONE") != DATA] == []
    apis = "TxnOffsetCommit EndTxn AddOffsetsToTxn InitProducerId ShareAcknowledge DeleteRecords"
    assert {of_codes(api, "PRODUCER_FENCED", "NONE") for api in apis.split()} == {DATA}
    assert of_codes("DescribeProducers", "PRODUCER_FENCED", "NONE") == CLIENTS


def test_another_error_is_a_detail_only_if_clients_react_to_it_in_the_same_way():
    alike = """OFFSET_OUT_OF_RANGE
    UNKNOWN_TOPIC_ID UNKNOWN_TOPIC_OR_PARTITION NOT_LEADER_OR_FOLLOWER FENCED_LEADER_EPOCH
    NOT_COORDINATOR COORDINATOR_NOT_AVAILABLE
    UNKNOWN_MEMBER_ID ILLEGAL_GENERATION FENCED_MEMBER_EPOCH
    REBALANCE_IN_PROGRESS MEMBER_ID_REQUIRED
    STALE_MEMBER_EPOCH
    FENCED_INSTANCE_ID UNRELEASED_INSTANCE_ID PRODUCER_FENCED
    INVALID_PRODUCER_EPOCH TRANSACTION_ABORTABLE
    OUT_OF_ORDER_SEQUENCE_NUMBER UNKNOWN_PRODUCER_ID
    MESSAGE_TOO_LARGE
    FETCH_SESSION_ID_NOT_FOUND INVALID_FETCH_SESSION_EPOCH SHARE_SESSION_NOT_FOUND
    TOPIC_ALREADY_EXISTS
    UNSTABLE_OFFSET_COMMIT"""
    for first, *others in map(str.split, alike.splitlines()):
        assert [one for one in others if of_codes("Fetch", first, one) != DETAIL] == []
        for ordinary in ("INVALID_REQUEST", "REQUEST_TIMED_OUT"):
            assert of_codes("Fetch", first, ordinary) == CLIENTS, first


@pytest.mark.parametrize(
    ("mark", "label"),
    [(Unsent.FRAME, DETAIL), (Harmless.CREATED_AT_ONCE, DETAIL), (Unsent.NOTHING, CLIENTS)],
)
def test_a_step_that_stock_clients_do_not_rely_on_is_a_detail(mark, label):
    assert of_codes("Fetch", "NONE", "INVALID_REQUEST", marks={mark}) == label


def test_the_name_of_a_step_does_not_change_its_rank():
    found = of_codes("Fetch", "NONE", "INVALID_REQUEST", name="twice.a/A", step="a topic twice")
    assert found == CLIENTS


def test_wording_stays_wording_in_a_harmless_step():
    wording = (Field("error_message", "a", "b"),)
    assert rank(api="Produce", fields=wording, marks={Unsent.TWICE}) == WORDING


@pytest.mark.parametrize(
    ("failure", "kind", "label"),
    [("no", 32, DETAIL), ("3 bytes follow it", 2, DETAIL), ("no", 2, CLIENTS)],
)
def test_a_preparation_that_stock_clients_do_not_need_is_a_detail(failure, kind, label):
    assert rank(failure=failure, request={"resource_type": kind}, is_preparation=True) == label


def test_a_scenario_of_logins_that_stops_has_a_cause_although_it_has_no_field():
    assert rank(failure="no", is_preparation=True, marks={Access.NO_LOGIN}) == CLIENTS


@pytest.mark.parametrize(("raised", "label"), [("AssertionError", DATA), ("TimeoutError", CLIENTS)])
def test_a_connection_that_is_served_after_a_failed_login_risks_data(raised, label):
    assert rank(failure="no", raised=raised, marks={Access.KEEPS_OUT}) == label


def test_a_request_that_is_served_before_the_login_risks_data():
    served = {"fields": (Field("", "closed", {}),), "actual": {"error_code": "NONE"}}
    assert rank(**served, marks={Access.NO_LOGIN}) == DATA


def test_a_test_with_other_values_is_ranked_by_its_subject():
    modules = {
        DATA: """idempotence read_committed markers transactions timeouts_and_fencing expiry
        unstable_offsets offset_commits commits dense_offsets million codecs compaction
        list_offsets positions leader_epochs produced_batches""",
        CLIENTS: """share_groups produce_limits log_append_time fetch groups handshake framing
        topics configs cluster""",
    }
    expected = {name: label for label, names in modules.items() for name in names.split()}
    found = {n: rank(f"a.{n}/test_a", failure="no", mismatches=(OTHER_VALUES,)) for n in expected}
    assert found == expected


@pytest.mark.parametrize("after", ["", "a write"])
def test_an_error_is_said_to_follow_an_earlier_difference_only_if_there_is_one(after):
    fields = (Field("error_code", "NONE", "INVALID_RECORD"),)
    ((cause, _),) = causes("a.b/A", Difference(step="a", api="Produce", fields=fields, after=after))
    assert (cause.severity.label, "may only follow" in cause.why) == (CLIENTS, bool(after))


def test_a_failed_test_is_explained_by_the_worst_that_its_subject_can_cause():
    difference = Difference(step="", failure="no", mismatches=(OTHER_VALUES,))
    ((cause, _),) = causes("a.unknown/test_a", difference)
    assert cause.why == "At worst: clients can misbehave."


def ranks(api, expected, actual, request=None):
    (difference,) = differing(expected, actual, api=api).differences
    found = causes("a.b/A/v1", replace(difference, request=request))
    return [cause.severity.label for cause, _ in found]


@pytest.mark.parametrize(
    ("batch", "changed", "labels"),
    [
        ({}, {"max_timestamp": 9}, [DETAIL]),
        ({}, {"base_timestamp": 9, "records": [{"timestamp": 9}]}, [DETAIL, CLIENTS]),
        ({"attributes": 8}, {"max_timestamp": 9}, [CLIENTS]),
        ({}, {"attributes": 8, "max_timestamp": 9}, [CLIENTS, CLIENTS]),
        ({"magic": 1}, {"max_timestamp": 9}, [CLIENTS]),
    ],
)
def test_a_batchs_timestamps_matter_only_if_its_records_get_them(batch, changed, labels):
    plain = {"magic": 2, "attributes": 0, "base_timestamp": 1, "max_timestamp": 1}
    batch = plain | {"records": [{"timestamp": 1}]} | batch
    assert ranks("Fetch", {"records": [batch]}, {"records": [batch | changed]}) == labels


@pytest.mark.parametrize("api", ["StreamsGroupHeartbeat", "ConsumerGroupHeartbeat"])
@pytest.mark.parametrize(
    ("epoch", "owned", "assigned", "label"),
    [
        (4, [0, 1], [0, 1], DETAIL),  # repeats what the member has
        (3, [0, 1], [0, 1, 2], DETAIL),  # the member has missed the response of epoch 4
        (4, [0, 1], [0, 1, 2], CLIENTS),  # another member may still own partition 2
        (1, [0], [0, 1], DETAIL),
        (0, [0], [0, 1], CLIENTS),  # a member that joins has missed nothing
        (3, [0, 1], [0], CLIENTS),
        (4, [0, 1], [], CLIENTS),
        (4, None, [0], CLIENTS),
    ],
)
def test_an_assignment_in_place_of_null_is_ranked_by_what_it_changes(
    api, epoch, owned, assigned, label
):
    def entries(partitions):
        return partitions and [{"partitions": partitions}]

    if api == "StreamsGroupHeartbeat":
        asked, name, sent = "active_tasks", "active_tasks", entries(assigned)
    else:
        asked, name = "topic_partitions", "assignment"
        sent = {"topic_partitions": entries(assigned)}
    request = {"member_epoch": epoch, asked: entries(owned)}
    expected = {"member_epoch": 4, name: None}
    assert ranks(api, expected, expected | {name: sent}, request) == [label]


def test_a_missing_assignment_breaks_clients():
    expected = {"member_epoch": 4, "active_tasks": [{"partitions": [0]}]}
    request = {"member_epoch": 3, "active_tasks": []}
    actual = expected | {"active_tasks": None}
    assert ranks("StreamsGroupHeartbeat", expected, actual, request) == [CLIENTS]


@pytest.mark.parametrize(
    ("codes", "label"),
    [
        (["UNKNOWN_SERVER_ERROR"], DETAIL),
        (["INVALID_REQUEST"], DETAIL),
        (["UNKNOWN_TOPIC_ID"], CLIENTS),
        (["UNKNOWN_SERVER_ERROR", "NONE"], CLIENTS),
        ([], CLIENTS),
    ],
)
def test_more_than_kafka_returns_is_a_detail_if_it_fails_the_whole_request(codes, label):
    expected = {"brokers": [], "topics": [{"error_code": code} for code in codes]}
    assert ranks("Metadata", expected, expected | {"brokers": [{"port": 1}]}) == [label]


@pytest.mark.parametrize(
    ("api", "name", "sent", "unsent"),
    [
        ("OffsetForLeaderEpoch", "leader_epoch", 1, -1),
        ("Fetch", "current_leader_epoch", -1, -2),
        ("Fetch", "isolation_level", 1, 2),
        ("ListOffsets", "replica_id", -1, 1),
        ("Produce", "acks", -1, -2),
        ("Produce", "crc", "right", "wrong"),
        ("JoinGroup", "group_id", "a", ""),
        ("Produce", "attributes", 4, 5),
        ("Fetch", "topics", [{"topic": "a"}, {"topic": "b"}], [{"topic": "a"}, {"topic": "a"}]),
    ],
)
def test_only_a_request_that_stock_clients_send_can_break_them(api, name, sent, unsent):
    found = [of_codes(api, "NONE", "INVALID_REQUEST", request={name: v}) for v in (sent, unsent)]
    assert found == [CLIENTS, DETAIL]


def test_a_malformed_batch_that_is_stored_still_risks_data():
    assert of_codes("Produce", "CORRUPT_MESSAGE", "NONE", request={"crc": "wrong"}) == DATA


@pytest.mark.parametrize(
    ("code", "text", "label"),
    [("NONE", "Success", CLIENTS), ("NONE", "", WORDING), ("INVALID_REQUEST", "No", WORDING)],
)
def test_an_error_message_breaks_clients_only_beside_a_success(code, text, label):
    both = ({"error_code": code, "error_message": one} for one in (None, text))
    assert ranks("DescribeConfigs", *both) == [label]


@pytest.mark.parametrize(("oldest", "label"), [(11, DETAIL), (12, CLIENTS)])
def test_dropping_old_versions_breaks_the_clients_that_know_no_newer_one(oldest, label):
    both = ({"api_keys": [{"api_key": 1, "min_version": one}]} for one in (4, oldest))
    assert ranks("ApiVersions", *both) == [label]


@pytest.mark.parametrize(
    ("api", "name", "value", "code", "label"),
    [
        ("JoinGroup", "protocol_name", "range", "NONE", CLIENTS),
        ("JoinGroup", "protocol_name", "", "UNKNOWN_MEMBER_ID", DETAIL),
        ("DescribeTopicPartitions", "last_known_elr", [], "NONE", CLIENTS),
        ("OffsetFetch", "metadata", "", "UNSTABLE_OFFSET_COMMIT", CLIENTS),
        ("Fetch", "records", [], "NONE", CLIENTS),
        ("Fetch", "records", [{"offset": 0}], "NONE", DATA),
        ("Fetch", "aborted_transactions", [], "NONE", DETAIL),
        ("ConsumerGroupDescribe", "rack_id", "a", "NONE", DETAIL),
        ("DescribeAcls", "error_message", "", "NONE", WORDING),
    ],
)
def test_a_null_breaks_clients_only_where_kafka_never_sends_one(api, name, value, code, label):
    assert ranks(api, *({"error_code": code, name: one} for one in (value, None))) == [label]


@pytest.mark.parametrize(("value", "label"), [(None, CLIENTS), ("", DETAIL)])
def test_a_test_that_gets_a_null_is_ranked_like_a_step(value, label):
    got = {"api": "OffsetFetch", "actual": {"metadata": value}, "sources": ("metadata",)}
    assert rank(failure="no", mismatches=(NULL_OR_EMPTY,), **got) == label


@pytest.mark.slow
def test_every_null_in_a_recorded_success_is_known_as_one_that_kafka_sends():
    nulls = {
        f"{entry.api}.{name}"
        for scenario in read(recorded(DEFAULT)).scenarios.values()
        for entry in scenario.transcript
        if entry.api != "note" and error_codes(entry.answer) == {"NONE"}
        for name, value in leaves(entry.answer)
        if value is None
    }
    assert len(nulls) > 30
    assert [term for term in nulls if not lookup("nullable", term)] == []


@pytest.mark.parametrize(("committed", "label"), [(True, CLIENTS), (False, DETAIL)])
def test_another_error_than_invalid_txn_state_breaks_clients_only_in_a_commit(committed, label):
    codes = "INVALID_TXN_STATE", "UNKNOWN_SERVER_ERROR"
    assert of_codes("EndTxn", *codes, request={"committed": committed}) == label


def titles(api, expected, actual):
    actual, fields = differing_fields(expected, actual)
    difference = Difference(step="a", api=api, expected=expected, actual=actual, fields=fields)
    return {cause.title for cause, _ in causes("a.b/A/v1", difference)}


def test_an_entry_with_another_error_is_not_said_to_be_missing():
    def deleted(*codes):
        return {"responses": {f"a {code}": {"name": "a", "error_code": code} for code in codes}}

    refused = deleted("UNKNOWN_TOPIC_OR_PARTITION")
    assert titles("DeleteTopics", refused, deleted("NONE")) == {
        "DeleteTopics: NONE instead of UNKNOWN_TOPIC_OR_PARTITION"
    }
    assert titles("DeleteTopics", deleted("NONE"), deleted()) == {
        "DeleteTopics: responses lacks entries"
    }


def test_unknown_topics_before_the_known_ones_are_another_order_and_no_other_error():
    codes = {"a": "NONE", "b": "UNKNOWN_TOPIC_OR_PARTITION"}
    parts = [[code, {name: {"name": name, "error_code": code}}] for name, code in codes.items()]
    found = titles("Metadata", {"topics": parts}, {"topics": parts[::-1]})
    assert found == {"Metadata: topics in another order"}


def in_parts(*topics):
    """Return Metadata's normalised form of topics, each given by name, id and error code."""
    entries = [dict(zip(("name", "topic_id", "error_code"), one, strict=True)) for one in topics]
    parts = groupby(entries, itemgetter("error_code"))
    keyed = [[code, {f"{t['name']} {t['topic_id']}": t for t in some}] for code, some in parts]
    return {"topics": keyed}


NO_ID, UNKNOWN, INVALID = "0" * 32, "UNKNOWN_TOPIC_OR_PARTITION", "INVALID_TOPIC_EXCEPTION"
KNOWN = "a", "id 0", "NONE"


@pytest.mark.parametrize(
    ("expected", "actual", "name"),
    [
        ([KNOWN, ("b", NO_ID, UNKNOWN)], [KNOWN, ("b", "id 1", "NONE")], "b"),
        ([KNOWN, ("b", "id 1", "NONE")], [KNOWN, ("b", "id 1", UNKNOWN)], "b"),
        ([("b", NO_ID, UNKNOWN), KNOWN], [KNOWN, ("b", NO_ID, INVALID)], "b"),
        ([KNOWN, ("", NO_ID, INVALID)], [KNOWN, ("", NO_ID, "NONE")], ""),
        ([KNOWN, (None, "id 1", UNKNOWN)], [KNOWN, ("b", "id 1", "NONE")], "id 1"),
    ],
    ids=["fewer parts", "more parts", "parts in another order", "an empty name", "only an id"],
)
def test_a_topic_with_another_error_is_named_with_both_codes(expected, actual, name):
    theirs, ours = (next(t[2] for t in side if t != KNOWN) for side in (expected, actual))
    (finding,) = findings(differing(in_parts(*expected), in_parts(*actual), api="Metadata"))
    assert finding["title"] == f"Metadata: {ours} instead of {theirs}"
    path = f'topics["{name}"].error_code'
    (case,) = finding["symptoms"][0]["cases"]
    assert case.endswith(f'{path} should be "{theirs}", and is "{ours}"')
    assert field_rows(finding["example"]) == [(path, theirs, ours)]


def test_a_list_beside_the_topics_is_not_explained_by_a_topics_error():
    expected, actual = in_parts(KNOWN), in_parts(KNOWN, ("b", NO_ID, UNKNOWN))
    expected["topics"][0][1]["b"] = {"name": "b", "error_code": "NONE"}
    assert titles("Metadata", expected | {"brokers": [1]}, actual | {"brokers": []}) == {
        f"Metadata: {UNKNOWN} instead of NONE",
        "Metadata: brokers lacks entries",
    }


def test_two_topics_without_an_id_are_not_taken_for_the_same_one():
    def refused(name, code):
        return {"topics": {name: {"name": name, "topic_id": "0" * 32, "error_code": code}}}

    both = refused("a", "UNKNOWN_TOPIC_OR_PARTITION"), refused("b", "INVALID_TOPIC_EXCEPTION")
    assert not [title for title in titles("Metadata", *both) if "instead of" in title]
