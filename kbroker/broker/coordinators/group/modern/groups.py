"""The modern groups of one shard, as of the latest record and as of the last committed one."""

from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.runtime.replaced import Replaced

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.classic.groups import ClassicGroups
    from kbroker.broker.coordinators.group.records import ModernRecord, RecordKind
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.message import Message

    from .group import AnyGroup
    from .timers import Timers

    # A record's value and its group's class, to rebuild a group whose deletion is not committed.
    _Held = tuple[Message, type[AnyGroup]]


class ModernGroups:
    """Groups by id. An id is either here or in `classic`, never in both."""

    def __init__(
        self, config: BrokerConfig, image: MetadataImage, classic: ClassicGroups, timers: Timers
    ) -> None:
        self.config = config
        self.image = image
        self.classic = classic
        self.timers = timers
        self.groups: dict[str, AnyGroup] = {}
        self._replaced: Replaced[tuple[str, RecordKind[Any], str], _Held] = Replaced()

    def committed_group(self, group_id: str, committed_end: int) -> AnyGroup | None:
        """Return a group as the records below `committed_end` describe it."""
        latest = self.groups.get(group_id)
        earlier = {
            (kind, name): held
            for (changed_id, kind, name), held in self._replaced.since(committed_end)
            if changed_id == group_id
        }
        if not earlier:
            return latest
        current = (
            {(each.kind, each.name): (each.value, type(latest)) for each in latest.records()}
            if latest
            else {}
        )
        group = None
        for (kind, name), held in (current | earlier).items():
            if held is not None:
                value, group_class = held
                group = group or group_class(group_id)
                group.put(kind, name, value)
        return group

    def changed_ids(self, committed_end: int) -> dict[str, None]:
        """Return the ids of the groups that have records from `committed_end` on."""
        return {key[0]: None for key, _ in self._replaced.since(committed_end)}

    def keep_replaced(self, record: ModernRecord, offset: int, committed_end: int) -> None:
        """Remember the value that an uncommitted record is about to replace."""
        group = self.group_of(record)
        before = None
        if group is not None and (value := group.table(record.kind).get(record.name)) is not None:
            before = (value, type(group))
        key = (record.group_id, record.kind, record.name)
        self._replaced.keep(key, before, offset, committed_end)

    def replay(self, record: ModernRecord, group_class: type[AnyGroup]) -> None:
        """Apply a record that is in the log. `group_class` is the class that has its kind."""
        kind, group_id, name, value = record
        group = self.group_of(record)
        if group is None:
            if value is None:
                return
            # After compaction, offsets may come first and have created a classic group.
            self.classic.forget(group_id)
            group = self.groups[group_id] = group_class(group_id)
        group.put(kind, name, value)
        if value is not None:
            return
        # Kafka deletes a topology after the epoch, and a load replays it just before its tombstone.
        is_last = kind in group.KINDS.others and not any(group.records())
        if kind is group.KINDS.epoch or is_last:
            del self.groups[group_id]

    def group_of(self, record: ModernRecord) -> AnyGroup | None:
        """Return the group with a record's group id, unless it is of another type."""
        group = self.groups.get(record.group_id)
        return group if group is not None and group.has_kind(record.kind) else None
