"""Identifies the member behind a request, and replaces or removes members.

The functions raise RequestError with Kafka's codes and messages.
"""

from typing import TYPE_CHECKING, Any

from kbroker.wire.errors import ErrorCode, RequestError

from .group import JOIN_EPOCH, STATIC_LEAVE_EPOCH, replaced

if TYPE_CHECKING:
    from collections.abc import Callable

    from .change import Change
    from .group import AnyGroup


def check_not_blank(text: str | None, field: str) -> None:
    """Refuse a field of a heartbeat that has only what Java's String.trim removes."""
    if text is not None and text[:1] <= " " and max(text, default=" ") <= " ":
        raise RequestError(ErrorCode.INVALID_REQUEST, f"{field} can't be empty.")


def check_member(group: AnyGroup, member_id: str, instance_id: str | None = None) -> None:
    """Refuse a member that is unknown, or whose instance id another member has taken."""
    if instance_id is None:
        if member_id not in group.members:
            raise RequestError(
                ErrorCode.UNKNOWN_MEMBER_ID,
                f"Member {member_id} is not a member of group {group.group_id}.",
            )
        return
    owner = group.static_members.get(instance_id)
    if owner is None:
        raise RequestError(ErrorCode.UNKNOWN_MEMBER_ID, f"Instance id {instance_id} is unknown.")
    if owner != member_id:
        raise RequestError(
            ErrorCode.FENCED_INSTANCE_ID,
            f"Static member {member_id} with instance id {instance_id} was fenced by member "
            f"{owner}.",
        )


def check_epoch(
    group: AnyGroup, member_id: str, epoch: int, owns_only_assigned: Callable[[], bool]
) -> None:
    """Refuse a heartbeat with the wrong epoch.

    The previous epoch is accepted if `owns_only_assigned()`, because a response may have been lost.
    """
    current = group.current(member_id)
    known = current.member_epoch
    if epoch == known:
        return
    if epoch < known and epoch == current.previous_member_epoch and owns_only_assigned():
        return
    raise RequestError(
        ErrorCode.FENCED_MEMBER_EPOCH,
        f"The {group.TYPE_NAME} group member has a {'greater' if epoch > known else 'smaller'} "
        f"member epoch ({epoch}) than the one known by the group coordinator ({known}). "
        "The member must abandon all its partitions and rejoin.",
    )


def check_released(group: AnyGroup, member_id: str, instance_id: str) -> None:
    """Refuse a static member whose predecessor has not left."""
    owner = group.static_members[instance_id]
    if group.current(owner).member_epoch != STATIC_LEAVE_EPOCH:
        raise RequestError(
            ErrorCode.UNRELEASED_INSTANCE_ID,
            f"Static member {member_id} with instance id {instance_id} cannot join the group "
            f"because the instance id is owned by {owner} member.",
        )


def replace_member(change: Change[Any], old_id: str, new_id: str) -> None:
    """Give the subscription and the assignments of a static member to its successor."""
    group: AnyGroup = change.group
    kinds = group.KINDS
    member = group.members[old_id]
    target = group.targets.get(old_id) or kinds.target.value_class()
    current = replaced(
        group.current(old_id), member_epoch=JOIN_EPOCH, previous_member_epoch=JOIN_EPOCH
    )
    remove_member(change, old_id)
    change.write(kinds.member, new_id, member)
    change.write(kinds.target, new_id, target)
    change.write(kinds.current, new_id, current)


def remove_member(change: Change[Any], member_id: str) -> None:
    """Write a member's tombstones. The group epoch stays as it is."""
    kinds = change.group.KINDS
    for kind in (kinds.current, kinds.target, kinds.member):
        change.write(kind, member_id, None)
