"""ListOffsets v0, which lists the offsets at which segments begin."""

import pytest

from kbroker.broker.handlers import list_offsets
from kbroker.compat.kit import request_for
from kbroker.storage import file_names
from kbroker.storage.append_origin import Origin
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.cluster_image import NODE_ID
from tests.kbroker.broker.handlers.data_path import DataPath, batch

LATEST, EARLIEST = -1, -2


@pytest.fixture
def path(tmp_path):
    """Create `t` with segments at 0, 2 and 4, last written 30, 20 and 10 ms ago."""
    path = DataPath(tmp_path)
    fill(path, path.add("t"))
    return path


def fill(path, partition):
    for age_ms in (30, 20, 10):
        partition.log.roll(NOW_MS)
        partition.append(batch(b"a", b"b"), NOW_MS, Origin.CLIENT)
        *_, last = partition.log.segments
        path.disk.set_modified_ms(last.path(file_names.LOG), NOW_MS - age_ms)


def ask(path, timestamp, count=10, topic="t", **fields):
    """Return the offsets, or else the error."""
    request = request_for.list_offset(topic, timestamp, **fields)
    request.topics[0].partitions[0].max_num_offsets = count
    (result,) = list_offsets.handle(request, path.context(2, 0)).topics[0].partitions
    return ErrorCode(result.error_code) if result.error_code else result.old_style_offsets


@pytest.mark.parametrize(
    ("timestamp", "count", "expected"),
    [
        (LATEST, 10, [6, 4, 2, 0]),
        (LATEST, 2, [6, 4]),
        (LATEST, 0, []),
        (EARLIEST, 10, [0]),
        (NOW_MS, 10, [6, 4, 2, 0]),
        (NOW_MS - 1, 10, [4, 2, 0]),
        (NOW_MS - 20, 1, [2]),
        (NOW_MS - 21, 10, [0]),
        (NOW_MS - 31, 10, []),
        (LATEST, -1, ErrorCode.INVALID_REQUEST),
        (-3, 1, ErrorCode.UNSUPPORTED_VERSION),
    ],
)
def test_segments_written_up_to_the_time_are_listed_newest_first(path, timestamp, count, expected):
    assert ask(path, timestamp, count) == expected


def test_an_empty_active_segment_is_listed_once(path):
    path.table.get("t", 0).log.roll(NOW_MS)
    assert ask(path, LATEST) == [6, 4, 2, 0]


def test_deleted_records_are_not_listed(path):
    path.table.get("t", 0).log.log_start_offset = 1
    assert (ask(path, EARLIEST), ask(path, LATEST)) == ([1], [6, 4, 2, 1])


def test_only_replicas_are_told_offsets_above_the_high_watermark(path):
    partition = path.add("r", replicas=(NODE_ID, 2))
    fill(path, partition)
    partition.high_watermark = 3
    assert ask(path, LATEST, topic="r") == [3, 2, 0]
    assert ask(path, LATEST, 1, topic="r") == [3]
    assert ask(path, LATEST, topic="r", replica_id=2) == [6, 4, 2, 0]


def test_a_follower_responds_only_to_the_debugging_replica_id(path):
    path.add("f", leader=2, replicas=(NODE_ID, 2))
    assert ask(path, LATEST, topic="f") is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert ask(path, LATEST, topic="f", replica_id=-2) == [0]


def test_each_entry_gets_its_own_result_even_for_the_same_partition(path):
    request = request_for.list_offset("t", LATEST)
    for name in ("missing", "t"):
        request.topics += request_for.list_offset(name, EARLIEST).topics
    topics = list_offsets.handle(request, path.context(2, 0)).topics
    results = [(p.error_code, p.old_style_offsets) for each in topics for p in each.partitions]
    assert results == [(0, [6]), (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, []), (0, [0])]
