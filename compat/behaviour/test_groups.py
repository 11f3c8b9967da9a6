"""Classic groups, request by request: joins, syncs, heartbeats, leaves, static members."""

import threading
import time
from functools import partial
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.behaviour.groups import (
    RETRIABLE,
    commit,
    coordinate,
    describe_group,
    fetch_offsets,
    heartbeat,
    join,
    leave,
    stable_member,
    sync,
)
from kbroker.compat.behaviour.release import serves
from kbroker.compat.behaviour.topic_requests import assert_error, assert_none
from kbroker.compat.kit import group_requests
from kbroker.compat.kit.group_requests import assignment, subscription
from kbroker.compat.kit.waiting import attempts, comes_to, read_until, until
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from kbroker.wire.messages.join_group import JoinGroupRequest, JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.sync_group import SyncGroupResponse

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.compat.fixtures import NewBroker
    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(22)


@pytest.mark.item(23)
def test_the_first_find_coordinator_succeeds_or_fails_with_a_retriable_error(
    new_broker: NewBroker,
) -> None:
    broker = new_broker()
    with broker.connect() as raw:
        request = FindCoordinatorRequest(coordinator_keys=["first"])
        for _ in attempts("no coordinator is available"):
            found = raw.ask(request, Prefer(4), FindCoordinatorResponse).coordinators[0]
            if not found.error_code:
                break
            assert_error(found.error_code, ErrorCode.COORDINATOR_NOT_AVAILABLE)
        assert (found.host, found.port) == (broker.host, broker.port)
        code = read_until(
            lambda: fetch_offsets(raw, "first").error_code, lambda code: code not in RETRIABLE
        )
        assert_none(code)
        code = heartbeat(raw, "first", "nobody", 1)
        assert_error(code, ErrorCode.UNKNOWN_MEMBER_ID)


@pytest.mark.item(21)
@pytest.mark.parametrize("version", range(7))
def test_every_find_coordinator_version_finds_the_group_coordinator(
    raw: RawClient, broker: Broker, group: str, unique: Callable[[str], str], version: int
) -> None:
    if version >= 4:
        request = FindCoordinatorRequest(coordinator_keys=[group, other := unique("group")])
        found = raw.ask(request, version, FindCoordinatorResponse).coordinators
        assert [one.key for one in found] == [group, other]
        places = {(one.error_code, one.host, one.port) for one in found}
    else:
        answer = raw.ask(FindCoordinatorRequest(key=group), version, FindCoordinatorResponse)
        places = {(answer.error_code, answer.host, answer.port)}
    assert places == {(0, broker.host, broker.port)}


@pytest.mark.item(21)
def test_an_unknown_kind_of_coordinator_is_refused(raw: RawClient) -> None:
    request = FindCoordinatorRequest(coordinator_keys=["x"], key_type=9)
    (found,) = raw.ask(request, Prefer(6), FindCoordinatorResponse).coordinators
    assert_error(found.error_code, ErrorCode.INVALID_REQUEST)


@pytest.mark.item(24)
@pytest.mark.parametrize("version", range(10))
def test_every_join_group_version_forms_a_group(raw: RawClient, group: str, version: int) -> None:
    request = group_requests.join(group)
    first = raw.ask(request, version, JoinGroupResponse)
    if version >= 4:
        assert_error(first.error_code, ErrorCode.MEMBER_ID_REQUIRED)
        assert (first.generation_id, first.leader, first.members) == (-1, "", [])
        assert first.member_id
        request.member_id = first.member_id
        first = raw.ask(request, version, JoinGroupResponse)
    assert_none(first.error_code)
    assert (first.generation_id, first.protocol_name) == (1, "range")
    assert first.protocol_type == ("consumer" if version >= 7 else None)
    assert first.leader == first.member_id
    (member,) = first.members
    assert (member.member_id, member.metadata) == (first.member_id, subscription("t"))


@pytest.mark.item(24)
def test_an_assignment_that_the_broker_cannot_read_is_passed_on(raw: RawClient, group: str) -> None:
    joined = join(raw, group_requests.join(group))
    done = sync(raw, group, joined, {joined.member_id: b"own format"})
    assert (done.error_code, done.assignment) == (0, b"own format")


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"session_ms": 5_999}, ErrorCode.INVALID_SESSION_TIMEOUT),
        ({"session_ms": 1_800_001}, ErrorCode.INVALID_SESSION_TIMEOUT),
        ({"protocols": {}}, ErrorCode.INCONSISTENT_GROUP_PROTOCOL),
        ({"protocol_type": ""}, ErrorCode.INCONSISTENT_GROUP_PROTOCOL),
        ({"member_id": "nobody"}, ErrorCode.UNKNOWN_MEMBER_ID),
    ],
)
def test_an_invalid_join_group_request_gets_the_matching_error(
    raw: RawClient, group: str, changes: dict[str, object], error: ErrorCode
) -> None:
    response = raw.ask(group_requests.join(group, **changes), Prefer(9), JoinGroupResponse)  # type: ignore[arg-type]
    assert_error(response.error_code, error)


@pytest.mark.usefixtures("group")  # so that the coordinator is loaded
def test_joining_with_an_empty_group_id_is_refused(raw: RawClient) -> None:
    response = raw.ask(group_requests.join(""), Prefer(9), JoinGroupResponse)
    assert_error(response.error_code, ErrorCode.INVALID_GROUP_ID)


def test_a_member_without_a_common_protocol_is_refused(
    raw: RawClient, group: str, connect: Callable[[], RawClient]
) -> None:
    stable_member(raw, group)
    other = connect()
    response = join(other, group_requests.join(group, protocols={"sticky": subscription("t")}))
    assert_error(response.error_code, ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    response = join(other, group_requests.join(group, protocol_type="connect"))
    assert_error(response.error_code, ErrorCode.INCONSISTENT_GROUP_PROTOCOL)


def test_a_heartbeat_is_refused_for_a_wrong_generation_member_or_group(
    raw: RawClient, group: str, unique: Callable[[str], str]
) -> None:
    joined = join(raw, group_requests.join(group))
    member, generation = joined.member_id, joined.generation_id
    assert_none(heartbeat(raw, group, member, generation))  # before SyncGroup
    sync(raw, group, joined, {member: assignment()})
    assert_none(heartbeat(raw, group, member, generation))
    assert_error(heartbeat(raw, group, member, generation + 1), ErrorCode.ILLEGAL_GENERATION)
    assert_error(heartbeat(raw, group, "nobody", generation), ErrorCode.UNKNOWN_MEMBER_ID)
    absent = heartbeat(raw, unique("absent"), member, 1)
    assert_error(absent, ErrorCode.UNKNOWN_MEMBER_ID)


@pytest.mark.parametrize("version", range(5))
def test_every_heartbeat_version_succeeds_for_a_stable_member(
    raw: RawClient, group: str, version: int
) -> None:
    joined = stable_member(raw, group)
    request = HeartbeatRequest(
        group_id=group, generation_id=joined.generation_id, member_id=joined.member_id
    )
    assert_none(raw.ask(request, version, HeartbeatResponse).error_code)


def test_a_member_joining_or_leaving_triggers_a_rebalance(
    raw: RawClient, group: str, connect: Callable[[], RawClient]
) -> None:
    first = stable_member(raw, group)
    other = connect()
    request = group_requests.join(group)
    request.member_id = other.ask(request, Prefer(9, oldest=4), JoinGroupResponse).member_id
    waiting = other.send(request, Prefer(9))
    await_code(raw, group, first, ErrorCode.REBALANCE_IN_PROGRESS)
    again = raw.ask(group_requests.join(group, first.member_id), Prefer(9), JoinGroupResponse)
    second = other.receive(waiting, Prefer(9), JoinGroupResponse)
    assert (again.generation_id, second.generation_id) == (2, 2)
    assert again.leader == second.leader == first.member_id
    assert {m.member_id for m in again.members} == {first.member_id, second.member_id}
    assert second.members == []

    follower = other.send(group_requests.sync(group, second.member_id, 2), Prefer(5))
    assignments = {first.member_id: assignment(b"one"), second.member_id: assignment(b"two")}
    assert sync(raw, group, again, assignments).assignment == assignment(b"one")
    assert other.receive(follower, Prefer(5), SyncGroupResponse).assignment == assignment(b"two")
    described = describe_group(raw, group)
    assert (described.group_state, described.protocol_data) == ("Stable", "range")
    assert {m.member_id: m.member_assignment for m in described.members} == assignments

    # One leaves: the other hears of it at its next heartbeat.
    left = leave(other, group, (second.member_id, None))
    assert_none(left.error_code)
    await_code(raw, group, again, ErrorCode.REBALANCE_IN_PROGRESS)
    third = raw.ask(group_requests.join(group, first.member_id), Prefer(9), JoinGroupResponse)
    assert [m.member_id for m in third.members] == [first.member_id]


def await_code(raw: RawClient, group: str, joined: JoinGroupResponse, code: ErrorCode) -> None:
    """Send heartbeats until one returns this error code."""
    comes_to(lambda: heartbeat(raw, group, joined.member_id, joined.generation_id), code)


def test_a_member_that_does_not_rejoin_within_the_rebalance_timeout_is_removed(
    raw: RawClient, group: str, connect: Callable[[], RawClient]
) -> None:
    """The rebalance timeout, not the session's, bounds the wait."""
    old = join(raw, group_requests.join(group, session_ms=60_000, rebalance_ms=1_500))
    sync(raw, group, old, {old.member_id: assignment()})
    started = time.monotonic()
    new = join(connect(), group_requests.join(group, rebalance_ms=1_500))
    assert 1.0 < time.monotonic() - started < 30
    assert [m.member_id for m in new.members] == [new.member_id]
    code = heartbeat(raw, group, old.member_id, old.generation_id)
    assert_error(code, ErrorCode.UNKNOWN_MEMBER_ID)


def test_a_member_without_heartbeats_is_removed_after_its_session_timeout(
    raw: RawClient, group: str
) -> None:
    joined = join(raw, group_requests.join(group, session_ms=6_000))
    started = time.monotonic()  # before the request that renews the session
    sync(raw, group, joined, {joined.member_id: assignment()})
    assert describe_group(raw, group).group_state == "Stable"
    while describe_group(raw, group).group_state != "Empty":
        assert time.monotonic() - started < 60
        time.sleep(0.1)
    assert time.monotonic() - started > 5
    code = heartbeat(raw, group, joined.member_id, joined.generation_id)
    assert_error(code, ErrorCode.UNKNOWN_MEMBER_ID)


@pytest.mark.item(24)
def test_a_static_member_joins_in_one_step_and_its_rejoin_fences_the_old_member_id(
    raw: RawClient, group: str, connect: Callable[[], RawClient]
) -> None:
    first = raw.ask(group_requests.join(group, instance="i"), Prefer(9), JoinGroupResponse)
    assert_none(first.error_code)
    sync(raw, group, first, {first.member_id: assignment(b"mine")}, instance="i")

    again = connect().ask(group_requests.join(group, instance="i"), Prefer(9), JoinGroupResponse)
    assert_none(again.error_code)
    assert again.generation_id == first.generation_id
    assert again.member_id != first.member_id
    done = sync(connect(), group, again, instance="i")
    assert (done.error_code, done.assignment) == (0, assignment(b"mine"))

    generation = first.generation_id
    fenced = heartbeat(raw, group, first.member_id, generation, "i")
    assert_error(fenced, ErrorCode.FENCED_INSTANCE_ID)
    assert_error(
        heartbeat(raw, group, again.member_id, generation, "other"), ErrorCode.UNKNOWN_MEMBER_ID
    )
    assert_none(heartbeat(raw, group, again.member_id, generation, "i"))
    rejoin = raw.ask(
        group_requests.join(group, first.member_id, instance="i"), Prefer(9), JoinGroupResponse
    )
    assert_error(rejoin.error_code, ErrorCode.FENCED_INSTANCE_ID)


@pytest.mark.item(24)
def test_a_static_member_that_rejoins_gets_its_new_session_timeout(
    raw: RawClient, group: str
) -> None:
    stable_member(raw, group, instance="i")  # with 120 s
    again = join(raw, group_requests.join(group, instance="i", session_ms=6_000))
    assert_none(sync(raw, group, again, instance="i").error_code)
    assert_none(heartbeat(raw, group, again.member_id, again.generation_id, "i"))
    comes_to(lambda: describe_group(raw, group).group_state, "Empty")


@pytest.mark.item(24)
def test_a_static_member_that_rejoins_gets_its_new_rebalance_timeout(
    raw: RawClient, group: str, connect: Callable[[], RawClient]
) -> None:
    """A rebalance waits for the silent member only as long as it last asked (KAFKA-14009)."""
    stable_member(raw, group, instance="i")  # with 120 s
    again = join(raw, group_requests.join(group, instance="i", rebalance_ms=1_500))
    assert_none(sync(raw, group, again, instance="i").error_code)
    started = time.monotonic()
    assert_none(join(connect(), group_requests.join(group, rebalance_ms=1_500)).error_code)
    assert 1.0 < time.monotonic() - started < 30


@pytest.mark.item(24)
def test_a_static_member_can_leave_by_its_instance_id(raw: RawClient, group: str) -> None:
    stable_member(raw, group, instance="i")
    left = leave(raw, group, ("", "i"), ("", "absent"), ("nobody", None))
    assert_none(left.error_code)
    codes = [(m.group_instance_id, ErrorCode(m.error_code).name) for m in left.members]
    assert codes == [
        ("i", "NONE"),
        ("absent", "UNKNOWN_MEMBER_ID"),
        (None, "UNKNOWN_MEMBER_ID"),
    ]
    assert describe_group(raw, group).group_state == "Empty"


@pytest.mark.parametrize("version", range(3))
def test_old_leave_group_versions_remove_a_single_member(
    raw: RawClient, group: str, version: int
) -> None:
    joined = stable_member(raw, group)
    request = LeaveGroupRequest(group_id=group, member_id="nobody")
    response = raw.ask(request, version, LeaveGroupResponse)
    assert_error(response.error_code, ErrorCode.UNKNOWN_MEMBER_ID)
    request = LeaveGroupRequest(group_id=group, member_id=joined.member_id)
    assert_none(raw.ask(request, version, LeaveGroupResponse).error_code)


def test_a_group_is_described_listed_and_deleted_only_when_empty(
    raw: RawClient, group: str
) -> None:
    absent = describe_group(raw, group)
    version = raw.version_of(DescribeGroupsRequest, Prefer(6))
    assert_error(
        absent.error_code, ErrorCode.GROUP_ID_NOT_FOUND if version == 6 else ErrorCode.NONE
    )
    assert absent.group_state == "Dead"
    joined = stable_member(raw, group)
    described = describe_group(raw, group)
    (member,) = described.members
    assert member.client_id == "compat"
    assert member.client_host == "/127.0.0.1"
    assert member.member_metadata == subscription("t")
    assert described.authorized_operations == -(2**31)
    allowed = raw.ask(
        DescribeGroupsRequest(groups=[group], include_authorized_operations=True),
        Prefer(6),
        DescribeGroupsResponse,
    ).groups[0]
    of_configs = (1 << 10) | (1 << 11) if apache.chosen().keys("GROUP") else 0
    if version < 6:  # the broker may predate the configs of groups
        of_configs &= allowed.authorized_operations
    assert allowed.authorized_operations == (1 << 3) | (1 << 6) | (1 << 8) | of_configs

    def listed(**filters: list[str]) -> list[tuple[str, str, str]]:
        response = raw.ask(ListGroupsRequest(**filters), Prefer(5), ListGroupsResponse)
        return [
            (one.protocol_type, one.group_state, one.group_type)
            for one in response.groups
            if one.group_id == group
        ]

    has_states, has_types = (serves(raw, ListGroupsRequest, first) for first in (4, 5))
    stable = [("consumer", "Stable" if has_states else "", "classic" if has_types else "")]
    assert listed() == stable
    if has_states:
        # The filter ignores case since the release that added types.
        assert listed(states_filter=["stable" if has_types else "Stable"]) == stable
        assert listed(states_filter=["Empty"]) == []
    if has_types:
        assert listed(types_filter=["Classic"]) == stable
        assert listed(types_filter=["consumer"]) == []

    def delete() -> int:
        request = DeleteGroupsRequest(groups_names=[group])
        return raw.ask(request, Prefer(2), DeleteGroupsResponse).results[0].error_code

    assert_error(delete(), ErrorCode.NON_EMPTY_GROUP)
    leave(raw, group, (joined.member_id, None))
    assert_none(delete())
    assert_error(delete(), ErrorCode.GROUP_ID_NOT_FOUND)


def test_many_groups_form_at_once(
    broker: Broker, unique: Callable[[str], str], raw: RawClient
) -> None:
    """Dynamic and static members of ten groups, three a group, all at the same time."""
    has_static = serves(raw, JoinGroupRequest, 5)
    groups = [unique("crowd") for _ in range(10)]
    for group in groups:
        coordinate(raw, group)
    outcomes: dict[tuple[str, int], tuple[str, int, bytes]] = {}

    def share(members: int, member_id: str) -> bytes:
        return assignment(f"{members} {member_id}".encode())

    def member(group: str, number: int) -> None:
        instance = f"static-{number}" if number % 2 and has_static else None
        with broker.connect() as own:
            member_id = ""
            for _ in attempts("the group does not form"):
                joined = join(own, group_requests.join(group, member_id, instance=instance))
                assert_none(joined.error_code)
                member_id = joined.member_id
                count = len(joined.members)
                parts = {m.member_id: share(count, m.member_id) for m in joined.members}
                done = sync(own, group, joined, parts, instance=instance)
                if done.error_code == ErrorCode.REBALANCE_IN_PROGRESS:
                    continue
                assert_none(done.error_code)
                if done.assignment == share(3, member_id):
                    outcomes[group, number] = (member_id, joined.generation_id, done.assignment)
                    return
                # Stay until another comes.
                code = until(
                    partial(heartbeat, own, group, member_id, joined.generation_id, instance)
                )
                assert_error(code, ErrorCode.REBALANCE_IN_PROGRESS)

    threads = [
        threading.Thread(target=member, args=(group, i)) for group in groups for i in range(3)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(outcomes) == 30
    for group in groups:
        mine = [outcomes[group, i] for i in range(3)]
        assert all(part == share(3, member_id) for member_id, _, part in mine)
        assert len({generation for _, generation, _ in mine}) == 1
        assert len({member_id for member_id, _, _ in mine}) == 3


@pytest.mark.item(23)
def test_a_group_survives_a_restart(new_broker: NewBroker) -> None:
    broker = new_broker()
    with broker.connect() as raw:
        coordinate(raw, "lives")
        joined = join(raw, group_requests.join("lives", session_ms=30_000))
        sync(raw, "lives", joined, {joined.member_id: assignment(b"kept")})
    broker.restart()
    with broker.connect() as raw:
        coordinate(raw, "lives")
        described = describe_group(raw, "lives")
        assert described.group_state == "Stable"
        assert [m.member_assignment for m in described.members] == [assignment(b"kept")]
        assert_none(heartbeat(raw, "lives", joined.member_id, joined.generation_id))
        code = commit(raw, "lives", "absent", 1)
        assert code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
