"""Fetch: whole batches, size limits, sessions, and errors."""

import gc
import random
from typing import TYPE_CHECKING

import pytest

from kbroker.broker.partitions.deletion import delete_records
from kbroker.broker.partitions.fetch_sessions import FetchContext
from kbroker.broker.partitions.fetch_sessions import FetchPartition as Wanted
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import ControlType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.fetch import ForgottenTopic
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.cluster_image import NODE_ID, topic_id
from tests.sim.simulator.disk import SimDisk

from .data_path import DataPath, partition_state
from .fetching import LATEST, content, fill, offsets, only, request, send, transaction, wanted

if TYPE_CHECKING:
    from pathlib import Path


MISSING = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


@pytest.fixture
def path(tmp_path: Path) -> DataPath:
    return DataPath(tmp_path)


@pytest.mark.parametrize("version", range(4, LATEST + 1))
def test_every_fetch_version_returns_the_records(path: DataPath, version: int) -> None:
    fill(path.add("t"), 2, 3)
    answer = only(send(path, request(wanted()), version))
    assert offsets(answer) == [(0, 1), (2, 4)]
    assert (answer.error_code, answer.high_watermark, answer.last_stable_offset) == (0, 5, 5)


def test_read_committed_ends_at_the_high_watermark_before_a_later_transaction(
    path: DataPath,
) -> None:
    """Records that flush.messages holds back are not stable, in a transaction or before one."""
    partition = path.add("t", config=LogConfig(flush_messages=2))
    fill(partition, 1, 1)
    transaction(partition, 1, None)
    assert partition.log.first_unstable_offset(1) == 2
    answer = only(send(path, request(wanted(), isolation_level=1)))
    assert (answer.high_watermark, answer.last_stable_offset) == (1, 1)
    assert offsets(answer) == [(0, 0)]


@pytest.mark.parametrize("crashed", [False, True])
def test_read_committed_returns_aborted_transactions_and_stops_at_the_last_stable_offset(
    path: DataPath, crashed: bool
) -> None:
    partition = path.add("t")
    transaction(partition, 1, ControlType.COMMIT)
    transaction(partition, 2, ControlType.ABORT)
    if crashed:
        path = DataPath(path.directory)
        partition = path.add("t")
    asked = request(wanted())
    asked.isolation_level = 1
    answer = only(send(path, asked))
    assert answer.last_stable_offset == 6
    assert offsets(answer) == [(0, 1), (2, 2), (3, 4), (5, 5)]
    aborted = [(one.producer_id, one.first_offset) for one in answer.aborted_transactions or []]
    assert aborted == [(2, 3)]
    transaction(partition, 3, None)
    answer = only(send(path, asked))
    assert (answer.last_stable_offset, answer.high_watermark) == (6, 8)
    assert offsets(answer)[-1] == (5, 5)


@pytest.mark.parametrize(("offset", "first"), [(0, 0), (1, 0), (2, 2), (3, 2), (4, 2), (5, 5)])
def test_an_offset_inside_a_batch_gets_the_whole_batch(
    path: DataPath, offset: int, first: int
) -> None:
    fill(path.add("t"), 2, 3, 1)
    assert offsets(only(send(path, request(wanted(offset)))))[0][0] == first


def test_the_first_batch_is_returned_whole_even_if_it_exceeds_the_size_limits(
    path: DataPath,
) -> None:
    fill(path.add("t"), 10, 10)
    answer = only(send(path, request(wanted(bytes_max=1), max_bytes=1)))
    assert offsets(answer) == [(0, 9)]


def test_only_the_first_partition_with_data_may_exceed_the_size_limit(path: DataPath) -> None:
    fill(path.add("t", 0), 10)
    fill(path.add("t", 1), 10)
    response = send(path, request(wanted(index=0), wanted(index=1), max_bytes=100))
    sizes = [len(content(p)) for p in response.responses[0].partitions]
    assert sizes[0] > 100
    assert sizes[1] == 0


@pytest.mark.parametrize(
    ("offset", "code"),
    [(-1, ErrorCode.OFFSET_OUT_OF_RANGE), (6, ErrorCode.OFFSET_OUT_OF_RANGE), (5, ErrorCode.NONE)],
)
def test_a_fetch_offset_outside_the_log_gets_offset_out_of_range(
    path: DataPath, offset: int, code: ErrorCode
) -> None:
    fill(path.add("t"), 5)
    answer = only(send(path, request(wanted(offset), wait_ms=0)))
    assert answer.error_code == code
    assert answer.high_watermark == (5 if code is ErrorCode.NONE else -1)


@pytest.mark.parametrize(
    ("known_epoch", "code"),
    [
        (-1, ErrorCode.NONE),
        (-2, ErrorCode.NONE),
        (5, ErrorCode.NONE),
        (4, ErrorCode.FENCED_LEADER_EPOCH),
        (6, ErrorCode.UNKNOWN_LEADER_EPOCH),
    ],
)
def test_a_fetch_with_an_older_or_newer_leader_epoch_is_rejected(
    path: DataPath, known_epoch: int, code: ErrorCode
) -> None:
    fill(path.add("t", leader_epoch=5), 1)
    assert only(send(path, request(wanted(leader_epoch=known_epoch)))).error_code == code


@pytest.mark.parametrize(
    ("version", "topic", "index", "code"),
    [
        (12, "no", 0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (13, "no", 0, ErrorCode.UNKNOWN_TOPIC_ID),
        (13, "t", 7, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    ],
)
def test_an_unknown_partition_completes_the_fetch_at_once(
    path: DataPath, version: int, topic: str, index: int, code: ErrorCode
) -> None:
    path.add("t")
    answer = only(send(path, request(wanted(index=index), topic=topic, wait_ms=60_000), version))
    assert answer.error_code == code


@pytest.mark.parametrize("version", [12, LATEST])
@pytest.mark.parametrize("session", [(0, -1), (0, 0)])
def test_unknown_partitions_come_last_in_the_fetch_response(
    path: DataPath, version: int, session: tuple[int, int]
) -> None:
    """Unknown topic ids come before unknown partitions."""
    for name in "tu":
        fill(path.add(name), 1)
    asked = request(session=session)
    for name, *parts in (
        ("u", wanted(index=7), wanted()),
        ("none", wanted(index=1), wanted()),
        ("t", wanted(index=9), wanted(99)),
        ("nor", wanted()),
    ):
        asked.topics += request(*parts, topic=name).topics
    response = send(path, asked, version)
    unknown = ErrorCode.UNKNOWN_TOPIC_ID if version == LATEST else MISSING
    missing = [("u", 7, MISSING)]
    ids = [("none", 1, unknown), ("none", 0, unknown)]
    rest = [("t", 9, MISSING)]
    nor = [("nor", 0, unknown)]
    assert [
        (topic.topic or name_of(topic.topic_id), part.partition_index, part.error_code)
        for topic in response.responses
        for part in topic.partitions
    ] == [
        ("u", 0, 0),
        ("t", 0, ErrorCode.OFFSET_OUT_OF_RANGE),
        *([*ids, *nor, *missing, *rest] if version == LATEST else [*missing, *ids, *rest, *nor]),
    ]


def name_of(known: bytes) -> str:
    return known.strip(b"\1").decode()


def test_a_fetch_session_on_a_recreated_topic_gets_inconsistent_topic_id(path: DataPath) -> None:
    partition = path.add("t")
    session = send(path, request(wanted(), session=(0, 0))).session_id
    partition.topic_id = b"n" * 16
    partition.wake()
    answer = only(send(path, request(session=(session, 1), wait_ms=60_000)))
    assert answer.error_code == ErrorCode.INCONSISTENT_TOPIC_ID


@pytest.mark.parametrize("replica_id", [0, 7])
def test_a_replica_fetch_from_a_broker_that_is_not_a_replica_is_rejected(
    path: DataPath, replica_id: int
) -> None:
    path.add("t")
    answer = only(send(path, request(wanted(), replica_id=replica_id)))
    assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_a_replica_fetch_past_the_log_end_does_not_move_the_high_watermark(path: DataPath) -> None:
    path.cluster.add_broker(0)
    partition = path.add("t", replicas=(NODE_ID, 0))
    fill(partition, 2)
    answer = only(send(path, request(wanted(3), replica_id=0)))
    assert (answer.error_code, partition.high_watermark) == (ErrorCode.OFFSET_OUT_OF_RANGE, 0)


def test_a_replica_fetch_with_the_leaders_own_id_is_rejected(path: DataPath) -> None:
    partition = path.add("t")
    answer = only(send(path, request(wanted(), replica_id=partition.node_id)))
    assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize("replica_id", [0, 7])
def test_a_rejected_replica_fetch_has_no_node_endpoints(path: DataPath, replica_id: int) -> None:
    path.add("t")
    assert send(path, request(wanted(), replica_id=replica_id)).node_endpoints == []


@pytest.mark.parametrize(("replica_id", "has_session"), [(-1, False), (0, True)])
def test_only_a_follower_can_evict_a_consumer_from_a_full_fetch_session_cache(
    path: DataPath, replica_id: int, has_session: bool
) -> None:
    path.cluster.add_broker(0)
    path.add("t", replicas=(NODE_ID, 0))
    slots = path.services.config.max_incremental_fetch_session_cache_slots
    for _ in range(slots):
        assert send(path, request(wanted(), session=(0, 0))).session_id
    response = send(path, request(wanted(), session=(0, 0), replica_id=replica_id))
    assert only(response).error_code == 0
    assert bool(response.session_id) == has_session


@pytest.mark.parametrize("isolation_level", [-1, 2])
def test_an_invalid_isolation_level_is_rejected(path: DataPath, isolation_level: int) -> None:
    path.add("t")
    with pytest.raises(RequestError) as refused:
        send(path, request(wanted(), isolation_level=isolation_level))
    assert refused.value.code == ErrorCode.INVALID_REQUEST


def test_aborted_transactions_is_empty_for_an_unknown_partition_and_null_when_fenced(
    path: DataPath,
) -> None:
    path.add("t", leader=2)
    missing = only(send(path, request(wanted(index=5))))
    elsewhere = only(send(path, request(wanted(leader_epoch=1))))
    assert (missing.aborted_transactions, elsewhere.aborted_transactions) == ([], None)


@pytest.mark.parametrize(("leader", "hosts"), [(2, ["host2"]), (0, ["host0"]), (-1, [])])
def test_a_fetch_with_a_stale_leader_epoch_gets_the_current_leader_and_its_endpoint(
    path: DataPath, leader: int, hosts: list[str]
) -> None:
    path.cluster.add_broker(0)
    path.add("t", leader=leader, leader_epoch=8)
    response = send(path, request(wanted(leader_epoch=7)))
    answer = only(response)
    assert answer.error_code == ErrorCode.FENCED_LEADER_EPOCH
    assert (answer.current_leader.leader_id, answer.current_leader.leader_epoch) == (leader, 8)
    assert [n.host for n in response.node_endpoints] == hosts


def test_a_fetch_from_a_broker_without_a_replica_gets_the_current_leader(path: DataPath) -> None:
    path.cluster.add_topic("t", leader=2, replicas=(2,), leader_epoch=8)
    response = send(path, request(wanted()))
    answer = only(response)
    assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert (answer.current_leader.leader_id, answer.current_leader.leader_epoch) == (2, 8)
    assert [n.host for n in response.node_endpoints] == ["host2"]


def test_a_fetch_from_a_diverged_log_gets_the_diverging_epoch(path: DataPath) -> None:
    partition = path.add("t", leader_epoch=3)
    fill(partition, 4)
    partition.apply(partition_state(1, leader_epoch=6))
    fill(partition, 2)
    answer = only(send(path, request(wanted(5, last_fetched_epoch=4), wait_ms=60_000)))
    assert (answer.diverging_epoch.epoch, answer.diverging_epoch.end_offset) == (3, 4)
    assert content(answer) == b""
    assert offsets(only(send(path, request(wanted(4, last_fetched_epoch=6)))))[0] == (4, 5)


def test_a_fetch_from_an_epoch_that_the_leader_does_not_know_gets_offset_out_of_range(
    path: DataPath,
) -> None:
    fill(path.add("t", leader_epoch=3), 4)
    answer = only(send(path, request(wanted(2, last_fetched_epoch=4))))
    assert (answer.error_code, content(answer)) == (ErrorCode.OFFSET_OUT_OF_RANGE, b"")


# --- sessions


def test_an_incremental_fetch_returns_only_the_partitions_that_changed(path: DataPath) -> None:
    partitions = [path.add("t", i) for i in range(3)]
    first = send(path, request(*(wanted(index=i) for i in range(3)), session=(0, 0)))
    assert first.session_id > 0
    assert len(first.responses[0].partitions) == 3
    assert send(path, request(session=(first.session_id, 1))).responses == []
    fill(partitions[1], 2)
    second = send(path, request(session=(first.session_id, 2)))
    assert [(p.partition_index, p.high_watermark) for p in second.responses[0].partitions] == [
        (1, 2)
    ]
    third = send(path, request(wanted(2, index=1), session=(first.session_id, 3)))
    assert third.responses == []


def test_a_fetch_session_rotates_its_partitions_so_that_none_starves(path: DataPath) -> None:
    for i in range(2):
        fill(path.add("t", i), 10)
    first = send(path, request(wanted(index=0), wanted(index=1), session=(0, 0), max_bytes=1))
    session = first.session_id
    second = send(path, request(session=(session, 1), max_bytes=1))
    third = send(path, request(session=(session, 2), max_bytes=1))
    with_data = [
        [p.partition_index for t in r.responses for p in t.partitions if content(p)]
        for r in (second, third)
    ]
    assert sorted(with_data) == [[0], [1]]


def due(path: DataPath, session_id: int, epoch: int) -> list[int]:
    """Return the partitions that the session's next request must read. This uses up the epoch."""
    context = path.services.fetch_sessions.context(
        session_id, epoch, {}, (), uses_topic_ids=True, now_ms=NOW_MS
    )
    assert isinstance(context, FetchContext)
    return [each.index for each in context.due()]


def test_an_incremental_fetch_reads_only_the_partitions_that_changed(path: DataPath) -> None:
    partitions = [path.add("t", i) for i in range(50)]
    fill(partitions[7], 1)
    everything = [wanted(index=i) for i in range(50)]
    session = send(path, request(*everything, session=(0, 0))).session_id
    assert due(path, session, 1) == [7]  # the client may want its records once more
    assert send(path, request(wanted(1, index=7), session=(session, 2))).responses == []
    assert due(path, session, 3) == []
    fill(partitions[40], 1)
    fill(partitions[3], 1)
    assert due(path, session, 4) == [3, 40]


def test_an_incremental_fetch_reports_a_new_log_start_offset(path: DataPath) -> None:
    partition = path.add("t")
    fill(partition, 5)
    session = send(path, request(wanted(5), session=(0, 0))).session_id
    assert send(path, request(session=(session, 1))).responses == []
    delete_records(partition, 3)
    answer = only(send(path, request(session=(session, 2))))
    assert (answer.log_start_offset, answer.high_watermark) == (3, 5)
    assert send(path, request(session=(session, 3))).responses == []


@pytest.mark.parametrize(("replica_id", "repeated"), [(2, [(4, -1)]), (-1, [])])
def test_after_a_diverging_epoch_a_session_repeats_the_high_watermark_only_to_a_follower(
    path: DataPath, replica_id: int, repeated: list[tuple[int, int]]
) -> None:
    """A follower ignores the offsets in a response that makes it truncate."""
    partition = path.add("t", leader_epoch=3)
    fill(partition, 4)
    partition.apply(partition_state(1, (1, 2), leader_epoch=6))

    def fetch(*partitions, session):
        asked = request(*partitions, session=session)
        asked.replica_state.replica_id = replica_id
        return send(path, asked)

    first = fetch(wanted(5, last_fetched_epoch=3), session=(0, 0))
    for response in (first, fetch(session=(first.session_id, 1))):
        assert only(response).diverging_epoch.end_offset == 4
    truncated = fetch(wanted(4, last_fetched_epoch=3), session=(first.session_id, 2))
    answers = [each for topic in truncated.responses for each in topic.partitions]
    assert [(each.high_watermark, each.diverging_epoch.epoch) for each in answers] == repeated
    assert fetch(session=(first.session_id, 3)).responses == []


def test_a_fetch_session_reports_an_error_for_a_removed_partition_until_it_is_back(
    path: DataPath,
) -> None:
    partition = path.add("t")
    session = send(path, request(wanted(), session=(0, 0)), 12).session_id
    assert send(path, request(session=(session, 1)), 12).responses == []
    path.table.remove("t", partition.topic_id)
    partition.remove()
    for epoch in (2, 3):
        answer = only(send(path, request(session=(session, epoch)), 12))
        assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER  # the topic is still there
    path.table.add(partition)
    partition.removed = False
    assert only(send(path, request(session=(session, 4)), 12)).error_code == ErrorCode.NONE
    assert send(path, request(session=(session, 5)), 12).responses == []
    fill(partition, 2)
    assert offsets(only(send(path, request(session=(session, 6)), 12))) == [(0, 1)]


@pytest.mark.slow
@pytest.mark.parametrize("how", ["forgotten", "final", "started anew"])
def test_closing_a_fetch_session_or_forgetting_a_partition_frees_its_state(
    path: DataPath, how: str
) -> None:
    path.add("t")
    before = live_wants()
    session = send(path, request(wanted(), session=(0, 0))).session_id
    assert live_wants() == before + 1
    if how == "forgotten":
        last = request(session=(session, 1))
        last.forgotten_topics_data = [
            ForgottenTopic(topic="t", topic_id=topic_id("t"), partitions=[0])
        ]
    else:
        last = request(session=(session, -1 if how == "final" else 0))
    send(path, last)
    assert live_wants() == before


def live_wants() -> int:
    gc.collect()
    return sum(isinstance(each, Wanted) for each in gc.get_objects())


def test_a_partition_error_is_repeated_in_every_incremental_fetch(path: DataPath) -> None:
    fill(path.add("t"), 1)
    session = send(path, request(wanted(99), session=(0, 0))).session_id
    for epoch in (1, 2):
        answer = only(send(path, request(session=(session, epoch), wait_ms=60_000)))
        assert answer.error_code == ErrorCode.OFFSET_OUT_OF_RANGE


def test_a_forgotten_partition_is_dropped_from_the_fetch_session(path: DataPath) -> None:
    for i in range(2):
        fill(path.add("t", i), 1)
    session = send(path, request(wanted(index=0), wanted(index=1), session=(0, 0))).session_id
    again = request(session=(session, 1))
    again.forgotten_topics_data = [
        ForgottenTopic(topic="t", topic_id=topic_id("t"), partitions=[0])
    ]
    answers = send(path, again).responses[0].partitions
    assert [p.partition_index for p in answers] == [1]


def test_a_wrong_fetch_session_id_epoch_or_topic_id_usage_is_rejected(path: DataPath) -> None:
    path.add("t")
    response = send(path, request(session=(77, 1)))
    assert response.error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    session = send(path, request(wanted(), session=(0, 0))).session_id
    response = send(path, request(session=(session, 9)))
    assert response.error_code == ErrorCode.INVALID_FETCH_SESSION_EPOCH
    response = send(path, request(session=(session, 1)), 12)
    assert response.error_code == ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR


def test_aborted_transactions_is_empty_for_read_committed_and_null_otherwise(
    path: DataPath,
) -> None:
    fill(path.add("t"), 1)
    answer = only(send(path, request(wanted(), isolation_level=1)))
    assert (answer.aborted_transactions, offsets(answer)) == ([], [(0, 0)])
    assert only(send(path, request(wanted()))).aborted_transactions is None


@pytest.mark.parametrize(
    ("damage", "expected"),
    [("a failing disk", ErrorCode.KAFKA_STORAGE_ERROR), ("a length", ErrorCode.CORRUPT_MESSAGE)],
)
def test_an_unreadable_log_fails_only_its_own_partition_of_a_fetch(
    damage: str, expected: ErrorCode, tmp_path: Path
) -> None:
    disk = SimDisk(random.Random(1))
    path = DataPath(tmp_path, disk)
    for index in range(2):
        fill(path.add("t", index), 1, 1, 1)  # the last batch is found without reading the others
    if damage == "a failing disk":
        disk.fail_next("read_at", path_part="t-0")
    else:
        disk.open(f"{tmp_path}/t-0/{0:020d}.log").write_at(8, bytes(4))
    response = send(path, request(wanted(1, index=0), wanted(1, index=1)))
    first, second = response.responses[0].partitions
    assert (first.error_code, second.error_code) == (expected, ErrorCode.NONE)
    assert offsets(second) == [(1, 1), (2, 2)]
    if damage == "a failing disk":
        code, again = (
            each.error_code
            for each in send(path, request(wanted(1, index=0), wanted(1, index=1)))
            .responses[0]
            .partitions
        )
        assert (code, again) == (ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.NONE)


@pytest.mark.parametrize("version", range(4, LATEST + 1))
def test_before_fetch_v6_a_storage_error_is_returned_as_not_leader_or_follower(
    path: DataPath, version: int
) -> None:
    """Old consumers do not know the error: kafka-python 2.0 raises it to its user."""
    path.add("t").go_offline()
    expected = ErrorCode.NOT_LEADER_OR_FOLLOWER if version <= 5 else ErrorCode.KAFKA_STORAGE_ERROR
    assert only(send(path, request(wanted()), version)).error_code == expected
