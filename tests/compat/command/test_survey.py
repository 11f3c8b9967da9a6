"""The survey finds the broker to talk to, and what belongs to others."""

import pytest

from kbroker.compat import login
from kbroker.compat.command import target
from kbroker.compat.differential.scenario_runner import Side
from kbroker.compat.raw import Connector
from kbroker.wire.errors import ProtocolError

from .scripted import scripted

ONE = {"brokers": [{"node_id": 7, "host": "a", "port": 1}]}


@pytest.fixture
def survey(monkeypatch):
    monkeypatch.setattr(login, "chosen", lambda: "the login")

    def run(responses=(), host="given", **newest):
        monkeypatch.setattr(
            target, "Asker", scripted({"Metadata": ONE, **dict(responses)}, **newest)
        )
        return target.survey(host, 9, 5)

    return run


def listing(nodes):
    brokers = [{"node_id": n, "host": host, "port": port} for n, (host, port) in nodes.items()]
    return {"Metadata": {"brokers": brokers}}


@pytest.mark.parametrize(
    ("nodes", "chosen", "is_routed"),
    [
        ({7: ("a", 1)}, 7, True),
        ({1: ("a", 9), 2: ("given", 9)}, 2, True),
        ({1: ("given", 1), 2: ("b", 9)}, 2, True),
        ({2: ("a", 9), 1: ("b", 9)}, 1, False),
        ({2: ("a", 1), 1: ("b", 2)}, 1, False),
    ],
)
def test_the_given_address_is_used_only_if_it_leads_to_one_known_broker(
    survey, nodes, chosen, is_routed
):
    found = survey(listing(nodes))
    assert (found.node_id, found.nodes) == (chosen, nodes)
    assert (found.broker.host, found.broker.port) == nodes[chosen]
    assert found.routes == ({nodes[chosen]: ("given", 9)} if is_routed else {})


@pytest.mark.parametrize(("host", "bootstrap"), [("given", "given:9"), ("::1", "[::1]:9")])
def test_clients_start_from_the_given_address(survey, host, bootstrap):
    assert survey(host=host).broker.bootstrap == bootstrap


def test_a_broker_that_lists_no_broker_is_refused(survey):
    with pytest.raises(ValueError, match="lists no broker"):
        survey(listing({}))


def test_an_older_metadata_version_is_tried_if_the_newest_cannot_be_decoded(survey):
    assert survey({"Metadata": lambda _, v: ONE if v <= 4 else ProtocolError("no")}).node_id == 7


def test_existing_topics_and_groups_are_foreign_and_so_are_the_ids_of_internal_topics(survey):
    topics = [
        {"name": "orders", "topic_id": b"o" * 16},
        {"name": "without-id"},
        {"name": "__internal", "topic_id": b"i" * 16, "is_internal": True},
    ]
    groups = {"groups": [{"group_id": "readers"}]}
    found = survey({"Metadata": ONE | {"topics": topics}, "ListGroups": groups}, ListGroups=0)
    assert found.foreign_names == {"orders", "without-id", "readers"}
    assert target.Asker.sent[0][2].topics is None
    guard = found.connector("a", 3, is_disposable=False).guard
    assert (guard.mark, guard.is_disposable) == ("-ar-", False)
    assert guard.foreign_topic_ids == {b"o" * 16, b"i" * 16}
    assert guard.foreign_names == found.foreign_names


@pytest.mark.parametrize(
    ("nodes", "home"), [({7: ("a", 9)}, None), ({7: ("a", 9), 8: ("b", 2)}, 7)]
)
def test_connections_get_the_login_the_timeout_the_routes_and_in_a_cluster_a_home(
    survey, nodes, home
):
    found = survey(listing(nodes))
    connector = target.Asker.connector
    assert connector == Connector(connector.guard, "the login", 5)
    assert not connector.guard.is_disposable
    connector = found.connector("a", 3, is_disposable=True)
    assert connector == Connector(connector.guard, "the login", 3, {("a", 9): ("given", 9)}, home)
    assert connector.guard.is_disposable
    assert found.side(connector) == Side("a", 9, 7, found.served, {2: 8} if home else {}, connector)


def test_features_and_settings_are_asked_for_only_in_versions_that_have_them(survey):
    level = {"name": "a.version", "min_version_level": 1, "max_version_level": 2}
    configs = [{"name": "a", "value": "b", "config_source": 4}]
    responses = {
        "ApiVersions": {"finalized_features": [level]},
        "DescribeConfigs": {"results": [{"configs": configs}]},
    }
    found = survey(responses, ApiVersions=3, DescribeConfigs=1)
    assert (found.features, found.settings) == ({"a.version": 2}, {"a": ("b", 4)})
    (resource,) = target.Asker.sent[-1][2].resources
    assert (resource.resource_type, resource.resource_name) == (4, "7")
    found = survey(responses, ApiVersions=2, DescribeConfigs=0, ListGroups=-1)
    assert (found.features, found.settings) == ({}, {})


@pytest.mark.parametrize(("code", "is_refused"), [(0, False), (42, False), (29, True), (31, True)])
def test_only_a_refusal_of_the_configs_shows_an_authorizer(survey, code, is_refused):
    assert survey({"DescribeConfigs": {"results": [{"error_code": code}]}}).refuses_us is is_refused


@pytest.mark.parametrize("failure", [ProtocolError("malformed"), OSError("closed")])
def test_a_failed_listing_costs_only_what_it_lists(survey, failure):
    responses = {
        "ListGroups": {"groups": [{"group_id": "readers"}]},
        "DescribeConfigs": {"results": [{"configs": [{"name": "a"}]}]},
    }
    assert list(survey(responses | {"ListGroups": failure}).settings) == ["a"]
    assert survey(responses | {"DescribeConfigs": failure}).foreign_names == {"readers"}


def test_a_supported_feature_that_is_not_finalized_is_at_level_0(survey):
    assert survey({"ApiVersions": {"supported_features": [{"name": "a"}]}}).features == {"a": 0}
