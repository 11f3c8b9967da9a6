"""Throttling, on a simulated clock."""

import pytest
import trio

from kbroker.broker.handlers import find_coordinator, metadata
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.describe_client_quotas import (
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
)
from kbroker.wire.messages.fetch import FetchRequest, FetchResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kbroker.security.authorization.authorizing_broker import (
    LOGIN_PORT,
    acl,
    add,
    batch,
    create,
    fetching,
    log_in,
    producing,
    running,
    set_quota,
)
from tests.sim.simulator.broker import ConnectionEnded, Machine

WINDOWS = {"quota.window.num": "3"}
CLIENT = {"client-id": "sim"}


async def delay_s(client):
    """Return how long the connection's next request takes."""
    began = trio.current_time()
    await client.call(ApiVersionsRequest(), ApiVersionsResponse, 0)
    return pytest.approx(trio.current_time() - began, abs=0.1)


KEYS = {
    "p": "producer_byte_rate",
    "c": "consumer_byte_rate",
    "r": "request_percentage",
    "m": "controller_mutation_rate",
}


async def test_quotas_are_described_in_the_order_of_apache_kafka(autojump_clock):
    """The expected orders are those of ClientQuotasImage in Apache Kafka 4.4.0."""
    cases = {
        "alice": ("pcr", "crp"),
        "bob": ("p c r", "cpr"),
        "carol": ("pc", "cp"),
        "dave": ("pcrm", "pcmr"),
        "erin": ("pr", "rp"),
    }
    async with running() as (admin, _):
        for user, (requests, _) in cases.items():
            for letters in requests.split():
                await set_quota(admin, {"user": user}, **{KEYS[each]: 10**6 for each in letters})
        found = await admin.call(DescribeClientQuotasRequest(), DescribeClientQuotasResponse)
    assert [(e.entity[0].entity_name, [v.key for v in e.values]) for e in found.entries] == [
        (user, [KEYS[each] for each in cases[user][1]])
        for user in ("erin", "bob", "alice", "dave", "carol")
    ]


@pytest.mark.parametrize("acks", [0, 1, -1])
async def test_a_producer_over_its_quota_gets_a_response_at_once_and_is_then_muted(
    autojump_clock, acks
):
    async with running(settings=WINDOWS) as (admin, alice):
        await add(admin, acl("WRITE"))
        await set_quota(admin, {"user": "alice"}, producer_byte_rate=4000)
        for size in (20_000, 1):  # the second one has arrived before the first is handled
            await alice.send(producing(batch(size), acks=acks), 9)
        if acks:
            assert 3000 < (await alice.receive(0, ProduceResponse, 9)).throttle_time_ms < 3050
        await trio.sleep(2.9)
        assert [bool(await admin.fetch("t", offset)) for offset in (0, 1)] == [True, False]
        await trio.sleep(0.2)
        assert await admin.fetch("t", 1)


async def test_only_produce_requests_count_towards_the_producer_byte_rate(autojump_clock):
    async with running(settings=WINDOWS) as (admin, _):
        await set_quota(admin, CLIENT, producer_byte_rate=1)
        assert not (await admin.call(MetadataRequest(), MetadataResponse, 12)).throttle_time_ms


async def test_a_shutdown_closes_a_throttled_connection_without_serving_its_next_request(
    autojump_clock,
):
    async with running(settings=WINDOWS) as (admin, _):
        await set_quota(admin, CLIENT, producer_byte_rate=1)
        await admin.produce("t", batch(20_000))
        await admin.send(producing(batch()), 9)
        await trio.sleep(1)
    with pytest.raises(ConnectionEnded):
        await admin.receive(0, ProduceResponse, 9)


async def test_a_throttled_fetch_is_empty_and_its_session_loses_nothing(autojump_clock):
    async with running(settings=WINDOWS) as (admin, _):
        session_id = (await admin.call(fetching(session_epoch=0), FetchResponse, 12)).session_id
        await admin.produce("t", batch(5000))
        await set_quota(admin, CLIENT, consumer_byte_rate=1000)
        request = FetchRequest(session_id=session_id, session_epoch=1)
        throttled = await admin.call(request, FetchResponse, 12)
        assert (throttled.responses, throttled.session_id) == ([], session_id)
        assert 3 < throttled.throttle_time_ms / 1000 == await delay_s(admin)
        await set_quota(admin, CLIENT, consumer_byte_rate=None)
        request.session_epoch = 2
        assert (await admin.call(request, FetchResponse, 12)).responses[0].partitions[0].records


async def test_a_fetch_response_is_capped_at_the_bytes_that_the_quota_windows_allow(autojump_clock):
    async with running(settings=WINDOWS) as (admin, _):
        for _ in range(10):
            await admin.produce("t", batch(1000))
        await set_quota(admin, CLIENT, consumer_byte_rate=1500)
        responses = [await admin.call(fetching(), FetchResponse, 12) for _ in range(3)]
        sizes = [len(topic.partitions[0].records) for each in responses for topic in each.responses]
        assert 2000 < max(sizes) <= 3000


async def test_only_authorized_followers_are_exempt_from_fetch_quotas(autojump_clock):
    async with running(settings=WINDOWS) as (admin, alice):
        await set_quota(admin, CLIENT, consumer_byte_rate=1)
        assert not (await admin.call(fetching(replica_id=2), FetchResponse, 12)).throttle_time_ms
        assert (await alice.call(fetching(replica_id=2), FetchResponse, 12)).throttle_time_ms


@pytest.mark.parametrize(
    ("module", "name", "asked", "response"),
    [
        (metadata, "MetadataResponse", MetadataRequest(topics=[]), MetadataResponse),
        (
            find_coordinator,
            "FindCoordinatorResponse",
            FindCoordinatorRequest(),
            FindCoordinatorResponse,
        ),
    ],
    ids=["function", "coroutine"],
)
async def test_the_request_quota_counts_processing_time_but_not_waiting(
    autojump_clock, monkeypatch, module, name, asked, response
):
    def slowly(**fields):
        autojump_clock.jump(0.5)
        return response(**fields)

    async with running(settings=WINDOWS) as (admin, _):
        await set_quota(admin, CLIENT, request_percentage=1)
        waited = await admin.call(fetching(min_bytes=1, max_wait_ms=5000), FetchResponse, 12)
        assert not waited.throttle_time_ms
        monkeypatch.setattr(module, name, slowly)
        assert (await admin.call(asked, response)).throttle_time_ms == 1000  # one window at most
        assert await delay_s(admin) == 1


async def test_the_controller_mutation_quota_allows_one_burst_and_then_throttles(autojump_clock):
    burst = {"controller.quota.window.num": "2", "controller.quota.window.size.seconds": "500"}
    async with running(settings=burst) as (admin, _):
        await set_quota(admin, CLIENT, controller_mutation_rate=0.001)
        assert await create(admin, "a", partitions=2) == (0, 0)
        code, throttle_ms = await create(admin, "b")
        assert code == ErrorCode.THROTTLING_QUOTA_EXCEEDED
        assert 900_000 < throttle_ms <= 1_000_000


async def test_connections_above_the_per_ip_creation_rate_are_closed(autojump_clock):
    machine = Machine()

    async def connect():
        return await log_in(await machine.network.connect("broker", LOGIN_PORT, "::1"))

    async with running(machine, WINDOWS) as (admin, _):
        await set_quota(admin, {"ip": None}, connection_creation_rate=1)
        await connect()
        await connect()
        began = trio.current_time()
        with pytest.raises(ConnectionEnded):
            await connect()
        assert trio.current_time() - began == pytest.approx(1)
        await set_quota(admin, {"ip": "0::01"}, connection_creation_rate=100)
        for _ in range(5):
            await connect()
