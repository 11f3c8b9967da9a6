"""Consumer groups of KIP-848: rebalances, idle members and the fixture.

During a rebalance all members send their heartbeats without a pause, so that the figure is the
broker's part of it and not the heartbeat interval.
"""

from __future__ import annotations

import time
from contextlib import ExitStack, closing
from functools import partial
from statistics import median
from typing import TYPE_CHECKING

from confluent_kafka import Consumer

from kbroker import testing
from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.brokers import Kbroker
from kbroker.compat.differential.config_requests import SET, alter
from kbroker.compat.raw import RawClient
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopicPartitions,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_s, rss_bytes

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-consumers"
VERSION = 1
SERIES, CYCLES = 5, 10
HEARTBEAT_S = 5.0  # Kafka's default
IDLE_FACTOR = 10  # times as many idle members as rebalancing ones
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


def consumer_groups(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    topics = {TOPIC: sizes.member_partitions}
    admin.create_topics(broker, topics, a_request=1)
    admin.await_leaders(broker, topics)
    with RawClient(broker.host, broker.port) as client:
        for group in ("idle", "busy"):
            coordinate(client, group)
        request = alter(ResourceType.GROUP, "busy", ("consumer.assignment.interval.ms", SET, "0"))
        client.ask(request, 1, IncrementalAlterConfigsResponse)
    values = _idle(broker, sizes) | _rebalances(broker, sizes)
    if isinstance(broker, Kbroker):
        values["fixture"] = median(_second_consumer_s() for _ in range(3))
    return Findings({f"consumer-group.{name}": value for name, value in values.items()})


def _idle(broker: BrokerProcess, sizes: Sizes) -> dict[str, float]:
    before_bytes = rss_bytes(broker.pid)
    with ExitStack() as stack:
        members = _stable_group(stack, broker, "idle", sizes.members * IDLE_FACTOR, sizes)
        before_s, began_s = cpu_s(broker.pid), time.monotonic()
        for turn, member in enumerate(members * 3, 1):
            _heartbeats([member])
            time.sleep(max(began_s + turn * HEARTBEAT_S / len(members) - time.monotonic(), 0))
        return {
            "idle-cpu": 100 * (cpu_s(broker.pid) - before_s) / (time.monotonic() - began_s),
            "idle-rss": (rss_bytes(broker.pid) - before_bytes) / 1e6,
        }


def _rebalances(broker: BrokerProcess, sizes: Sizes) -> dict[str, float]:
    with ExitStack() as stack:
        members = _stable_group(stack, broker, "busy", sizes.members, sizes)
        client = stack.enter_context(RawClient(broker.host, broker.port))

        def join_and_leave_s(number: int) -> float:
            began_s, guest = time.monotonic(), Member(client, "busy", f"guest-{number}")
            _heartbeats([guest])
            _settle([*members, guest], sizes)
            guest.epoch = -1
            _heartbeats([guest])
            _settle(members, sizes)
            return time.monotonic() - began_s

        for number in range(CYCLES):  # to warm up
            join_and_leave_s(number)
        times_s: list[float] = []
        cpus_s = []
        for first in range(0, SERIES * CYCLES, CYCLES):
            before_s = cpu_s(broker.pid)
            times_s += map(join_and_leave_s, range(first, first + CYCLES))
            cpus_s.append((cpu_s(broker.pid) - before_s) / CYCLES)
        return {"time": 1000 * median(times_s), "cpu": 1000 * median(cpus_s)}


def _stable_group(
    stack: ExitStack, broker: BrokerProcess, group: str, size: int, sizes: Sizes
) -> list[Member]:
    members = []
    for index in range(size):
        client = stack.enter_context(RawClient(broker.host, broker.port))
        members.append(Member(client, group, f"member-{index:015}"))
        _heartbeats(members[-1:])
    _settle(members, sizes)
    return members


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


def _second_consumer_s() -> float:
    with testing.broker(topics=[f"{TOPIC}:4"]) as kafka, ExitStack() as stack:
        config = {
            "bootstrap.servers": kafka.bootstrap,
            "group.id": "g",
            "group.protocol": "consumer",
        }
        consumers = []
        for _ in range(2):
            began_s = time.monotonic()
            consumers.append(stack.enter_context(closing(Consumer(config))))
            consumers[-1].subscribe([TOPIC])
            while not all(each.assignment() for each in consumers):
                if time.monotonic() > began_s + TIMEOUT_S:
                    raise TimeoutError("a consumer gets no partitions")
                for each in consumers:
                    each.poll(0.002)
        return time.monotonic() - began_s
