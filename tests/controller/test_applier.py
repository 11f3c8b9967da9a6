"""Only committed records reach the metadata image and its listeners."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.controller.applier import Applier
from kbroker.controller.image.delta import ImageDelta
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.controller.image.snapshot_delta import difference
from kbroker.controller.raft.log import NewBatch
from kbroker.controller.records import encode_records
from kbroker.turns.steps import ORDINARY_ENTRIES
from kbroker.wire.records.broker_registration_change_record import BrokerRegistrationChangeRecord
from kbroker.wire.records.config_record import ConfigRecord
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from kbroker.wire.records.partition_record import PartitionRecord
from kbroker.wire.records.producer_ids_record import ProducerIdsRecord
from kbroker.wire.records.register_broker_record import RegisterBrokerRecord
from kbroker.wire.records.remove_topic_record import RemoveTopicRecord
from kbroker.wire.records.topic_record import TopicRecord
from tests.kbroker.broker.turn_probe import at_each_turn
from tests.turns import VIRTUAL_TURN_STEPS

from .parts import Machine

if TYPE_CHECKING:
    from kbroker.wire.message import Message

LEVEL = 30


def topic(number: int) -> TopicRecord:
    return TopicRecord(name=f"t{number}", topic_id=b"%16d" % number)


def partition(number: int, leader: int = 1) -> PartitionRecord:
    return PartitionRecord(
        partition_id=0, topic_id=topic(number).topic_id, replicas=[1, 2], isr=[1, 2], leader=leader
    )


def image_of(*records: Message) -> MetadataImage:
    image = MetadataImage()
    image.apply(records, 0, 1)
    return image


async def test_records_are_applied_only_up_to_the_committed_offset() -> None:
    """The log may hold uncommitted records, and Raft may be ahead of the log."""
    machine = Machine()
    machine.open()
    for offset in range(3):
        values = encode_records([topic(offset)], LEVEL)
        machine.log.append(NewBatch(offset, 1, values), 0)
    applied = trio.Event()
    applier = Applier(machine.log, MetadataImage(), ImageDelta(), lambda: 0, applied.set)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(applier.run)
        await trio.testing.wait_all_tasks_blocked()
        assert applier.applied_end == 0
        applier.commit(2)
        await applied.wait()
        assert applier.applied_end == 2
        assert applier.image.topics.keys() == {"t0", "t1"}
        nursery.cancel_scope.cancel()
    machine.directory.close()


async def test_a_follower_decodes_a_large_batch_in_turns_and_applies_it_in_one(mock_clock) -> None:
    machine, count = Machine(), ORDINARY_ENTRIES + 3 * VIRTUAL_TURN_STEPS + 2
    machine.open()
    applier = Applier(machine.log, MetadataImage(), ImageDelta(), lambda: 0, lambda: None)
    for offsets in (range(1), range(1, 1 + count)):
        values = encode_records(map(topic, offsets), LEVEL)
        machine.log.append(NewBatch(offsets.start, 1, values), 0)
        applier.commit(offsets.stop)
        seen = await at_each_turn(applier._apply_some(), lambda: len(applier.image.topics))
    assert seen == [1, 1, 1, 1, 1 + count]
    machine.directory.close()


CHANGES: list[list[Message]] = [
    [],
    [topic(3), partition(3)],
    [RemoveTopicRecord(topic_id=topic(1).topic_id)],
    [RemoveTopicRecord(topic_id=topic(1).topic_id), TopicRecord(name="t1", topic_id=b"x" * 16)],
    [partition(2, leader=2)],
    [ConfigRecord(resource_type=2, resource_name="t1", name="a", value="2")],
    [ConfigRecord(resource_type=2, resource_name="t1", name="a", value=None)],
    [ConfigRecord(resource_type=2, resource_name="t2", name="b", value="3")],
    [RegisterBrokerRecord(broker_id=2, broker_epoch=5)],
    [BrokerRegistrationChangeRecord(broker_id=1, broker_epoch=4, fenced=-1)],
    [FeatureLevelRecord(name="transaction.version", feature_level=2)],
    [ProducerIdsRecord(broker_id=1, broker_epoch=4, next_producer_id=1000)],
]


@pytest.mark.parametrize("records", CHANGES)
def test_loading_a_snapshot_gives_the_same_delta_as_replaying_its_records(
    records: list[Message],
) -> None:
    before: list[Message] = [
        FeatureLevelRecord(name="metadata.version", feature_level=LEVEL),
        RegisterBrokerRecord(broker_id=1, broker_epoch=4, fenced=True),
        topic(1),
        partition(1),
        topic(2),
        partition(2),
        ConfigRecord(resource_type=2, resource_name="t1", name="a", value="1"),
    ]
    old, replayed = image_of(*before), image_of(*before)
    delta = replayed.apply(records, len(before), 1)
    assert difference(old, image_of(*before, *records)) == delta
