"""A broker's cluster and the login excuse the differences that they can explain, and no others."""

import pytest

from kbroker.compat import login
from kbroker.compat.command.assumptions import DISPOSABLE, ONE_BROKER
from kbroker.compat.command.testing import starts_early
from kbroker.compat.differential.normal import Names
from kbroker.compat.differential.peer import Entry
from kbroker.compat.differential.scenario_runner import Observations
from kbroker.compat.marks import Needs, Sees
from kbroker.compat.reports.results import Difference, Field, Outcome

from .doubting import LEVELS, differing, doubts, marks_of

FETCH = "fetch.offsets/Fetch/v12"
STEP = "metadata.by_id/{}/v1".format  # of a scenario without marks
TEST = "behaviour.headers/test_a_metadata_response_header"  # a test without marks
OPEN_TRANSACTIONS = "behaviour.read_committed/test_read_committed_returns_nothing"
TWO_NODES = {1: ("a", 1), 2: ("b", 1)}
OFFSET, THROTTLE = Field("base_offset", 0, 1), Field("throttle_time_ms", 0, 7)
OPERATIONS = Field("topic_authorized_operations", 3576, 8)
DENIED = Field("error_code", "NONE", "TOPIC_AUTHORIZATION_FAILED")


@pytest.fixture(autouse=True)
def without_a_login(monkeypatch):
    monkeypatch.setattr(login, "chosen", lambda: None)


def exemption(found, name, *fields, marks=(), failure="", got=""):
    """Return why one difference of a real check is not judged, or "" if it stays a difference."""
    difference = Difference(
        step="a",
        api="Produce" if "/test_" in name else name.split("/")[1],
        fields=fields,
        failure=failure or got,
        codes=("NONE", got),
        marks=frozenset(marks),
    )
    check = found.reconsidered(differing(name, difference), marks_of(name))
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
    assert exemption(doubts(), STEP("SaslHandshake"), OFFSET).endswith("without a login")


@pytest.mark.parametrize("got", ["NOT_COORDINATOR", "NOT_LEADER_OR_FOLLOWER"])
@pytest.mark.parametrize("name", [FETCH, TEST, "behaviour.leaders/test_a_produce_to_a_non_leader"])
def test_a_cluster_does_not_excuse_a_broker_that_denies_its_role(name, got):
    assert exemption(doubts(nodes=TWO_NODES), name, got=got) == ""


def test_another_node_id_excuses_only_the_descriptions_of_a_broker():
    name, found, marks = "configs.described/DescribeConfigs/v4", doubts(node_id=7), [Sees.NODE_ID]
    assert exemption(found, name, OFFSET, marks=marks) == "needs a broker with node id 1"
    assert exemption(found, name, OFFSET) == exemption(doubts(), name, OFFSET, marks=marks) == ""


def test_the_scenarios_of_transactions_start_only_at_the_recorded_level():
    found, marks = (
        doubts(features=LEVELS | {"transaction.version": 0}),
        marks_of("transactions.ends"),
    )
    assert (found.against(marks), doubts().against(marks)) == (Needs.TRANSACTION_LEVEL.value, "")


def test_an_authorizer_excuses_only_the_apis_of_acls():
    found = doubts({"authorizer.class.name": "a"})
    assert exemption(found, STEP("DescribeAcls"), OFFSET).endswith("without an authorizer")
    assert exemption(found, STEP("ListGroups"), OFFSET) == ""
    assert exemption(doubts(), STEP("DescribeAcls"), OFFSET) == ""


@pytest.mark.parametrize(
    ("broker", "name"),
    [
        ({"nodes": TWO_NODES}, "behaviour.topics/test_validate_only"),
        ({"nodes": TWO_NODES}, "behaviour.topics/test_every_metadata_version"),
        ({"nodes": TWO_NODES}, "clients.admin_aiokafka/test_aiokafka_describes_the_cluster"),
        ({"nodes": TWO_NODES}, "topics.more_partitions/CreatePartitions/v3"),
        ({"settings": {"compression.type": "gzip"}}, "produce.bad_batches/Produce/v13"),
        ({"features": LEVELS | {"transaction.version": 0}}, OPEN_TRANSACTIONS),
        ({"features": LEVELS | {"share.version": 0}}, STEP("ApiVersions")),
    ],
)
def test_the_name_of_a_check_excuses_nothing(broker, name):
    assert exemption(doubts(**broker), name, OFFSET) == ""


@pytest.mark.parametrize(
    ("feature", "name"),
    [
        ("metadata.version", STEP("ApiVersions")),
        ("kraft.version", STEP("DescribeQuorum")),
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
        *("frames.sizes", "features.voters", "quotas.validated", "group_offsets.unnamed"),
        *("boundaries.there", "twice.there", "twice_groups.protocols"),
    ],
)
def test_a_scenario_that_can_harm_the_broker_starts_only_if_it_is_disposable(name):
    assert doubts().against(marks_of(name)) == DISPOSABLE
    assert doubts(is_disposable=True).against(marks_of(name)) == ""


@pytest.mark.parametrize(
    ("setting", "name"),
    [
        ("auto.create.topics.enable", "metadata.auto_created"),
        ("auto.create.topics.enable", "behaviour.topics/test_metadata_auto_creates"),
        ("delete.topic.enable", "deleted_topics.used"),
        ("delete.topic.enable", "fetch_sessions.topics_come_and_go"),
        ("delete.topic.enable", "consumer_groups.topics_that_change"),
        ("delete.topic.enable", "behaviour.topics/test_a_recreated_topic"),
    ],
)
def test_a_check_does_not_start_if_what_it_waits_for_is_turned_off(setting, name):
    found = doubts({setting: "false"})
    assert found.against(marks_of(name)) == f"needs {setting}=true"
    assert found.against(marks_of("frames.pipelined")) == doubts().against(marks_of(name)) == ""


@pytest.mark.parametrize(
    "name",
    [
        *("boundaries.there", "share_groups.members", "twice.there", "frames.of_groups"),
        *("group_offsets.unnamed", "metadata.auto_created", "topics.made_again"),
        *("twice_admin.created", "twice_admin.more_partitions"),
        "behaviour.topics/test_create_partitions_grows_a_topic",
    ],
)
def test_a_check_that_needs_one_broker_does_not_start_in_a_cluster(name):
    assert doubts(nodes=TWO_NODES, is_disposable=True).against(marks_of(name)) == ONE_BROKER


@pytest.mark.parametrize("name", [STEP("DescribeQuorum"), "cordoned.everywhere/CreateTopics/v7"])
def test_a_check_that_sees_other_brokers_runs_in_a_cluster_and_is_excused(name):
    found = doubts(nodes=TWO_NODES)
    assert (found.against(marks_of(name)), exemption(found, name, OFFSET)) == ("", ONE_BROKER)


def test_a_check_runs_and_is_excused_if_the_broker_does_not_tell_whether_it_creates_topics():
    found, name = doubts({"auto.create.topics.enable": None}), "metadata.auto_created/Metadata/v1"
    assert found.against(marks_of(name)) == ""
    assert exemption(found, name, OFFSET) == Needs.AUTO_CREATION.value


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


def test_a_login_excuses_tokens_addresses_and_half_closed_connections(monkeypatch):
    monkeypatch.setattr(login, "chosen", object)
    found = doubts()
    for name in (
        STEP("RenewDelegationToken"),
        "behaviour.addresses/test_every_advertised_address_is_served",
        "behaviour.gone_members/test_a_leave_group_queued",
    ):
        assert exemption(found, name, OFFSET) == "assumes a connection without a login"
    assert exemption(found, TEST, OFFSET) == exemption(found, FETCH, OFFSET) == ""


@pytest.mark.parametrize(("release", "reason"), [("3.9", DISPOSABLE), ("4.4", "")])
def test_unreadable_subscriptions_are_sent_only_if_their_groups_can_be_deleted(release, reason):
    assert doubts(release=release).against(marks_of("groups.unreadable")) == reason


def test_a_broker_is_not_blamed_for_having_the_topic_of_share_groups():
    found, name = doubts(is_disposable=True), "metadata.by_name/Metadata/v13"
    assert exemption(found, name, OFFSET, marks=[Sees.SHARE_TOPIC]).endswith("has been used")
    assert exemption(found, name, OFFSET) == ""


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
