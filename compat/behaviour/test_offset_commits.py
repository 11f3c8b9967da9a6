"""OffsetCommit, OffsetFetch and OffsetDelete without members: metadata, errors, topic ids."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.behaviour.groups import (
    commit,
    coordinate,
    fetch_offsets,
    join,
    sync,
)
from kbroker.compat.behaviour.release import serves, versions
from kbroker.compat.behaviour.topic_requests import assert_error, assert_none, make_topic
from kbroker.compat.kit import group_requests, request_for
from kbroker.compat.kit.group_requests import assignment
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.marks import Needs
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from kbroker.wire.messages.offset_delete import OffsetDeleteResponse
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchResponse,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(16)


@pytest.fixture
def topic(raw: RawClient, unique: Callable[[str], str]) -> str:
    name = unique("committed")
    make_topic(raw, name, 3)
    return name


def committed(raw: RawClient, group: str, topic: str) -> dict[int, tuple[int, str | None, int]]:
    """Return (offset, metadata, leader epoch) by partition."""
    found = fetch_offsets(raw, group, {topic: [0, 1, 2]})
    assert_none(found.error_code)
    return {
        p.partition_index: (p.committed_offset, p.metadata, p.committed_leader_epoch)
        for p in found.topics[0].partitions
    }


@pytest.mark.parametrize("metadata", ["", "plain", "ü☃ \N{GRINNING FACE}", "x" * 4096])
def test_offset_fetch_returns_the_committed_metadata_and_leader_epoch(
    raw: RawClient, group: str, topic: str, metadata: str
) -> None:
    assert_none(commit(raw, group, topic, 42, metadata=metadata, leader_epoch=0))
    if not (serves(raw, OffsetCommitRequest, 6) and serves(raw, OffsetFetchRequest, 5)):
        assert committed(raw, group, topic)[0] == (42, metadata, -1)
        return
    assert committed(raw, group, topic) == {
        0: (42, metadata, 0),
        1: (-1, "", -1),
        2: (-1, "", -1),
    }


def test_a_fetch_of_all_offsets_returns_their_leader_epochs(
    raw: RawClient, group: str, topic: str
) -> None:
    assert_none(commit(raw, group, topic, 42, leader_epoch=0))
    _, _, epoch = committed(raw, group, topic)[0]  # -1 in versions without epochs
    (found,) = fetch_offsets(raw, group).topics
    assert [one.committed_leader_epoch for one in found.partitions] == [epoch]


def test_null_metadata_comes_back_as_empty(raw: RawClient, group: str, topic: str) -> None:
    assert_none(commit(raw, group, topic, 1, metadata=None))
    assert committed(raw, group, topic)[0] == (1, "", -1)


def test_metadata_that_is_too_long_is_refused(raw: RawClient, group: str, topic: str) -> None:
    code = commit(raw, group, topic, 1, metadata="x" * 4097)
    assert_error(code, ErrorCode.OFFSET_METADATA_TOO_LARGE)
    assert committed(raw, group, topic)[0] == (-1, "", -1)


@pytest.mark.parametrize("version", range(2, 10))
def test_every_offset_commit_version_stores_the_offset(
    raw: RawClient, group: str, topic: str, version: int
) -> None:
    assert_none(commit(raw, group, topic, version, metadata="m", version=version))
    assert committed(raw, group, topic)[0] == (version, "m", -1)


@pytest.mark.parametrize("version", range(1, 8))
def test_every_single_group_offset_fetch_version_returns_the_committed_offset(
    raw: RawClient, group: str, topic: str, version: int
) -> None:
    committed_epoch = 0 if serves(raw, OffsetCommitRequest, 6) else -1
    assert_none(commit(raw, group, topic, 9, metadata="m", leader_epoch=committed_epoch))
    request = group_requests.fetch_offsets(version, group, [(topic, request_for.NO_ID, [0, 1])])
    response = raw.ask(request, version, OffsetFetchResponse)
    assert_none(response.error_code)
    (found,) = response.topics
    epoch = committed_epoch if version >= 5 else -1
    assert [
        (p.committed_offset, p.metadata, p.committed_leader_epoch) for p in found.partitions
    ] == [(9, "m", epoch), (-1, "", -1)]
    if version >= 2:
        everything = raw.ask(
            OffsetFetchRequest(group_id=group, topics=None), version, OffsetFetchResponse
        )
        assert [[p.partition_index for p in t.partitions] for t in everything.topics] == [[0]]


def test_one_offset_fetch_returns_the_offsets_of_several_groups(
    raw: RawClient, topic: str, unique: Callable[[str], str]
) -> None:
    groups = [unique("many") for _ in range(3)]
    for i, group in enumerate(groups):
        coordinate(raw, group)
        assert_none(commit(raw, group, topic, i))
    request = OffsetFetchRequest(
        groups=[OffsetFetchRequestGroup(group_id=group, topics=None) for group in groups]
    )
    response = raw.ask(request, Prefer(8), OffsetFetchResponse)
    # Clients match the groups by id, and older releases list them in the order of a hash map.
    found = [(g.topics[0].partitions[0].committed_offset, g.group_id) for g in response.groups]
    assert sorted(found) == list(enumerate(groups))


@pytest.mark.skipif(10 not in versions(OffsetCommitRequest), reason="the release has no version 10")
def test_offsets_are_committed_and_fetched_by_topic_id_in_version_10(
    raw: RawClient, group: str, unique: Callable[[str], str]
) -> None:
    name = unique("by-id")
    topic_id = make_topic(raw, name)

    def commit_to(topic_id: bytes) -> int:
        request = request_for.commit(group, "", {0: 5}, topic_id=topic_id)
        (topic,) = raw.ask(request, 10, OffsetCommitResponse).topics
        assert topic.topic_id == topic_id
        return topic.partitions[0].error_code

    assert_none(commit_to(topic_id))
    assert_error(commit_to(b"\x09" * 16), ErrorCode.UNKNOWN_TOPIC_ID)

    def fetch_of(topic_id: bytes) -> tuple[int, int]:
        request = group_requests.fetch_offsets(10, group, [("", topic_id, [0])])
        (topic,) = raw.ask(request, 10, OffsetFetchResponse).groups[0].topics
        assert topic.topic_id == topic_id
        return topic.partitions[0].error_code, topic.partitions[0].committed_offset

    assert fetch_of(topic_id) == (0, 5)
    assert fetch_of(b"\x09" * 16) == (ErrorCode.UNKNOWN_TOPIC_ID, -1)


def test_an_unknown_topic_cannot_be_committed(
    raw: RawClient, group: str, topic: str, unique: Callable[[str], str]
) -> None:
    code = commit(raw, group, unique("absent"), 1)
    assert_error(code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    code = commit(raw, group, topic, 1, partition=3)
    assert_error(code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


def test_a_commit_by_a_member_of_an_unknown_group_is_refused(
    raw: RawClient, group: str, topic: str
) -> None:
    code = commit(raw, group, topic, 1, generation=3, member_id="nobody")
    is_old = apache.chosen().behaviour.has_old_group_coordinator
    if not (is_old or serves(raw, OffsetCommitRequest, 10)):  # it may have either coordinator
        is_old = code == ErrorCode.ILLEGAL_GENERATION or not serves(raw, OffsetCommitRequest, 9)
    assert_error(code, ErrorCode.ILLEGAL_GENERATION if is_old else ErrorCode.GROUP_ID_NOT_FOUND)
    code = commit(raw, group, topic, 1, generation=3, member_id="nobody", version=Prefer(8))
    assert_error(code, ErrorCode.ILLEGAL_GENERATION)


def test_a_commit_needs_the_current_generation_and_a_known_member_id(
    raw: RawClient, group: str, topic: str
) -> None:
    joined = join(raw, group_requests.join(group, topic=topic))
    member = {"generation": joined.generation_id, "member_id": joined.member_id}
    before_sync = commit(raw, group, topic, 1, **member)  # type: ignore[arg-type]
    assert_error(before_sync, ErrorCode.REBALANCE_IN_PROGRESS)
    assert_none(sync(raw, group, joined, {joined.member_id: assignment(b"a")}).error_code)
    assert_none(commit(raw, group, topic, 1, **member))  # type: ignore[arg-type]
    stale = commit(
        raw, group, topic, 2, generation=joined.generation_id + 1, member_id=joined.member_id
    )
    assert_error(stale, ErrorCode.ILLEGAL_GENERATION)
    other = commit(raw, group, topic, 2, generation=joined.generation_id, member_id="other")
    assert_error(other, ErrorCode.UNKNOWN_MEMBER_ID)
    simple = commit(raw, group, topic, 2)
    assert_error(simple, ErrorCode.UNKNOWN_MEMBER_ID)
    assert committed(raw, group, topic)[0][0] == 1


def test_a_group_with_an_empty_id_can_commit_offsets_and_be_deleted(
    raw: RawClient, topic: str
) -> None:
    found = coordinate(raw, "")
    with raw.connector.connect(found.host, found.port) as raw:
        assert_none(commit(raw, "", topic, 3))
        assert committed(raw, "", topic)[0][0] == 3
        response = raw.ask(DeleteGroupsRequest(groups_names=[""]), Prefer(2), DeleteGroupsResponse)
        assert_none(response.results[0].error_code)
        assert committed(raw, "", topic)[0][0] == -1


def test_offset_delete_removes_single_offsets_unless_the_group_is_subscribed(
    raw: RawClient, group: str, topic: str
) -> None:
    def delete(group: str, *partitions: int) -> OffsetDeleteResponse:
        request = request_for.delete_offsets(group, {topic: partitions})
        return raw.ask(request, 0, OffsetDeleteResponse)

    absent = delete(group, 0)  # before its first commit
    for partition in range(3):
        assert_none(commit(raw, group, topic, 7, partition=partition))
    response = delete(group, 0, 2, 9)
    assert_none(response.error_code)
    codes = {p.partition_index: p.error_code for p in response.topics[0].partitions}
    assert codes == {0: 0, 2: 0, 9: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
    found = {p: offset for p, (offset, _, _) in committed(raw, group, topic).items()}
    assert found == {0: -1, 1: 7, 2: -1}
    assert_error(absent.error_code, ErrorCode.GROUP_ID_NOT_FOUND)

    joined = join(raw, group_requests.join(group, topic=topic))
    sync(raw, group, joined, {joined.member_id: assignment(b"a")})
    refused = delete(group, 1)
    assert_none(refused.error_code)
    code = refused.topics[0].partitions[0].error_code
    assert_error(code, ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC)


@pytest.mark.marked(Needs.DELETION)
def test_deleting_a_topic_deletes_its_committed_offsets(
    raw: RawClient, group: str, unique: Callable[[str], str]
) -> None:
    name = unique("gone")
    make_topic(raw, name, 3)
    assert_none(commit(raw, group, name, 7))
    request = DeleteTopicsRequest(topics=[DeleteTopicState(name=name)], timeout_ms=10_000)
    assert_none(raw.ask(request, Prefer(6), DeleteTopicsResponse).responses[0].error_code)
    make_topic(raw, name, 3)
    comes_to(lambda: committed(raw, group, name)[0][0], -1)
