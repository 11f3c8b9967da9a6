"""The conditions under which a follower empties the copy of a compacted log, one at a time."""

from dataclasses import replace

import pytest

from kbroker.broker.replication.unfinished_copies import finish_copy, may_miss_deletion
from kbroker.storage.record.batch import batch_crc
from tests.kbroker.broker.cluster_image import NODE_ID
from tests.storage.logs import assigned

from .follower import EPOCH, LEADER, following, some

COMPACTED = {"cleanup.policy": "compact"}


def change(rig, **fields):
    rig.partition.apply(replace(rig.cluster.image.topics["t"].partitions[0], **fields))


def thinned(batch):
    """Return the batch as if compaction had removed a last record from it."""
    batch = bytearray(batch)
    batch[23:27] = (int.from_bytes(batch[23:27], "big") + 1).to_bytes(4, "big")  # last offset delta
    batch[17:21] = batch_crc(memoryview(batch)).to_bytes(4, "big")
    return memoryview(batch)


async def copy_in_an_earlier_epoch(rig):
    (await rig.leader.asked()).answer(some((0, 3, 5)))
    await rig.leader.asked()
    rig.partition.log.directory.set_copy_epoch(EPOCH - 1)


@pytest.mark.parametrize(
    ("isr", "elr", "is_emptied"),
    [([LEADER], [], True), ([LEADER, NODE_ID], [], False), ([LEADER], [NODE_ID], False)],
)
async def test_a_replica_that_could_be_elected_is_never_emptied(
    autojump_clock, isr, elr, is_emptied
):
    async with following(configs=COMPACTED) as rig:
        await copy_in_an_earlier_epoch(rig)
        change(rig, isr=isr, elr=elr)
        assert may_miss_deletion(rig.partition, assigned((4, 1, 5))) == is_emptied


async def test_a_record_that_is_missing_within_a_batch_counts_as_a_skipped_offset(autojump_clock):
    async with following(configs=COMPACTED) as rig:
        await copy_in_an_earlier_epoch(rig)
        change(rig, isr=[LEADER])
        batch = assigned((3, 2, 5))
        assert not may_miss_deletion(rig.partition, batch)
        assert may_miss_deletion(rig.partition, thinned(batch))


async def test_a_copy_keeps_its_epoch_until_its_reassignment_has_ended(autojump_clock):
    async with following(configs=COMPACTED) as rig:
        await copy_in_an_earlier_epoch(rig)
        for adding, epoch in (([NODE_ID], EPOCH - 1), ([], None)):
            change(rig, adding_replicas=adding)
            finish_copy(rig.partition)
            assert rig.partition.log.directory.copy_epoch == epoch


async def test_the_epoch_of_a_copy_is_durable_before_its_first_record_is_written(autojump_clock):
    async with following(configs=COMPACTED) as rig:
        change(rig, isr=[LEADER])
        (await rig.leader.asked()).answer(some((0, 3, 5)))
        await rig.leader.asked()
        assert not rig.partition.log_size
        calls = [each.partition(" ")[2] for each in rig.disk.trace]
        created = calls.index(f"create /data/t-0/kbroker.copy-{EPOCH}")
        assert "fsync_dir /data/t-0" in calls[created:]
