"""The records of groups and offsets in __consumer_offsets, as values. `encoding` has the bytes."""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.wire.message import ZERO_UUID

if TYPE_CHECKING:
    from kbroker.wire.message import Message
    from kbroker.wire.records.group_metadata_value import GroupMetadataValue


WHOLE_GROUP: Final = ""  # the name of a modern record whose key has only the group id

NO_TIMESTAMP: Final = -1


class CommittedOffset(NamedTuple):
    """A group's committed offset for one partition (Kafka's OffsetAndMetadata).

    The fields are in the order of OffsetCommitValue.
    """

    offset: int
    leader_epoch: int  # -1 if the client knew none
    metadata: str
    commit_timestamp_ms: int
    expire_timestamp_ms: int = NO_TIMESTAMP  # where the client gave a retention (OffsetCommit v2-4)
    topic_id: bytes = ZERO_UUID  # zero in records from before Kafka 4.1


class OffsetStored(NamedTuple):
    """A group committed an offset."""

    group_id: str
    topic: str
    partition: int
    value: CommittedOffset


class OffsetRemoved(NamedTuple):
    """A tombstone: the group has no offset for the partition any more."""

    group_id: str
    topic: str
    partition: int


class GroupStored(NamedTuple):
    """The latest generation of a group."""

    group_id: str
    value: GroupMetadataValue


class GroupRemoved(NamedTuple):
    """A tombstone: there is no such group any more."""

    group_id: str


class RecordKind[ValueT: Message]:
    """A type of record of a modern group. Its key has the group id and at most one more string."""

    __slots__ = ("key_class", "name_field", "record_type", "value_class")

    def __init__(self, key_class: type[Message], value_class: type[ValueT]) -> None:
        assert key_class.API_KEY is not None
        self.record_type = key_class.API_KEY
        self.key_class: type[Any] = key_class
        self.value_class = value_class
        fields: tuple[str, ...] = key_class.__slots__
        self.name_field = fields[1] if len(fields) > 1 else None


class ModernRecord(NamedTuple):
    """A record of a modern group, or a tombstone if `value` is None."""

    kind: RecordKind[Any]
    group_id: str
    name: str  # the rest of the key, such as a member id; or WHOLE_GROUP
    value: Message | None


Record = OffsetStored | OffsetRemoved | GroupStored | GroupRemoved | ModernRecord
