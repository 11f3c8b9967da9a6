"""The cost of a consumer group's idle members (KIP-848)."""

import time
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from kbroker.compat.behaviour.groups import coordinate
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopicPartitions,
    ConsumerGroupHeartbeatResponse,
)
from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_s, rss_bytes
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.raw import RawClient
    from tests.bench.sizes import Sizes

TOPIC = "bench-consumers"
VERSION = 1
HEARTBEAT_S = 5.0  # Kafka's default
TIMEOUT_S = 120


class Member:
    """A member on its own connection. Like a stock client, it sends only what has changed."""

    def __init__(self, client: RawClient, group: str, member_id: str) -> None:
        self._client = client
        self._request = partial(ConsumerGroupHeartbeatRequest, group_id=group, member_id=member_id)
        self._unconfirmed: list[ConsumerGroupHeartbeatRequestTopicPartitions] | None = []
        self._correlation_id = 0
        self.epoch = self.partition_count = 0

    def send(self) -> None:
        request = self._request(member_epoch=self.epoch, topic_partitions=self._unconfirmed)
        if self.epoch == 0:
            request.rebalance_timeout_ms, request.subscribed_topic_names = 60_000, [TOPIC]
        self._correlation_id = self._client.send(request, VERSION)

    def receive(self) -> None:
        response = self._client.receive(
            self._correlation_id, VERSION, ConsumerGroupHeartbeatResponse
        )
        if response.error_code:
            raise ValueError(f"a heartbeat was refused: {ErrorCode(response.error_code).name}")
        self.epoch, self._unconfirmed = response.member_epoch, None
        if response.assignment is not None:
            self._unconfirmed = [
                ConsumerGroupHeartbeatRequestTopicPartitions(
                    topic_id=each.topic_id, partitions=each.partitions
                )
                for each in response.assignment.topic_partitions
            ]
            self.partition_count = sum(len(each.partitions) for each in self._unconfirmed)


def idle_members(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    topics = {TOPIC: sizes.member_partitions}
    admin.create_topics(broker, topics, a_request=1)
    admin.await_leaders(broker, topics)
    with connect_unguarded(broker.host, broker.port) as client:
        coordinate(client, "idle")
    before_bytes, members = rss_bytes(broker.pid), []
    with ExitStack() as stack:
        for index in range(sizes.members):
            client = stack.enter_context(connect_unguarded(broker.host, broker.port))
            members.append(Member(client, "idle", f"member-{index:015}"))
            _heartbeats(members[-1:])
        _settle(members, sizes)
        before_s, began_s = cpu_s(broker.pid), time.monotonic()
        for turn, member in enumerate(members * 3, 1):
            _heartbeats([member])
            time.sleep(max(began_s + turn * HEARTBEAT_S / len(members) - time.monotonic(), 0))
        percent = 100 * (cpu_s(broker.pid) - before_s) / (time.monotonic() - began_s)
        added_mb = (rss_bytes(broker.pid) - before_bytes) / 1e6
    return Findings({"consumer-group.cpu": percent, "consumer-group.rss": added_mb})


def _heartbeats(members: list[Member]) -> None:
    for member in members:
        member.send()
    for member in members:
        member.receive()


def _settle(members: list[Member], sizes: Sizes) -> None:
    """Send heartbeats until all members have the same epoch and even shares of all partitions."""
    deadline_s = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline_s:
        _heartbeats(members)
        counts = [member.partition_count for member in members]
        is_shared = sum(counts) == sizes.member_partitions and max(counts) - min(counts) <= 1
        if is_shared and len({member.epoch for member in members}) == 1:
            return
    raise TimeoutError("the group does not become stable")
