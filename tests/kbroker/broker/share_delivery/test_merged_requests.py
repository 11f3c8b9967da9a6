"""Requests with several entries for one partition, as Apache Kafka's brokers merge them."""

import pytest

from kbroker.broker.coordinators.share.apis import INITIALIZE, READ, WRITE
from kbroker.broker.coordinators.share.batches import ACKNOWLEDGED, from_wire, to_wire
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import initialize_share_group_state as initialize
from kbroker.wire.messages import read_share_group_state as read
from kbroker.wire.messages import write_share_group_state as write

from .share_group import running

EPOCH = 5  # of the state and of the leader


async def send(rig, api, *topics):
    """Send each list of entries as a topic, and return the only result."""
    listed = [api.topic_class(topic_id=rig.topic_id, partitions=each) for each in topics]
    response = await rig.call(api.request_class(group_id=rig.name, topics=listed))
    (result,) = (each for topic in response.results for each in topic.partitions)
    return result


def initializing(state_epoch):
    return initialize.PartitionData(state_epoch=state_epoch, start_offset=0)


def reading(leader_epoch=EPOCH):
    return read.PartitionData(leader_epoch=leader_epoch)


def accepting(offset, **epochs):
    batches = to_wire([(offset, offset, ACKNOWLEDGED, 1)], write.StateBatch)
    epochs = {"state_epoch": EPOCH, "leader_epoch": EPOCH} | epochs
    return write.PartitionData(start_offset=0, state_batches=batches, **epochs)


async def begin(rig):
    assert not (await send(rig, INITIALIZE, [initializing(EPOCH)])).error_code
    assert not (await send(rig, READ, [reading()])).error_code


async def test_every_entry_of_a_write_is_stored(autojump_clock):
    async with running() as rig:
        await begin(rig)
        assert not (await send(rig, WRITE, [accepting(1), accepting(3)], [accepting(5)])).error_code
        stored = from_wire((await send(rig, READ, [reading()])).state_batches)
        assert stored == [(each, each, ACKNOWLEDGED, 1) for each in (1, 3, 5)]


@pytest.mark.parametrize("order", [1, -1], ids=["first", "last"])
@pytest.mark.parametrize(
    ("api", "entries", "code"),
    [
        (WRITE, [accepting(1, leader_epoch=4), accepting(3)], ErrorCode.FENCED_LEADER_EPOCH),
        (WRITE, [accepting(1, state_epoch=4), accepting(3)], ErrorCode.FENCED_STATE_EPOCH),
        (READ, [reading(4), reading(6)], ErrorCode.FENCED_LEADER_EPOCH),
        (INITIALIZE, [initializing(4), initializing(6)], ErrorCode.FENCED_STATE_EPOCH),
    ],
    ids=["write, old leader", "write, old state", "read", "initialize"],
)
async def test_a_partition_is_not_confirmed_if_one_of_its_entries_is_refused(
    autojump_clock, api, entries, code, order
):
    async with running() as rig:
        await begin(rig)
        assert (await send(rig, api, entries[::order])).error_code == code


async def test_the_newest_leader_among_merged_reads_fences_the_others(autojump_clock):
    async with running() as rig:
        await begin(rig)
        await send(rig, READ, [reading(6), reading()])
        result = await send(rig, WRITE, [accepting(1)])
        assert result.error_code == ErrorCode.FENCED_LEADER_EPOCH
