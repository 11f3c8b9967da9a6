"""A broker's settings excuse the differences that they can explain, and no others."""

from dataclasses import replace

import pytest

from compat import login
from compat.command.assumptions import DISPOSABLE, ONE_BROKER, SEE_FEATURES, Doubts
from compat.command.plan import Plan
from compat.command.results import Check, Difference, Field, Outcome
from compat.command.target import DEFAULT_SOURCE, Target
from compat.differential.peer import Entry
from compat.differential.playing import Played
from compat.differential.recording import Recording

STATIC_SOURCE = 4
FETCH = "fetch.offsets/Fetch/v12"
LEVELS = dict.fromkeys(SEE_FEATURES, 1)
TWO_NODES = {1: ("a", 1), 2: ("b", 1)}
OFFSET, THROTTLE = Field("base_offset", 0, 1), Field("throttle_time_ms", 0, 7)
OPERATIONS = Field("topic_authorized_operations", 3576, 8)
DENIED = Field("error_code", "NONE", "TOPIC_AUTHORIZATION_FAILED")


@pytest.fixture(autouse=True)
def without_a_login(monkeypatch):
    monkeypatch.setattr(login, "chosen", lambda: None)


def doubts(settings=(), *, is_disposable=False, **fields):
    """Return the doubts about a broker that is like the recorded one, but for the arguments."""

    def played(step, answer):
        return Played(None, [Entry(step, "note", 0, None, answer)])

    theirs = {
        "auto.create.topics.enable": ("true", DEFAULT_SOURCE),
        "num.partitions": ("1", DEFAULT_SOURCE),
    }
    levels = [{"name": name, "max_version_level": level} for name, level in LEVELS.items()]
    scenarios = {
        "all_keys.of_a_broker": played("broker", theirs),
        "api_versions.versions": played("v3", {"finalized_features": levels}),
    }
    ours = theirs | {name: (value, STATIC_SOURCE) for name, value in dict(settings).items()}
    target = replace(Target(None, {}, 1, {1: ("a", 1)}, {}, LEVELS, ours), **fields)
    plan = Plan(
        folder=None, release="4.4", areas=[], words=[], target=target, is_disposable=is_disposable
    )
    return Doubts(plan, Recording("Kafka", "", "", {}, {}, scenarios))


def differing(name, *differences):
    return Check(name, "", Outcome.DIFFERENT, differences=list(differences))


def excuse(found, name, *fields, step="a", failure=""):
    """Return why one difference is not judged, or "" if it stays a difference."""
    difference = Difference(step=step, fields=fields, failure=failure)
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
    assert excuse(doubts(**broker), FETCH, field).startswith(reason)
    assert excuse(doubts(**broker), FETCH, field, OFFSET) == ""
    assert excuse(doubts(**broker), FETCH, failure="AssertionError") == ""


@pytest.mark.parametrize(
    "field", [Field("throttle_time_ms", 7, 0), OPERATIONS, DENIED, Field("a", 0, "NODE")]
)
def test_a_broker_like_the_recorded_one_has_no_excuse(field):
    assert excuse(doubts(), FETCH, field) == ""


def test_a_refusal_is_excused_if_there_is_an_authorizer_or_a_login(monkeypatch):
    reason = "the login lacks rights: TOPIC_AUTHORIZATION_FAILED"
    assert excuse(doubts({"authorizer.class.name": "a"}), FETCH, DENIED) == reason
    monkeypatch.setattr(login, "chosen", object)
    assert excuse(doubts(), FETCH, DENIED) == reason
    assert excuse(doubts(), "a.b/SaslHandshake/v1", OFFSET).endswith("without a login")


def test_a_misrouted_request_is_excused_only_in_a_cluster():
    assert excuse(doubts(nodes=TWO_NODES), FETCH, failure="NOT_COORDINATOR") == ONE_BROKER
    assert excuse(doubts(nodes=TWO_NODES), FETCH, failure="CORRUPT_MESSAGE") == ""
    assert excuse(doubts(), FETCH, failure="NOT_COORDINATOR") == ""


def test_another_node_id_excuses_only_the_descriptions_of_a_broker():
    name, found = "a.b/DescribeConfigs/v4", doubts(node_id=7)
    assert excuse(found, name, OFFSET, step="v4 resource 4 a") == "needs a broker with node id 1"
    assert excuse(found, name, OFFSET, step="v4 resource 2 a") == ""
    assert excuse(doubts(), name, OFFSET, step="v4 resource 4 a") == ""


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
        ("compression.type", FETCH),
        ("num.partitions", "a.b/CreateTopics/v7"),
        ("log.retention.hours", "behaviour.configs/test_a"),
    ],
)
def test_a_changed_setting_excuses_only_the_checks_that_see_it(setting, name):
    found = doubts({setting: "2"})
    assert excuse(found, name, OFFSET) == f"assumes the default of {setting}"
    assert found.against(name) == ""
    assert excuse(found, "a.b/ListGroups/v5", OFFSET) == ""
    assert excuse(doubts(), name, OFFSET) == ""


def test_a_setting_that_repeats_the_default_excuses_no_behaviour():
    assert excuse(doubts({"num.partitions": "1"}), "a.b/CreateTopics/v7", OFFSET) == ""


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
    assert excuse(found, name, OFFSET) == f"assumes {feature} at level 1"
    assert excuse(found, FETCH, OFFSET) == ""
    assert excuse(doubts(features={}), name, OFFSET) == ""  # it does not tell its levels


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
