"""A default run changes nothing that is not its own, and removes what is."""

import json
import os
import signal

import pytest

from kbroker.cli import main
from kbroker.compat import leftovers
from kbroker.compat.behaviour.topic_requests import make_topic
from kbroker.compat.brokers import Kbroker
from kbroker.compat.command.target import survey
from kbroker.compat.compare import unequal
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import until
from kbroker.compat.leftovers import Asker
from kbroker.compat.tree import tree_of
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.messages.describe_configs import DescribeConfigsResource
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup
from tests.kit.unguarded import connect_unguarded

from .running import checks, compat, names_on, started

# The secret names must be in no report. The others are fixed names that checks use.
TOPICS = ("secret-orders", "x" * 249, "other", "t")
GROUPS = ("secret-readers", "", " ", "g", "group", "unused")
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "group.initial.rebalance.delay.ms": "0",
}
COMMANDS = (
    "configs set --broker 1 log.cleaner.backoff.ms=14000",
    "configs set --group secret-readers consumer.session.timeout.ms=50000",
    "quotas set --user secret-user producer_byte_rate=1000000",
    "acls add --principal User:secret-user --producer --topic secret-orders",
)
# These go furthest beyond their own names, if nothing stops them.
REACHING = (
    *("admin", "alter_configs", "authentication", "configs.resources", "features", "quotas"),
    *("group_offsets.unnamed", "metadata", "topics.created", "topics.deleted_by_name"),
    *("transactions.offsets", "consumer_groups.settings", "share_groups.members"),
    *("streams_groups.other_types", "static_members.removed", "behaviour.configs"),
)


@pytest.fixture
def inhabited(tmp_path):
    broker = Kbroker(tmp_path / "broker", SETTINGS)
    broker.start()
    try:
        with Asker(broker.host, broker.port, broker.connector) as asker:
            for topic in TOPICS:
                asker.newest(request_for.create_topic(topic, configs={"retention.ms": "-1"}))
                until(lambda name=topic: _produced(asker, name))
            for group in GROUPS:
                until(lambda name=group: _committed(asker, name))
            request = InitProducerIdRequest(transactional_id="t", transaction_timeout_ms=60_000)
            find = API_TABLE[ApiKey.FIND_COORDINATOR].request(key_type=1, coordinator_keys=["t"])
            asker.newest(find)
            until(lambda: not asker.newest(request, 4).error_code)
        for words in COMMANDS:
            assert main([*words.split(), "--bootstrap", broker.bootstrap]) == 0
        yield broker
    finally:
        broker.wipe()


def _produced(asker, topic):
    response = asker.newest(request_for.produce(topic, batch(b"kept")), 12)
    return not response.responses[0].partition_responses[0].error_code


def _committed(asker, group):
    asker.newest(API_TABLE[ApiKey.FIND_COORDINATOR].request(coordinator_keys=[group]))
    response = asker.newest(request_for.commit(group, TOPICS[0], {0: 1}), 9)
    return not response.topics[0].partitions[0].error_code


def state_of(broker):
    """Return all that a run must leave as it was."""
    resources = [(4, "1"), (4, ""), (8, "1"), (32, GROUPS[0]), *((2, name) for name in TOPICS)]
    described = [
        DescribeConfigsResource(resource_type=kind, resource_name=name, configuration_keys=None)
        for kind, name in resources
    ]
    anything = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
    anything |= dict.fromkeys(("resource_type_filter", "operation", "permission_type"), 1)
    fields = {
        ApiKey.API_VERSIONS: {"client_software_name": "a", "client_software_version": "1"},
        ApiKey.DESCRIBE_CONFIGS: {"resources": described},
        ApiKey.LIST_CONFIG_RESOURCES: {"resource_types": [16, 32]},
        ApiKey.DESCRIBE_CLIENT_QUOTAS: {},
        ApiKey.DESCRIBE_ACLS: {**anything, "pattern_type_filter": 1},
        ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS: {"users": None},
        ApiKey.DESCRIBE_CLUSTER: {},
        ApiKey.DESCRIBE_TRANSACTIONS: {"transactional_ids": ["t"]},
        ApiKey.LIST_TRANSACTIONS: {"state_filters": ["Ongoing"]},
        ApiKey.OFFSET_FETCH: {
            "groups": [OffsetFetchRequestGroup(group_id=name, topics=None) for name in GROUPS]
        },
    }
    requests = [API_TABLE[key].request(**one) for key, one in fields.items()]
    requests += [request_for.metadata(*TOPICS, allow_auto_topic_creation=False)]
    requests += [request_for.list_offset(name, at) for name in TOPICS for at in (-2, -1)]
    with Asker(broker.host, broker.port, broker.connector) as asker:
        found = [tree_of(asker.newest(one), asker.version(type(one))) for one in requests]
    del found[0]["finalized_features_epoch"]  # an offset of the metadata log
    loggers = found[1]["results"][2]
    loggers["configs"] = sorted({one["value"] for one in loggers["configs"]})  # more may appear
    return [names_on(broker), *found]


@pytest.mark.parametrize(
    "words",
    [
        pytest.param(checks(*REACHING), id="some"),
        pytest.param([], id="all", marks=pytest.mark.full),
    ],
)
def test_a_default_run_leaves_an_inhabited_broker_as_it_was(inhabited, tmp_path, words):
    before = state_of(inhabited)
    assert before[0] == {*TOPICS, *GROUPS}
    ended = compat(tmp_path, inhabited.bootstrap, *words)
    assert list(unequal(before, state_of(inhabited))) == []
    assert (ended.report["ended"], ended.report["left_behind"]) == (None, [])
    assert "secret-" not in json.dumps(ended.report) + ended.out + ended.err
    outcomes = ended.outcomes()
    assert outcomes["metadata.by_name/Metadata/v12"] == ("equal", "")
    assert outcomes["admin.unregistered/UnregisterBroker/v0"] == (
        "not judged",
        "needs --disposable",
    )
    outcome, reason = next(
        o for name, o in outcomes.items() if "behaviour.configs" in name and o[1]
    )
    assert (outcome, reason.partition(":")[0]) == ("not judged", "needs --disposable")


def test_a_disposable_run_sends_what_the_default_run_withholds(new_broker, tmp_path):
    words = checks("admin.unregistered", "authentication.scram_users")  # the second runs alone
    ended = compat(tmp_path, new_broker().bootstrap, "--disposable", *words)
    assert {outcome for outcome, _ in ended.outcomes().values()} == {"equal"}
    assert ended.status == 0


def test_the_guard_learns_the_ids_of_other_peoples_topics(broker, unique):
    with connect_unguarded(broker.host, broker.port) as raw:
        topic_id = make_topic(raw, unique("topic"))
    assert topic_id in survey(broker.host, broker.port, 60).foreign_topic_ids


@pytest.mark.parametrize(
    "number",
    [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.full)],
    ids=lambda one: one.name,
)
def test_an_interrupted_run_removes_its_topics_and_groups(new_broker, tmp_path, number):
    broker = new_broker()
    words = checks("groups.sessions", "consumer_groups.rebalance_timeout")
    with started(tmp_path, broker.bootstrap, *words) as running:
        until(lambda: len(names_on(broker)) >= 3)
        os.kill(broker.pid, signal.SIGSTOP)  # so that the cleanup waits for the second signal
        running.process.send_signal(number)
        next(line for line in running.process.stderr if line.startswith("Cleaning up"))
        running.process.send_signal(number)  # a second one does not stop the cleanup
        os.kill(broker.pid, signal.SIGCONT)
        ended = running.ended()
    assert (ended.status, ended.report["ended"]) == (2, f"it was interrupted by {number.name}")
    assert ("not judged", "the run ended early") in ended.outcomes().values()
    assert (names_on(broker), ended.report["left_behind"]) == (set(), [])


def test_a_run_that_could_not_delete_its_topics_stops_after_one_and_names_it(
    new_broker, tmp_path, monkeypatch
):
    monkeypatch.setattr(leftovers, "PATIENCE_S", 0)
    broker = new_broker({"delete.topic.enable": "false"})
    ended = compat(tmp_path, broker.bootstrap, "--area=protocol")
    assert ended.status == 2
    assert "could not remove its topics (TOPIC_DELETION_DISABLED)" in ended.report["ended"]
    (left,) = names_on(broker)
    assert ended.report["left_behind"] == [left]


def test_a_login_with_few_rights_is_told_so_and_the_broker_is_not_blamed(new_broker, tmp_path):
    broker = new_broker(SETTINGS | {"super.users": "User:another"})
    ended = compat(tmp_path, broker.bootstrap)
    assert (ended.status, ended.report["left_behind"]) == (2, [])
    assert "may not create topics (TOPIC_AUTHORIZATION_FAILED)" in ended.report["ended"]
    ended = compat(tmp_path, broker.bootstrap, *checks("fetch.waiting", "api_versions.cluster"))
    assert ended.report["findings"] == []
    for name in ("fetch.waiting/Fetch/v18", "api_versions.cluster/DescribeCluster/v1"):
        assert ended.outcomes()[name][1].startswith("the login lacks rights")
