"""Metadata responses are the same with and without the cache."""

from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.broker.metrics.requests import meter_for
from kbroker.broker.server import metadata_cache
from kbroker.common.security.acl import AclOperation, AclResource, PatternType, Permission
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord
from kbroker.wire.records.client_quota_record import ClientQuotaRecord, EntityData
from kbroker.wire.records.partition_change_record import PartitionChangeRecord
from kbroker.wire.records.remove_access_control_entry_record import RemoveAccessControlEntryRecord
from tests.kbroker.broker.cluster_image import topic_id
from tests.kbroker.broker.server.metadata_broker import CLIENTS, Broker, three_brokers


def change(cluster, what, node_id):
    if what == "leader":
        cluster.replay(
            PartitionChangeRecord(partition_id=0, topic_id=topic_id("a"), leader=node_id)
        )
    elif what == "fence":
        cluster.add_broker(node_id, fenced=not cluster.image.brokers[node_id].fenced)
    elif what == "topic":
        (cluster.remove_topic if "b" in cluster.image.topics else cluster.add_topic)("b")
    elif what == "config":
        cluster.set_config(ResourceType.TOPIC, "a", "min.insync.replicas", str(node_id))
    elif what == "acl" and list(cluster.image.kept.acls.values()):
        cluster.replay(RemoveAccessControlEntryRecord(id=bytes(16)))
    elif what == "acl":
        only_alice = AccessControlEntryRecord(
            id=bytes(16),
            resource_type=AclResource.TOPIC,
            resource_name="a",
            pattern_type=PatternType.LITERAL,
            principal="User:alice",
            host="*",
            operation=AclOperation.READ,
            permission_type=Permission.ALLOW,
        )
        cluster.replay(only_alice)


def proceed_always(request, ctx, proceed):
    return proceed(request, ctx)


def fail_always(request, ctx, proceed):
    raise RequestError(ErrorCode.LEADER_NOT_AVAILABLE)


@settings(max_examples=15, deadline=None)
@given(
    changes=st.permutations(["leader", "fence", "topic", "config", "acl", "acl", "fault"]),
    node_id=st.integers(1, 3),
    versions=st.sets(st.integers(0, 13), min_size=2, max_size=2),
    has_authorizer=st.booleans(),
)
@pytest.mark.slow
def test_cached_metadata_responses_equal_uncached_ones_across_cluster_changes(
    changes, node_id, versions, has_authorizer
):
    cluster = three_brokers()
    cached, uncached = Broker(cluster, has_authorizer), Broker(cluster, has_authorizer)
    for what in ["nothing", *changes]:
        change(cluster, what, node_id)
        fault = fail_always if what == "fault" else None
        cached.dispatcher.intercept(ApiKey.METADATA, fault)
        uncached.dispatcher.intercept(ApiKey.METADATA, fault or proceed_always)
        for names, version, *more in product(["", "a", "ab"], versions, CLIENTS, [1, 2]):
            if version >= 4 or "b" not in names:  # older versions would create it
                assert cached.ask(names, version, *more) == uncached.ask(names, version, *more)
    assert cached.handled < uncached.handled


def test_cached_metadata_responses_pick_the_same_random_controller_as_uncached_ones():
    cluster = three_brokers()
    cached, uncached = Broker(cluster), Broker(cluster)
    uncached.dispatcher.intercept(ApiKey.METADATA, proceed_always)
    for version in range(14):
        responses = [cached.ask("a", version) for _ in range(20)]
        assert responses == [uncached.ask("a", version) for _ in range(20)]
        assert len(set(responses)) == (3 if version else 1)
    assert cached.handled == 14


@pytest.mark.parametrize("reason", ["error", "metrics", "quota", "size"])
async def test_metadata_is_not_cached_with_errors_metrics_quotas_or_large_size(reason, monkeypatch):
    cluster = three_brokers()
    broker = Broker(cluster)
    if reason == "metrics":
        broker.dispatcher.add_metrics = lambda api, _, handle: meter_for(api, {}).around(handle)
    elif reason == "quota":
        anybody = EntityData(entity_type="client-id", entity_name=None)
        cluster.replay(ClientQuotaRecord(entity=[anybody], key="request_percentage", value=100.0))
    elif reason == "size":
        monkeypatch.setattr(metadata_cache, "BYTES_MAX", 50)
    for _ in range(2):
        broker.ask("x" if reason == "error" else "")
    assert broker.handled == 2
    broker.dispatcher.intercept(ApiKey.METADATA, fail_always)  # replaces the route that was in use
    broker.ask("a")
    assert broker.handled == 2


@pytest.mark.parametrize(("limit", "value"), [("ENTRIES_MAX", 2), ("BYTES_MAX", 600)])
def test_a_full_metadata_cache_is_cleared(limit, value, monkeypatch):
    monkeypatch.setattr(metadata_cache, limit, value)
    broker = Broker(three_brokers())
    handled = []
    for version in (10, 11, 10, 12, 12, 10):
        broker.ask("a", version)
        handled.append(broker.handled)
    assert handled == [1, 2, 2, 3, 3, 4]
