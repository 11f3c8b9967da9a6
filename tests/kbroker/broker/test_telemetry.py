"""Client telemetry (KIP-714): subscriptions, push intervals and refused pushes."""

import random
from typing import TYPE_CHECKING

import pytest
import trio.testing

from kbroker.broker.telemetry import INSTANCES_MAX, Telemetry
from kbroker.common.network.connection_info import ConnectionInfo
from kbroker.common.releases.release import RELEASES
from kbroker.controller.image.delta import ImageDelta
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.storage.record.compression import Codec, compress
from kbroker.turns.steps import at_once
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.get_telemetry_subscriptions import (
    GetTelemetrySubscriptionsRequest,
    GetTelemetrySubscriptionsResponse,
)
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from kbroker.wire.messages.push_telemetry import PushTelemetryRequest, PushTelemetryResponse
from kbroker.wire.records.config_record import ConfigRecord
from tests.sim.simulator.broker import Client, Machine

if TYPE_CHECKING:
    from collections.abc import Mapping

    from trio.testing import MockClock

CLIENT_METRICS = 16
SEVENS = b"\x07" * 16
INTERVAL_S = 300


class TelemetryClient:
    """A Telemetry, its metadata, and a client's connection."""

    def __init__(self) -> None:
        self.image = MetadataImage()
        self.telemetry = Telemetry(self.image, random.Random(1), lambda: 1_000)
        self.connect()

    def connect(self) -> None:
        self.connection = ConnectionInfo(
            "c", "PLAINTEXT", "h", 9092, "10.0.0.1", ("h", 9092), "java", "4.3.0", peer_port=50_000
        )

    def disconnect(self) -> None:
        self.connection.lost()
        self.connection.is_lost = False  # the next request stands for a new connection

    def configure(self, name: str, values: Mapping[str, str | None]) -> None:
        delta = ImageDelta()
        for key, value in values.items():
            record = ConfigRecord(
                resource_type=CLIENT_METRICS, resource_name=name, name=key, value=value
            )
            self.image.replay(record, self.image.offset + 1, delta)
        at_once(self.telemetry.on_metadata(delta))

    def get(self, instance_id: bytes = SEVENS) -> tuple[int, int, list[str]]:
        """Return (subscription id, interval, metrics). Raises RequestError if it is refused."""
        _, found = self.telemetry.subscribe(instance_id, "client-1", self.connection)
        return found.subscription_id, found.interval_ms, found.metrics

    def push(
        self,
        subscription_id: int,
        instance_id: bytes = SEVENS,
        *,
        terminating: bool = False,
        compression_type: int = 0,
        size: int = 10,
    ) -> ErrorCode:
        try:
            self.telemetry.push(
                instance_id,
                "client-1",
                self.connection,
                subscription_id=subscription_id,
                is_terminating=terminating,
                compression_type=compression_type,
                size=size,
            )
        except RequestError as error:
            return error.code
        return ErrorCode.NONE

    def refused(self, instance_id: bytes = SEVENS) -> ErrorCode:
        with pytest.raises(RequestError) as refusal:
            self.get(instance_id)
        return refusal.value.code


@pytest.fixture
def rig() -> TelemetryClient:
    return TelemetryClient()


async def test_without_subscriptions_no_metrics_are_requested(rig: TelemetryClient) -> None:
    # The id is Apache Kafka's for this client.
    assert rig.get() == (int.from_bytes(bytes.fromhex("d4c75bde"), signed=True), 300_000, [])


async def test_a_client_without_an_instance_id_is_assigned_a_unique_one(
    rig: TelemetryClient,
) -> None:
    first, _ = rig.telemetry.subscribe(ZERO_UUID, None, rig.connection)
    second, _ = rig.telemetry.subscribe(ZERO_UUID, None, rig.connection)
    assert len({first, second, ZERO_UUID}) == 3


async def test_requests_within_one_push_interval_are_throttled(
    rig: TelemetryClient, mock_clock: MockClock
) -> None:
    subscription, _, _ = rig.get()
    assert rig.refused() == ErrorCode.THROTTLING_QUOTA_EXCEEDED
    assert rig.push(subscription) == ErrorCode.NONE  # the first after a subscription
    assert rig.push(subscription) == ErrorCode.THROTTLING_QUOTA_EXCEEDED
    mock_clock.jump(INTERVAL_S)
    assert rig.push(subscription) == ErrorCode.NONE
    assert rig.refused() == ErrorCode.THROTTLING_QUOTA_EXCEEDED
    mock_clock.jump(INTERVAL_S)
    rig.get()


@pytest.mark.parametrize(
    ("options", "code", "forgiven"),
    [
        ({"subscription_id": 1}, ErrorCode.UNKNOWN_SUBSCRIPTION_ID, True),
        ({"compression_type": 5}, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, True),
        ({"compression_type": -1}, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, True),
        ({"size": 1_001}, ErrorCode.TELEMETRY_TOO_LARGE, False),
        ({"size": 1_000}, ErrorCode.NONE, False),
        ({"compression_type": 4}, ErrorCode.NONE, False),
        ({"instance_id": ZERO_UUID}, ErrorCode.INVALID_REQUEST, False),
        ({"instance_id": bytes(15) + b"\1"}, ErrorCode.INVALID_REQUEST, False),
    ],
)
async def test_an_invalid_push_is_refused_with_the_matching_error_code(
    rig: TelemetryClient, options: dict[str, int], code: ErrorCode, forgiven: bool
) -> None:
    subscription, _, _ = rig.get()
    assert rig.push(**{"subscription_id": subscription, **options}) == code  # type: ignore[arg-type]
    if forgiven:
        rig.get()
    else:
        assert rig.refused() == ErrorCode.THROTTLING_QUOTA_EXCEEDED


async def test_a_terminating_push_is_accepted_early_and_later_pushes_are_refused(
    rig: TelemetryClient,
) -> None:
    subscription, _, _ = rig.get()
    assert rig.push(subscription) == ErrorCode.NONE
    assert rig.push(subscription, terminating=True) == ErrorCode.NONE
    assert rig.push(subscription, terminating=True) == ErrorCode.INVALID_REQUEST
    assert rig.push(subscription) == ErrorCode.INVALID_REQUEST


async def test_a_client_instance_is_removed_when_it_disconnects(rig: TelemetryClient) -> None:
    rig.get()
    rig.disconnect()
    rig.connect()
    rig.get()


async def test_in_release_3_9_a_client_is_throttled_even_after_an_error_and_a_disconnect(
    rig: TelemetryClient,
) -> None:
    rig.telemetry = Telemetry(rig.image, random.Random(1), lambda: 1, RELEASES["3.9"].behaviour)
    subscription, _, _ = rig.get()
    assert rig.push(subscription ^ 1) == ErrorCode.UNKNOWN_SUBSCRIPTION_ID
    rig.disconnect()
    rig.connect()
    with pytest.raises(RequestError) as refused:
        rig.get()
    assert refused.value.code == ErrorCode.THROTTLING_QUOTA_EXCEEDED


async def test_an_idle_client_instance_is_removed_after_three_push_intervals(
    rig: TelemetryClient, mock_clock: MockClock
) -> None:
    subscription, _, _ = rig.get()
    assert rig.push(subscription, terminating=True) == ErrorCode.NONE
    mock_clock.jump(3 * INTERVAL_S - 1)
    assert rig.push(subscription) == ErrorCode.INVALID_REQUEST
    mock_clock.jump(3 * INTERVAL_S)
    assert rig.push(subscription) == ErrorCode.NONE


async def test_matching_subscriptions_are_merged_with_the_shortest_interval(
    rig: TelemetryClient,
) -> None:
    rig.configure("a", {"metrics": "one.,two.", "interval.ms": "1000"})
    rig.configure("b", {"metrics": "two.,three.", "interval.ms": "500", "match": "client_id=c.*"})
    rig.configure("c", {"metrics": "other.", "interval.ms": "100", "match": "client_id=x"})
    _, interval_ms, metrics = rig.get()
    assert interval_ms == 500
    assert sorted(metrics) == ["one.", "three.", "two."]


@pytest.mark.parametrize(
    ("match", "matches"),
    [
        ("client_id=client-1", True),
        ("client_id=client", False),  # the whole must match
        ("client_instance_id=BwcHBwcHBwcHBwcHBwcHBw", True),
        ("client_software_name=java,client_software_version=4.*", True),
        ("client_software_name=java,client_software_version=3.*", False),
        (r"client_software_name=\p{Lower}{4}", True),
        (r"client_software_name=\P{Lower}{4}", False),
        (r"client_software_name=\p{Upper}+", False),
        (r"client_software_name=\p{IsLatin}+", True),
        (r"client_id=[\p{Alpha}-]++\p{Digit}", True),
        (r"client_id=(?<name>\u0063lient)\Q-1\E", True),
        ("client_source_address=10\\.0\\.0\\.1,client_source_port=50000", True),
    ],
)
async def test_a_subscription_applies_only_to_clients_that_match_its_pattern(
    rig: TelemetryClient, match: str, matches: bool
) -> None:
    rig.configure("a", {"metrics": "m", "match": match})
    assert rig.get()[2] == (["m"] if matches else [])


async def test_an_ipv6_source_address_is_matched_as_java_prints_it(rig: TelemetryClient) -> None:
    rig.connection.peer_host = "::1"
    rig.configure("a", {"metrics": "m", "match": "client_source_address=0:0:0:0:0:0:0:1"})
    assert rig.get()[2] == ["m"]


async def test_an_invalid_subscription_is_logged_and_ignored(
    rig: TelemetryClient, caplog: pytest.LogCaptureFixture
) -> None:
    """Apache Kafka may have stored a subscription that kbroker would refuse."""
    rig.configure("a", {"metrics": "m", "match": "nonsense"})
    rig.configure("b", {"metrics": "n"})
    assert rig.get()[2] == ["n"]
    assert "ignoring the client metrics subscription a" in caplog.text


async def test_a_wildcard_subscription_replaces_all_other_metric_prefixes(
    rig: TelemetryClient,
) -> None:
    rig.configure("a", {"metrics": "one,two"})
    rig.configure("b", {"metrics": "*"})
    assert rig.get()[2] == ["*"]


async def test_requested_metrics_are_ordered_like_a_java_hash_set(rig: TelemetryClient) -> None:
    """The order goes into the subscription id, which must be the same on every broker."""
    rig.configure("a", {"metrics": "a,b,org.apache.kafka.producer.,org.apache.kafka.consumer.,c"})
    assert rig.get()[2] == [
        "org.apache.kafka.producer.",
        "a",
        "b",
        "org.apache.kafka.consumer.",
        "c",
    ]


async def test_changing_a_subscription_invalidates_the_old_subscription_id(
    rig: TelemetryClient,
) -> None:
    first, _, _ = rig.get()
    rig.configure("a", {"metrics": "m"})
    second, _, metrics = rig.get()  # at once
    assert metrics == ["m"]
    assert first != second
    assert rig.push(first) == ErrorCode.UNKNOWN_SUBSCRIPTION_ID
    rig.configure("a", {"metrics": None})
    assert rig.get()[0] == first


async def test_the_oldest_client_instance_is_evicted_at_the_limit(rig: TelemetryClient) -> None:
    rig.get()
    for number in range(INSTANCES_MAX):
        rig.get(b"%016d" % number)
    rig.get()
    assert rig.refused(b"%016d" % (INSTANCES_MAX - 1)) == ErrorCode.THROTTLING_QUOTA_EXCEEDED


async def ask(client: Client) -> int:
    """Send GetTelemetrySubscriptions and return the subscription id."""
    response = await client.call(
        GetTelemetrySubscriptionsRequest(client_instance_id=SEVENS),
        GetTelemetrySubscriptionsResponse,
    )
    assert response.error_code == ErrorCode.NONE
    assert response.accepted_compression_types == [4, 3, 1, 2]
    assert response.delta_temporality
    return response.subscription_id


@pytest.mark.parametrize(
    ("codec", "metrics", "code"),
    [
        (Codec.NONE, b"anything", ErrorCode.NONE),
        (Codec.ZSTD, compress(Codec.ZSTD, b"anything"), ErrorCode.NONE),
        (Codec.GZIP, compress(Codec.GZIP, b"anything"), ErrorCode.NONE),
        (Codec.ZSTD, b"anything", ErrorCode.INVALID_RECORD),
        (Codec.SNAPPY, b"anything", ErrorCode.INVALID_RECORD),
        (Codec.LZ4, b"", ErrorCode.NONE),
    ],
)
async def test_pushed_metrics_that_cannot_be_decompressed_are_refused(
    codec: Codec, metrics: bytes, code: ErrorCode
) -> None:
    async with Machine().broker(settings={"telemetry.max.bytes": "1000000"}) as client:
        subscription_id = await ask(client)
        response = await client.call(
            PushTelemetryRequest(
                client_instance_id=SEVENS,
                subscription_id=subscription_id,
                compression_type=codec,
                metrics=metrics,
            ),
            PushTelemetryResponse,
        )
        assert response.error_code == code


@pytest.mark.parametrize(("release", "limit"), [("4.4", 5000), ("4.3", 8000)])
async def test_metrics_over_the_decompressed_size_limit_are_refused(autojump_clock, release, limit):
    settings = {
        "kbroker.release": release,
        "telemetry.max.bytes": "5000",
        "kbroker.max.decompressed.batch.bytes": "8000",
    }
    async with Machine().broker(settings=settings) as client:
        for codec in (Codec.GZIP, Codec.SNAPPY, Codec.LZ4, Codec.ZSTD):
            for size, code in ((limit, ErrorCode.NONE), (limit + 1, ErrorCode.INVALID_RECORD)):
                new = await client.call(
                    GetTelemetrySubscriptionsRequest(), GetTelemetrySubscriptionsResponse
                )
                request = PushTelemetryRequest(
                    client_instance_id=new.client_instance_id,
                    subscription_id=new.subscription_id,
                    compression_type=codec,
                    metrics=compress(codec, bytes(size)),
                )
                response = await client.call(request, PushTelemetryResponse)
                assert response.error_code == code, (codec, size)


async def test_a_client_that_reconnects_can_request_its_subscription_again_immediately() -> None:
    machine = Machine()
    async with machine.broker() as client:
        response = await client.call(MetadataRequest(topics=[]), MetadataResponse)
        address = response.brokers[0].host, response.brokers[0].port
        for _ in range(2):
            again = Client(await machine.network.connect(*address))
            await ask(again)
            await again.stream.aclose()
            await client.call(MetadataRequest(topics=[]), MetadataResponse)
            await trio.testing.wait_all_tasks_blocked()
