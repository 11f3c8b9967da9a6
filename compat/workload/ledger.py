"""Keeps what an application has written, read, committed and owned, and judges it. It does no I/O.

Every method raises Broken if what it is told contradicts an invariant. Threads share a ledger.
"""

import threading
from collections import Counter, defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat.marks import Invariant

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from kbroker.storage.record.batch import Record
    from kbroker.storage.record.builder import NewRecord

    type Commit = tuple[int, str]  # an offset and its metadata

NO_COMMIT = -1, ""


class Broken(Exception):
    """The broker has broken an invariant. The message says how."""

    def __init__(self, invariant: Invariant, detail: str) -> None:
        super().__init__(detail)
        self.invariant = invariant


class Partition(NamedTuple):
    topic: str
    number: int

    def __str__(self) -> str:
        return f"{self.topic}-{self.number}"


@dataclass(slots=True)
class Transaction:
    commits: bool = False  # set just before its EndTxn is sent


@dataclass(slots=True, eq=False)
class Written:
    """A record that was sent. No other has the same key, value and headers."""

    partition: Partition
    producer: int
    serial: int  # among the records of its producer
    record: NewRecord
    transaction: Transaction | None = None
    offset: int | None = None  # from its acknowledgement, or from the first fetch that returns it
    is_read: bool = False

    def __str__(self) -> str:
        return f"record {self.serial} of producer {self.producer} in {self.partition}"

    @property
    def is_visible(self) -> bool:
        """Return whether a consumer with read_committed may see it."""
        return self.transaction is None or self.transaction.commits


class Ledger:
    def __init__(self, *, is_read_committed: bool) -> None:
        self._is_read_committed = is_read_committed
        self._lock = threading.Lock()
        self._by_content: dict[object, Written] = {}
        self._logs: dict[Partition, dict[int, Written]] = defaultdict(dict)
        self._owners: dict[Partition, int] = {}
        # For each partition, the end of the records that were acknowledged with acks=all, and the
        # furthest that any consumer has come.
        self.replicated: dict[Partition, int] = defaultdict(int)
        self.reached: dict[Partition, int] = defaultdict(int)
        self.fetches: Counter[Partition] = Counter()
        self.advances: Counter[Partition] = Counter()  # those that moved a consumer on
        self._high_watermarks: dict[Partition, int] = defaultdict(int)
        self.committed: dict[Partition, Commit] = {}
        self.assignments: dict[tuple[int, str], bytes] = {}  # by generation and member id
        self.has_create_times = True

    def sending(self, written: Written) -> None:
        self._by_content[_content(written.record)] = written

    def acknowledged(self, batch: Iterable[Written], base_offset: int, acks: int) -> None:
        with self._lock:
            for offset, one in enumerate(batch, base_offset):
                self._place(one, offset)
                if acks == -1:
                    self.replicated[one.partition] = max(self.replicated[one.partition], offset + 1)

    def read(self, partition: Partition, record: Record, *, has_create_time: bool) -> None:
        """Judge a record that a consumer would hand to its application."""
        written = self._by_content.get(_content(record))
        if written is None or written.partition != partition:
            found = f"key {record.key!r:.40}, value {record.value!r:.40}, {record.headers!r:.80}"
            detail = f"nobody wrote the record at offset {record.offset} of {partition}: {found}"
            raise Broken(Invariant.UNCHANGED, detail)
        self.has_create_times &= has_create_time
        if has_create_time and record.timestamp != written.record.timestamp:
            times = f"{record.timestamp}, not {written.record.timestamp}"
            raise Broken(Invariant.UNCHANGED, f"{written} has the timestamp {times}")
        if self._is_read_committed and not written.is_visible:
            detail = f"{written} is visible, although its transaction is open or aborted"
            raise Broken(Invariant.ISOLATED, detail)
        with self._lock:
            self._place(written, record.offset)
        written.is_read = True

    def advanced(self, partition: Partition, position: int, high_watermark: int) -> None:
        with self._lock:
            self.reached[partition] = max(self.reached[partition], position)
            self.advances[partition] += 1
            self._high_watermarks[partition] = high_watermark

    def take(self, member: int, partitions: Collection[Partition]) -> None:
        for one in partitions:
            if (owner := self._owners.setdefault(one, member)) != member:
                detail = f"member {member} gets {one}, which member {owner} has not given up"
                raise Broken(Invariant.ONE_OWNER, detail)

    def release(self, partitions: Collection[Partition]) -> None:
        for one in partitions:
            del self._owners[one]

    def is_owned(self, partition: Partition) -> bool:
        return partition in self._owners

    def check_commit(self, partition: Partition, found: Commit) -> None:
        if found != (expected := self.committed.get(partition, NO_COMMIT)):
            detail = f"the offset and metadata of {partition} are {found}, not {expected}"
            raise Broken(Invariant.COMMITS, detail)

    def unread(self) -> list[Written]:
        """Return the records that are still to be read, once the producers have finished."""
        reached = self.reached.copy()  # first, since a consumer marks its records before it moves
        unread = [
            one
            for one in self._by_content.values()
            if not one.is_read and (one.is_visible or not self._is_read_committed)
        ]
        for one in unread:
            if one.offset is not None and one.offset < reached[one.partition]:
                detail = f"{one} was acknowledged at offset {one.offset}, and is not read there"
                raise Broken(Invariant.ONCE, detail)
        return unread

    def stall(self, unread: Written, seconds: float) -> Broken:
        """Return what is wrong if the consumers have waited in vain for a record."""
        partition, position = unread.partition, self.reached[unread.partition]
        if unread.offset is None and 0 < position == self._high_watermarks[partition]:
            return Broken(Invariant.ONCE, f"{unread} was sent with acks=0, and is not in the log")
        owner = "" if self.is_owned(partition) else ", and has no owner"
        detail = f"{partition} stays at offset {position} for {seconds:g} s before its end{owner}"
        return Broken(Invariant.ADVANCES, detail)

    def log(self, partition: Partition) -> list[Written]:
        """Return a partition's records by offset, and judge the order of each producer's."""
        log = [one for _, one in sorted(self._logs[partition].items())]
        last: dict[int, int] = {}
        for one in log:
            if one.serial < last.get(one.producer, 0):
                raise Broken(Invariant.ONCE, f"{one} follows its record {last[one.producer]}")
            last[one.producer] = one.serial
        return log

    def _place(self, written: Written, offset: int) -> None:
        if written.offset not in (None, offset):
            raise Broken(Invariant.ONCE, f"{written} has the offsets {written.offset} and {offset}")
        if (other := self._logs[written.partition].setdefault(offset, written)) is not written:
            raise Broken(Invariant.ONCE, f"{written} and {other} both have the offset {offset}")
        written.offset = offset


def _content(record: Record | NewRecord) -> object:
    return record.key, record.value, tuple(record.headers)
