"""Read the records of a replica from its simulated disk, without the broker's help."""

from dataclasses import dataclass
from struct import Struct
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.errors import CorruptBatch
from kbroker.storage.record import any_format

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from tests.sim.simulator.cluster import Node

SEGMENT = ".log"
CLEANED = ".log.cleaned"  # while compaction writes it
SWAPPED = ".log.swap"  # complete and synced: a start puts it in place
# Of a record batch: base offset, length of what follows, offset of the last record from the first.
BATCH = Struct(">qi11xi")
BEFORE_LENGTH = 12
HEADER_BYTES = 61
ABORTED = Struct(">2xqqq8x")  # an entry of a transaction index
ABORT_KEY = bytes(4)  # of a marker


@dataclass(frozen=True, eq=False, slots=True)
class Record:
    """A stored record. Equal records of one partition are the same object."""

    offset: int
    epoch: int
    key: bytes | None
    value: bytes | None
    timestamp: int
    transaction_of: int | None = None  # the producer id, also of a marker
    is_marker: bool = False
    is_corrupt: bool = False  # it stands for a whole batch whose checksum is wrong

    @property
    def is_abort(self) -> bool:
        return self.is_marker and self.key == ABORT_KEY


class Aborted(NamedTuple):
    """An entry of a transaction index."""

    producer_id: int
    first_offset: int
    marker_offset: int


class Records:
    """Parses the batches of one partition, each only once."""

    def __init__(self, *, is_compacted: bool) -> None:
        self._is_compacted = is_compacted
        self._by_batch: dict[bytes, list[Record]] = {}
        self._known: dict[object, Record] = {}

    def of(self, batch: bytes) -> list[Record]:
        """Return the records of a batch."""
        if batch not in self._by_batch:
            self._by_batch[batch] = self._parse(batch)
        return self._by_batch[batch]

    def _parse(self, batch: bytes) -> list[Record]:
        try:
            ((header, view),) = any_format.batches(memoryview(batch), check_crc=True)
        except CorruptBatch:
            return [Record(BATCH.unpack_from(batch)[0], -1, None, batch, -1, is_corrupt=True)]
        found = []
        transaction = (header.producer_id if header.is_transactional else None, header.is_control)
        for each in any_format.records(view, header):
            fields = (each.offset, header.leader_epoch, each.key, each.value, each.timestamp)
            # Only compaction may rewrite a batch. Elsewhere replicas agree byte for byte.
            identity = fields if self._is_compacted else (each.offset, batch)
            found.append(self._known.setdefault(identity, Record(*fields, *transaction)))
        return found


class _Segment(NamedTuple):
    content: bytes
    records: list[Record]
    end_offset: int
    invalid_from: int | None
    size: int  # without the zeros of a preallocated end


class Files:
    """The segments in one partition's directory, as `read` last found them."""

    def __init__(self, node: Node, name: str, records: Records) -> None:
        self.name = name
        self.successor: str | None = None  # the copy that a move is about to put in its place
        self.records: set[Record] = set()
        self.sizes: dict[int, int] = {}  # by base offset
        self.end_offset = 0
        self.batches_end_offset = 0  # lower than `end_offset` if an empty segment follows a gap
        self.invalid_from: int | None = None  # the offset of the first torn or corrupt batch
        self._node = node
        self._parser = records
        self._segments: dict[str, _Segment] = {}

    @property
    def directory(self) -> str:
        """Return the path in the log directory that has it, or else a path that is missing."""
        node = self._node
        paths = [f"{each}/{self.name}" for each in node.log_dirs]
        return next(filter(node.disk.is_dir, paths), self.successor or paths[0])

    def find_successor(self) -> None:
        """Look for a future log. Call it just before the broker renames the directory."""
        node = self._node
        paths = (f"{root}/{x}" for root in node.log_dirs for x in node.disk.names(root))
        self.successor = next(
            (x for x in paths if f"/{self.name}." in x and x.endswith("-future")), None
        )

    def read(self) -> set[Record]:
        """Read the files again, and return the records that are no longer there."""
        disk, before, known = self._node.disk, self.records, self._segments
        directory = self.directory
        names = disk.names(directory) if disk.is_dir(directory) else []
        self._segments = {
            name: self._parse(name, disk.seen(f"{directory}/{name}"), known.get(name))
            for name in names
            if name.endswith((SEGMENT, SWAPPED))
        }
        segments = self._segments.values()
        self.records = set().union(*(each.records for each in segments))
        self.sizes = {_base(name): each.size for name, each in self._segments.items()}
        self.end_offset = max((each.end_offset for each in segments), default=0)
        self.batches_end_offset = max((x.end_offset for x in segments if x.size), default=0)
        invalid = [each.invalid_from for each in segments if each.invalid_from is not None]
        self.invalid_from = min(invalid, default=None)
        return before - self.records

    @property
    def is_swapping(self) -> bool:
        """Return whether compaction is replacing segments, so that their indexes may be missing."""
        return any(name.endswith(".swap") for name in self._node.disk.names(self.directory))

    @property
    def invalid_segments(self) -> list[str]:
        """Return the paths of the segments that have a torn or corrupt batch."""
        return [
            f"{self.directory}/{name}"
            for name, segment in self._segments.items()
            if segment.invalid_from is not None
        ]

    def aborted(self) -> list[Aborted]:
        """Return the entries of the transaction indexes."""
        disk = self._node.disk
        names = [each for each in disk.names(self.directory) if each.endswith(".txnindex")]
        contents = [bytes(disk.seen(f"{self.directory}/{name}")) for name in names]
        return [Aborted(*each) for content in contents for each in ABORTED.iter_unpack(content)]

    def _parse(self, name: str, seen: bytearray, known: _Segment | None) -> _Segment:
        if known is not None and known.content == seen:
            return known
        content = bytes(seen)
        if known is None or known.invalid_from is not None or not content.startswith(known.content):
            known = _Segment(b"", [], _base(name), None, 0)
        position, records = len(known.content), list(known.records)
        end_offset, invalid_from = known.end_offset, None
        while position < len(content):
            base, size, last = 0, 0, 0
            if position + HEADER_BYTES <= len(content):
                base, length, last = BATCH.unpack_from(content, position)
                size = BEFORE_LENGTH + length
            is_whole = HEADER_BYTES <= size <= len(content) - position and base >= end_offset
            found = self._parser.of(content[position : position + size]) if is_whole else []
            if not is_whole or (found and found[0].is_corrupt):
                invalid_from = end_offset if invalid_from is None else invalid_from
            if not is_whole:
                break
            records += found
            position, end_offset = position + size, base + last + 1
        size = len(content) if any(content[position:]) else position
        return _Segment(content, records, end_offset, invalid_from, size)


def _base(name: str) -> int:
    return int(name.partition(".")[0])


def segment_paths(node: Node, partition: Partition) -> list[str]:
    """Return the paths of a replica's segment files, in order."""
    directories = filter(node.disk.is_dir, (f"{each}/{partition}" for each in node.log_dirs))
    paths = (f"{each}/{name}" for each in directories for name in node.disk.names(each))
    return [each for each in paths if each.endswith(SEGMENT)]


def segments_of(node: Node, partition: Partition) -> list[bytearray]:
    """Return the contents of a replica's segment files, in order."""
    return [node.disk.seen(each) for each in segment_paths(node, partition)]
