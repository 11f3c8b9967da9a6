"""The console's calls for lag, transactions, searches, configs, ACLs and users."""

import json
from functools import partial

import pytest
from confluent_kafka import Consumer, TopicPartition

from kbroker import testing
from kbroker.client.admin.groups import GroupDescription, PartitionLag
from kbroker.client.cluster import connect
from kbroker.client.errors import ClientError
from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.services.web.console import held_back, lag, scan, security
from kbroker.services.web.console.app import Console
from kbroker.services.web.console.units import plain, readable
from kbroker.wire.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from tests.kbroker.harness.control.clients import TIMEOUT_S, Clients, ask, send

from .calls import call_of, open_numeric

SETTINGS = {
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
ACL = {
    "resource_type": "topic",
    "resource_name": "orders",
    "pattern_type": "prefixed",
    "principal": "User:alice",
    "host": "*",
    "operation": "read",
    "permission": "allow",
}


@pytest.fixture(scope="module")
def kafka():
    with testing.broker(["read:3", "other", "unread", "tuned"], settings=SETTINGS) as broker:
        broker.produce("read", [{"value": "v", "partition": n % 2} for n in range(20)])
        broker.produce("other", ["a", "b"])
        deleted = DeleteRecordsTopic(
            name="read", partitions=[DeleteRecordsPartition(partition_index=1, offset=3)]
        )
        ask(broker, DeleteRecordsRequest(topics=[deleted], timeout_ms=60_000))
        consumer = Consumer(Clients(broker).consumer_config("g"))
        offsets = [TopicPartition("read", 0, 6), TopicPartition("other", 0, 0)]
        consumer.commit(offsets=offsets, asynchronous=False)
        consumer.close()
        yield broker


@pytest.fixture
def call(kafka, monkeypatch):
    monkeypatch.setattr(held_back, "COUNT_S", TIMEOUT_S)
    monkeypatch.setattr(scan, "SCAN_S", TIMEOUT_S)
    monkeypatch.setattr("kbroker.services.web.console.context.OPTIONAL_TIMEOUT_S", TIMEOUT_S)
    return partial(call_of, Console(partial(connect, [(kafka.host, kafka.port)], open_numeric)))


def column(page, *names):
    return [tuple(row[name] for name in names) for row in page["rows"]]


def test_lag_includes_the_records_of_partitions_without_a_commit(call):
    group = call("groups.describe", group="g")
    assert column(group, "topic", "partition", "committed", "lag") == [
        ("other", 0, 0, 2),
        ("read", 0, 6, 4),
        ("read", 1, None, 7),
        ("read", 2, None, 0),
    ]
    assert column(call("groups"), "lag", "without_commit") == [(13, 2)]


@pytest.mark.parametrize(
    ("committed", "past_end", "before_start"),
    [(5000, 4990, 0), (10, 0, 0), (3, 0, 0), (1, 0, 2)],
)
def test_a_commit_outside_the_log_is_marked(call, monkeypatch, committed, past_end, before_start):
    async def describe_committed(_cluster, _listing):
        row = PartitionLag("read", 1, committed, 10, max(10 - committed, 0))
        return GroupDescription("g", "Empty", "classic", 1, "", [], [row])

    monkeypatch.setattr(lag, "describe_group", describe_committed)
    group = call("groups.describe", group="g")
    assert column(group, "past_end", "before_start") == [(0, 0), (past_end, before_start), (0, 0)]
    assert column(call("groups"), "out_of_range") == [(int(past_end + before_start > 0),)]


def test_a_topic_has_its_record_count_and_its_groups_with_their_lag_in_it(call):
    assert column(call("topics", search="read"), "name", "records", "groups") == [
        ("read", 17, ["g"]),
        ("unread", 0, []),
    ]
    assert column(call("topics.partitions", topic="read"), "records") == [(10,), (7,), (0,)]
    assert column(call("groups", topic="read"), "group_id", "lag") == [("g", 11)]
    assert call("groups", topic="unread")["rows"] == []


def test_a_subscribed_topic_has_lag_before_anything_is_assigned_or_committed(call, monkeypatch):
    async def describe_joining(_cluster, _listing):
        return GroupDescription("g", "Assigning", "consumer", 1, "", [], [], topics=["read", "no"])

    monkeypatch.setattr(lag, "describe_group", describe_joining)
    assert column(call("groups", topic="read"), "lag", "without_commit") == [(17, 3)]


def test_the_topics_page_warns_if_it_leaves_out_groups(call, monkeypatch):
    monkeypatch.setattr(lag, "GROUPS_MAX", 0)
    page = call("topics", search="other")
    assert column(page, "groups") == [([],)]
    assert "Only the first 0 groups" in page["warnings"][0]


def test_uncommitted_records_have_the_outcome_of_their_transaction(call, kafka, monkeypatch):
    kafka.produce("paid", ["plain"])
    quick, slow = (Clients(kafka).producer(transactional_id=name) for name in ("quick", "slow"))
    for producer in (quick, slow):
        producer.init_transactions(TIMEOUT_S)

    def write(producer, end=None):
        producer.begin_transaction()
        assert send(producer, "paid", "v") is None
        if end is not None:
            end(TIMEOUT_S)

    write(quick, quick.abort_transaction)
    write(quick, quick.commit_transaction)
    write(slow)  # so the following ones are beyond the last stable offset
    write(quick, quick.commit_transaction)
    write(quick, quick.abort_transaction)
    write(quick)
    kafka.produce("paid", [{"batch": ["a", "b"]}])

    expected = [None, "aborted", "committed", "open", "committed", "aborted", "open", None, None]
    page = call("records", topic="paid", start="oldest", uncommitted=True)
    assert [row["transaction"] for row in page["rows"]] == expected
    tail = call("records.tail", topic="paid", ends=[], uncommitted=True)
    assert [row["transaction"] for row in tail["rows"]] == expected[::-1]
    assert call("records.detail", topic="paid", partition=0, offset=1)["transaction"] == "aborted"

    assert page["held_back"]["records"] == 0
    for name, more in (("records", {}), ("records.export", {}), ("records.tail", {"ends": []})):
        assert call(name, topic="paid", **more)["held_back"] == {"records": 6, "is_exact": True}
    monkeypatch.setattr(held_back, "COUNT_S", 0)
    assert call("records", topic="paid")["held_back"] == {"records": 8, "is_exact": False}


@pytest.mark.parametrize("start", ["oldest", "newest"])
def test_each_record_that_is_not_compared_is_counted_once_over_all_pages(call, kafka, start):
    call("topics.create", topic=start, partitions=3)
    values = ['{"n": 1}', "{}"] * 200
    kafka.produce(start, [{"value": each, "partition": n % 3} for n, each in enumerate(values)])
    for name in ("records", "records.export"):
        rest, count = None, 0
        while rest != []:
            page = call(name, topic=start, start=start, where=["n", "equals", "1"], rest=rest)
            rest, count = page["rest"], count + sum(page["uncompared"].values())
            assert not page["has_skipped"]
        assert count == 200
    page = call("records", topic=start, start=start, where=["m", "equals", "tea"])
    assert (list(page["uncompared"]), page["has_skipped"]) == (["there is no field m"], True)


def test_a_record_produced_again_with_its_key_stays_in_its_partition(call, kafka):
    call("topics.create", topic="keyed", partitions=6)
    producer = Clients(kafka).producer()
    for key in "abcdef":
        producer.produce("keyed", "v", key)
    assert producer.flush(TIMEOUT_S) == 0

    def places():
        lines = map(json.loads, call("records.export", topic="keyed")["lines"])
        return [(each["key"], each["partition"], each["offset"]) for each in lines]

    before = places()
    for key, partition, offset in before:
        source = {"topic": "keyed", "partition": partition, "offset": offset}
        again = partial(call, "records.produce", topic="keyed", source=source)
        again(record=[None, None], keep=["key"])
        again(record=[key, "edited"])
    again(record=[key, "moved"], partition=(partition + 1) % 6)
    expected = [each[:2] for each in before] * 3 + [(key, (partition + 1) % 6)]
    assert sorted(each[:2] for each in places()) == sorted(expected)


@pytest.mark.parametrize(
    ("search", "offsets"), [("ZOË", [0]), ("🙂", [1]), ('"hi"', [1]), ("u00eb", [0, 2])]
)
def test_a_search_finds_characters_that_json_has_escaped(call, kafka, search, offsets):
    topic = f"escaped-{search.encode().hex()}"
    kafka.produce(topic, [json.dumps(each) for each in ("Zoë", '"hi" 🙂', r"Zo\u00eb")])
    page = call("records", topic=topic, start="oldest", search=search)
    assert [row["offset"] for row in page["rows"]] == offsets


def test_a_config_is_set_with_a_unit_and_reset_to_its_default(call):
    def retention():
        rows = column(call("topics.configs", topic="tuned"), "name", "value", "readable")
        return next(row[1:] for row in rows if row[0] == "retention.ms")

    call("topics.configure", topic="tuned", name="retention.ms", value="36 h")
    assert retention() == ("129600000", "1.5 days")
    with pytest.raises(ClientError, match="soon"):
        call("topics.configure", topic="tuned", name="retention.ms", value="soon")
    call("topics.configure", topic="tuned", name="retention.ms")
    assert retention() == ("604800000", "7 days")


@pytest.mark.parametrize(
    ("name", "value", "text"),
    [
        ("segment.ms", "1", "1 ms"),
        ("segment.ms", "60000", "1 minute"),
        ("segment.bytes", "1023", "1023 bytes"),
        ("segment.bytes", "1610612736", "1.5 GiB"),
        ("retention.bytes", "-1", "unlimited"),
        ("flush.ms", str(2**63 - 1), "unlimited"),
    ],
)
def test_a_readable_value_converts_back_to_the_same_value(name, value, text):
    assert (readable(name, value), plain(name, text)) == (text, value)


def test_a_time_may_have_several_units():
    assert plain("retention.ms", "1h30m") == "5400000"


def test_a_topic_is_created_with_a_config_that_has_a_unit(call):
    call("topics.create", topic="sized", configs="retention.bytes = 2 MiB")
    assert column(call("topics.configs", topic="sized"), "value")[0] == ("2097152",)


def test_tombstones_cannot_be_given_an_unlimited_retention():
    with pytest.raises(InvalidArgument, match="cannot be unlimited"):
        plain("delete.retention.ms", "unlimited")
    assert readable("delete.retention.ms", str(2**63 - 1)) != "unlimited"


def test_a_rounded_value_says_so_and_other_values_have_no_unit():
    assert readable("max.message.bytes", "1048588") == "about 1 MiB"
    assert readable("local.retention.ms", "-2") is readable("min.insync.replicas", "2") is None
    assert plain("compression.type", " 4 s ") == "4 s"


@pytest.mark.parametrize("text", ["5 m", "5 GiB", "0.5 ms"])
def test_a_wrong_unit_or_a_fraction_of_a_millisecond_is_refused(text):
    with pytest.raises(InvalidArgument):
        plain("retention.ms", text)


def test_removing_an_acl_leaves_those_that_differ_in_one_field(call):
    changes = {"pattern_type": "literal", "host": "10.0.0.1", "permission": "deny"}
    others = [ACL | {name: value} for name, value in changes.items()]
    for acl in (ACL, *others):
        call("acls.add", acl=acl)

    call("acls.remove", acl=ACL)

    assert sorted(call("acls")["rows"], key=str) == sorted(others, key=str)
    assert call("acls", search="DENY")["rows"] == others[2:]
    with pytest.raises(ControlError, match="no such ACL"):
        call("acls.remove", acl=ACL)


def test_the_credential_that_is_sent_is_made_from_the_password(call, monkeypatch):
    sent = []

    async def note(_cluster, change):
        sent.append(change)

    monkeypatch.setattr(security, "set_credential", note)
    response = call("users.set", user="bob", mechanism="SCRAM-SHA-512", password=" sëcret ")
    (change,) = sent
    scram = SCRAM_BY_NAME["SCRAM-SHA-512"]
    assert change.salted_password == scram.salt_password(" sëcret ", change.salt, change.iterations)
    assert response == {"warnings": []}


def test_a_users_credentials_are_set_and_deleted_by_mechanism(call):
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        call("users.set", user="alice", mechanism=mechanism, password="secret", replace=True)
    refused = call("users.set", user="alice", mechanism="SCRAM-SHA-512", password="other")
    assert refused["existing"] == ["SCRAM-SHA-256", "SCRAM-SHA-512"]
    call("users.delete", user="alice", mechanism="SCRAM-SHA-256")
    assert column(call("users"), "user", "mechanism") == [("alice", "SCRAM-SHA-512")]
    assert call("users", search="bob")["rows"] == []
    assert "existing" not in call(
        "users.set", user="Alice", mechanism="SCRAM-SHA-512", password="p"
    )
    call("users.delete", user="Alice", mechanism="SCRAM-SHA-512")


@pytest.mark.parametrize(
    ("name", "fields", "message"),
    [
        ("acls.remove", {"acl": ACL | {"operation": "any"}}, "operation"),
        ("acls.remove", {"acl": ACL | {"pattern_type": "match"}}, "pattern_type"),
        ("acls.remove", {"acl": {"principal": "User:alice"}}, "has the fields"),
        ("users.set", {"user": "a", "mechanism": "PLAIN", "password": "p"}, "mechanism"),
        ("users.set", {"user": "ë", "mechanism": "SCRAM-SHA-256", "password": "p"}, "ASCII"),
        ("users.set", {"user": "a", "mechanism": "SCRAM-SHA-256", "password": ""}, "password"),
        ("schemas", {}, "--registry"),
    ],
)
def test_bad_input_is_refused_with_the_reason(call, name, fields, message):
    with pytest.raises(ControlError, match=message):
        call(name, **fields)


def test_a_subject_in_the_form_needs_a_registry(call):
    for part in ("key", "value"):
        with pytest.raises(ControlError, match="A subject needs --registry"):
            call("records.produce", topic="other", record=["1", "1"], **{f"{part}_subject": "s"})
