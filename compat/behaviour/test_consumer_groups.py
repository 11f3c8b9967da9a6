"""Consumer groups of KIP-848, request by request: epochs, static members, commits, both protocols.

An assignment comes when the coordinator has made it, so members send heartbeats until it is there.
"""

from typing import TYPE_CHECKING

import pytest
from confluent_kafka import Consumer

from kbroker.compat import apache, login
from kbroker.compat.behaviour.classic_members import (
    PARTITIONS,
    classic_assignment,
    classic_join,
    classic_request,
    classic_share,
    group_type,
)
from kbroker.compat.behaviour.consumer_groups import (
    LEAVING_FOR_NOW,
    Member,
    Partitions,
    assigned_by,
    describe,
    settle,
)
from kbroker.compat.behaviour.groups import commit, fetch_offsets, heartbeat, leave, sync
from kbroker.compat.behaviour.topic_requests import assert_error, assert_none, make_topic, produce
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import attempts, comes_to
from kbroker.compat.marks import Sees
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

    NewMember = Callable[..., Member]

pytestmark = [
    pytest.mark.item(24),
    pytest.mark.needs(ConsumerGroupHeartbeatRequest, ConsumerGroupDescribeRequest),
    pytest.mark.skipif(
        "group.version" not in apache.chosen().features,
        reason="the release has the consumer protocol turned off",
    ),
    pytest.mark.marked(Sees.CONSUMER_GROUPS),
]


@pytest.fixture
def topic(unique: Callable[[str], str]) -> str:
    return unique("assigned")


@pytest.fixture
def topic_id(raw: RawClient, topic: str) -> bytes:
    return make_topic(raw, topic, PARTITIONS)


@pytest.fixture
def everything(topic_id: bytes) -> Partitions:
    return frozenset((topic_id, partition) for partition in range(PARTITIONS))


@pytest.fixture
def new_member(raw: RawClient, group: str, topic: str) -> Iterator[NewMember]:
    made: list[Member] = []

    def new(member_id: str, instance: str | None = None) -> Member:
        made.append(Member(raw, group, [topic], member_id, instance))
        return made[-1]

    yield new
    for one in made:
        one.ask(-1)  # whichever are still in the group


def test_a_joining_member_gets_its_assignment_by_topic_id_and_only_once(
    new_member: NewMember, everything: Partitions
) -> None:
    """The member joins with epoch 0 and its own id."""
    member = new_member("one")
    joined = member.join()
    assert joined.member_epoch > 0
    assert joined.heartbeat_interval_ms > 0
    settle(lambda: member.owned == everything, member)
    for _ in range(3):
        answer = member.ask(member.epoch)
        assert_none(answer.error_code)
        assert (answer.member_epoch, answer.assignment) == (member.epoch, None)
    assert assigned_by(member.ask(member.epoch, is_full=True)) == everything


def test_a_partition_is_revoked_before_it_is_assigned_to_another_member(
    new_member: NewMember, everything: Partitions
) -> None:
    """A partition moves only after its owner has acknowledged the revocation."""
    one, two = new_member("one"), new_member("two")
    one.join()
    settle(lambda: one.owned == everything, one)
    before = one.epoch
    two.join()
    assert two.owned == frozenset()  # the first member still owns all
    for _ in attempts("the first member is not asked to revoke", interval_s=0.1):
        if (asked := assigned_by(one.ask(one.epoch))) is not None:
            break
        two.beat()
        assert two.owned == frozenset()
    assert asked is not None
    assert len(asked) == PARTITIONS // 2
    two.beat()
    assert two.owned == frozenset()  # the revocation is not acknowledged yet
    one.own(asked)
    settle(lambda: one.owned | two.owned == everything and one.epoch == two.epoch, one, two)
    assert len(two.owned) == PARTITIONS // 2
    assert not one.owned & two.owned
    assert one.epoch > before
    two.leave()
    settle(lambda: one.owned == everything, one)
    assert one.epoch > two.epoch


def test_heartbeats_with_a_wrong_epoch_member_id_or_assignor_are_refused(
    new_member: NewMember, everything: Partitions
) -> None:
    member = new_member("one")
    member.join()
    settle(lambda: member.owned == everything, member)
    member.refused(member.epoch + 1, ErrorCode.FENCED_MEMBER_EPOCH)
    new_member("nobody").refused(1, ErrorCode.UNKNOWN_MEMBER_ID)
    new_member("").refused(0, ErrorCode.INVALID_REQUEST)
    member.refused(-3, ErrorCode.INVALID_REQUEST)
    unknown = new_member("other").ask(0, assignor="no-such-assignor")
    assert_error(unknown.error_code, ErrorCode.UNSUPPORTED_ASSIGNOR)
    member.leave()
    member.refused(member.epoch, ErrorCode.UNKNOWN_MEMBER_ID)
    member.refused(-1, ErrorCode.UNKNOWN_MEMBER_ID)


def test_a_join_with_missing_fields_or_an_invalid_regex_is_refused(
    raw: RawClient, group: str, topic: str
) -> None:
    def code(**told: object) -> int:
        request = ConsumerGroupHeartbeatRequest(group_id=group, member_id="m", **told)  # type: ignore[arg-type]
        return raw.ask(request, 1, ConsumerGroupHeartbeatResponse).error_code

    whole = {
        "rebalance_timeout_ms": 30_000,
        "subscribed_topic_names": [topic],
        "topic_partitions": [],
    }
    for lacking in whole:
        rest = {key: value for key, value in whole.items() if key != lacking}
        assert_error(code(**rest), ErrorCode.INVALID_REQUEST)
    regex = {**whole, "subscribed_topic_names": None, "subscribed_topic_regex": "("}
    assert_error(code(**regex), ErrorCode.INVALID_REGULAR_EXPRESSION)


def test_a_static_member_that_leaves_temporarily_gets_its_assignment_back(
    new_member: NewMember, everything: Partitions
) -> None:
    first, other, second = new_member("one", "i"), new_member("two"), new_member("three", "i")
    first.join()
    other.join()
    settle(lambda: len(first.owned) == len(other.owned) == PARTITIONS // 2, first, other)
    kept, epoch = first.owned, other.epoch
    second.refused(0, ErrorCode.UNRELEASED_INSTANCE_ID)
    first.leave(LEAVING_FOR_NOW)
    for _ in range(3):
        other.beat()
    assert (other.owned, other.epoch) == (everything - kept, epoch)  # its partitions are reserved
    second.join()
    settle(lambda: second.owned == kept, second, other)
    first.refused(first.epoch, ErrorCode.FENCED_INSTANCE_ID)
    assert other.epoch == epoch
    second.leave()
    settle(lambda: other.owned == everything, other)
    first.refused(first.epoch, ErrorCode.UNKNOWN_MEMBER_ID)


@pytest.mark.parametrize("version", range(2))
def test_describe_returns_members_with_their_epochs_and_assignments(
    raw: RawClient,
    group: str,
    new_member: NewMember,
    topic: str,
    everything: Partitions,
    version: int,
) -> None:
    absent = describe(raw, group, version)  # nobody has joined yet
    assert_error(absent.error_code, ErrorCode.GROUP_ID_NOT_FOUND)
    member = new_member("one", "i")
    member.join(assignor="range")
    settle(lambda: member.owned == everything, member)
    found = describe(raw, group, version)
    assert_none(found.error_code)
    assert (found.group_state, found.assignor_name) == ("Stable", "range")
    assert found.group_epoch == found.assignment_epoch == member.epoch
    (seen,) = found.members
    assert (seen.member_id, seen.instance_id, seen.member_epoch) == ("one", "i", member.epoch)
    assert (seen.client_id, seen.subscribed_topic_names) == ("compat", [topic])
    for assignment in (seen.assignment, seen.target_assignment):
        (one,) = assignment.topic_partitions
        told = frozenset((one.topic_id, partition) for partition in one.partitions)
        assert (one.topic_name, told) == (topic, everything)
    if version >= 1:
        assert seen.member_type == 1  # of the new protocol
    assert group_type(raw, group) == "consumer"
    member.leave()
    assert describe(raw, group, version).group_state == "Empty"


def commit_by_id(
    raw: RawClient, group: str, topic_id: bytes, offset: int, epoch: int, member_id: str
) -> int:
    request = request_for.commit(
        group, "", {0: offset}, topic_id=topic_id, generation=epoch, member_id=member_id
    )
    return raw.ask(request, 10, OffsetCommitResponse).topics[0].partitions[0].error_code


def test_offset_commit_and_fetch_validate_the_member_epoch(
    raw: RawClient, group: str, new_member: NewMember, topic: str, topic_id: bytes
) -> None:
    member = new_member("one")
    member.join()
    settle(lambda: bool(member.owned), member)

    def code(offset: int, epoch: int, member_id: str, version: int) -> int:
        if version >= 10:
            return commit_by_id(raw, group, topic_id, offset, epoch, member_id)
        options = {"generation": epoch, "member_id": member_id, "version": version}
        return commit(raw, group, topic, offset, **options)  # type: ignore[arg-type]

    for version in (9, 10):
        assert_none(code(version, member.epoch, "one", version))
        stale = code(1, member.epoch + 1, "one", version)
        assert_error(stale, ErrorCode.STALE_MEMBER_EPOCH)
        assert_error(code(1, member.epoch, "nobody", version), ErrorCode.UNKNOWN_MEMBER_ID)
        assert_error(code(1, -1, "", version), ErrorCode.UNKNOWN_MEMBER_ID)  # not a member
    # Clients before version 9 cannot handle STALE_MEMBER_EPOCH.
    assert_error(code(1, member.epoch + 1, "one", 8), ErrorCode.UNSUPPORTED_VERSION)

    def fetch(epoch: int, member_id: str | None, version: int) -> tuple[int, list[int]]:
        wanted = OffsetFetchRequestTopics(
            name=topic if version < 10 else "",
            topic_id=topic_id if version >= 10 else bytes(16),
            partition_indexes=[0],
        )
        one = OffsetFetchRequestGroup(
            group_id=group, member_id=member_id, member_epoch=epoch, topics=[wanted]
        )
        found = raw.ask(OffsetFetchRequest(groups=[one]), version, OffsetFetchResponse).groups[0]
        offsets = [p.committed_offset for t in found.topics for p in t.partitions]
        return found.error_code, offsets

    for version in (9, 10):
        assert fetch(member.epoch, "one", version) == (0, [10])
        assert fetch(-1, None, version) == (0, [10])  # a tool, which is no member
        code_ = fetch(member.epoch + 1, "one", version)[0]
        assert_error(code_, ErrorCode.STALE_MEMBER_EPOCH)
        assert_error(fetch(member.epoch, "nobody", version)[0], ErrorCode.UNKNOWN_MEMBER_ID)
    member.leave()
    assert fetch(-1, None, 10) == (0, [10])


def test_the_previous_member_epoch_is_accepted_after_a_lost_response(
    new_member: NewMember, everything: Partitions
) -> None:
    """The member must own no more than the lost response assigned to it."""
    one, two = new_member("one"), new_member("two")
    one.join()
    settle(lambda: one.owned == everything, one)
    before, owned = one.epoch, one.owned
    two.join()
    settle(lambda: one.epoch > before and len(two.owned) == PARTITIONS // 2, one, two)
    again = one.ask(before, owned=one.owned)
    assert_none(again.error_code)
    assert again.member_epoch == one.epoch
    assert_error(one.ask(before, owned=owned).error_code, ErrorCode.FENCED_MEMBER_EPOCH)


@pytest.mark.client("librdkafka")
def test_a_librdkafka_consumer_shares_partitions_with_a_raw_protocol_member(
    broker: Broker,
    raw: RawClient,
    group: str,
    new_member: NewMember,
    topic: str,
    everything: Partitions,
) -> None:
    """librdkafka uses the new protocol here, and commits and leaves by itself."""
    for partition in range(PARTITIONS):
        assert_none(produce(raw, topic, batch(b"v"), partition=partition).error_code)
    consumer = Consumer(
        {
            **login.for_librdkafka(broker.bootstrap),
            "group.id": group,
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe([topic])
    seen: set[object] = set()
    try:
        for _ in attempts(lambda: seen, interval_s=0):
            if len(seen) == PARTITIONS:
                break
            message = consumer.poll(1)
            if message is not None:
                assert message.error() is None
                seen.add(message.partition())
        consumer.commit(asynchronous=False)
        assert fetch_offsets(raw, group, {topic: [0]}).topics[0].partitions[0].committed_offset == 1
        member = new_member("one")
        member.join()
        half = PARTITIONS // 2
        for _ in attempts(lambda: member.owned, interval_s=0):
            if len(member.owned) == len(consumer.assignment()) == half:
                break
            consumer.poll(0.1)
            member.beat()
        parts = {one.partition for one in consumer.assignment()}
        assert parts | {partition for _, partition in member.owned} == set(range(PARTITIONS))
    finally:
        consumer.close()
    settle(lambda: member.owned == everything, member)


# A classic and a new member in one group, as the default of group.consumer.migration.policy allows.


@pytest.mark.usefixtures("topic_id")
def test_a_group_converts_from_classic_to_consumer_and_back_without_downtime(
    raw: RawClient, group: str, new_member: NewMember, topic: str
) -> None:
    """The classic member and the group's offsets survive both conversions."""
    classic = classic_join(raw, classic_request(group, topic))
    done = sync(raw, group, classic, {classic.member_id: classic_assignment(topic)})
    assert classic_share(done.assignment) == set(range(PARTITIONS))
    membership = {"generation": classic.generation_id, "member_id": classic.member_id}
    assert_none(commit(raw, group, topic, 3, **membership))  # type: ignore[arg-type]
    assert group_type(raw, group) == "classic"

    member = new_member("new")
    member.join()
    assert group_type(raw, group) == "consumer"
    # The classic one hears of the rebalance by its heartbeat, as ever, and joins again.
    share: set[int] = set()
    for attempt in attempts("the partitions are not shared evenly", interval_s=0.1):
        attempt.result = member.owned, share
        owned = {partition for _, partition in member.owned}
        if owned | share == set(range(PARTITIONS)) and len(share) == PARTITIONS // 2:
            break
        member.beat()
        code = heartbeat(raw, group, classic.member_id, classic.generation_id)
        if code == ErrorCode.REBALANCE_IN_PROGRESS:
            classic = classic_join(raw, classic_request(group, topic, classic.member_id))
            done = sync(raw, group, classic)
            assert_none(done.error_code)
            share = classic_share(done.assignment)
        else:
            assert_none(code)
    assert len(member.owned) == PARTITIONS // 2
    kinds = {one.member_id: one.member_type for one in describe(raw, group).members}
    assert kinds == {classic.member_id: 0, "new": 1}

    # With the last of the new members gone it is a classic group again.
    member.leave()
    assert group_type(raw, group) == "classic"
    comes_to(
        lambda: heartbeat(raw, group, classic.member_id, classic.generation_id),
        ErrorCode.REBALANCE_IN_PROGRESS,
    )
    classic = classic_join(raw, classic_request(group, topic, classic.member_id))
    assert [one.member_id for one in classic.members] == [classic.member_id]
    found = raw.ask(request_for.committed_offsets(group), Prefer(9), OffsetFetchResponse).groups[0]
    assert found.topics[0].partitions[0].committed_offset == 3
    assert_none(leave(raw, group, (classic.member_id, None)).error_code)
