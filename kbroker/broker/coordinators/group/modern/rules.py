"""The steps that the heartbeats of all modern group types share (KIP-848).

The group epoch rises when members, subscriptions or topics change. A later heartbeat computes the
target assignment of that epoch. Each member then moves to its target with its own heartbeats.
"""

import logging
from abc import ABC, abstractmethod
from functools import cache
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.group.records import WHOLE_GROUP, GroupRemoved
from kbroker.common.events import note_event
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, RequestError

from .change import Change
from .group import AnyGroup, replaced, topics_hash
from .membership import remove_member
from .timers import REBALANCE, SESSION

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from kbroker.broker.coordinators.group.classic.group import ClassicGroup
    from kbroker.broker.coordinators.group.deadlines import TimerDue
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.config import BrokerConfig
    from kbroker.wire.message import Message
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest
    from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup

    from .groups import ModernGroups

log = logging.getLogger("kbroker.groups")

FENCE_RETRY_MS: Final = 500


class ModernRules[GroupT: AnyGroup](ABC):
    """The decisions about one type of group in one shard. They raise RequestError to refuse."""

    group_class: type[GroupT]
    # Whether a JoinGroup turns an empty group of this type into a classic group.
    yields_to_classic: bool = True

    def __init__(self, modern: ModernGroups) -> None:
        self.modern = modern
        self.config = modern.config
        self.image = modern.image
        self.timers = modern.timers
        self.type_name = self.group_class.TYPE_NAME

    @abstractmethod
    def validate_commit(
        self,
        group: GroupT,
        request: OffsetCommitRequest,
        api_version: int,
        *,
        is_transactional: bool,
    ) -> ErrorCode:
        """Return NONE, or the error that refuses the whole offset commit."""

    @abstractmethod
    def validate_fetch(self, group: GroupT, request: OffsetFetchRequestGroup) -> ErrorCode:
        """Return NONE, or the error that refuses the offset fetch."""

    def setting(self, group_id: str, name: str) -> int:
        """Return a setting such as "session_timeout_ms": the group's own, or else the broker's.

        The group's value is clamped, because the broker's bounds may have changed since it was set.
        """
        own_key, default_and_bounds = _setting_keys(self.type_name, name)
        default, low, high = default_and_bounds(self.config)
        own = self.image.configs.get((ResourceType.GROUP, group_id))
        text = own.get(own_key) if own else None
        if text is None:
            return default
        return min(max(int(text), low), high)

    # --- groups

    def find(self, group_id: str, noun: str = "Group") -> GroupT:
        """Return the group of this type. `noun` begins the message if there is no group at all."""
        group = self.modern.groups.get(group_id) or self.modern.classic.groups.get(group_id)
        return self._of_this_type(group_id, group, noun)

    def find_committed(self, group_id: str, committed_end: int) -> GroupT:
        """Return the group of this type as the records below `committed_end` describe it."""
        group = self.modern.committed_group(group_id, committed_end)
        classic = self.modern.classic.committed_group(group_id, committed_end)
        return self._of_this_type(group_id, group or classic, "Group")

    def _of_this_type(self, group_id: str, group: object, noun: str) -> GroupT:
        if isinstance(group, self.group_class):
            return group
        if group is None:
            raise RequestError(ErrorCode.GROUP_ID_NOT_FOUND, f"{noun} {group_id} not found.")
        raise self.wrong_type(group_id)

    def wrong_type(self, group_id: str) -> RequestError:
        message = f"Group {group_id} is not a {self.type_name} group."
        return RequestError(ErrorCode.GROUP_ID_NOT_FOUND, message)

    def begin_join(self, group_id: str, now: Now) -> Change[GroupT]:
        """Return a change of the group that a member joins, which is new if there is none."""
        if group_id in self.modern.groups:
            return Change(self.find(group_id), now)
        change = Change(self.new_group(group_id), now)
        classic = self.modern.classic.groups.get(group_id)
        if classic is not None:
            change.records.append(GroupRemoved(group_id))
            self.take_over(change, classic)
        return change

    def new_group(self, group_id: str) -> GroupT:
        return self.group_class(group_id)

    def take_over(self, change: Change[GroupT], classic: ClassicGroup) -> None:
        """Fill a new group from the classic group that it replaces, or refuse to replace it."""
        if not classic.is_empty:
            raise self.wrong_type(classic.group_id)

    def check_capacity(self, group: GroupT, member_id: str, instance_id: str | None) -> None:
        size_max = getattr(self.config, f"group_{self.type_name}_max_size")
        if len(group.members) < size_max or member_id in group.members:
            return
        behaviour = self.config.release.behaviour
        if not (instance_id in group.static_members and behaviour.replaces_members_of_full_groups):
            raise RequestError(
                ErrorCode.GROUP_MAX_SIZE_REACHED,
                f"The {self.type_name} group has reached its maximum capacity of {size_max} "
                "members.",
            )

    # --- epochs

    def write_epoch(self, change: Change[GroupT], epoch: int, **fields: object) -> None:
        """Write the group epoch with the hash of the subscribed topics, and any other fields."""
        group = change.group
        kind = group.KINDS.epoch
        value = group.table(kind).get(WHOLE_GROUP) or kind.value_class()
        fields.setdefault("metadata_hash", topics_hash(group.subscribed_topics, self.image))
        change.write(kind, WHOLE_GROUP, replaced(value, epoch=epoch, **fields))

    def bump_epoch(self, change: Change[GroupT]) -> None:
        self.write_epoch(change, change.group.epoch + 1)

    def have_topics_changed(self, change: Change[GroupT]) -> bool:
        """Return True if a subscribed topic was created, deleted or grown in this group epoch."""
        group, offset = change.group, self.image.offset
        if group.checked_offset == offset:
            return False
        if topics_hash(group.subscribed_topics, self.image) != group.metadata_hash:
            return True
        if not change.records:  # which might never be written
            group.checked_offset = offset
        return False

    def is_assignment_due(self, group: GroupT, now: Now) -> bool:
        """Return True if the target assignment is stale and the assignment interval has passed."""
        if group.assignment_epoch >= group.epoch:
            return False
        # The age is negative if the previous coordinator's clock was ahead: do not wait for that.
        age_ms = now.wall_ms - group.assignment_timestamp_ms
        return not 0 <= age_ms < self.setting(group.group_id, "assignment_interval_ms")

    def write_targets(
        self, change: Change[GroupT], targets: Mapping[str, Message], timestamp_ms: int
    ) -> None:
        """Write the target assignment of the group epoch. `targets` has those that changed."""
        group = change.group
        kinds = group.KINDS
        for member_id, target in targets.items():
            change.write(kinds.target, member_id, target)
        value = kinds.target_epoch.value_class(
            assignment_epoch=group.epoch, assignment_timestamp=timestamp_ms
        )
        change.write(kinds.target_epoch, WHOLE_GROUP, value)

    # --- members that leave

    def fence(
        self, group: GroupT, member_ids: Collection[str], reason: str, now: Now
    ) -> Change[GroupT]:
        """Remove members, so that the next assignment gives their partitions to the others."""
        log.info("group %s: removing %s: %s", group.group_id, ", ".join(member_ids), reason)
        with Change(group, now) as change:
            for member_id in member_ids:
                remove_member(change, member_id)
            self.on_members_removed(change)
        return change

    def on_members_removed(self, change: Change[GroupT]) -> None:
        self.bump_epoch(change)
        if change.group.is_empty and self.config.release.behaviour.assigns_to_empty_groups:
            self.write_targets(change, {}, 0)

    # --- timers

    def session_timeout_ms(self, group: GroupT, member_id: str) -> int:
        return self.setting(group.group_id, "session_timeout_ms")

    def revocation_timeout_ms(self, group: GroupT, member_id: str) -> int | None:
        """Return the time that a member has to revoke, or None if it has nothing to revoke."""
        return None

    def extend_session(self, group: GroupT, member_id: str, now: Now) -> None:
        due_ms = now.timer_ms + self.session_timeout_ms(group, member_id)
        self.timers.set(group.group_id, member_id, SESSION, due_ms)

    def watch_revocation(self, group: GroupT, member_id: str, now: Now) -> None:
        """Start or cancel a member's rebalance timer. Called when its assignment has changed."""
        timeout_ms = self.revocation_timeout_ms(group, member_id)
        if timeout_ms is None:
            self.timers.cancel(group.group_id, member_id, REBALANCE)
        else:
            self.timers.set(group.group_id, member_id, REBALANCE, now.timer_ms + timeout_ms)

    def on_timer(self, group: GroupT, due: TimerDue, now: Now) -> Change[Any]:
        """Remove the member whose timer has expired."""
        # The member's tombstone cancels this, so it fires only if the append fails.
        self.timers.set(due.group_id, due.member_id, due.name, now.timer_ms + FENCE_RETRY_MS)
        text = f"the {due.name} timeout of {due.member_id} expired"
        note_event("timeout", text, group=group.group_id)
        return self.fence(group, [due.member_id], f"its {due.name} timeout has expired", now)

    def on_loaded(self, group: GroupT, now: Now) -> None:
        for member_id in group.members:
            self.extend_session(group, member_id, now)
            self.watch_revocation(group, member_id, now)


@cache
def _setting_keys(
    type_name: str, name: str
) -> tuple[str, Callable[[BrokerConfig], tuple[int, int, int]]]:
    """Return a setting's key in a group's configs, and a getter of its default and its bounds."""
    prefix = f"group_{type_name}"
    getter = attrgetter(f"{prefix}_{name}", f"{prefix}_min_{name}", f"{prefix}_max_{name}")
    return f"{type_name}.{name.replace('_', '.')}", getter
