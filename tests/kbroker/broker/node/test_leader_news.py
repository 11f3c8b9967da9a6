"""The log lines about leader changes and their causes."""

import logging
from typing import TYPE_CHECKING

import pytest

from kbroker.broker.node.leader_news import LINES_MAX
from kbroker.wire.records.broker_registration_change_record import BrokerRegistrationChangeRecord
from kbroker.wire.records.partition_change_record import PartitionChangeRecord
from kbroker.wire.records.unregister_broker_record import UnregisterBrokerRecord
from tests.kbroker.broker.cluster_image import NODE_ID, directory_id, topic_id
from tests.kbroker.broker.partitions.topic_logs import TopicLogs

if TYPE_CHECKING:
    from kbroker.wire.message import Message

OTHER, THIRD = 2, 3
PARTITIONS = 50


class Context:
    """A broker that has replicas of a topic which broker 2 leads."""

    def __init__(self, caplog: pytest.LogCaptureFixture) -> None:
        caplog.set_level(logging.INFO, "kbroker.publisher")
        self._caplog = caplog
        self.rig = TopicLogs()
        for broker in range(1, 30):
            self.rig.cluster.add_broker(broker)

    async def add_topic(self, *replicas: int, leader: int = OTHER) -> None:
        await self.rig.publish(
            self.rig.cluster.add_topic("t", PARTITIONS, replicas=replicas, leader=leader)
        )

    async def told(self, *records: Message) -> list[tuple[str, str]]:
        """Publish the records, and return the level and text of each log line."""
        self._caplog.clear()
        await self.rig.publish(self.rig.cluster.replay(*records))
        return [(each.levelname, each.getMessage()) for each in self._caplog.records]

    def change(self, broker: int, *, fenced: int = 0, stops: int = 0) -> Message:
        epoch = self.rig.cluster.image.brokers[broker].epoch
        return BrokerRegistrationChangeRecord(
            broker_id=broker, broker_epoch=epoch, fenced=fenced, in_controlled_shutdown=stops
        )

    def unregister(self, broker: int) -> Message:
        epoch = self.rig.cluster.image.brokers[broker].epoch
        return UnregisterBrokerRecord(broker_id=broker, broker_epoch=epoch)


def led_by(
    leader: int, count: int = PARTITIONS, replicas: list[int] | None = None, recovery: int = -1
) -> list[Message]:
    """Build the records that give the first `count` partitions this leader."""
    return [
        PartitionChangeRecord(
            partition_id=index,
            topic_id=topic_id("t"),
            leader=leader,
            replicas=replicas,
            directories=None if replicas is None else list(map(directory_id, replicas)),
            leader_recovery_state=recovery,
        )
        for index in range(count)
    ]


@pytest.fixture
def context(caplog: pytest.LogCaptureFixture) -> Context:
    return Context(caplog)


async def test_leader_changes_with_the_same_cause_are_logged_in_one_line(context: Context) -> None:
    await context.add_topic(OTHER, NODE_ID, THIRD)
    many = f"and {PARTITIONS - 1} more partitions"
    assert await context.told(context.change(OTHER, fenced=1), *led_by(NODE_ID)) == [
        ("INFO", f"broker 1 now leads t-0 {many}: broker 2 is fenced")
    ]
    assert await context.told(*led_by(NODE_ID)) == []  # another epoch of the same leader
    assert await context.told(context.change(OTHER, fenced=-1), *led_by(OTHER)) == [
        ("INFO", f"broker 2 now leads t-0 {many}: it is the preferred leader")
    ]
    assert await context.told(context.change(OTHER, stops=1), *led_by(THIRD, 1)) == [
        ("INFO", "broker 3 now leads t-0: broker 2 is shutting down")
    ]


async def test_the_log_line_for_a_leader_change_names_its_cause(context: Context) -> None:
    await context.add_topic(OTHER, NODE_ID, THIRD)
    for records, sentence in (
        (led_by(THIRD, 1), "broker 3 now leads t-0: broker 2 cannot lead any more"),
        (
            [context.change(THIRD, fenced=1), *led_by(-1, 1)],
            "no leader for t-0: broker 3 is fenced",
        ),
        (led_by(THIRD, 1), "broker 3 now leads t-0: an in-sync replica is available again"),
        (
            led_by(NODE_ID, 1, [NODE_ID, OTHER]),
            "broker 1 now leads t-0: broker 3 has no replica any more",
        ),
        (
            [context.unregister(NODE_ID), *led_by(OTHER, 1)],
            "broker 2 now leads t-0: broker 1 is not registered any more",
        ),
    ):
        assert await context.told(*records) == [("INFO", sentence)]


async def test_an_unclean_election_is_logged_as_a_warning(context: Context) -> None:
    await context.add_topic(OTHER, NODE_ID)
    assert await context.told(*led_by(NODE_ID, 1, recovery=1)) == [
        (
            "WARNING",
            "broker 1 now leads t-0: no in-sync replica was available (unclean election), "
            "so records may be lost",
        )
    ]


async def test_leader_changes_of_single_replica_partitions_are_not_logged(
    context: Context,
) -> None:
    await context.add_topic(NODE_ID, leader=NODE_ID)
    assert await context.told(*led_by(-1)) == []
    assert await context.told(*led_by(NODE_ID)) == []


async def test_partitions_reassigned_away_from_the_broker_are_logged_in_one_line(
    context: Context,
) -> None:
    await context.add_topic(OTHER, NODE_ID)
    assert await context.told(*led_by(OTHER, 3, [OTHER, THIRD])) == [
        ("INFO", "reassigned from this broker to others: t-0 and 2 more partitions")
    ]


async def test_the_number_of_log_lines_about_leader_changes_is_bounded(context: Context) -> None:
    brokers = list(range(1, 30))
    await context.add_topic(*brokers)
    changes = [led_by(3 + index // 3, index + 1)[index] for index in range(PARTITIONS)]
    told = await context.told(*changes)
    assert len(told) == LINES_MAX + 1
    assert told[0][1].startswith("broker 3 now leads t-0 and 2 more partitions:")
    left = PARTITIONS - 3 * LINES_MAX
    assert told[-1] == ("INFO", f"{left} more partitions have other leaders now")
