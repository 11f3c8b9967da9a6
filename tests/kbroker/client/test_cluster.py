"""Client retries: which errors are retried, how often, and the final error message."""

import errno
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin.topics import delete_topic
from kbroker.client.cluster import ATTEMPTS_MAX, Cluster
from kbroker.client.errors import BrokerError, ClientError, Disconnected
from kbroker.compat.kit.frames import sized
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_topics import DeletableTopicResult, DeleteTopicsResponse
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)

from .peer import Peer, api_versions

if TYPE_CHECKING:
    from kbroker.wire.message import Message


SERVED = {ApiKey.METADATA.value: (0, 13), ApiKey.DELETE_TOPICS.value: (0, 6)}


class Asked(Peer):
    """A Peer that keeps the last request."""

    request = b""

    async def send_all(self, data: bytes) -> None:
        self.request = data[4:]
        await super().send_all(data)


class Brokers:
    """A fake broker that returns `topics` in successive Metadata responses.

    It repeats the last one, and omits a topic that the request does not name.
    """

    def __init__(self, *topics: MetadataResponseTopic) -> None:
        self._topics = list(topics)
        self.hosts = ["broker"]  # the hosts of nodes 1, 2 and so on
        self.metadata_count = 0
        self.deletions: list[int] = []  # the error code of each attempt to delete the topic

    async def connect(self, host: str, port: int) -> Peer:
        self._peer = Asked(self._answer)
        return self._peer

    def _is_asked_for(self, topic: MetadataResponseTopic) -> bool:
        header = frame.parse_request_header(self._peer.request)
        request = codec.decode(
            MetadataRequest, header.api_version, self._peer.request, header.body_position
        )
        return topic.name in [each.name for each in request.topics or ()]

    def _answer(self, key: int, version: int, correlation_id: int) -> bytes:
        if key == ApiKey.API_VERSIONS:
            return api_versions(correlation_id, version, SERVED)
        if key == ApiKey.DELETE_TOPICS:
            result = DeletableTopicResult(name="t", error_code=self.deletions.pop(0))
            return answer(key, version, correlation_id, DeleteTopicsResponse(responses=[result]))
        assert key == ApiKey.METADATA
        self.metadata_count += 1
        topics = []
        if self._is_asked_for(self._topics[0]):
            topics = [self._topics.pop(0) if len(self._topics) > 1 else self._topics[0]]
        brokers = [
            MetadataResponseBroker(node_id=node_id, host=host, port=9092)
            for node_id, host in enumerate(self.hosts, 1)
        ]
        response = MetadataResponse(brokers=brokers, topics=topics)
        return answer(key, version, correlation_id, response)


def answer(key: int, version: int, correlation_id: int, response: Message) -> bytes:
    return sized(
        frame.response_header(key, version, correlation_id) + codec.encode(response, version)
    )


def unknown() -> MetadataResponseTopic:
    return MetadataResponseTopic(name="t", error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


def known(leader: int) -> MetadataResponseTopic:
    partition = MetadataResponsePartition(leader_id=leader, replica_nodes=[1], isr_nodes=[1])
    return MetadataResponseTopic(name="t", partitions=[partition])


def cluster_of(brokers: Brokers) -> Cluster:
    return Cluster([("broker", 9092)], brokers.connect)


async def test_the_client_waits_until_an_auto_created_topic_has_a_leader(
    autojump_clock: object,
) -> None:
    brokers = Brokers(unknown(), unknown(), known(-1), known(1))
    topic = await cluster_of(brokers).topic("t", create=True)
    assert topic.partitions[0].leader == 1


async def test_the_client_gives_up_if_the_broker_does_not_auto_create_the_topic(
    autojump_clock: object,
) -> None:
    brokers = Brokers(unknown())
    with pytest.raises(ClientError, match="no topic 't', and the broker did not create it"):
        await cluster_of(brokers).topic("t", create=True)
    assert ATTEMPTS_MAX <= brokers.metadata_count <= 2 * ATTEMPTS_MAX


async def test_an_unauthorized_topic_is_not_reported_as_missing() -> None:
    assert await cluster_of(Brokers(known(1))).has_topic("t")
    assert not await cluster_of(Brokers(unknown())).has_topic("t")
    hidden = MetadataResponseTopic(name="t", error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    for ask in (lambda cluster: cluster.has_topic("t"), lambda cluster: delete_topic(cluster, "t")):
        with pytest.raises(BrokerError, match=r"^Topic 't': .* \(TOPIC_AUTHORIZATION_FAILED\)\.$"):
            await ask(cluster_of(Brokers(hidden)))


async def test_the_client_retries_metadata_for_a_topic_that_a_broker_does_not_know_yet(
    autojump_clock: object,
) -> None:
    """The broker may just have started."""
    cluster = cluster_of(Brokers(known(1), unknown(), known(1)))
    await cluster.refresh(["t"])
    tries = 0

    async def write() -> int:
        nonlocal tries
        tries += 1
        if tries == 1:
            raise BrokerError("x", ErrorCode.NOT_LEADER_OR_FOLLOWER)
        return cluster.leader("t", 0)

    assert await cluster.retry(write) == 1


async def test_a_topic_deletion_is_retried_even_if_stale_metadata_lacks_the_topic(
    autojump_clock: object,
) -> None:
    brokers = Brokers(known(1), unknown(), known(1))
    brokers.deletions = [ErrorCode.NOT_CONTROLLER, ErrorCode.NONE]
    await delete_topic(cluster_of(brokers), "t")
    assert brokers.deletions == []


async def test_a_retried_deletion_succeeds_if_the_first_attempt_deleted_the_topic(
    autojump_clock: object,
) -> None:
    brokers = Brokers(known(1))
    brokers.deletions = [ErrorCode.REQUEST_TIMED_OUT, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
    await delete_topic(cluster_of(brokers), "t")
    assert brokers.deletions == []


async def test_a_non_retriable_error_is_not_retried() -> None:
    calls = 0

    async def refused() -> None:
        nonlocal calls
        calls += 1
        raise BrokerError("x", ErrorCode.INVALID_REQUEST)

    with pytest.raises(BrokerError):
        await cluster_of(Brokers(known(1))).retry(refused)
    assert calls == 1


async def test_retries_stop_after_the_maximum_number_of_attempts(autojump_clock: object) -> None:
    calls = 0

    async def lost() -> None:
        nonlocal calls
        calls += 1
        raise Disconnected("gone")

    with pytest.raises(Disconnected, match="gone"):
        await cluster_of(Brokers(known(1))).retry(lost)
    assert calls == ATTEMPTS_MAX


async def test_retries_last_long_enough_for_a_dead_broker_to_be_replaced(
    autojump_clock: object,
) -> None:
    """Kafka elects a new leader after broker.session.timeout.ms, which is 9 s."""
    elected_at = trio.current_time() + 10

    async def write() -> None:
        if trio.current_time() < elected_at:
            raise Disconnected("gone")

    await cluster_of(Brokers(known(1))).retry(write)


async def test_a_loading_coordinator_is_retried_for_up_to_60_seconds(
    autojump_clock: object,
) -> None:
    ends = 40.0

    async def loading() -> str:
        if trio.current_time() < ends:
            raise BrokerError("x", ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return "loaded"

    began = trio.current_time()
    ends += began
    assert await cluster_of(Brokers(known(1))).retry(loading) == "loaded"
    assert 40 <= trio.current_time() - began < 42
    ends = trio.current_time() + 1e9
    began = trio.current_time()
    with pytest.raises(BrokerError, match="COORDINATOR_LOAD_IN_PROGRESS"):
        await cluster_of(Brokers(known(1))).retry(loading)
    assert 60 <= trio.current_time() - began < 62


async def test_requests_that_time_out_slowly_are_retried_for_only_60_seconds(
    autojump_clock: object,
) -> None:
    """A broker waits 30 s for a controller, and there may be none."""

    async def look() -> None:
        await trio.sleep(30)
        raise BrokerError("x", ErrorCode.REQUEST_TIMED_OUT)

    began = trio.current_time()
    with pytest.raises(BrokerError, match="REQUEST_TIMED_OUT"):
        await cluster_of(Brokers(known(1))).retry(look)
    assert 60 <= trio.current_time() - began < 62


async def test_the_next_bootstrap_address_is_tried_if_the_first_refuses() -> None:
    brokers = Brokers(known(1))

    async def connect(host: str, port: int) -> Peer:
        if host == "dead":
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        return await brokers.connect(host, port)

    cluster = Cluster([("dead", 1), ("broker", 9092)], connect)
    await cluster.refresh(["t"])
    assert cluster.node_ids == [1]


async def test_an_unreachable_host_delays_the_client_by_only_one_connection_timeout(
    autojump_clock: object,
) -> None:
    """Kafka's clients wait 10 s (socket.connection.setup.timeout.ms), then try another broker."""
    brokers = Brokers(known(1))
    brokers.hosts = ["off", "broker"]

    async def connect(host: str, port: int) -> Peer:
        if host == "off":
            await trio.sleep_forever()
        return await brokers.connect(host, port)

    began = trio.current_time()
    cluster = Cluster([("off", 9092), ("broker", 9092)], connect)
    for _ in range(5):
        await cluster.refresh(["t"])
    assert cluster.node_ids == [1, 2]
    assert trio.current_time() - began < 11
    with pytest.raises(Disconnected, match=r"No broker answers at off:9092 in time\."):
        await cluster.connection(1)
    assert trio.current_time() - began < 21


async def test_an_unknown_broker_id_is_a_retriable_error() -> None:
    with pytest.raises(Disconnected, match=r"Broker 7 is not in the cluster\."):
        await cluster_of(Brokers(known(1))).connection(7)


async def test_concurrent_requests_to_one_broker_share_a_connection() -> None:
    brokers = Brokers(known(1))
    peers: list[Peer] = []

    async def connect(host: str, port: int) -> Peer:
        peers.append(await brokers.connect(host, port))
        return peers[-1]

    cluster = Cluster([("broker", 9092)], connect)
    async with trio.open_nursery() as nursery:
        for _ in range(3):
            nursery.start_soon(cluster.refresh, ["t"])
    assert len(peers) == 1
    await cluster.close()
    assert [peer.is_closed for peer in peers] == [True]
