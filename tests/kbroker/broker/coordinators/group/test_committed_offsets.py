from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.broker.coordinators.group.committed_offsets import utf16_length
from kbroker.broker.coordinators.group.records import (
    CommittedOffset,
    GroupRemoved,
    OffsetRemoved,
    OffsetStored,
    Record,
)
from kbroker.broker.coordinators.runtime.replaced import LATEST
from kbroker.broker.coordinators.runtime.result import Now, Result
from kbroker.compat.kit import request_for
from kbroker.turns.steps import at_once
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup, OffsetFetchRequestTopics
from tests.kbroker.broker.coordinators.shards import (
    GROUP,
    TOPIC_ID,
    WALL_MS,
    ShardRig,
    commit_request,
    fetch_request,
    join_request,
    subscription,
    sync_request,
)

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.shard import GroupShard

MINUTE_MS = 60_000
WEEK_MS = 7 * 24 * 60 * MINUTE_MS
OTHER_ID = b"u" * 16


# --- OffsetCommit


def test_a_consumer_that_is_not_a_group_member_can_commit_offsets() -> None:
    rig = ShardRig()
    request = commit_request({0: 5}, metadata="m", leader_epoch=3)
    assert rig.commit_offsets(request) == ErrorCode.NONE
    assert rig.shard.offsets.get(GROUP, "t", 0) == CommittedOffset(
        5, 3, "m", WALL_MS, topic_id=TOPIC_ID
    )
    assert rig.state == "Empty"
    assert rig.reload().offsets.get(GROUP, "t", 0) == rig.shard.offsets.get(GROUP, "t", 0)


@pytest.mark.parametrize(
    ("api_version", "error"),
    [(8, ErrorCode.ILLEGAL_GENERATION), (9, ErrorCode.GROUP_ID_NOT_FOUND)],
)
def test_a_commit_with_a_generation_for_an_unknown_group_is_rejected(
    api_version: int, error: ErrorCode
) -> None:
    request = commit_request({0: 5}, member_id="m", generation_id=1)
    assert ShardRig().commit_offsets(request, api_version) == error


@pytest.mark.parametrize(
    ("member", "generation_id", "instance_id", "error"),
    [
        ("member", 1, None, ErrorCode.NONE),
        ("member", 2, None, ErrorCode.ILLEGAL_GENERATION),
        ("member", -1, None, ErrorCode.ILLEGAL_GENERATION),
        ("who", 1, None, ErrorCode.UNKNOWN_MEMBER_ID),
        ("member", 1, "one", ErrorCode.UNKNOWN_MEMBER_ID),
        ("", -1, None, ErrorCode.UNKNOWN_MEMBER_ID),
        ("", -1, "one", ErrorCode.UNKNOWN_MEMBER_ID),
    ],
)
def test_a_group_with_members_accepts_commits_only_from_its_current_generation(
    member: str, generation_id: int, instance_id: str | None, error: ErrorCode
) -> None:
    rig = ShardRig()
    (member_id,) = rig.stable()
    request = commit_request(
        {0: 5},
        member_id=member_id if member == "member" else member,
        generation_id=generation_id,
        instance_id=instance_id,
    )
    assert rig.commit_offsets(request) == error
    assert rig.committed(0) == (5 if error is ErrorCode.NONE else None)


@pytest.mark.parametrize(
    ("generation_id", "error"), [(-1, ErrorCode.NONE), (2, ErrorCode.UNKNOWN_MEMBER_ID)]
)
def test_an_empty_group_accepts_only_commits_without_a_generation(
    generation_id: int, error: ErrorCode
) -> None:
    rig = ShardRig()
    (member_id,) = rig.stable()
    rig.advance(10_000)
    request = commit_request({0: 5}, member_id=member_id, generation_id=generation_id)
    assert rig.commit_offsets(request) == error


def test_commits_succeed_in_preparing_rebalance_but_not_in_completing_rebalance() -> None:
    rig = ShardRig()
    leader, follower = rig.stable(2)
    rig.join(join_request(leader))
    request = commit_request({0: 5}, member_id=follower, generation_id=2)
    assert rig.commit_offsets(request) == ErrorCode.NONE
    rig.join(join_request(follower))
    request = commit_request({0: 6}, member_id=follower, generation_id=3)
    assert rig.commit_offsets(request) == ErrorCode.REBALANCE_IN_PROGRESS


def test_a_commit_keeps_the_session_alive() -> None:
    rig = ShardRig()
    (member_id,) = rig.stable()
    for offset in range(5):
        rig.advance(9_000)
        request = commit_request({0: offset}, member_id=member_id, generation_id=1)
        assert rig.commit_offsets(request) == ErrorCode.NONE
    assert rig.state == "Stable"


@pytest.mark.parametrize(
    ("metadata", "error"),
    [
        (None, ErrorCode.NONE),
        ("x" * 10, ErrorCode.NONE),
        ("x" * 11, ErrorCode.OFFSET_METADATA_TOO_LARGE),
        ("\U0001f600" * 5, ErrorCode.NONE),
        ("\U0001f600" * 6, ErrorCode.OFFSET_METADATA_TOO_LARGE),
    ],
)
def test_offset_metadata_over_the_size_limit_is_rejected(
    metadata: str | None, error: ErrorCode
) -> None:
    rig = ShardRig(offset_metadata_max_bytes=10)
    assert rig.commit_offsets(commit_request({0: 5}, metadata=metadata)) == error
    assert rig.committed(0) == (5 if error is ErrorCode.NONE else None)


# --- OffsetFetch


def test_fetched_offsets_have_epoch_and_metadata() -> None:
    rig = ShardRig()
    rig.commit_offsets(commit_request({0: 5}, metadata="m", leader_epoch=3))
    response = at_once(rig.shard.fetch_offsets(fetch_request(0, 1), require_stable=True))
    (topic,) = response.topics
    known, unknown = topic.partitions
    assert (known.committed_offset, known.committed_leader_epoch, known.metadata) == (5, 3, "m")
    assert (unknown.partition_index, unknown.committed_offset) == (1, -1)
    assert (unknown.committed_leader_epoch, unknown.metadata, unknown.error_code) == (-1, "", 0)


def test_an_unknown_group_has_no_offsets() -> None:
    rig = ShardRig()
    response = at_once(rig.shard.fetch_offsets(fetch_request(0), require_stable=False))
    assert response.error_code == ErrorCode.NONE
    assert response.topics[0].partitions[0].committed_offset == -1


def test_a_fetch_without_topics_returns_all_offsets_of_the_group() -> None:
    rig = ShardRig()
    rig.commit_offsets(commit_request({0: 5, 2: 7}))
    rig.commit_offsets(commit_request({1: 9}, topic="u", topic_id=OTHER_ID))
    request = fetch_request()
    request.topics = None
    response = at_once(rig.shard.fetch_offsets(request, require_stable=False))
    assert {
        (topic.name, p.partition_index, p.committed_offset)
        for topic in response.topics
        for p in topic.partitions
    } == {("t", 0, 5), ("t", 2, 7), ("u", 1, 9)}


@pytest.mark.parametrize(
    ("committed_id", "topic_id", "counts"),
    [
        (TOPIC_ID, TOPIC_ID, True),
        (TOPIC_ID, OTHER_ID, False),
        (TOPIC_ID, bytes(16), True),  # the topic is gone
        (bytes(16), OTHER_ID, True),  # committed before ids were kept
    ],
)
def test_offsets_committed_for_a_topic_are_ignored_after_it_is_recreated(
    committed_id: bytes, topic_id: bytes, counts: bool
) -> None:
    rig = ShardRig()
    rig.add_topic("t", topic_id)
    rig.commit_offsets(commit_request({0: 5}, topic_id=committed_id))
    of_named = at_once(rig.shard.fetch_offsets(fetch_request(0), require_stable=False))
    assert of_named.topics[0].partitions[0].committed_offset == (5 if counts else -1)
    every = OffsetFetchRequestGroup(group_id=GROUP, topics=None)
    of_all = at_once(rig.shard.fetch_offsets(every, require_stable=False))
    assert [topic.name for topic in of_all.topics] == (["t"] if counts else [])


# --- transactions, as a log may hold them


def transactional(rig: ShardRig, offset: int, producer_id: int = 7) -> None:
    rig.store(OffsetStored(GROUP, "t", 0, CommittedOffset(offset, -1, "", WALL_MS)), producer_id)


def fetched(rig: ShardRig, *, require_stable: bool) -> tuple[int, int]:
    response = at_once(rig.shard.fetch_offsets(fetch_request(0), require_stable=require_stable))
    partition = response.topics[0].partitions[0]
    return partition.committed_offset, partition.error_code


def test_transactional_offsets_are_unstable_until_the_commit_marker() -> None:
    rig = ShardRig()
    rig.commit_offsets(commit_request({0: 5}))
    transactional(rig, 9)
    assert fetched(rig, require_stable=False) == (5, ErrorCode.NONE)
    assert fetched(rig, require_stable=True) == (-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)
    rig.shard.end_transaction(7, is_commit=True)
    assert fetched(rig, require_stable=True) == (9, ErrorCode.NONE)


@pytest.mark.parametrize("topics", [fetch_request(0).topics, None], ids=["named", "all"])
def test_pending_offsets_of_a_deleted_topic_do_not_make_the_recreated_topic_unstable(
    topics: list[OffsetFetchRequestTopics] | None,
) -> None:
    rig = ShardRig()
    old = CommittedOffset(9, -1, "", WALL_MS, topic_id=TOPIC_ID)
    rig.store(OffsetStored(GROUP, "t", 0, old), 7)
    rig.add_topic("t", OTHER_ID)
    rig.commit_offsets(commit_request({0: 5}, topic_id=OTHER_ID))
    request = OffsetFetchRequestGroup(group_id=GROUP, topics=topics)
    response = at_once(rig.shard.fetch_offsets(request, require_stable=True))
    (partition,) = response.topics[0].partitions
    assert (partition.committed_offset, partition.error_code) == (5, ErrorCode.NONE)


def test_offsets_of_an_aborted_transaction_are_discarded() -> None:
    rig = ShardRig()
    rig.commit_offsets(commit_request({0: 5}))
    transactional(rig, 9)
    rig.shard.end_transaction(7, is_commit=False)
    assert fetched(rig, require_stable=True) == (5, ErrorCode.NONE)


def test_a_later_plain_commit_wins_over_a_transaction_that_commits_after_it() -> None:
    rig = ShardRig()
    transactional(rig, 9)
    rig.commit_offsets(commit_request({0: 5}))
    rig.shard.end_transaction(7, is_commit=True)
    assert fetched(rig, require_stable=True) == (5, ErrorCode.NONE)


def test_a_group_with_an_open_transaction_does_not_expire() -> None:
    rig = ShardRig()
    transactional(rig, 9)
    rig.advance(2 * WEEK_MS)
    assert GROUP in rig.shard.groups
    rig.shard.end_transaction(7, is_commit=False)
    rig.advance(10 * MINUTE_MS)
    assert GROUP not in rig.shard.groups


def test_deleting_a_group_discards_its_pending_transactional_offsets() -> None:
    rig = ShardRig()
    transactional(rig, 9)
    rig.apply(rig.shard.decide_delete_groups([GROUP], rig.now))
    rig.shard.end_transaction(7, is_commit=True)
    assert fetched(rig, require_stable=True) == (-1, ErrorCode.NONE)


# --- OffsetDelete


def delete(rig: ShardRig, *indexes: int, topic: str = "t") -> tuple[int, list[int]]:
    request = request_for.delete_offsets(GROUP, {topic: indexes})
    result = rig.shard.decide_delete_offsets(request, rig.now)
    rig.apply(result)
    assert result.response is not None
    return result.response.error_code, [
        p.error_code for topic in result.response.topics for p in topic.partitions
    ]


def test_offsets_can_be_deleted() -> None:
    rig = ShardRig()
    rig.commit_offsets(commit_request({0: 5, 1: 6}))
    assert delete(rig, 0, 9) == (ErrorCode.NONE, [ErrorCode.NONE, ErrorCode.NONE])
    assert (rig.committed(0), rig.committed(1)) == (None, 6)
    assert rig.reload().offsets.get(GROUP, "t", 0) is None
    records_before = len(rig.log)
    delete(rig, 0)
    assert len(rig.log) == records_before


def test_offsets_of_an_unknown_group_cannot_be_deleted() -> None:
    assert delete(ShardRig(), 0) == (ErrorCode.GROUP_ID_NOT_FOUND, [])


def test_offsets_of_a_subscribed_topic_cannot_be_deleted() -> None:
    rig = ShardRig()
    (member_id,) = rig.stable()
    for topic in ("t", "u"):
        rig.commit_offsets(
            commit_request({0: 5}, topic=topic, member_id=member_id, generation_id=1)
        )
    assert delete(rig, 0) == (ErrorCode.NONE, [ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC])
    assert delete(rig, 0, topic="u") == (ErrorCode.NONE, [ErrorCode.NONE])
    assert (rig.committed(0), rig.committed(0, "u")) == (5, None)


def test_offsets_of_a_non_empty_group_that_is_not_a_consumer_group_cannot_be_deleted() -> None:
    rig = ShardRig()
    rig.join(join_request(protocol_type="connect", protocols={"eager": b"?"}), api_version=3)
    rig.advance(0)
    assert delete(rig, 0) == (ErrorCode.NON_EMPTY_GROUP, [])


# --- DeleteGroups


def test_an_empty_group_is_deleted_with_its_offsets() -> None:
    rig = ShardRig()
    rig.commit_offsets(commit_request({0: 5}))
    result = rig.shard.decide_delete_groups([GROUP, "other"], rig.now)
    rig.apply(result)
    assert result.response is not None
    assert [r.error_code for r in result.response] == [
        ErrorCode.NONE,
        ErrorCode.GROUP_ID_NOT_FOUND,
    ]
    assert rig.state == "Dead"
    assert rig.committed(0) is None
    assert rig.reload().groups == {}


@pytest.mark.parametrize("member_count", [0, 1])
def test_a_group_tombstone_from_a_type_change_keeps_the_offsets(member_count: int) -> None:
    """Apache Kafka removes the classic group in a conversion, and keeps its offsets."""
    rig = ShardRig()
    if member_count:
        (member_id,) = rig.stable()
        rig.commit_offsets(commit_request({0: 5}, member_id=member_id, generation_id=1))
    else:
        rig.commit_offsets(commit_request({0: 5}))
    rig.store(GroupRemoved(GROUP))
    assert rig.committed(0) == 5
    loaded = rig.reload()
    assert [(g.group_id, g.group_state) for g in loaded.list_groups(set(), set())] == [
        (GROUP, "Empty")
    ]
    deleted = loaded.decide_delete_groups([GROUP], rig.now)
    assert deleted.records == [OffsetRemoved(GROUP, "t", 0), GroupRemoved(GROUP)]
    rig.advance(WEEK_MS + 20 * MINUTE_MS)
    assert rig.state == "Dead"
    assert rig.reload().offsets.get(GROUP, "t", 0) is None


def test_a_group_with_members_is_not_deleted() -> None:
    rig = ShardRig()
    rig.stable()
    result = rig.shard.decide_delete_groups([GROUP], rig.now)
    assert result.response is not None
    assert result.response[0].error_code == ErrorCode.NON_EMPTY_GROUP


# --- expiry


def test_offsets_of_a_group_without_members_expire_from_their_own_commit_time() -> None:
    rig = ShardRig()
    rig.commit_offsets(commit_request({0: 5, 1: 5}))
    rig.advance(WEEK_MS - 20 * MINUTE_MS)
    rig.commit_offsets(commit_request({1: 6}))
    rig.advance(20 * MINUTE_MS)
    assert (rig.committed(0), rig.committed(1)) == (None, 6)
    rig.advance(WEEK_MS)
    assert rig.state == "Dead"
    assert rig.reload().groups == {}


def test_offset_retention_counts_from_when_the_group_became_empty() -> None:
    rig = ShardRig()
    (member_id,) = rig.stable()
    rig.commit_offsets(commit_request({0: 5}, member_id=member_id, generation_id=1))
    for _ in range(1_000):
        rig.advance(9_000)
        rig.heartbeat(member_id, 1)
    rig.advance(WEEK_MS)
    assert rig.committed(0) == 5
    rig.advance(10 * MINUTE_MS + 10_000)
    assert rig.state == "Dead"


def test_offsets_of_subscribed_topics_stay_as_long_as_there_are_members() -> None:
    rig = ShardRig(offsets_retention_minutes=1, offsets_retention_check_interval_ms=60_000)
    (member_id,) = rig.stable()
    for topic in ("t", "u"):
        rig.commit_offsets(
            commit_request({0: 5}, topic=topic, member_id=member_id, generation_id=1)
        )
    for _ in range(30):
        rig.advance(9_000)
        rig.heartbeat(member_id, 1)
    assert (rig.committed(0), rig.committed(0, "u")) == (5, None)


def test_offsets_do_not_expire_while_a_members_subscription_is_unparseable() -> None:
    rig = ShardRig(offsets_retention_minutes=1, offsets_retention_check_interval_ms=60_000)
    rig.commit_offsets(commit_request({0: 5}))
    joining = rig.join(join_request(protocols={"range": b"garbage"}), api_version=3)
    rig.advance(0)
    assert joining.response is not None
    rig.sync(sync_request(joining.response.member_id, 1))
    for _ in range(30):
        rig.advance(9_000)
        rig.heartbeat(joining.response.member_id, 1)
    assert rig.committed(0) == 5


@pytest.mark.parametrize("is_kept", [True, False])
def test_the_retention_time_in_a_commit_overrides_the_brokers(is_kept: bool) -> None:
    rig = ShardRig()
    retention_ms = 3 * WEEK_MS if is_kept else 5 * MINUTE_MS
    rig.commit_offsets(commit_request({0: 5}, retention_ms=retention_ms), api_version=4)
    rig.advance(2 * WEEK_MS if is_kept else 10 * MINUTE_MS)
    assert rig.committed(0) == (5 if is_kept else None)


def test_the_maximum_retention_time_in_a_commit_does_not_overflow() -> None:
    rig = ShardRig()
    request = commit_request({0: 5}, retention_ms=(1 << 63) - 1)
    assert rig.commit_offsets(request, api_version=4) == ErrorCode.NONE
    rig.advance(2 * WEEK_MS)
    assert rig.committed(0) == 5


def test_an_empty_group_without_offsets_is_deleted_at_the_next_expiry_check() -> None:
    rig = ShardRig()
    rig.stable()
    rig.advance(10_000)
    assert rig.state == "Empty"
    rig.advance(10 * MINUTE_MS)
    assert rig.state == "Dead"


def test_deleting_a_topic_deletes_its_committed_offsets() -> None:
    rig = ShardRig()
    rig.commit_offsets(commit_request({0: 5}))
    rig.commit_offsets(commit_request({1: 6}, topic_id=OTHER_ID))  # for a newer topic of that name
    rig.commit_offsets(commit_request({2: 7}, topic_id=bytes(16)))
    rig.apply(rig.shard.decide_topics_deleted({"t": TOPIC_ID}, rig.now))
    assert [rig.committed(index) for index in range(3)] == [None, 6, None]


@pytest.mark.parametrize(("first", "second"), [(7, -1), (-1, 7), (7, 8)])
def test_deleting_a_topic_keeps_the_offsets_of_its_recreated_successor(
    first: int, second: int
) -> None:
    """The broker may learn of both at once, and either commit may be in an open transaction."""
    rig = ShardRig()
    old = CommittedOffset(9, -1, "", WALL_MS, topic_id=TOPIC_ID)
    rig.store(OffsetStored(GROUP, "t", 0, old), first)
    new = CommittedOffset(5, -1, "", WALL_MS, topic_id=OTHER_ID)
    rig.store(OffsetStored(GROUP, "t", 0, new), second)
    rig.apply(rig.shard.decide_topics_deleted({"t": TOPIC_ID}, rig.now))
    for producer_id in (8, 7):
        rig.shard.end_transaction(producer_id, is_commit=True)
    assert rig.committed(0) == 5


def test_topics_are_read_from_any_version_of_a_subscription() -> None:
    rig = ShardRig()
    metadata = subscription("t", "u", version=3) + b"owned partitions and more"
    rig.join(join_request(protocols={"range": metadata}), api_version=3)
    rig.advance(0)
    assert rig.shard.groups[GROUP].subscribed_topics == {"t", "u"}


@pytest.mark.logs_tracebacks
def test_an_exception_for_one_partition_of_a_commit_does_not_affect_the_others() -> None:
    rig = ShardRig()
    request = commit_request({0: 5, 1: 6, 2: 7})
    request.topics[0].partitions[1].committed_metadata = 1  # type: ignore[assignment]
    result = rig.shard.decide_commit(request, 9, rig.now)
    assert not isinstance(result, ErrorCode)
    rig.apply(result)
    assert result.response is not None
    assert [each.error_code for each in result.response.topics[0].partitions] == [
        ErrorCode.NONE,
        ErrorCode.UNKNOWN_SERVER_ERROR,
        ErrorCode.NONE,
    ]
    assert [rig.committed(index) for index in range(3)] == [5, None, 7]


# --- records that are not committed yet

places = st.tuples(st.sampled_from("ab"), st.sampled_from("tu"), st.integers(0, 1))
changes: st.SearchStrategy[Record] = st.one_of(
    st.builds(
        lambda place, offset: OffsetStored(
            place[0], place[1], place[2], CommittedOffset(offset, -1, "", WALL_MS)
        ),
        places,
        st.integers(0, 99),
    ),
    st.builds(lambda place: OffsetRemoved(*place), places),
)


def told(shard: GroupShard, committed_end: int) -> dict[tuple[str, str, int], int]:
    """Return all offsets that OffsetFetch reports."""
    found = {}
    for group_id in "ab":
        request = OffsetFetchRequestGroup(group_id=group_id, topics=None)
        response = at_once(
            shard.fetch_offsets(request, require_stable=False, committed_end=committed_end)
        )
        for topic in response.topics:
            assert topic.partitions
            for partition in topic.partitions:
                found[group_id, topic.name, partition.partition_index] = partition.committed_offset
    return found


@pytest.mark.slow
@given(st.lists(st.tuples(st.lists(changes, min_size=1, max_size=3), st.integers(0, 4))))
def test_offset_fetch_returns_only_offsets_below_the_high_watermark(
    steps: list[tuple[list[Record], int]],
) -> None:
    """Check after each write, and again after the high watermark has advanced."""
    shard = ShardRig().shard
    log: list[Record] = []
    high_watermark = 0
    for records, committed_count in steps:
        shard.replay_written(Result(Now(0, 0), records=records), len(log), high_watermark)
        log += records
        ends = high_watermark, min(high_watermark + committed_count, len(log))
        for end in ends:
            expected = ShardRig().shard
            for offset, record in enumerate(log[:end]):
                expected.replay(record, offset)
            assert told(shard, end) == told(expected, LATEST)
        high_watermark = ends[1]


def test_string_lengths_are_counted_in_utf16_units_as_in_java() -> None:
    assert utf16_length("abc") == 3
    assert utf16_length("\U0001f600") == 2
