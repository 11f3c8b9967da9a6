"""The small text files of a log directory and of a partition. Each is replaced as a whole.

A file that does not exist is read as None or as empty. A file in a wrong format raises CorruptFile
with its path and what is wrong.

Checkpoints (CheckpointFile) have a line with the version, a line with the number of entries, and a
line for each entry. An entry is "topic partition offset" in `recovery-point-offset-checkpoint`,
`replication-offset-checkpoint`, `log-start-offset-checkpoint` and `cleaner-offset-checkpoint`, and
"epoch offset" in `leader-epoch-checkpoint`.
`partition.metadata` contains the topic id of a partition. `meta.properties` says which node and
cluster a log directory belongs to. `.kafka_cleanshutdown` says that it needs no recovery.
"""

import binascii
import re
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.errors import CorruptFile
from kbroker.storage.file_names import partition_dir

from .java_properties import MalformedEscape
from .java_properties import parse as parse_properties

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kbroker.storage.disk.interface import Disk

RECOVERY_POINT_CHECKPOINT = "recovery-point-offset-checkpoint"
REPLICATION_OFFSET_CHECKPOINT = "replication-offset-checkpoint"
LOG_START_OFFSET_CHECKPOINT = "log-start-offset-checkpoint"
CLEANER_OFFSET_CHECKPOINT = "cleaner-offset-checkpoint"
LEADER_EPOCH_CHECKPOINT = "leader-epoch-checkpoint"
PARTITION_METADATA = "partition.metadata"
META_PROPERTIES = "meta.properties"
CLEAN_SHUTDOWN = ".kafka_cleanshutdown"

_CHECKPOINT_VERSION = 0
_RESERVED_UUIDS = 100  # Kafka's DirectoryId reserves the lowest ids
_SPACES = re.compile(r"\s+")

Partition = tuple[str, int]  # topic, partition


def _read_text(disk: Disk, path: str) -> str | None:
    try:
        content = disk.read_file(path)
    except FileNotFoundError:
        return None
    return _decode(path, content)


def _decode(path: str, content: bytes) -> str:
    try:
        return content.decode()
    except UnicodeDecodeError:
        raise CorruptFile(path, "the file is not UTF-8 text") from None


# Checkpoints.


def _read_entries[Entry](disk: Disk, path: str, parse: Callable[[str], Entry]) -> list[Entry]:
    """Read a checkpoint's entries, or none if the file is missing or empty.

    `parse` must raise ValueError for a malformed line.
    """
    return _parse_entries(path, _read_text(disk, path) or "", parse)


def _parse_entries[Entry](path: str, text: str, parse: Callable[[str], Entry]) -> list[Entry]:
    lines = text.splitlines()
    if not lines:
        return []
    version = _int_line(path, lines[0])
    if version != _CHECKPOINT_VERSION:
        raise CorruptFile(
            path, f"the checkpoint has version {version}, expected {_CHECKPOINT_VERSION}"
        )
    if len(lines) == 1:
        return []
    count = _int_line(path, lines[1])
    entries = []
    for line in lines[2:]:
        try:
            entries.append(parse(line))
        except ValueError:
            raise CorruptFile(path, f"malformed line in a checkpoint: {line!r}") from None
    if len(entries) != count:
        raise CorruptFile(path, f"expected {count} entries in a checkpoint, found {len(entries)}")
    if entries and not text.endswith("\n"):
        raise CorruptFile(path, f"the last line of a checkpoint may be cut off: {lines[-1]!r}")
    return entries


def _int_line(path: str, line: str) -> int:
    try:
        return int(line)
    except ValueError:
        raise CorruptFile(path, f"malformed line in a checkpoint: {line!r}") from None


def _encode_entries(lines: list[str]) -> bytes:
    return "".join(f"{line}\n" for line in (_CHECKPOINT_VERSION, len(lines), *lines)).encode()


def _parse_offset(line: str) -> tuple[Partition, int]:
    topic, partition, offset = _SPACES.split(line)
    key = (topic, int(partition))
    partition_dir(*key)  # checks it. Only that name becomes a path: a topic may be called `...`.
    return key, int(offset)


def read_offsets(disk: Disk, path: str) -> dict[Partition, int]:
    """Read an offset checkpoint."""
    return dict(_read_entries(disk, path, _parse_offset))


def parse_offsets(path: str, content: bytes) -> dict[Partition, int]:
    """Parse the copy of an offset checkpoint. Raises CorruptFile."""
    return dict(_parse_entries(path, _decode(path, content), _parse_offset))


def write_offsets(disk: Disk, path: str, offsets: Mapping[Partition, int]) -> None:
    """Replace an offset checkpoint."""
    lines = [f"{topic} {partition} {offset}" for (topic, partition), offset in offsets.items()]
    disk.write_file_atomic(path, _encode_entries(lines))


def _parse_epoch(line: str) -> tuple[int, int]:
    epoch, start_offset = map(int, _SPACES.split(line))
    if epoch < 0 or start_offset < 0:
        raise ValueError("negative")
    return epoch, start_offset


def read_leader_epochs(disk: Disk, path: str) -> list[tuple[int, int]]:
    """Read the (leader epoch, start offset) pairs in file order."""
    return _read_entries(disk, path, _parse_epoch)


def write_leader_epochs(disk: Disk, path: str, epochs: Iterable[tuple[int, int]]) -> None:
    """Replace a leader epoch checkpoint."""
    disk.write_file_atomic(path, encode_leader_epochs(epochs))


def encode_leader_epochs(epochs: Iterable[tuple[int, int]]) -> bytes:
    """Return the content of a leader epoch checkpoint."""
    return _encode_entries([f"{epoch} {start}" for epoch, start in epochs])


# partition.metadata.


def uuid_text(uuid: bytes) -> str:
    """Format 16 bytes as Kafka does: base64url without padding."""
    return binascii.b2a_base64(uuid, newline=False).decode().translate(_TO_URL).rstrip("=")


def parse_uuid(text: str) -> bytes:
    """Parse a printed Uuid into 16 bytes. Raises ValueError if it is invalid."""
    unpadded = text.translate(_FROM_URL).rstrip("=")
    uuid = binascii.a2b_base64(unpadded + "=" * (-len(unpadded) % 4), strict_mode=True)
    if len(uuid) != 16:
        raise ValueError(f"not a Uuid: {text!r}")
    return uuid


_TO_URL = str.maketrans("+/", "-_")
_FROM_URL = str.maketrans("-_", "+/")


def read_partition_metadata(disk: Disk, path: str) -> bytes | None:
    """Read the 16-byte topic id, or return None if the file is missing."""
    text = _read_text(disk, path)
    if text is None:
        return None
    fields = {}
    for line in text.splitlines():
        name, separator, value = line.partition(":")
        if not separator:
            raise CorruptFile(path, f"malformed line: {line!r}")
        fields[name.strip()] = value.strip()
    if fields.get("version") != "0":
        raise CorruptFile(path, f"the file has version {fields.get('version')}, expected 0")
    try:
        topic_id = parse_uuid(fields["topic_id"])
    except KeyError, ValueError:
        raise CorruptFile(path, f"invalid topic id: {fields.get('topic_id')}") from None
    if not any(topic_id):
        raise CorruptFile(path, "the topic id is zero")
    return topic_id


def write_partition_metadata(disk: Disk, path: str, topic_id: bytes, *, sync: bool = True) -> None:
    text = f"version: 0\ntopic_id: {uuid_text(topic_id)}"  # no final newline, as in Kafka
    disk.write_file_atomic(path, text.encode(), sync=sync)


# meta.properties.


class MetaProperties(NamedTuple):
    """The owner of a log directory. Version 0 is from ZooKeeper mode and may lack the ids.

    Kafka before 3.7 gave directories no id.
    """

    cluster_id: str | None
    node_id: int | None
    directory_id: bytes | None  # 16 bytes
    version: int = 1


def read_meta_properties(disk: Disk, log_dir: str) -> MetaProperties | None:
    """Read meta.properties, or return None if the directory is not formatted."""
    path = f"{log_dir}/{META_PROPERTIES}"
    text = _read_text(disk, path)
    if text is None:
        return None
    try:
        properties = parse_properties(text)
    except MalformedEscape:
        raise CorruptFile(path, "a \\uxxxx escape is malformed") from None
    if not properties.keys() & {"version", "cluster.id", "node.id", "broker.id"}:
        what = "no line in the file is known to Kafka" if text.strip() else "the file is empty"
        raise CorruptFile(path, f"{what}; it must contain cluster.id, node.id and version")
    version_text = properties.get("version", "0").strip()
    if version_text not in ("0", "1"):
        raise CorruptFile(path, f"unknown version {version_text!r}")
    version = int(version_text)
    cluster_id = properties.get("cluster.id")
    node_key = "node.id" if version else "broker.id"
    node_text = properties.get(node_key)
    try:
        node_id = None if node_text is None else int(node_text)
    except ValueError:
        raise CorruptFile(path, f"{node_key} is not a number: {node_text!r}") from None
    directory_text = properties.get("directory.id")
    try:
        directory_id = None if directory_text is None else parse_uuid(directory_text)
    except ValueError:
        raise CorruptFile(path, f"directory.id is not a valid Uuid: {directory_text!r}") from None
    if directory_id is not None and int.from_bytes(directory_id) < _RESERVED_UUIDS:
        raise CorruptFile(path, f"directory.id is reserved by Kafka: {directory_text}")
    if version and (cluster_id is None or node_id is None):
        raise CorruptFile(path, f"{'cluster.id' if cluster_id is None else 'node.id'} is missing")
    return MetaProperties(cluster_id, node_id, directory_id, version)


def write_meta_properties(disk: Disk, log_dir: str, properties: MetaProperties) -> None:
    """Replace the file, in the version that `properties` has."""
    lines = ["#"]
    if properties.cluster_id is not None:
        lines.append(f"cluster.id={_escape(properties.cluster_id)}")
    if properties.directory_id is not None:
        lines.append(f"directory.id={uuid_text(properties.directory_id)}")
    if properties.node_id is not None:
        lines.append(f"{'node.id' if properties.version else 'broker.id'}={properties.node_id}")
    lines.append(f"version={properties.version}")
    path = f"{log_dir}/{META_PROPERTIES}"
    disk.write_file_atomic(path, "".join(f"{line}\n" for line in lines).encode())


def _escape(text: str) -> str:
    return "".join(f"\\{each}" if each in "\\=:#! " else each for each in text)


# The clean shutdown marker.


def write_clean_shutdown(disk: Disk, log_dir: str, broker_epoch: int) -> None:
    """Mark the directory as closed cleanly by the broker of this epoch, -1 where it had none."""
    path = f"{log_dir}/{CLEAN_SHUTDOWN}"
    disk.write_file_atomic(path, b'{"version":0,"brokerEpoch":%d}' % broker_epoch)


def has_clean_shutdown(disk: Disk, log_dir: str) -> bool:
    """Return True if the clean-shutdown marker exists, whatever it contains."""
    return disk.exists(f"{log_dir}/{CLEAN_SHUTDOWN}")


def read_clean_shutdown_epoch(disk: Disk, log_dir: str) -> int | None:
    """Return the marker's broker epoch, or None if either is missing (KIP-966)."""
    try:
        marker = disk.read_file(f"{log_dir}/{CLEAN_SHUTDOWN}")
    except FileNotFoundError:
        return None
    import json  # a first start does without it

    try:
        content = json.loads(marker)
    except ValueError:
        return None
    epoch = content.get("brokerEpoch") if isinstance(content, dict) else None
    return epoch if isinstance(epoch, int) else None


def delete_clean_shutdown(disk: Disk, log_dir: str) -> None:
    """Remove the marker, so that the directory needs recovery until it is closed cleanly."""
    disk.unlink(f"{log_dir}/{CLEAN_SHUTDOWN}")
    disk.fsync_dir(log_dir)
