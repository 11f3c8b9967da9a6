"""The API versions that Kafka 4.0 removed: served as 3.9, and refused as a later release."""

import pytest
import trio

from kbroker.broker.apis import apis_of
from kbroker.broker.controller_apis import controller_apis_of
from kbroker.broker.handlers import list_offsets, old_fetch
from kbroker.broker.requests import fetch_reader
from kbroker.common.releases.release import RELEASES
from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.harness.check.events import Listed
from kbroker.harness.control.agent.observing.records import ListOffsetsWatch
from kbroker.storage.append_origin import Origin
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestTopic
from tests.kbroker.broker.broker_parts import NOW_MS, WallClock
from tests.kbroker.broker.handlers.data_path import DataPath, batch
from tests.kbroker.broker.node.several import brokers_of
from tests.kbroker.security.authorization.authorizing_broker import set_quota
from tests.kit.messages import error_codes, filled
from tests.sim.simulator.broker import Client, ConnectionEnded, Machine
from tests.sim.simulator.cluster import simulate

AS_3_9 = {"kbroker.release": "3.9", "offsets.topic.num.partitions": "1"}
REMOVED = [
    (api, version)
    for api in API_TABLE.values()
    if "broker" in api.listeners
    for version in api.removed_versions
]
USUAL = {
    **dict.fromkeys(("name", "topic", "resource_name"), "t"),
    **dict.fromkeys(("resource_type", "resource_type_filter", "operation"), 2),
    **{"acks": 1, "group_id": "g", "records": b"", "permission_type": 3},
}
DAY_MS = 86_400_000


def call(client, request, version):
    return client.call(request, API_TABLE[request.API_KEY].response, version)


@pytest.mark.parametrize("release", ["4.3", "4.4"])
async def test_a_removed_version_closes_the_connection_in_later_releases(
    release, autojump_clock, caplog
):
    caplog.set_level("INFO")
    machine = Machine()
    settings = {"kbroker.release": release, "listeners": "PLAINTEXT://broker:9092"}
    async with machine.broker(settings=settings):
        for api, version in REMOVED:
            client = Client(await machine.network.connect("broker", 9092))
            with pytest.raises(ConnectionEnded):
                await call(client, filled(api.request, version, {"acks": 1}, {}), version)
    assert "Produce is supported in versions 3-13, not 0" in caplog.text


@pytest.mark.parametrize("release", RELEASES.values(), ids=str)
def test_produce_is_advertised_from_version_0_in_every_release(release):
    (produce,) = (api for api in apis_of(release) if api.key == ApiKey.PRODUCE)
    assert produce.advertised_min_version == 0


async def test_every_removed_version_gets_a_response_as_3_9(autojump_clock):
    async with Machine().broker(TopicSpec("t"), settings=AS_3_9) as client:
        for api, version in REMOVED:
            response = await call(client, filled(api.request, version, USUAL, {}), version)
            assert ErrorCode.UNKNOWN_SERVER_ERROR not in error_codes(response), (api, version)


async def start_coordinator(client):
    await call(client, FindCoordinatorRequest(key="g"), 0)
    await trio.sleep(1)


async def committed(client, version=1):
    """Return the offset and the error code of each partition of `t`."""
    topics = [OffsetFetchRequestTopic(name="t", partition_indexes=[0, 1])]
    response = await call(client, OffsetFetchRequest(group_id="g", topics=topics), version)
    return [(each.committed_offset, each.error_code) for each in response.topics[0].partitions]


async def test_offsets_in_zookeeper_are_refused_and_nothing_is_stored(autojump_clock):
    unsupported = ErrorCode.UNSUPPORTED_VERSION
    async with Machine().broker(TopicSpec("t", 2), settings=AS_3_9) as client:
        await start_coordinator(client)
        response = await call(client, request_for.commit("g", "t", {0: 5, 9: 5}), 0)
        assert [each.error_code for each in response.topics[0].partitions] == [unsupported] * 2
        for topic in ("t", "missing"):
            response = await call(client, request_for.commit("g", topic, {9: 5}), 0)
            assert error_codes(response) == {ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
        assert await committed(client, 0) == [(-1, unsupported)] * 2
        assert await committed(client, 1) == [(-1, 0)] * 2


async def test_an_offset_expires_counted_from_the_commit_time_of_version_1(autojump_clock):
    settings = {**AS_3_9, "offsets.retention.check.interval.ms": "1000"}
    async with Machine().broker(TopicSpec("t", 2), settings=settings, clock=WallClock()) as client:
        await start_coordinator(client)
        request = request_for.commit("g", "t", {0: 5, 1: 6})
        request.topics[0].partitions[0].commit_timestamp = NOW_MS - 8 * DAY_MS
        assert error_codes(await call(client, request, 1)) == {0}
        await trio.sleep(3)
        assert await committed(client) == [(-1, 0), (6, 0)]


async def test_a_version_without_a_throttle_time_delays_the_next_request(autojump_clock):
    async with Machine().broker(settings=AS_3_9) as client:
        await set_quota(client, {"client-id": "sim"}, producer_byte_rate=100)
        await call(client, request_for.produce("t", bytes(5000), acks=1), 0)
        answered_s = trio.current_time()
        await call(client, request_for.list_offset("t", -1), 0)
        assert trio.current_time() - answered_s > 10


async def test_the_quota_counts_records_that_grow_by_conversion(autojump_clock):
    async with Machine().broker(TopicSpec("t"), settings=AS_3_9) as client:
        await call(client, request_for.produce("t", batch(*[b""] * 100)), 3)  # under 1000 bytes
        await set_quota(client, {"client-id": "sim"}, consumer_byte_rate=200)
        response = await call(client, request_for.fetch("t", 0, replica_id=-1), 3)
        assert len(response.responses[0].partitions[0].records) == 3400
        assert response.throttle_time_ms >= 7000  # 17 s for these bytes, less 10 s of windows


@pytest.mark.parametrize(
    ("limit", "value"), [("CONVERTED_BYTES_MAX", 1000), ("CONVERTED_ENTRIES_MAX", 1)]
)
async def test_the_quota_does_not_count_records_that_are_left_unconverted(
    limit, value, autojump_clock, monkeypatch
):
    monkeypatch.setattr(old_fetch, limit, value)
    monkeypatch.setattr(fetch_reader, "CONVERTED_BYTES_MAX", old_fetch.CONVERTED_BYTES_MAX)
    async with Machine().broker(TopicSpec("t"), settings=AS_3_9) as client:
        for _ in range(8):
            await call(client, request_for.produce("t", batch(bytes(900))), 3)
        await set_quota(client, {"client-id": "sim"}, consumer_byte_rate=1000)
        for _ in range(3 if limit == "CONVERTED_ENTRIES_MAX" else 8):
            response = await call(client, request_for.fetch("t", 0, replica_id=-1), 3)
            assert response.throttle_time_ms == 0
            assert 900 < len(response.responses[0].partitions[0].records) <= 1000


def controller_and_broker(node_id):
    return {**brokers_of(1)(node_id), **AS_3_9}


def test_a_broker_forwards_removed_versions_to_a_controller_on_another_node():
    async def story(cluster):
        await cluster.ready()
        request = request_for.create_topic("t", timeout_ms=10_000)
        deletion = API_TABLE[ApiKey.DELETE_TOPICS].request(topic_names=["t"], timeout_ms=10_000)
        client = Client(await cluster.here.open_stream("node2", 9092))
        assert error_codes(await call(client, request, 0)) == {0}
        assert "t" in cluster.node(1).image.topics
        assert error_codes(await call(client, request, 0)) == {ErrorCode.TOPIC_ALREADY_EXISTS}
        assert error_codes(await call(client, deletion, 0)) == {0}
        assert "t" not in cluster.node(1).image.topics

    simulate(story, nodes=2, settings=controller_and_broker)


def test_a_controller_responds_to_its_removed_versions_as_3_9():
    async def story(cluster):
        await cluster.ready()
        client = Client(await cluster.here.open_stream("node1", 9093))
        asked = []
        for api in controller_apis_of(RELEASES["3.9"]):
            for version in api.request.REMOVED_VERSIONS:
                request = filled(api.request, version, USUAL, {"topic": "__cluster_metadata"})
                response = await call(client, request, version)
                assert ErrorCode.UNKNOWN_SERVER_ERROR not in error_codes(response), request
                asked.append((api.name, version))
        assert {("AlterPartition", 0), ("Fetch", 0), ("CreateTopics", 1)} <= set(asked)

    simulate(story, nodes=2, settings=controller_and_broker)


@pytest.mark.parametrize(("count", "offsets"), [(5, [2]), (0, [])])
def test_the_checker_sees_the_highest_offset_that_list_offsets_0_returns(tmp_path, count, offsets):
    class Events(list):
        add = list.append

    path, events = DataPath(tmp_path), Events()
    path.add("t").append(batch(b"a", b"b"), NOW_MS, Origin.CLIENT)
    request, ctx = request_for.list_offset("t", -1), path.context(ApiKey.LIST_OFFSETS, 0)
    request.topics[0].partitions[0].max_num_offsets = count
    ListOffsetsWatch(events, request, ctx).ended(list_offsets.handle(request, ctx), None)
    assert [each.offset for each in events if isinstance(each, Listed)] == offsets


@pytest.mark.parametrize(("release", "results"), [("3.9", [1, 1, 0]), ("4.4", [1])])
async def test_list_offsets_merges_repeated_entries_only_in_later_releases(
    release, results, autojump_clock
):
    request = request_for.list_offset("t", -1)
    request.topics += [request.topics[0], type(request.topics[0])(name="no-partitions")]
    async with Machine().broker(TopicSpec("t"), settings={"kbroker.release": release}) as client:
        response = await call(client, request, 1)
    assert [len(topic.partitions) for topic in response.topics] == results
    assert error_codes(response) == {ErrorCode.INVALID_REQUEST}
