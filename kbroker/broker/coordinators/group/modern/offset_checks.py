"""Checks offset requests by member epoch. Each function returns NONE or the error to respond."""

from typing import TYPE_CHECKING, Final

from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.wire.messages.offset_commit import OffsetCommitRequest
    from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup

    from .group import AnyGroup

COMMIT_VERSION_WITH_MEMBER_EPOCH: Final = 9


def validate_commit(
    group: AnyGroup,
    request: OffsetCommitRequest,
    api_version: int,
    has_held_since: Callable[[int], bool],
    *,
    is_transactional: bool,
) -> ErrorCode:
    """Check the sender of a commit.

    An older epoch is accepted if the member `has_held_since(epoch)` all its partitions (KIP-1251).
    """
    member_id, epoch = request.member_id, request.generation_id_or_member_epoch
    is_anonymous = epoch == -1 and not member_id and request.group_instance_id is None
    if (epoch < 0 and group.is_empty) or (is_transactional and is_anonymous):
        return ErrorCode.NONE
    if member_id not in group.members:
        return ErrorCode.UNKNOWN_MEMBER_ID
    if not is_transactional and api_version < COMMIT_VERSION_WITH_MEMBER_EPOCH:
        return ErrorCode.UNSUPPORTED_VERSION
    known = group.current(member_id).member_epoch
    if epoch == known or (epoch < known and has_held_since(epoch)):
        return ErrorCode.NONE
    return ErrorCode.STALE_MEMBER_EPOCH


def validate_fetch(group: AnyGroup, request: OffsetFetchRequestGroup) -> ErrorCode:
    member_id = request.member_id
    if member_id is None and request.member_epoch < 0:
        return ErrorCode.NONE
    if member_id is None or member_id not in group.members:
        return ErrorCode.UNKNOWN_MEMBER_ID
    if request.member_epoch != group.current(member_id).member_epoch:
        return ErrorCode.STALE_MEMBER_EPOCH
    return ErrorCode.NONE
