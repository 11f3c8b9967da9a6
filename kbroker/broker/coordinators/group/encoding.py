"""Converts the records of groups and offsets to and from Kafka's bytes in __consumer_offsets.

Keys open with the record's type as an int16, values with their version (CoordinatorRecordSerde).
Records are written in the versions that Kafka 4.3 writes (GroupCoordinatorRecordHelpers), and read
in every older one too.
"""

from functools import cache
from struct import Struct
from typing import TYPE_CHECKING, Any, Final, cast

from kbroker.wire import codec
from kbroker.wire.errors import ProtocolError
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.records.group_metadata_key import GroupMetadataKey
from kbroker.wire.records.group_metadata_value import GroupMetadataValue
from kbroker.wire.records.offset_commit_key import OffsetCommitKey
from kbroker.wire.records.offset_commit_value import OffsetCommitValue

from .records import (
    NO_TIMESTAMP,
    WHOLE_GROUP,
    CommittedOffset,
    GroupRemoved,
    GroupStored,
    ModernRecord,
    OffsetRemoved,
    OffsetStored,
)
from .types import TYPE_OF_RECORD

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.wire.message import Message

    from .records import Record, RecordKind

_INT16 = Struct(">h")

LEGACY_OFFSET_COMMIT: Final = 0  # of the oldest logs; its key has the same fields
OFFSET_COMMIT: Final = 1
GROUP_METADATA: Final = 2

OFFSET_COMMIT_TYPE: Final = _INT16.pack(OFFSET_COMMIT)
_KNOWN_TYPES: Final = frozenset(map(_INT16.pack, (OFFSET_COMMIT, GROUP_METADATA, *TYPE_OF_RECORD)))
_LEGACY_TYPE: Final = _INT16.pack(LEGACY_OFFSET_COMMIT)

KEY_VERSION: Final = 0
OFFSET_VERSION: Final = 4
OFFSET_VERSION_WITHOUT_TOPIC_ID: Final = 3
OFFSET_VERSION_WITH_EXPIRY: Final = 1  # the only one with an expire timestamp
GROUP_VERSION: Final = 3
MODERN_VERSION: Final = 0


class UnknownRecord(Exception):
    """A record that this version of kbroker does not use: of another kind of group, or newer."""

    def __init__(self, record_type: int, reason: str) -> None:
        super().__init__(reason)
        self.record_type = record_type


def encode(record: Record) -> tuple[bytes, bytes | None]:
    """Encode a record as (key, value). The value of a tombstone is None."""
    if isinstance(record, ModernRecord):
        return _encode_modern(record)
    if isinstance(record, OffsetStored):
        return _offset_key(record), _offset_value(record.value, OFFSET_VERSION)
    if isinstance(record, OffsetRemoved):
        return _offset_key(record), None
    key = _key_encoder(GroupMetadataKey)(GroupMetadataKey(record.group_id))
    if isinstance(record, GroupRemoved):
        return key, None
    return key, _value_encoder(GroupMetadataValue, GROUP_VERSION)(record.value)


def encode_without_topic_id(record: Record) -> tuple[bytes, bytes | None]:
    """Encode a record like `encode`, but an offset in the version that has no topic id."""
    if not isinstance(record, OffsetStored):
        return encode(record)
    value = record.value._replace(topic_id=ZERO_UUID)
    return _offset_key(record), _offset_value(value, OFFSET_VERSION_WITHOUT_TOPIC_ID)


def decode(key: bytes | memoryview, value: bytes | memoryview | None) -> Record:
    """Decode a record. Raises UnknownRecord if unsupported, and ProtocolError if malformed."""
    record_type, body = _split(key)
    if record_type in (OFFSET_COMMIT, LEGACY_OFFSET_COMMIT):
        return _decode_offset(body, value)
    if record_type in TYPE_OF_RECORD:
        return _decode_modern(_kind_of(record_type), body, value)
    if record_type != GROUP_METADATA:
        raise UnknownRecord(record_type, f"unknown record type {record_type}")
    group_id = codec.decode(GroupMetadataKey, KEY_VERSION, body).group
    if value is None:
        return GroupRemoved(group_id)
    version, body = _split(value)
    _check_version(GroupMetadataValue, version)
    group = codec.decode(GroupMetadataValue, version, body)
    instance_ids = [m.group_instance_id for m in group.members if m.group_instance_id is not None]
    if len(set(instance_ids)) < len(instance_ids):
        raise UnknownRecord(record_type, "two members of a group have the same instance id")
    return GroupStored(group_id, group)


def is_known(key: bytes) -> bool:
    """Return True if `decode` knows the key's type. The rest of the key is not checked."""
    return key[:2] in _KNOWN_TYPES


def modern_key(key: bytes) -> bytes:
    """Convert a legacy offset commit key to the current type. Other keys are unchanged."""
    return OFFSET_COMMIT_TYPE + key[2:] if key[:2] == _LEGACY_TYPE else key


@cache
def _kind_of(record_type: int) -> RecordKind[Any]:
    kinds = TYPE_OF_RECORD[record_type].rules_class.group_class.KINDS.in_deletion_order()
    kind: RecordKind[Any] = next(each for each in kinds if each.record_type == record_type)
    return kind


def _encode_modern(record: ModernRecord) -> tuple[bytes, bytes | None]:
    kind, group_id, name, value = record
    key_class: Any = kind.key_class
    value_class: Any = kind.value_class
    key = key_class(group_id, name) if kind.name_field else key_class(group_id)
    encoded = None if value is None else _value_encoder(value_class, MODERN_VERSION)(value)
    return _key_encoder(key_class)(key), encoded


def _decode_modern(
    kind: RecordKind[Any], body: memoryview, value: bytes | memoryview | None
) -> Record:
    key = codec.decode(kind.key_class, KEY_VERSION, body)
    name = WHOLE_GROUP if kind.name_field is None else getattr(key, kind.name_field)
    if value is None:
        return ModernRecord(kind, key.group_id, name, None)
    version, body = _split(value)
    _check_version(kind.value_class, version)
    return ModernRecord(kind, key.group_id, name, codec.decode(kind.value_class, version, body))


def _decode_offset(body: memoryview, value: bytes | memoryview | None) -> Record:
    key = codec.decode(OffsetCommitKey, KEY_VERSION, body)
    if value is None:
        return OffsetRemoved(key.group, key.topic, key.partition)
    version, body = _split(value)
    _check_version(OffsetCommitValue, version)
    stored = codec.decode(OffsetCommitValue, version, body)
    committed = CommittedOffset(
        stored.offset,
        stored.leader_epoch,
        stored.metadata,
        stored.commit_timestamp,
        stored.expire_timestamp,
        stored.topic_id,
    )
    return OffsetStored(key.group, key.topic, key.partition, committed)


def _offset_key(record: OffsetStored | OffsetRemoved) -> bytes:
    key = OffsetCommitKey(record.group_id, record.topic, record.partition)
    return _key_encoder(OffsetCommitKey)(key)


def _offset_value(value: CommittedOffset, version: int) -> bytes:
    if value.expire_timestamp_ms != NO_TIMESTAMP:
        version = OFFSET_VERSION_WITH_EXPIRY
    return _value_encoder(OffsetCommitValue, version)(OffsetCommitValue(*value))


@cache
def _key_encoder(cls: type[Message]) -> Callable[[Message], bytes]:
    return _prefixed_encoder(_INT16.pack(cls.API_KEY), cls, KEY_VERSION)


@cache
def _value_encoder(cls: type[Message], version: int) -> Callable[[Message], bytes]:
    return _prefixed_encoder(_INT16.pack(version), cls, version)


def _prefixed_encoder(
    prefix: bytes, cls: type[Message], version: int
) -> Callable[[Message], bytes]:
    # A message without a `records` field is a single chunk of bytes.
    chunks_of = cast("Callable[[Message], list[bytes]]", codec.chunk_encoder(cls, version))
    return lambda message: prefix + chunks_of(message)[0]


def _split(data: bytes | memoryview) -> tuple[int, memoryview]:
    if len(data) < _INT16.size:
        raise ProtocolError(f"{len(data)} bytes are too short for a type or version")
    view = memoryview(data)
    return _INT16.unpack_from(view)[0], view[_INT16.size :]


def _check_version(cls: type[Message], version: int) -> None:
    if not cls.MIN_VERSION <= version <= cls.MAX_VERSION:
        raise UnknownRecord(cls.API_KEY or 0, f"unknown version {version} of {cls.__name__}")
