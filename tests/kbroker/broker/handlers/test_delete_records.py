"""DeleteRecords: the new log start offset, errors, and waiting for followers."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.handlers import delete_records, list_offsets
from kbroker.broker.partitions.isr_upkeep import note_follower_fetch
from kbroker.compat.kit import request_for
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import OffsetOutOfRange
from kbroker.storage.log_config import LogConfig
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)
from tests.kbroker.broker.broker_parts import NOW_MS

from .data_path import DataPath, batch, partition_state

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.broker.partitions.partition import Partition

Answers = dict[tuple[str, int], tuple[int, int]]
MISSING = (-1, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


@pytest.fixture
def path(tmp_path: Path) -> DataPath:
    path = DataPath(tmp_path)
    partition = path.add("t")
    for _ in range(3):
        partition.append(batch(b"a", b"b", b"c", b"d"), NOW_MS, Origin.CLIENT)
    return path


def request(
    *wanted: tuple[str, list[tuple[int, int]]], timeout_ms: int = 1000
) -> DeleteRecordsRequest:
    """Build a request from topics with lists of (partition, offset)."""
    return DeleteRecordsRequest(
        topics=[
            DeleteRecordsTopic(
                name=name,
                partitions=[
                    DeleteRecordsPartition(partition_index=index, offset=offset)
                    for index, offset in partitions
                ],
            )
            for name, partitions in wanted
        ],
        timeout_ms=timeout_ms,
    )


async def ask(path: DataPath, *wanted: tuple[str, list[tuple[int, int]]]) -> Answers:
    """Send a request, and map each (topic, partition) to (low watermark, error code)."""
    response = await delete_records.handle(request(*wanted), path.context(21, 2))
    assert isinstance(response, DeleteRecordsResponse)
    return answers_of(response)


def answers_of(response: DeleteRecordsResponse) -> Answers:
    answers = [
        ((topic.name, p.partition_index), (p.low_watermark, p.error_code))
        for topic in response.topics
        for p in topic.partitions
    ]
    assert len(dict(answers)) == len(answers), "one answer a partition"
    return dict(answers)


def earliest(path: DataPath) -> int:
    request = request_for.list_offset("t", -2)
    return list_offsets.handle(request, path.context(2, 7)).topics[0].partitions[0].offset


@pytest.mark.parametrize(
    ("offset", "low_watermark", "code", "start"),
    [
        (0, 0, ErrorCode.NONE, 0),
        (5, 5, ErrorCode.NONE, 5),
        (12, 12, ErrorCode.NONE, 12),
        (-1, 12, ErrorCode.NONE, 12),
        (13, -1, ErrorCode.OFFSET_OUT_OF_RANGE, 0),
        (-2, -1, ErrorCode.OFFSET_OUT_OF_RANGE, 0),
        ((1 << 63) - 1, -1, ErrorCode.OFFSET_OUT_OF_RANGE, 0),
    ],
)
async def test_delete_records_moves_the_log_start_to_an_offset_within_the_log(
    path: DataPath, offset: int, low_watermark: int, code: ErrorCode, start: int
) -> None:
    assert await ask(path, ("t", [(0, offset)])) == {("t", 0): (low_watermark, code)}
    assert earliest(path) == start


async def test_reading_below_the_new_log_start_offset_is_out_of_range(path: DataPath) -> None:
    await ask(path, ("t", [(0, 6)]))
    partition = path.table.leader("t", 0)
    with pytest.raises(OffsetOutOfRange):
        partition.read(5, 1000, 0, min_one=True)
    assert partition.read(6, 1000, 0, min_one=True).records


async def test_the_log_start_offset_never_moves_back(path: DataPath) -> None:
    await ask(path, ("t", [(0, 7)]))
    assert await ask(path, ("t", [(0, 3)])) == {("t", 0): (7, ErrorCode.NONE)}


async def test_records_above_the_high_watermark_cannot_be_deleted(path: DataPath) -> None:
    path.table.leader("t", 0).high_watermark = 9
    assert await ask(path, ("t", [(0, 10)])) == {("t", 0): (-1, ErrorCode.OFFSET_OUT_OF_RANGE)}
    assert await ask(path, ("t", [(0, -1)])) == {("t", 0): (9, ErrorCode.NONE)}


async def test_the_last_entry_for_a_repeated_partition_is_used(path: DataPath) -> None:
    path.add("t", 1)
    assert await ask(path, ("t", [(0, 99), (0, 2)]), ("t", [(0, 4), (1, 0)])) == {
        ("t", 0): (4, ErrorCode.NONE),
        ("t", 1): (0, ErrorCode.NONE),
    }


async def test_unknown_topics_and_partitions_get_unknown_topic_or_partition(path: DataPath) -> None:
    assert await ask(path, ("nope", [(0, 0)]), ("t", [(9, 0), (-1, 0)]), ("a b", [(0, 0)])) == {
        ("nope", 0): MISSING,
        ("t", 9): MISSING,
        ("t", -1): MISSING,
        ("a b", 0): MISSING,
    }


@pytest.mark.parametrize(
    ("policy", "code"),
    [
        ({"compact"}, ErrorCode.POLICY_VIOLATION),
        ({"compact", "delete"}, ErrorCode.NONE),
        (set[str](), ErrorCode.NONE),
    ],
)
async def test_deleting_records_of_a_compact_only_topic_is_a_policy_violation(
    path: DataPath, policy: set[str], code: ErrorCode
) -> None:
    path.add("p", config=LogConfig(cleanup_policy=frozenset(policy)))
    low_watermark = 0 if code == ErrorCode.NONE else -1
    assert await ask(path, ("p", [(0, 0)])) == {("p", 0): (low_watermark, code)}


async def test_records_of_internal_topics_cannot_be_deleted(path: DataPath) -> None:
    path.add("__consumer_offsets")
    assert await ask(path, ("__consumer_offsets", [(0, 0), (1, 0)])) == {
        ("__consumer_offsets", 0): (-1, ErrorCode.INVALID_TOPIC_EXCEPTION),
        ("__consumer_offsets", 1): MISSING,
    }


async def test_delete_records_on_a_non_leader_gets_not_leader_or_follower(path: DataPath) -> None:
    path.add("other", leader=2)
    assert await ask(path, ("other", [(0, 0)])) == {
        ("other", 0): (-1, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    }


async def test_delete_records_on_an_offline_partition_gets_a_storage_error(path: DataPath) -> None:
    path.table.leader("t", 0).go_offline()
    assert await ask(path, ("t", [(0, 0)])) == {("t", 0): (-1, ErrorCode.KAFKA_STORAGE_ERROR)}


# With replicas.


def replicated(path: DataPath) -> Partition:
    """Return a partition with four records that two followers have replicated."""
    path.isrs.epochs = {2: 1, 3: 1}
    partition = path.add("r", replicas=(1, 2, 3))
    partition.append(batch(b"a", b"b", b"c", b"d"), NOW_MS, Origin.CLIENT)
    for follower in (2, 3):
        follow(partition, follower, 0)
    assert partition.high_watermark == 4
    return partition


def follow(partition: Partition, follower: int, start_offset: int) -> None:
    note_follower_fetch(partition, follower, 1, end_offset=4, start_offset=start_offset)


class Asked:
    """A request whose response is delayed."""

    def __init__(self, path: DataPath, *offsets: tuple[int, int]) -> None:
        self._response = delete_records.handle(request(("r", list(offsets))), path.context(21, 2))
        self.answers: Answers | None = None

    async def wait(self) -> None:
        self.answers = answers_of(await self._response)


async def test_the_response_waits_until_all_followers_reach_the_new_log_start_offset(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partition = replicated(path)
    asked = Asked(path, (0, 2))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(asked.wait)
        await trio.testing.wait_all_tasks_blocked()
        assert partition.log_start_offset == 2
        for follower, start_offset in ((2, 2), (3, 1)):
            follow(partition, follower, start_offset)
            await trio.testing.wait_all_tasks_blocked()
            assert asked.answers is None
        follow(partition, 3, 2)
    assert asked.answers == {("r", 0): (2, ErrorCode.NONE)}
    assert trio.current_time() == 0
    # There is no wait if the followers already start there.
    assert await ask(path, ("r", [(0, 1)])) == {("r", 0): (2, ErrorCode.NONE)}


async def test_delete_records_times_out_if_a_follower_does_not_advance_its_log_start(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partition = replicated(path)
    asked = Asked(path, (0, 2))
    follow(partition, 2, 2)
    await asked.wait()
    assert asked.answers == {("r", 0): (0, ErrorCode.REQUEST_TIMED_OUT)}
    assert trio.current_time() == pytest.approx(1.0)


async def test_delete_records_does_not_wait_for_a_dead_replica(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partition = replicated(path)
    asked = Asked(path, (0, 2))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(asked.wait)
        await trio.testing.wait_all_tasks_blocked()
        del path.isrs.epochs[3]
        follow(partition, 2, 2)
    assert asked.answers == {("r", 0): (2, ErrorCode.NONE)}


async def test_a_waiting_delete_records_fails_when_leadership_is_lost(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partition = replicated(path)
    asked = Asked(path, (0, 2))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(asked.wait)
        await trio.testing.wait_all_tasks_blocked()
        partition.apply(partition_state(2, (1, 2, 3), leader_epoch=6))
    assert asked.answers == {("r", 0): (-1, ErrorCode.NOT_LEADER_OR_FOLLOWER)}


async def test_delete_records_wakes_a_followers_waiting_fetch(path: DataPath) -> None:
    partition = replicated(path)
    heard = []

    class Follower:
        def progress(self, appended_bytes: int | None) -> None:
            heard.append(appended_bytes)

    partition.add_listener(Follower(), for_end=True)
    with trio.move_on_after(0):
        await Asked(path, (0, 2)).wait()
    assert heard == [None]
