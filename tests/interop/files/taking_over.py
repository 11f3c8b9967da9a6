"""Checks that a broker serves all that another one had in the same data directory."""

from typing import TYPE_CHECKING

from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.behaviour.topic_requests import await_leaders
from kbroker.storage.record.batch import BatchHeader
from tests.interop.files.contents import GROUPS, NEWER_GROUPS
from tests.interop.files.seen import latest_by_key

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient
    from tests.interop.files.seen import Partition, Seen

SETTINGS = {
    "log.flush.start.offset.checkpoint.interval.ms": "200",
    "log.cleaner.backoff.ms": "200",
    "log.initial.task.delay.ms": "200",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "5",
}


def ready(raw: RawClient, before: Seen) -> None:
    """Wait until all partitions have leaders and all groups are loaded."""
    for name, topic in before.topics.items():
        await_leaders(raw, name, len(topic.partitions))
    for name, partitions in before.internal.items():
        await_leaders(raw, name, len(partitions))
    for group in (*GROUPS, *NEWER_GROUPS):
        coordinate(raw, group)


def assert_all_there(before: Seen, found: Seen) -> None:
    assert (found.cluster_id, found.node_id) == (before.cluster_id, before.node_id)
    assert found.features == before.features
    assert found.configs == before.configs
    assert found.offsets == before.offsets
    # Coordinators may append to internal topics on their own.
    assert found.internal.keys() >= before.internal.keys()
    for name, partitions in before.internal.items():
        for old_batches, new_batches in zip(partitions, found.internal[name], strict=True):
            assert new_batches[: len(old_batches)] == old_batches, name
    # A group with offsets is listed, at least as a classic group.
    assert found.group_types.keys() >= {group for group, held in before.offsets.items() if held}
    assert found.topics.keys() == before.topics.keys()
    for name, topic in before.topics.items():
        assert found.topics[name].topic_id == topic.topic_id
        assert found.topics[name].configs == topic.configs, name
        for old, new in zip(topic.partitions, found.topics[name].partitions, strict=True):
            if name == "compacted":  # the cleaner may go on at any time
                assert latest_by_key(new.batches) == latest_by_key(old.batches)
                assert new.end_offset == old.end_offset
            else:
                assert_same_partition(name, old, new)


def assert_same_partition(name: str, old: Partition, new: Partition) -> None:
    assert new.leader_epoch >= old.leader_epoch, name
    offsets = (old.start_offset, old.end_offset, old.last_stable_offset)
    assert (new.start_offset, new.end_offset, new.last_stable_offset) == offsets, name
    assert new.batches == old.batches, name
    assert new.aborted == old.aborted, name
    assert new.by_time == old.by_time, name
    # An epoch in which nothing was written is forgotten when the next one begins.
    written = {BatchHeader(batch).leader_epoch for batch in old.batches}
    for epoch, (found, end) in old.epoch_ends.items():
        assert new.epoch_ends[epoch][1] == end, name
        if epoch in written:
            assert new.epoch_ends[epoch][0] == found, name
    assert new.producers == old.producers, name
