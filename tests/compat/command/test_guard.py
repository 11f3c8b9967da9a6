"""The guard lets out only requests that touch the run's own topics, groups and transactions."""

import socket
from contextlib import nullcontext

import pytest

from kbroker.compat.brokers import Address
from kbroker.compat.command.target import Target
from kbroker.compat.guard import (
    METADATA_TOPIC_ID,
    PARTITIONS_MAX,
    READS,
    WRITES,
    Guard,
    Unsafe,
)
from kbroker.compat.raw import Connector, RawClient
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.schema import tagged, untagged

from .messages import frame, screened

OWN, FOREIGN = "t-mark-1", "orders"
OWN_ID, FOREIGN_ID, GUESSED_ID = b"o" * 16, b"f" * 16, b"g" * 16
# The texts in requests that name no topic, group or transactional id, by the end of their paths.
HARMLESS = (
    *("member_id", "instance_id", "rack_id", "cluster_id", "committed_metadata", "reason"),
    *("protocol_type", "protocols.name", "protocol_name", "configs.name", "configs.value"),
    *("configs.key", "server_assignor", "subtopology_id", "process_id", "user_endpoint.host"),
    *("client_tags.key", "client_tags.value"),
)


def config(kind, name):
    return {"resources": [{"resource_type": kind, "resource_name": name}]}


def changelog(partitions):
    made = {"state_changelog_topics": [{"name": OWN, "partitions": partitions}]}
    return {"group_id": OWN, "topology": {"subtopologies": [made]}}


@pytest.fixture
def guard():
    return Guard("-mark-", frozenset({FOREIGN_ID}))


ALLOWED = {
    "own topic": frame("CREATE_TOPICS", topics=[{"name": OWN, "num_partitions": PARTITIONS_MAX}]),
    "own changelog": frame("STREAMS_GROUP_HEARTBEAT", **changelog(PARTITIONS_MAX)),
    "own configs": frame("INCREMENTAL_ALTER_CONFIGS", **config(2, OWN)),
    "own election": frame("ELECT_LEADERS", topic_partitions=[{"topic": OWN}]),
    "own pattern": frame("CONSUMER_GROUP_HEARTBEAT", group_id=OWN, subscribed_topic_regex=OWN),
    "no pattern": frame("CONSUMER_GROUP_HEARTBEAT", group_id=OWN, subscribed_topic_regex=""),
    "no transactional id": frame("INIT_PRODUCER_ID", transactional_id=None),
    "reading an illegal name": frame("LIST_OFFSETS", topics=[{"name": "a b"}]),
    "reading a broker's configs": frame("DESCRIBE_CONFIGS", **config(4, "1")),
    "an unknown topic id": frame("PRODUCE", topic_data=[{"topic_id": GUESSED_ID}]),
    "an unknown session": frame("FETCH", session_id=7, session_epoch=1),
    "negotiating a version": b"\0\0\0\x0b\0\x12\0\x63\0\0\0\1\xff\xff\0",
    "a foreign coordinator": frame("FIND_COORDINATOR", coordinator_keys=[FOREIGN]),
    "the quorum": frame("DESCRIBE_QUORUM", topics=[{"topic_name": "__cluster_metadata"}]),
    "reading a logger": frame("DESCRIBE_CONFIGS", **config(8, "1")),
    "reading configs of no name": frame("DESCRIBE_CONFIGS", **config(2, "")),
    "reading dots or an overlong name": frame(
        "LIST_OFFSETS", topics=[{"name": name} for name in (".", "..", "x" * 250)]
    ),
    "an escaped pattern": frame(
        "CONSUMER_GROUP_HEARTBEAT", group_id=OWN, subscribed_topic_regex=r"t\-mark\-.*"
    ),
    "producing with an empty id": frame("PRODUCE", transactional_id=""),
    "no session": frame("FETCH", session_id=0, session_epoch=0),
    "two frames": frame("LIST_GROUPS") * 2,
}
REFUSED = {
    "a dry run": frame("CREATE_TOPICS", topics=[{"name": FOREIGN}], validate_only=True),
    "creating an illegal name": frame("CREATE_TOPICS", topics=[{"name": "a b"}]),
    "auto-creation": frame("METADATA", 3, topics=[{"name": "a b"}]),
    "a large topic": frame("CREATE_TOPICS", topics=[{"name": OWN, "num_partitions": 201}]),
    "a large growth": frame("CREATE_PARTITIONS", topics=[{"name": OWN, "count": 201}]),
    "a large changelog": frame("STREAMS_GROUP_HEARTBEAT", **changelog(201)),
    "the longest name": frame("LIST_OFFSETS", topics=[{"name": "x" * 249}]),
    "an internal topic": frame("DELETE_TOPICS", 5, topic_names=["__consumer_offsets"]),
    "the empty group": frame("DELETE_GROUPS", groups_names=[OWN, ""]),
    "a foreign group": frame("DESCRIBE_GROUPS", groups=[FOREIGN]),
    "a foreign id": frame("PRODUCE", topic_data=[{"topic_id": FOREIGN_ID}]),
    "the metadata log": frame("FETCH", topics=[{"topic_id": METADATA_TOPIC_ID}]),
    "a guessed id": frame("DELETE_TOPICS", topics=[{"name": None, "topic_id": GUESSED_ID}]),
    "a guessed session": frame("FETCH", session_id=7, session_epoch=-1),
    "replacing a guessed session": frame("FETCH", session_id=7, session_epoch=0),
    "many assignments": frame("CREATE_TOPICS", topics=[{"name": OWN, "assignments": [{}] * 201}]),
    "all elections": frame("ELECT_LEADERS", topic_partitions=None),
    "all pages": frame("DESCRIBE_TOPIC_PARTITIONS", topics=[]),
    "a broker's configs": frame("ALTER_CONFIGS", **config(4, OWN)),
    "a logger": frame("INCREMENTAL_ALTER_CONFIGS", **config(8, OWN)),
    "client metrics": frame("INCREMENTAL_ALTER_CONFIGS", **config(16, OWN)),
    "reading foreign configs": frame("DESCRIBE_CONFIGS", **config(2, FOREIGN)),
    "producing to the empty name": frame("PRODUCE", 9, topic_data=[{"name": ""}]),
    "the empty transactional id": frame("INIT_PRODUCER_ID", transactional_id=""),
    "an empty election": frame("ELECT_LEADERS", topic_partitions=[]),
    "a large second topic": frame(
        "CREATE_TOPICS", topics=[{"name": OWN, "num_partitions": n} for n in (1, 201)]
    ),
    "a large repartition topic": frame(
        "STREAMS_GROUP_HEARTBEAT",
        group_id=OWN,
        topology={
            "subtopologies": [{"repartition_source_topics": [{"name": OWN, "partitions": 201}]}]
        },
    ),
    "a foreign group's configs": frame("INCREMENTAL_ALTER_CONFIGS", **config(32, FOREIGN)),
    "reading a foreign transaction": frame("DESCRIBE_TRANSACTIONS", transactional_ids=["a b"]),
    "an unknown version": b"\0\0\0\x0b\0\x10\0\x63\0\0\0\1\xff\xff\0",
    "over 4 MiB": frame("SASL_AUTHENTICATE", auth_bytes=bytes(4 << 20)),
    "a second frame": frame("LIST_GROUPS") + frame("UNREGISTER_BROKER"),
    "half a frame": frame("LIST_GROUPS")[:-1],
    "half a size": b"\0\0",
    "an unknown API": b"\0\0\0\x0a\x7f\0\0\0\0\0\0\1\xff\xff",
    "a malformed body": b"\0\0\0\x0a\0\3\0\1\0\0\0\1\xff\xff",
} | {
    name: frame(name)
    for name in (
        *("UPDATE_FEATURES", "ALTER_CLIENT_QUOTAS", "CREATE_ACLS", "DELETE_ACLS"),
        *("ALTER_USER_SCRAM_CREDENTIALS", "UNREGISTER_BROKER", "UNREGISTER_CONTROLLER"),
        *("ADD_RAFT_VOTER", "REMOVE_RAFT_VOTER", "ALTER_REPLICA_LOG_DIRS", "WRITE_TXN_MARKERS"),
        *("CREATE_DELEGATION_TOKEN", "EXPIRE_DELEGATION_TOKEN", "DELETE_SHARE_GROUP_STATE"),
    )
}


@pytest.mark.parametrize("case", ALLOWED)
def test_a_harmless_request_passes(guard, case):
    guard.check(ALLOWED[case])
    assert guard.refusal == ""


@pytest.mark.parametrize("case", REFUSED)
def test_a_harmful_request_passes_only_on_a_disposable_broker(guard, case):
    with pytest.raises(Unsafe) as refusal:
        guard.check(REFUSED[case])
    assert guard.refusal == str(refusal.value)
    Guard("-mark-", is_disposable=True).check(REFUSED[case])


def texts(struct, version, path=()):
    for field in untagged(struct, version) + tagged(struct, version):
        if field.element == "string":
            yield (*path, field.name)
        elif not isinstance(field.element, str):
            yield from texts(field.element, version, (*path, field.name))


def filled(struct, version, foreign, path=()):
    """Return fields in which every text is the run's own, but the one at the path `foreign`."""
    found = {}
    for field in untagged(struct, version) + tagged(struct, version):
        here = (*path, field.name)
        if field.element == "string":
            one = FOREIGN if here == foreign else OWN
        elif not isinstance(field.element, str):
            one = filled(field.element, version, foreign, here)
        else:
            continue
        found[field.name] = [one] if field.is_array else one
    return found


@pytest.mark.parametrize("api", sorted(key.name for key in WRITES))
def test_every_name_in_a_write_must_be_the_runs_own(guard, api):
    """This fails for a new field until the guard knows it, or it is listed as harmless."""
    row = API_TABLE[ApiKey[api]]
    for version in (*row.removed_versions, *range(row.min_version, row.max_version + 1)):
        guard.check(frame(api, version, **filled(row.request, version, None)))
        for path in texts(row.request, version):
            if not ".".join(path).endswith(HARMLESS) and path[0] != "topology_description":
                with pytest.raises(Unsafe):
                    guard.check(frame(api, version, **filled(row.request, version, path)))


@pytest.mark.parametrize(
    ("newest", "setting", "passes"), [(4, None, True), (3, None, False), (5, "false", False)]
)
def test_offsets_are_committed_in_transactions_only_if_the_broker_verifies_them(
    newest, setting, passes
):
    target = Target(None, {}, 1, {}, {ApiKey.TXN_OFFSET_COMMIT: range(newest + 1)})
    target.settings["transaction.partition.verification.enable"] = setting, 4
    guard = target.connector("a", 1, is_disposable=False).guard
    with nullcontext() if passes else pytest.raises(Unsafe, match="hanging transaction"):
        guard.check(frame("TXN_OFFSET_COMMIT", 3, group_id="g-ar-", transactional_id="t-ar-"))


@pytest.mark.parametrize(
    ("code", "has_ended", "passes"), [(0, False, True), (47, False, False), (0, True, False)]
)
def test_an_unverified_commit_passes_only_while_its_group_is_in_the_transaction(
    code, has_ended, passes
):
    guard = Guard("-ar-", verifies_transactions=False)
    names = {"group_id": "g-ar-", "transactional_id": "t-ar-"}
    guard.check(frame("ADD_OFFSETS_TO_TXN", 3, **names))
    screened(guard, "ADD_OFFSETS_TO_TXN", error_code=code)
    if has_ended:
        guard.check(frame("END_TXN", 3, transactional_id="t-ar-"))
    with nullcontext() if passes else pytest.raises(Unsafe, match="hanging transaction"):
        guard.check(frame("TXN_OFFSET_COMMIT", 3, **names))


def test_a_foreign_topic_with_an_error_is_hidden_too():
    guard = Guard("-mark-", foreign_names=frozenset({FOREIGN}))
    topics = [{"name": name, "error_code": 5} for name in (FOREIGN, "a b")]
    assert [one.name for one in screened(guard, "METADATA", topics=topics).topics] == ["a b"]


def test_no_read_is_named_like_a_write():
    verbs = ("CREATE", "DELETE", "ALTER", "WRITE", "UPDATE", "COMMIT", "HEARTBEAT", "PRODUCE_")
    assert not [key for key in READS if any(verb in f"{key.name}_" for verb in verbs)]


def test_ids_from_responses_about_own_topics_may_be_deleted_and_closed(guard):
    topics = [{"name": OWN, "topic_id": OWN_ID}, {"name": FOREIGN, "topic_id": GUESSED_ID}]
    screened(guard, "METADATA", topics=topics)
    screened(guard, "FETCH", session_id=7)
    guard.check(frame("DELETE_TOPICS", topics=[{"name": None, "topic_id": OWN_ID}]))
    guard.check(REFUSED["a guessed session"])
    with pytest.raises(Unsafe):
        guard.check(REFUSED["a guessed id"])


@pytest.mark.parametrize(
    ("api", "items", "name"),
    [
        ("METADATA", "topics", "name"),
        ("DESCRIBE_TOPIC_PARTITIONS", "topics", "name"),
        ("LIST_GROUPS", "groups", "group_id"),
        ("LIST_TRANSACTIONS", "transaction_states", "transactional_id"),
        ("LIST_PARTITION_REASSIGNMENTS", "topics", "name"),
        ("LIST_CONFIG_RESOURCES", "config_resources", "resource_name"),
        ("DESCRIBE_ACLS", "resources", "resource_name"),
        ("DESCRIBE_USER_SCRAM_CREDENTIALS", "results", "user"),
    ],
)
def test_listings_show_only_the_runs_own(guard, api, items, name):
    response = screened(guard, api, **{items: [{name: FOREIGN}, {name: OWN}]})
    assert [getattr(one, name) for one in getattr(response, items)] == [OWN]


def test_the_empty_group_is_read_only_if_nobody_has_it(guard):
    request = frame("DESCRIBE_GROUPS", groups=[""])
    guard.check(request)
    with pytest.raises(Unsafe):
        Guard("-mark-", foreign_names=frozenset({""})).check(request)


def test_on_a_disposable_broker_only_what_was_there_before_is_hidden():
    guard = Guard("-mark-", is_disposable=True, foreign_names=frozenset({FOREIGN}))
    response = screened(guard, "METADATA", topics=[{"name": FOREIGN}, {"name": "fixed"}])
    assert [one.name for one in response.topics] == ["fixed"]


def test_log_directories_and_quotas_show_nothing_foreign(guard):
    listed = [{"topics": [{"name": FOREIGN}, {"name": OWN}]}]
    (result,) = screened(guard, "DESCRIBE_LOG_DIRS", results=listed).results
    assert [one.name for one in result.topics] == [OWN]
    assert screened(guard, "DESCRIBE_CLIENT_QUOTAS", entries=[{}]).entries == []


def test_a_connection_sends_no_byte_of_what_the_guard_refuses(guard):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        with Connector(guard, None, 5).connect(*listener.getsockname()) as raw:
            with pytest.raises(Unsafe):
                raw.send_bytes(REFUSED["a second frame"])
            raw.send_bytes(ALLOWED["own topic"])
        with listener.accept()[0] as served, served.makefile("rb") as received:
            assert received.read() == ALLOWED["own topic"]


def test_a_broker_that_was_given_no_connector_is_guarded():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        with pytest.raises(TypeError, match="connector"):
            RawClient(*listener.getsockname())
        with Address(listener.getsockname()[1]).connect() as raw, pytest.raises(Unsafe):
            raw.send_bytes(ALLOWED["own topic"])


def test_internal_topics_brokers_and_a_disposable_brokers_quotas_stay_visible(guard):
    topics = [
        {"name": "a", "is_internal": True},
        {"name": "b", "error_code": 5, "partitions": [{}]},
    ]
    assert [one.name for one in screened(guard, "METADATA", topics=topics).topics] == ["a"]
    listed = [{"resource_type": kind, "resource_name": "1"} for kind in (2, 4, 8, 16, 32)]
    shown = screened(guard, "LIST_CONFIG_RESOURCES", config_resources=listed).config_resources
    assert [one.resource_type for one in shown] == [4, 8]
    assert screened(Guard("-", is_disposable=True), "DESCRIBE_CLIENT_QUOTAS", entries=[{}]).entries


def test_the_id_of_a_topic_that_the_run_created_may_be_deleted(guard):
    screened(guard, "CREATE_TOPICS", topics=[{"name": OWN, "topic_id": GUESSED_ID}])
    guard.check(REFUSED["a guessed id"])
    assert guard.refusal == ""
