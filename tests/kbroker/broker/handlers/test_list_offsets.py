"""ListOffsets and OffsetForLeaderEpoch."""

from typing import TYPE_CHECKING

import pytest

from kbroker.broker.handlers import list_offsets, offset_for_leader_epoch
from kbroker.broker.partitions.isr_upkeep import note_follower_fetch
from kbroker.compat.kit import request_for
from kbroker.config import BrokerConfig
from kbroker.storage.append_origin import Origin
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.turns import driver
from kbroker.turns.driver import TURN_S
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from kbroker.wire.messages.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.cluster_image import NODE_ID

from .data_path import DataPath, partition_state

if TYPE_CHECKING:
    from pathlib import Path

LATEST = 11
TWICE = ErrorCode.INVALID_REQUEST


@pytest.fixture
def path(tmp_path: Path) -> DataPath:
    path = DataPath(tmp_path)
    partition = path.add("t", leader_epoch=5)
    for stamps, codec in (((10, 30, 20), Codec.NONE), ((40, 25, 60), Codec.LZ4)):
        records = [NewRecord(NOW_MS + s, None, b"v") for s in stamps]
        view = memoryview(bytearray(build_batch(records, codec=codec)))
        partition.append(view, NOW_MS, Origin.CLIENT)
    return path


def ask(
    path: DataPath, *timestamps: int, version: int = LATEST, epoch: int = -1, index: int = 0
) -> list[ListOffsetsPartitionResponse]:
    request = ListOffsetsRequest(
        replica_id=-1,
        topics=[
            ListOffsetsTopic(
                name="t",
                partitions=[
                    ListOffsetsPartition(
                        partition_index=index, timestamp=t, current_leader_epoch=epoch
                    )
                    for t in timestamps
                ],
            )
        ],
    )
    return list_offsets.handle(request, path.context(2, version)).topics[0].partitions


@pytest.mark.parametrize(
    ("stamp", "offset", "found"),
    [(0, 0, 10), (10, 0, 10), (11, 1, 30), (30, 1, 30), (31, 3, 40), (41, 5, 60), (60, 5, 60)],
)
def test_a_timestamp_lookup_returns_the_first_record_at_or_after_it(
    path: DataPath, stamp: int, offset: int, found: int
) -> None:
    (answer,) = ask(path, NOW_MS + stamp)
    assert (answer.offset, answer.timestamp, answer.leader_epoch) == (offset, NOW_MS + found, 5)


def test_a_timestamp_after_the_last_record_returns_no_offset(path: DataPath) -> None:
    (answer,) = ask(path, NOW_MS + 61)
    assert (answer.error_code, answer.offset, answer.timestamp, answer.leader_epoch) == (
        0,
        -1,
        -1,
        -1,
    )


@pytest.mark.parametrize(
    ("special", "since", "offset", "timestamp", "epoch"),
    [
        (-1, 1, 6, -1, 5),
        (-2, 1, 0, -1, 5),
        (-3, 7, 5, NOW_MS + 60, 5),
        (-4, 8, 0, -1, 5),
        (-5, 9, -1, -1, -1),
        (-6, 11, -1, -1, -1),
    ],
)
def test_each_special_timestamp_works_from_the_version_that_introduced_it(
    path: DataPath, special: int, since: int, offset: int, timestamp: int, epoch: int
) -> None:
    for version in range(1, LATEST + 1):
        (answer,) = ask(path, special, version=version)
        if version < since:
            assert answer.error_code == ErrorCode.UNSUPPORTED_VERSION
            continue
        assert (answer.error_code, answer.offset, answer.timestamp) == (0, offset, timestamp)
        assert answer.leader_epoch == (epoch if version >= 4 else -1)


@pytest.mark.parametrize(
    ("replica_id", "latest", "largest"), [(-1, 1, -1), (0, 3, 2), (1, 3, 2), (-2, 3, 2)]
)
def test_only_replicas_get_offsets_beyond_the_high_watermark(
    path: DataPath, replica_id: int, latest: int, largest: int
) -> None:
    partition = path.add("u", config=LogConfig(flush_messages=2))
    for stamp in range(3):
        view = memoryview(bytearray(build_batch([NewRecord(NOW_MS + stamp, None, b"v")])))
        partition.append(view, NOW_MS, Origin.CLIENT)
    assert (partition.high_watermark, partition.log.log_end_offset) == (1, 3)
    wanted = [ListOffsetsPartition(timestamp=timestamp) for timestamp in (-1, -3)]
    for each, offset in zip(wanted, (latest, largest), strict=True):
        request = ListOffsetsRequest(
            replica_id=replica_id, topics=[ListOffsetsTopic(name="u", partitions=[each])]
        )
        (topic,) = list_offsets.handle(request, path.context(2, LATEST)).topics
        assert topic.partitions[0].offset == offset


@pytest.mark.parametrize(
    ("version", "code"),
    [(4, ErrorCode.LEADER_NOT_AVAILABLE), (5, ErrorCode.OFFSET_NOT_AVAILABLE)],
)
def test_a_new_leader_returns_offset_not_available_until_its_high_watermark_catches_up(
    path: DataPath, version: int, code: ErrorCode
) -> None:
    replicas = (NODE_ID, 2)
    partition = path.add("u", replicas=replicas)

    def follow(end_offset: int) -> None:
        note_follower_fetch(partition, 2, -1, end_offset=end_offset, start_offset=0)

    def told(timestamp: int, replica_id: int = -1) -> tuple[int, int]:
        request = request_for.list_offset("u", timestamp, replica_id=replica_id)
        (topic,) = list_offsets.handle(request, path.context(2, version)).topics
        return topic.partitions[0].error_code, topic.partitions[0].offset

    for stamp in range(3):
        view = memoryview(bytearray(build_batch([NewRecord(NOW_MS + stamp, None, b"v")])))
        partition.append(view, NOW_MS, Origin.CLIENT)
    follow(1)
    assert told(-1) == (ErrorCode.NONE, 1)
    partition.apply(partition_state(NODE_ID, replicas, leader_epoch=6))
    assert [told(-1), told(NOW_MS + 1), told(NOW_MS + 9)] == [(code, -1)] * 3
    assert [told(NOW_MS), told(-2)] == [(ErrorCode.NONE, 0)] * 2
    assert told(-1, replica_id=2) == (ErrorCode.NONE, 3)
    follow(2)
    assert told(-1) == (code, -1)
    follow(3)
    assert [told(-1), told(NOW_MS + 1)] == [(ErrorCode.NONE, 3), (ErrorCode.NONE, 1)]


@pytest.mark.parametrize(
    ("replica_id", "code"),
    [
        (-1, ErrorCode.NOT_LEADER_OR_FOLLOWER),
        (2, ErrorCode.NOT_LEADER_OR_FOLLOWER),
        (-2, ErrorCode.NONE),
    ],
)
def test_a_follower_serves_list_offsets_only_to_the_debugging_replica_id(
    path: DataPath, replica_id: int, code: ErrorCode
) -> None:
    path.add("u", leader=2, replicas=(2, 1))
    wanted = ListOffsetsPartition(timestamp=-1)
    request = ListOffsetsRequest(
        replica_id=replica_id, topics=[ListOffsetsTopic(name="u", partitions=[wanted])]
    )
    (topic,) = list_offsets.handle(request, path.context(2, LATEST)).topics
    assert topic.partitions[0].error_code == code
    wanted.current_leader_epoch = 4
    (topic,) = list_offsets.handle(request, path.context(2, LATEST)).topics
    assert topic.partitions[0].error_code == ErrorCode.FENCED_LEADER_EPOCH


def test_an_unknown_negative_timestamp_gets_unsupported_version(path: DataPath) -> None:
    assert ask(path, -7)[0].error_code == ErrorCode.UNSUPPORTED_VERSION


def test_a_partition_listed_twice_gets_one_invalid_request_result(path: DataPath) -> None:
    assert [a.error_code for a in ask(path, -1, -2)] == [ErrorCode.INVALID_REQUEST]


@pytest.mark.parametrize(
    ("asked", "answered"),
    [
        ([("t", 0), ("t", 0)], {"t": [(0, TWICE)]}),
        ([("t", 0), ("t", 1)], {"t": [(0, 0), (1, 0)]}),
        ([("t", 0), ("u", 0), ("t", 1)], {"t": [(0, 0), (1, 0)], "u": [(0, 0)]}),
        ([("t", 0), ("t", 1), ("t", 0)], {"t": [(0, TWICE), (1, 0)]}),
        ([("no", 0), ("t", 1), ("no", 0)], {"no": [(0, TWICE)], "t": [(1, 0)]}),
    ],
)
def test_a_topic_listed_twice_is_merged_in_the_response(
    path: DataPath, asked: list[tuple[str, int]], answered: dict[str, list[tuple[int, int]]]
) -> None:
    path.add("t", 1)
    path.add("u")
    request = ListOffsetsRequest(
        replica_id=-1,
        topics=[
            ListOffsetsTopic(
                name=name, partitions=[ListOffsetsPartition(partition_index=index, timestamp=-1)]
            )
            for name, index in asked
        ],
    )
    topics = list_offsets.handle(request, path.context(2, LATEST)).topics
    assert [topic.name for topic in topics] == list(answered)
    assert {
        topic.name: [(p.partition_index, p.error_code) for p in topic.partitions]
        for topic in topics
    } == answered


@pytest.mark.parametrize(
    ("epoch", "index", "code"),
    [
        (5, 0, ErrorCode.NONE),
        (4, 0, ErrorCode.FENCED_LEADER_EPOCH),
        (-2, 0, ErrorCode.FENCED_LEADER_EPOCH),
        (6, 0, ErrorCode.UNKNOWN_LEADER_EPOCH),
        (-1, 3, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    ],
)
def test_a_wrong_leader_epoch_or_an_unknown_partition_is_rejected(
    path: DataPath, epoch: int, index: int, code: ErrorCode
) -> None:
    assert ask(path, -1, epoch=epoch, index=index)[0].error_code == code


def test_a_topic_without_partitions_is_omitted_from_the_response(path: DataPath) -> None:
    request = ListOffsetsRequest(replica_id=-1, topics=[ListOffsetsTopic(name="t")])
    assert list_offsets.handle(request, path.context(2, LATEST)).topics == []


@pytest.mark.parametrize("isolation_level", [-1, 2])
@pytest.mark.parametrize(("release", "replica_id"), [("4.4", -1), ("4.4", 2), ("3.9", -1)])
def test_an_invalid_isolation_level_is_rejected(
    path: DataPath, isolation_level: int, release: str, replica_id: int
) -> None:
    path.services.config = BrokerConfig({"node.id": "1", "kbroker.release": release})
    request = ListOffsetsRequest(replica_id=replica_id, isolation_level=isolation_level)
    with pytest.raises(RequestError) as refused:
        list_offsets.handle(request, path.context(2, 9))
    assert refused.value.code == ErrorCode.INVALID_REQUEST


def test_release_3_9_ignores_the_isolation_level_of_a_replica(path: DataPath) -> None:
    path.services.config = BrokerConfig({"node.id": "1", "kbroker.release": "3.9"})
    request = request_for.list_offset("t", -1, isolation_level=2)
    request.replica_id = 2
    (topic,) = list_offsets.handle(request, path.context(2, 9)).topics
    assert [(each.error_code, each.offset) for each in topic.partitions] == [(0, 6)]


@pytest.mark.parametrize(
    ("epoch", "found", "end_offset"),
    [(4, 4, 0), (5, 5, 6), (6, 5, 6), (7, 7, 6), (8, -1, -1), (100, -1, -1)],
    ids=["before the first", "past", "between", "current", "next", "future"],
)
def test_offset_for_leader_epoch_returns_the_end_offset_of_the_requested_epoch(
    path: DataPath, epoch: int, found: int, end_offset: int
) -> None:
    partition = path.table.get("t", 0)
    assert partition is not None
    partition.apply(partition_state(1, leader_epoch=7))
    request = OffsetForLeaderEpochRequest(
        topics=[
            OffsetForLeaderTopic(
                topic="t",
                partitions=[OffsetForLeaderPartition(partition=0, leader_epoch=epoch)],
            )
        ]
    )
    response = offset_for_leader_epoch.handle(request, path.context(23, 4))
    answer = response.topics[0].partitions[0]
    assert (answer.error_code, answer.leader_epoch, answer.end_offset) == (0, found, end_offset)


def test_an_empty_topic_or_a_repeated_partition_does_not_hide_later_partitions(
    path: DataPath,
) -> None:
    path.add("t", 1)
    asked = [ListOffsetsPartition(partition_index=index, timestamp=-1) for index in (0, 0, 1)]
    topics = [ListOffsetsTopic(name="none"), ListOffsetsTopic(name="t", partitions=asked)]
    request = ListOffsetsRequest(replica_id=-1, topics=topics)
    (answered,) = list_offsets.handle(request, path.context(2, LATEST)).topics
    codes = {part.partition_index: part.error_code for part in answered.partitions}
    assert codes == {0: ErrorCode.INVALID_REQUEST, 1: 0}


@pytest.mark.parametrize(
    ("version", "timestamp", "a_turn"),
    [(LATEST, 0, 32), (LATEST, -3, 32), (LATEST, -1, 256), (LATEST, -2, 256), (0, -1, 128)],
)
async def test_many_partitions_are_looked_up_in_turns_each_under_its_current_leader(
    path, monkeypatch, version, timestamp, a_turn
):
    asked, leader = [], path.table.leader
    monkeypatch.setattr(path.table, "leader", lambda *key: asked.append(key) or leader(*key))
    indexes = list(range(2 * a_turn, -1, -1))
    wanted = [ListOffsetsPartition(partition_index=each, timestamp=timestamp) for each in indexes]
    topics = [ListOffsetsTopic(name="t", partitions=wanted)]
    request = ListOffsetsRequest(replica_id=-1, topics=topics)

    # On this clock, `a_turn` look-ups take four turns.
    monkeypatch.setattr(driver, "current_time", lambda: len(asked) * 4 * TURN_S / a_turn)
    later = list_offsets.handle(request, path.context(2, version))
    assert a_turn // 4 < len(asked) <= a_turn
    path.table.get("t", 0).apply(partition_state(2, (1, 2), leader_epoch=6))
    ((*_, last),) = (each.partitions for each in (await later).topics)

    assert [index for _, index, _ in asked] == indexes
    assert last.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
