"""A broker's settings excuse the differences that they can explain, and no others."""

import pytest

from kbroker.compat import login
from kbroker.compat.command.assumptions import DISPOSABLE, ONE_BROKER
from kbroker.compat.command.testing import starts_early
from kbroker.compat.differential.normal import Names
from kbroker.compat.differential.peer import Entry
from kbroker.compat.differential.scenario_runner import Observations
from kbroker.compat.reports.results import Difference, Field, Outcome
from kbroker.local.settings import DEFAULTS

from .doubting import LEVELS, differing, doubts

FETCH = "fetch.offsets/Fetch/v12"
TWO_NODES = {1: ("a", 1), 2: ("b", 1)}
OFFSET, THROTTLE = Field("base_offset", 0, 1), Field("throttle_time_ms", 0, 7)
OPERATIONS = Field("topic_authorized_operations", 3576, 8)
DENIED = Field("error_code", "NONE", "TOPIC_AUTHORIZATION_FAILED")


@pytest.fixture(autouse=True)
def without_a_login(monkeypatch):
    monkeypatch.setattr(login, "chosen", lambda: None)


def exemption(found, name, *fields, step="a", failure="", got=""):
    """Return why one difference is not judged, or "" if it stays a difference."""
    difference = Difference(step=step, fields=fields, failure=failure or got, codes=("NONE", got))
    check = found.reconsidered(differing(name, difference))
    assert (check.outcome, check.differences) == (
        (Outcome.NOT_JUDGED, []) if check.reason else (Outcome.DIFFERENT, [difference])
    )
    return check.reason


def test_an_excused_step_does_not_hide_a_wrong_step_of_the_same_check():
    throttled = Difference(step="throttled", fields=(THROTTLE,))
    wrong = Difference(step="wrong", fields=(OFFSET,))
    check = doubts().reconsidered(differing(FETCH, throttled, wrong))
    assert (check.outcome, check.differences) == (Outcome.DIFFERENT, [wrong])
    assert check.not_compared == ["throttled"]


@pytest.mark.parametrize(
    ("broker", "field", "reason"),
    [
        ({}, THROTTLE, "a quota throttles the run"),
        ({"refuses_us": True}, OPERATIONS, "the login lacks rights: the broker lists fewer"),
        ({"nodes": {0: ("a", 1)}, "node_id": 0}, Field("a", 0, "NODE"), "needs a broker with node"),
    ],
)
def test_an_explained_field_excuses_a_step_only_if_no_other_field_differs(broker, field, reason):
    assert exemption(doubts(**broker), FETCH, field).startswith(reason)
    assert exemption(doubts(**broker), FETCH, field, OFFSET) == ""
    assert exemption(doubts(**broker), FETCH, failure="AssertionError") == ""


@pytest.mark.parametrize(
    "field", [Field("throttle_time_ms", 7, 0), OPERATIONS, DENIED, Field("a", 0, "NODE")]
)
def test_a_broker_like_the_recorded_one_has_no_exemption(field):
    assert exemption(doubts(), FETCH, field) == ""


def test_a_refusal_is_excused_if_there_is_an_authorizer_or_a_login(monkeypatch):
    reason = "the login lacks rights: TOPIC_AUTHORIZATION_FAILED"
    assert exemption(doubts({"authorizer.class.name": "a"}), FETCH, DENIED) == reason
    monkeypatch.setattr(login, "chosen", object)
    assert exemption(doubts(), FETCH, DENIED) == reason
    assert exemption(doubts(), "a.b/SaslHandshake/v1", OFFSET).endswith("without a login")


def test_a_misrouted_request_is_excused_only_in_a_cluster():
    assert exemption(doubts(nodes=TWO_NODES), FETCH, got="NOT_COORDINATOR") == ONE_BROKER
    assert exemption(doubts(nodes=TWO_NODES), FETCH, got="CORRUPT_MESSAGE") == ""
    assert exemption(doubts(), FETCH, got="NOT_COORDINATOR") == ""


def test_another_node_id_excuses_only_the_descriptions_of_a_broker():
    name, found = "a.b/DescribeConfigs/v4", doubts(node_id=7)
    assert exemption(found, name, OFFSET, step="v4 resource 4 a") == "needs a broker with node id 1"
    assert exemption(found, name, OFFSET, step="v4 resource 2 a") == ""
    assert exemption(doubts(), name, OFFSET, step="v4 resource 4 a") == ""


@pytest.mark.parametrize(
    ("setting", "name"),
    [
        ("authorizer.class.name", "a.b/DescribeAcls/v3"),
        ("broker.rack", "behaviour.cluster/test_a"),
        ("group.consumer.assignors", "a.b/ConsumerGroupHeartbeat/v1"),
        ("group.streams.max.size", "a.b/StreamsGroupHeartbeat/v0"),
        ("group.share.max.size", "share_groups.a/ShareFetch/v1"),
        ("group.min.session.timeout.ms", "a.b/JoinGroup/v9"),
        ("offset.metadata.max.bytes", "a.b/OffsetCommit/v9"),
        ("transaction.max.timeout.ms", "a.b/InitProducerId/v5"),
        ("message.max.bytes", "a.b/Produce/v13"),
        ("log.message.timestamp.type", "a.b/Produce/v13"),
        ("log.message.timestamp.after.max.ms", "behaviour.produce_limits/test_a_timestamp"),
        ("compression.type", FETCH),
        ("num.partitions", "a.b/CreateTopics/v7"),
        ("log.retention.hours", "behaviour.configs/test_a"),
    ],
)
def test_a_changed_setting_excuses_only_the_checks_that_see_it(setting, name):
    found = doubts({setting: "2"})
    assert exemption(found, name, OFFSET) == f"assumes the default of {setting}"
    assert found.against(name) == ""
    assert exemption(found, "a.b/ListGroups/v5", OFFSET) == ""
    assert exemption(doubts(), name, OFFSET) == ""


@pytest.mark.parametrize(
    "name",
    [
        "fetch.offsets/Fetch/v12",
        "produce.bad_batches/Produce/v13",
        "group_offsets.a/OffsetFetch/v9",
    ],
)
def test_the_defaults_of_kbroker_run_excuse_no_ordinary_produce_fetch_or_offset(name):
    assert exemption(doubts(DEFAULTS), name, OFFSET) == ""


def test_a_setting_that_repeats_the_default_excuses_no_behaviour():
    assert exemption(doubts({"num.partitions": "1"}), "a.b/CreateTopics/v7", OFFSET) == ""


@pytest.mark.parametrize(
    ("feature", "name"),
    [
        ("metadata.version", "a.b/ApiVersions/v4"),
        ("transaction.version", "a.b/EndTxn/v5"),
        ("group.version", "a.b/ConsumerGroupDescribe/v1"),
        ("share.version", "share_groups.a/ShareFetch/v1"),
        ("streams.version", "a.b/StreamsGroupDescribe/v0"),
        ("eligible.leader.replicas.version", "a.b/DescribeConfigs/v4"),
        ("kraft.version", "a.b/DescribeQuorum/v2"),
    ],
)
def test_another_feature_level_excuses_only_the_checks_that_see_it(feature, name):
    found = doubts(features=LEVELS | {feature: 0})
    assert exemption(found, name, OFFSET) == f"assumes {feature} at level 1"
    assert exemption(found, FETCH, OFFSET) == ""
    assert exemption(doubts(features={}), name, OFFSET) == ""  # it does not tell its levels


@pytest.mark.parametrize(
    "name",
    [
        *("frames.a", "features.a", "quotas.a", "log_dirs.a", "group_offsets.unnamed"),
        *("boundaries.a", "twice.a", "twice_groups.protocols", "admin.config_resources/A v1 [16]"),
    ],
)
def test_a_scenario_that_can_harm_the_broker_starts_only_if_it_is_disposable(name):
    assert (doubts().against(name), doubts(is_disposable=True).against(name)) == (DISPOSABLE, "")


@pytest.mark.parametrize(
    ("setting", "name"),
    [
        ("auto.create.topics.enable", "metadata.auto_created"),
        ("delete.topic.enable", "deleted_topics.used"),
    ],
)
def test_a_scenario_does_not_start_if_what_it_waits_for_is_turned_off(setting, name):
    found = doubts({setting: "false"})
    assert found.against(name) == f"needs {setting}=true"
    assert found.against("frames.pipelined") == doubts().against(name) == ""


@pytest.mark.parametrize(
    "name",
    [
        *("boundaries.a", "consumer_groups.a", "groups.a", "share_groups.a", "static_members.a"),
        *("streams_groups.a", "transactions.a", "twice.a", "twice_groups.a", "frames.of_a"),
        *("deleted_topics.used", "metadata.auto_created", "topics.made_again"),
        *("twice_admin.created", "twice_admin.more_partitions"),
        "behaviour.topics/test_create_partitions_grows_a_topic",
    ],
)
def test_a_check_that_needs_one_broker_does_not_start_in_a_cluster(name):
    assert doubts(nodes=TWO_NODES, is_disposable=True).against(name) == ONE_BROKER


def test_a_check_that_sees_other_brokers_runs_in_a_cluster_and_is_excused():
    apis = "DescribeQuorum CreateTopics CreatePartitions ListPartitionReassignments ElectLeaders"
    tests = "describes_the_cluster invalid_admin_requests"
    names = [f"a.b/{api}/v1" for api in apis.split()] + [f"a.b/test_{t}" for t in tests.split()]
    found = doubts(nodes=TWO_NODES)
    for name in (*names, "topics.a/A", "behaviour.topics/test_a", "behaviour.cluster/test_a"):
        assert (found.against(name), exemption(found, name, OFFSET)) == ("", ONE_BROKER), name
    assert exemption(found, FETCH, got="NOT_LEADER_OR_FOLLOWER") == ONE_BROKER


def test_a_check_runs_and_is_excused_if_the_broker_does_not_tell_whether_it_creates_topics():
    found = doubts({"auto.create.topics.enable": None})
    for name in ("metadata.auto_created/A", "behaviour.topics/test_auto", "a/created_by_the_first"):
        assert found.against(name) == ""
        assert exemption(found, name, OFFSET) == "needs auto.create.topics.enable=true"


def test_a_refusal_in_a_test_is_excused_only_with_an_authorizer():
    found, refused = doubts(refuses_us=True), "GROUP_AUTHORIZATION_FAILED"
    assert exemption(found, FETCH, got=refused) == f"the login lacks rights: {refused}"
    assert exemption(found, FETCH, got="INVALID_RECORD") == ""
    assert exemption(doubts(), FETCH, got=refused) == ""


def test_a_failed_test_with_large_records_is_judged_without_a_search_through_them():
    """A search from each of these characters to their end would take hours."""
    response = {"error_code": "NONE", "records": [{"value": "ab" * 2**20}]}
    check = differing(FETCH, Difference(step="", failure="no", actual=response))
    assert doubts(refuses_us=True).reconsidered(check) == check


def test_a_setting_that_repeats_the_default_excuses_its_description():
    found = doubts({"log.retention.check.interval.ms": "1", "min.insync.replicas": None})
    assert exemption(found, "clients.a/test_config", OFFSET).endswith("min.insync.replicas")


def test_the_other_brokers_are_left_out_of_a_clusters_responses():
    def observed(*ids):
        steps = [
            Entry("a", "Metadata", 1, {}, {"brokers": [{key: one} for one in ids]})
            for key in ("node_id", "broker_id")
        ]
        return Observations(names, steps)

    names = Names("host", 1, "prefix", 0, 2, {})
    assert doubts(nodes=TWO_NODES).without_settings(observed(1, 2)) == observed(2)
    assert doubts().without_settings(observed(1, 2)) == observed(1, 2)


@pytest.mark.parametrize("api", ["DescribeConfigs", "CreateTopics", "note", "Fetch"])
def test_a_changed_setting_is_left_out_only_where_configs_are_described(api):
    step = Entry("a", api, 1, {}, {"configs": {"num.partitions": 1, "other": 2}})
    (found,) = (
        doubts({"num.partitions": "2"}).without_settings(Observations(None, [step])).transcript
    )
    assert found.answer == (step.answer if api == "Fetch" else {"configs": {"other": 2}})


@pytest.mark.parametrize(
    ("setting", "names"),
    [
        ("authorizer.class.name", "a.operations/A"),
        ("group.coordinator.threads", "consumer_a/A behaviour.consumer_groups/test_a"),
        ("group.streams.max.size", "streams_a/A"),
        ("share.fetch.purgatory", "behaviour.share_groups/test_a"),
        ("group.max.size", "groups.sessions/A behaviour.gone/test_a clients.groups/test_a"),
        ("offset.metadata.max.bytes", "a/OffsetFetch behaviour.offset_commits/test_a"),
        ("transaction.partition.a", "transactions.a/A a/EndTxn a.fencing/test_a"),
        ("transaction.two.phase", "a/EndTxn"),
        ("transaction.abort.timed", "a/EndTxn"),
        ("log.message.timestamp.type", "produce.a/A a.timestamps/A a.codecs/A a.offsets/A"),
        ("log.cleanup.policy", "produce.a/A a/Produce a/ListOffsets clients.a/test_a"),
        ("default.replication.factor", "topics.a/A a.auto_created/A streams_a/A"),
        ("unclean.leader.election.enable", "clients.a/test_config"),
    ],
)
def test_a_changed_setting_excuses_the_scenarios_and_tests_of_its_subject(setting, names):
    found = doubts({setting: "2"})
    assert {exemption(found, name, OFFSET) for name in names.split()} == {
        f"assumes the default of {setting}"
    }


def test_a_login_excuses_tokens_addresses_and_half_closed_connections(monkeypatch):
    monkeypatch.setattr(login, "chosen", object)
    found = doubts()
    for name in (
        "a/RenewDelegationToken",
        "behaviour.addresses/test_a",
        "gone_members/test_queued",
    ):
        assert exemption(found, name, OFFSET) == "assumes a connection without a login"
    assert exemption(found, "gone_members/test_a", OFFSET) == exemption(found, FETCH, OFFSET) == ""


def test_nothing_that_waits_for_a_deletion_starts_if_deletion_is_turned_off():
    found = doubts({"delete.topic.enable": "false"})
    assert all(map(found.against, ("topics.made_again", "a.come_and_go", "a.that_change")))
    assert doubts({"delete.topic.enable": "true"}).against("topics.made_again") == ""


@pytest.mark.parametrize(("release", "reason"), [("3.9", DISPOSABLE), ("4.4", "")])
def test_unreadable_subscriptions_are_sent_only_if_their_groups_can_be_deleted(release, reason):
    assert doubts(release=release).against("groups.unreadable") == reason


@pytest.mark.parametrize(
    ("step", "outcome"),
    [("v13 '__share_grou' 19", Outcome.NOT_JUDGED), ("v13 one missing", Outcome.DIFFERENT)],
)
def test_a_broker_is_not_blamed_for_having_the_topic_of_share_groups(step, outcome):
    check = differing("metadata.by_name/Metadata/v13", Difference(step=step, fields=[OFFSET]))
    assert doubts(is_disposable=True).reconsidered(check).outcome is outcome


@pytest.mark.parametrize(
    ("release", "module", "is_early"),
    [
        ("3.9", "behaviour.groups", True),
        ("3.9", "behaviour.topics", False),
        ("3.9", "clients.admin_aiokafka", False),
        ("4.4", "behaviour.groups", False),
        ("4.4", "clients.codecs", True),
    ],
)
def test_with_the_old_coordinator_tests_that_delete_topics_start_last(release, module, is_early):
    assert starts_early(f"{module}/test_a", release) is is_early


@pytest.mark.parametrize(
    ("code", "outcome"), [("TRANSACTION_ABORTABLE", "not judged"), ("NONE", "different")]
)
def test_a_write_outside_its_transaction_may_get_the_error_of_another_version(code, outcome):
    fields = (Field("error_code", "INVALID_TXN_STATE", code),)
    check = differing("a.b/Produce/v8", Difference(step="a", api="Produce", fields=fields))
    assert doubts().reconsidered(check).outcome == outcome
