"""The records of __share_group_state: snapshots, and updates that apply on top of them."""

from typing import Final, NamedTuple

from kbroker.wire import codec
from kbroker.wire.errors import ProtocolError
from kbroker.wire.records.share_snapshot_key import ShareSnapshotKey
from kbroker.wire.records.share_snapshot_value import ShareSnapshotValue
from kbroker.wire.records.share_update_value import ShareUpdateValue
from kbroker.wire.uuids import uuid_text

# The int16 in front of a key and of a value. Both types of keys have the same fields.
_SNAPSHOT: Final = b"\0\0"
_UPDATE: Final = b"\0\1"
_VERSION: Final = b"\0\0"


class ShareKey(NamedTuple):
    """Identifies a share partition: one partition as one group reads it."""

    group_id: str
    topic_id: bytes
    partition: int

    def __str__(self) -> str:
        """Return the key for FindCoordinator."""
        return f"{self.group_id}:{uuid_text(self.topic_id)}:{self.partition}"


class Record(NamedTuple):
    """A snapshot or an update, or a tombstone if `value` is None."""

    key: ShareKey
    value: ShareSnapshotValue | ShareUpdateValue | None


def encode(record: Record) -> tuple[bytes, bytes | None]:
    """Return the key and the value of a record."""
    (group_id, topic_id, partition), value = record
    prefix = _UPDATE if isinstance(value, ShareUpdateValue) else _SNAPSHOT
    key = codec.encode(
        ShareSnapshotKey(group_id=group_id, topic_id=topic_id, partition=partition), 0
    )
    return prefix + key, None if value is None else _VERSION + codec.encode(value, 0)


def split_key(key: bytes) -> tuple[bytes, bool]:
    """Return the bytes that identify a key's share partition, and whether it is an update's."""
    return key[2:], key[:2] == _UPDATE


def decode(key: bytes | None, value: bytes | None) -> Record:
    """Return the record of a key and a value. Raises ProtocolError if it is unknown or broken."""
    if key is None or key[:2] not in (_SNAPSHOT, _UPDATE):
        raise ProtocolError("unknown record type")
    fields = codec.decode(ShareSnapshotKey, 0, memoryview(key)[2:])
    share_key = ShareKey(fields.group_id, fields.topic_id, fields.partition)
    if value is None:
        return Record(share_key, None)
    if value[:2] != _VERSION:
        raise ProtocolError("unknown version of a share state record")
    if key[:2] == _UPDATE:
        return Record(share_key, codec.decode(ShareUpdateValue, 0, memoryview(value)[2:]))
    return Record(share_key, codec.decode(ShareSnapshotValue, 0, memoryview(value)[2:]))
