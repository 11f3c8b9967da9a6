"""A modern group: the latest value of each of its records, and indexes over these values.

Values are Kafka's own record classes and are never modified in place. The state does not depend on
the order in which different keys are replayed, so any compacted log gives the same group.
"""

from hashlib import blake2b
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple, Protocol

from kbroker.broker.coordinators.group.records import WHOLE_GROUP, ModernRecord

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.broker.coordinators.group.records import RecordKind
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.message import Message

INITIAL_EPOCH: Final = 1  # of a group and of its empty assignment
JOIN_EPOCH: Final = 0
LEAVE_EPOCH: Final = -1
STATIC_LEAVE_EPOCH: Final = -2  # the member keeps its assignment until its session expires


class CurrentAssignment(Protocol):
    """The fields that the current-assignment records of all group types have."""

    member_epoch: int
    previous_member_epoch: int
    state: int


class Kinds(NamedTuple):
    """The kinds of records of a group type."""

    epoch: RecordKind[Any]
    member: RecordKind[Any]
    target_epoch: RecordKind[Any]
    target: RecordKind[Any]
    current: RecordKind[Any]
    others: tuple[RecordKind[Any], ...] = ()

    def in_deletion_order(self) -> tuple[RecordKind[Any], ...]:
        """Return all kinds in the order of their tombstones, which Kafka checks on replay."""
        return (self.current, self.target, self.target_epoch, self.member, *self.others, self.epoch)


class ModernGroup[MemberT: Message, TargetT: Message, CurrentT: CurrentAssignment]:
    """The state of one group. Only `put` changes the part that is in the log."""

    TYPE_NAME: ClassVar[str]  # in ListGroups, in configuration keys and in `../types.py`
    KINDS: ClassVar[Kinds]
    STABLE: ClassVar[int] = 0  # the `state` of a member that has its whole target
    COMMITS_OFFSETS: ClassVar[bool] = True  # a group that does not never expires

    retention_start_ms: Final = -1  # the retention of each offset begins with its commit

    def __init__(self, group_id: str) -> None:
        kinds = self.KINDS
        self.group_id = group_id
        self._tables: dict[RecordKind[Any], dict[str, Any]] = {
            kind: {} for kind in kinds.in_deletion_order()
        }
        self.members: dict[str, MemberT] = self._tables[kinds.member]
        self.targets: dict[str, TargetT] = self._tables[kinds.target]
        self._currents: dict[str, CurrentT] = self._tables[kinds.current]
        self.epoch: int = INITIAL_EPOCH
        self.metadata_hash = 0
        self.assignment_epoch: int = INITIAL_EPOCH
        self.assignment_timestamp_ms = 0
        self.static_members: dict[str, str] = {}  # instance id -> member id
        self.subscribed_topics: dict[str, int] = {}  # reference counts, kept by `index`
        # Not in the log: the metadata offset at which `metadata_hash` was last found to be right.
        self.checked_offset: int | None = None

    def has_kind(self, kind: RecordKind[Any]) -> bool:
        return kind in self._tables

    def table[ValueT: Message](self, kind: RecordKind[ValueT]) -> dict[str, ValueT]:
        """Return the values of a kind by name. The caller must not change them."""
        return self._tables[kind]

    def put(self, kind: RecordKind[Any], name: str, value: Any) -> Any:
        """Set the value of a key, or remove it with None. Return the previous value."""
        table = self._tables[kind]
        previous = table.get(name)
        if previous is not None:
            self.index(kind, name, previous, -1)
        if value is None:
            table.pop(name, None)
        else:
            table[name] = value
            self.index(kind, name, value, 1)
        return previous

    def index(self, kind: RecordKind[Any], name: str, value: Any, step: int) -> None:
        """Add a value to the indexes (`step` 1) or take it out (-1). Subclasses extend this."""
        kinds, is_added = self.KINDS, step > 0
        if kind is kinds.epoch:
            self.epoch = value.epoch if is_added else INITIAL_EPOCH
            self.metadata_hash = value.metadata_hash if is_added else 0
        elif kind is kinds.target_epoch:
            self.assignment_epoch = value.assignment_epoch if is_added else INITIAL_EPOCH
            self.assignment_timestamp_ms = value.assignment_timestamp if is_added else 0
        elif kind is kinds.member and getattr(value, "instance_id", None) is not None:
            instance_id = value.instance_id
            if is_added:
                self.static_members[instance_id] = name
            elif self.static_members.get(instance_id) == name:
                del self.static_members[instance_id]

    def current(self, member_id: str) -> CurrentT:
        """Return a member's epoch and current assignment; those of a newcomer if it has none."""
        current: CurrentT = self._currents.get(member_id) or self.KINDS.current.value_class(
            member_epoch=JOIN_EPOCH, previous_member_epoch=LEAVE_EPOCH, state=self.STABLE
        )
        return current

    def is_reconciled(self, member_id: str) -> bool:
        current = self.current(member_id)
        return current.state == self.STABLE and current.member_epoch == self.assignment_epoch

    def is_subscribed_to(self, topic: str) -> bool:
        return topic in self.subscribed_topics

    @property
    def is_empty(self) -> bool:
        return not self.members

    @property
    def state_name(self) -> str:
        """The state as ListGroups reports it."""
        if not self.members:
            return "Empty"
        if self.epoch > self.assignment_epoch:
            return "Assigning"
        return "Stable" if all(map(self.is_reconciled, self.members)) else "Reconciling"

    def records(self) -> Iterator[ModernRecord]:
        """Yield the records that make up the group."""
        for kind, table in self._tables.items():
            for name, value in table.items():
                yield ModernRecord(kind, self.group_id, name, value)

    def tombstones(self) -> list[ModernRecord]:
        """Return the records that delete the group, without those for its offsets."""
        return [
            ModernRecord(kind, self.group_id, name, None)
            for kind, table in self._tables.items()
            for name in (table if kind.name_field else (WHOLE_GROUP,))
        ]


AnyGroup = ModernGroup[Any, Any, Any]


def count[KeyT](counts: dict[KeyT, int], keys: Iterable[KeyT], step: int) -> None:
    """Add `step` to the count of each key, and remove the keys whose count becomes 0."""
    for key in keys:
        total = counts.get(key, 0) + step
        if total:
            counts[key] = total
        else:
            del counts[key]


def replaced[ValueT: Message](value: ValueT, **fields: object) -> ValueT:
    """Return a copy of a record's value with other values in some fields."""
    names: tuple[str, ...] = value.__slots__
    return type(value)(**{name: getattr(value, name) for name in names} | fields)


def topics_hash(names: Iterable[str], image: MetadataImage) -> int:
    """Hash the ids and partition counts of those topics that exist. Return 0 if none does.

    Kafka uses XXH3, which Python lacks. Hashes are only compared, so a group that moves between
    the two brokers gets one more epoch.
    """
    topics = [image.topics[name] for name in sorted(names) if name in image.topics]
    if not topics:
        return 0
    text = b"".join([topic.topic_id + len(topic.partitions).to_bytes(4) for topic in topics])
    return int.from_bytes(blake2b(text, digest_size=8).digest(), signed=True)
