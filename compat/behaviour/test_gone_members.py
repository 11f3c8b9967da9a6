"""Members that disconnect, or whose LeaveGroup is queued behind a waiting JoinGroup."""

import socket
import struct
import time
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.groups import (
    describe_group,
    heartbeat,
    stable_member,
    sync,
)
from kbroker.compat.behaviour.topic_requests import assert_error, assert_none
from kbroker.compat.kit import group_requests
from kbroker.compat.kit.group_requests import assignment
from kbroker.compat.kit.waiting import until
from kbroker.compat.marks import Sees
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(22)

SESSION_MS = 6000  # the least that brokers take, group.min.session.timeout.ms
ALMOST_S = SESSION_MS / 1000 - 1
JOIN_VERSION, LEAVE_VERSION = Prefer(9, oldest=4), Prefer(5)


def close(raw: RawClient) -> None:
    raw.close()


def end(raw: RawClient) -> None:
    """Shut down the sending side and keep reading."""
    raw._socket.shutdown(socket.SHUT_WR)


def reset(raw: RawClient) -> None:
    """Reset the connection, as the kernel does when a process ends with unread data."""
    raw._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    raw.close()


def stay(raw: RawClient) -> None:
    pass


def await_rebalance(raw: RawClient, group: str, joined: JoinGroupResponse) -> None:
    """Send heartbeats until one says that there is a rebalance."""
    code = until(lambda: heartbeat(raw, group, joined.member_id, joined.generation_id))
    assert_error(code, ErrorCode.REBALANCE_IN_PROGRESS)


def rejoin(raw: RawClient, group: str, joined: JoinGroupResponse) -> JoinGroupResponse:
    request = group_requests.join(group, joined.member_id)
    answer = raw.ask(request, JOIN_VERSION, JoinGroupResponse)
    assert_none(answer.error_code)
    return answer


def ask_to_join(raw: RawClient, group: str) -> str:
    """Send the first JoinGroup of a dynamic member, and return the member id."""
    request = group_requests.join(group, session_ms=SESSION_MS)
    answer = raw.ask(request, JOIN_VERSION, JoinGroupResponse)
    assert_error(answer.error_code, ErrorCode.MEMBER_ID_REQUIRED)
    return answer.member_id


def begin_to_join(raw: RawClient, group: str) -> tuple[str, int]:
    """Send both JoinGroup requests. Return the member id and the second one's correlation id."""
    member_id = ask_to_join(raw, group)
    request = group_requests.join(group, member_id, session_ms=SESSION_MS)
    return member_id, raw.send(request, JOIN_VERSION)


@pytest.mark.parametrize("go", [stay, end, close])
@pytest.mark.marked(Sees.LOGIN)  # TLS cannot close half a connection
def test_a_leave_group_queued_behind_a_join_removes_the_member_once_the_join_completes(
    raw: RawClient, group: str, connect: Callable[[], RawClient], go: Callable[[RawClient], None]
) -> None:
    first = stable_member(raw, group)
    guest = connect()
    member_id, join_id = begin_to_join(guest, group)
    leaving = LeaveGroupRequest(group_id=group, members=[MemberIdentity(member_id=member_id)])
    leave_id = guest.send(leaving, LEAVE_VERSION)
    await_rebalance(raw, group, first)
    go(guest)
    assert len(describe_group(raw, group).members) == 2
    both = rejoin(raw, group, first)
    assert len(both.members) == 2
    await_rebalance(raw, group, both)
    assert len(describe_group(raw, group).members) == 1
    if go is not close:
        assert_none(guest.receive(join_id, JOIN_VERSION, JoinGroupResponse).error_code)
        left = guest.receive(leave_id, LEAVE_VERSION, LeaveGroupResponse)
        assert_none(left.error_code or left.members[0].error_code)
    alone = rejoin(raw, group, both)
    assert (alone.generation_id, len(alone.members)) == (both.generation_id + 1, 1)


@pytest.mark.full
@pytest.mark.parametrize("go", [close, reset])
def test_a_member_that_disconnects_during_join_group_is_removed_after_its_session(
    raw: RawClient, group: str, connect: Callable[[], RawClient], go: Callable[[RawClient], None]
) -> None:
    first = stable_member(raw, group)
    guest = connect()
    begin_to_join(guest, group)
    await_rebalance(raw, group, first)
    go(guest)
    started = time.monotonic()
    both = rejoin(raw, group, first)
    assert len(both.members) == 2
    done = sync(raw, group, both, {both.member_id: assignment(b"all")})
    assert_none(done.error_code)
    await_rebalance(raw, group, both)
    assert time.monotonic() - started > ALMOST_S
    assert len(rejoin(raw, group, both).members) == 1


@pytest.mark.full
def test_a_pending_member_that_disconnects_delays_a_rebalance_until_its_session_ends(
    raw: RawClient, group: str, connect: Callable[[], RawClient]
) -> None:
    first = stable_member(raw, group)
    guest = connect()
    ask_to_join(guest, group)
    guest.close()
    started = time.monotonic()
    assert len(rejoin(raw, group, first).members) == 1
    assert time.monotonic() - started > ALMOST_S
