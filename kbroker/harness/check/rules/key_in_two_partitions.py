"""The same key reaches two partitions of a topic."""

import zlib
from collections import deque
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.libraries import FRAMEWORKS, LIBRARIES
from kbroker.harness.check.rule import GRACE_S, CheckRule, Table
from kbroker.storage.record.scanning import scanner

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.harness.check.events import ClientKey, Described, Origin, Written
    from kbroker.harness.check.findings import CheckFinding

KEYS_MAX: Final = 50_000
TOPICS_MAX: Final = 1000
WRITERS_MAX: Final = 1000
DOUBTFUL_MAX: Final = 100  # pairs of writers; later ones are judged at once
# Decoding every record would halve the throughput, so a busy topic is only sampled.
RECORDS_IN_FULL: Final = 100_000
SAMPLED_BATCHES: Final = 16
SAMPLES_MAX: Final = 16  # keys kept to identify a writer's hash function
SAMPLES_ENOUGH: Final = 8  # to believe that a writer has another hash than its library's default
SAMPLE_BYTES_MAX: Final = 1000
_TASK_TOPICS: Final = tuple(end for row in FRAMEWORKS.values() for end in row.task_topic_suffixes)


def _fnv_1a(key: bytes) -> int:
    value = 0x811C9DC5
    for byte in key:
        value = (value ^ byte) * 0x01000193 & 0xFFFFFFFF
    return abs(value - (value >> 31 << 32))


_HASHES: Final[dict[str, Callable[[bytes], int]]] = {
    "murmur2": lambda key: scanner.murmur2(key) & 0x7FFFFFFF,
    "CRC32": zlib.crc32,
    "FNV-1a": _fnv_1a,
}


@dataclass(slots=True, eq=False)
class _Writer:
    by: Origin
    samples: set[tuple[bytes, int]] = field(default_factory=set)  # keys and their partitions


class _Copy(NamedTuple):
    """One of the two partitions in which a key was found, and the producer that wrote it there."""

    writer: _Writer
    partition: int
    offset: int
    hashes: list[str]  # those that put the key there

    def hash_name(self, count: int) -> str | None:
        """Return the name of the hash function that fits the producer's partition choices, or None.

        `count` is the topic's partition count.
        """
        samples = sorted(self.writer.samples)
        default = LIBRARIES[self.writer.by.library].key_hash
        for name in (default, *(_HASHES if len(samples) >= SAMPLES_ENOUGH else ())):
            if name in self.hashes and all(_HASHES[name](key) % count == at for key, at in samples):
                return name
        return None


@dataclass(slots=True)
class _Split:
    """A key that has reached two partitions."""

    topic: str
    partition_count: int
    is_compacted: bool
    time_s: float
    first: _Copy
    second: _Copy
    count: int = 1

    @property
    def is_settled(self) -> bool:
        """Whether enough keys were sampled to tell why this key went to two partitions."""
        writers = (self.first.writer, self.second.writer)
        return writers[0] is writers[1] or all(len(e.samples) >= SAMPLES_ENOUGH for e in writers)


@dataclass(slots=True, eq=False)
class _Topic:
    partition_count: int
    records: int = 0
    batches: int = 0


class KeyInTwoPartitions(CheckRule):
    NAME = "key-in-two-partitions"
    NEEDS_ALL_BROKERS = False

    def __init__(self) -> None:
        super().__init__()
        self._topics: Table[bytes, _Topic] = self.table("topics", TOPICS_MAX)
        self._writers: Table[tuple[_Topic, ClientKey, str], _Writer] = self.table(
            "writers", WRITERS_MAX
        )
        self._fewest: Table[str, int] = self.table("topics")  # partitions that clients were told of
        # The partition counts at the first write, by topic id. It outlasts resets, which may delete
        # many topics, so an overflow is no news.
        self._first_counts: Table[bytes, int] = Table(TOPICS_MAX)
        # The partition, batch offset and writer of each key's hash.
        # A Table would take twice the time, and this one gets an entry for each record.
        self._keys: dict[int, tuple[int, int, _Writer]] = {}
        self._oldest_first: deque[int] = deque()
        self._doubtful: dict[tuple[_Writer, _Writer], _Split] = {}

    def successor(self) -> CheckRule:
        """Return a fresh rule that keeps each topic's original partition count.

        A producer may still use that count after the broker is reset.
        """
        fresh = KeyInTwoPartitions()
        fresh._first_counts.update(self._first_counts)
        return fresh

    def on_described(self, described: Described) -> None:
        for name, count in described.counts.items():
            if count:
                self._fewest.put(name, min(count, self._fewest.get(name, count)))

    def on_written(self, write: Written) -> None:
        place = write.place
        if not write.is_stored or write.partition_count == 1:
            return
        topic = self._topic_of(write)
        if topic is None or place.topic.endswith(_TASK_TOPICS):
            return
        topic.batches += 1
        if topic.records >= RECORDS_IN_FULL and topic.batches % SAMPLED_BATCHES:
            self.unchecked[
                f"{self.NAME} sees only 1 in {SAMPLED_BATCHES} batches of a topic after its first "
                f"{RECORDS_IN_FULL:,} records."
            ] = None
            return
        topic.records += write.batch.header.record_count
        name = (topic, write.by.client, write.by.software)
        writer = self._writers.get(name) or self._writers.put(name, _Writer(write.by))
        keys = write.batch.keys()
        for key in keys:
            if len(writer.samples) >= SAMPLES_MAX:
                break
            if len(key) <= SAMPLE_BYTES_MAX:
                writer.samples.add((key, place.partition))
        # Plain integers are cheaper to look up than tuples, and the garbage collector skips them.
        salt, known = hash((place.topic_id, topic.partition_count)), self._keys
        codes = [hash(key) ^ salt for key in keys]
        new, moved = dict.fromkeys(codes, (place.partition, write.offset, writer)), None
        for key, code in () if known.keys().isdisjoint(new) else zip(keys, codes, strict=True):
            if code in known:
                new.pop(code, None)
                if moved is None and known[code][0] != place.partition:
                    moved = (key, known[code])
        self._remember(new)
        if moved:
            self._note_split(write, topic, writer, *moved)

    def _remember(self, new: dict[int, tuple[int, int, _Writer]]) -> None:
        known, take_oldest = self._keys, self._oldest_first.popleft
        known.update(new)
        self._oldest_first.extend(new)
        if len(known) > KEYS_MAX:
            self.unchecked[f"{self.NAME} remembers only the last {KEYS_MAX:,} keys."] = None
            for _ in range(len(known) - KEYS_MAX):
                del known[take_oldest()]

    def pass_time(self, now_s: float) -> None:
        for writers, split in list(self._doubtful.items()):
            if split.is_settled or now_s - split.time_s >= GRACE_S:
                del self._doubtful[writers]
                self.claims.append(self._judge(split))

    def provisional(self) -> list[CheckFinding]:
        return [self._judge(each) for each in self._doubtful.values()]

    def _topic_of(self, write: Written) -> _Topic | None:
        """Return the state of a write's topic, which starts anew when partitions are added.

        Returns None if the write's broker still had the old partition count.
        """
        topic_id, count = write.place.topic_id, write.partition_count
        topic = self._topics.get(topic_id)
        if topic is None or topic.partition_count < count:
            self._first_counts.put(topic_id, self._first_counts.get(topic_id, count))
            return self._topics.put(topic_id, _Topic(count))
        return topic if topic.partition_count == count else None

    def _note_split(
        self,
        write: Written,
        topic: _Topic,
        writer: _Writer,
        key: bytes,
        first: tuple[int, int, _Writer],
    ) -> None:
        partition, offset, other = first
        place, count = write.place, topic.partition_count
        earlier = self._first_counts.get(place.topic_id), self._fewest.get(place.topic)
        has_grown = any(each is not None and each < count for each in earlier)
        if has_grown and _is_stale(key, partition, place.partition, count):
            return
        split = _Split(
            place.topic,
            count,
            write.is_compacted,
            write.by.time_s,
            _Copy(other, partition, offset, _fitting(key, partition, count)),
            _Copy(writer, place.partition, write.offset, _fitting(key, place.partition, count)),
        )
        # A named partition often fits a hash by chance, so the cause waits for more keys.
        if (other, writer) in self._doubtful:
            self._doubtful[other, writer].count += 1
        elif split.is_settled or len(self._doubtful) == DOUBTFUL_MAX:
            self.claims.append(self._judge(split))
        else:
            self._doubtful[other, writer] = split

    def _judge(self, split: _Split) -> CheckFinding:
        first, second = split.first, split.second
        hashes = [each.hash_name(split.partition_count) for each in (first, second)]
        is_mismatch = None not in hashes and first.writer is not second.writer
        if is_mismatch:
            odd = (first if hashes[1] == "murmur2" else second).writer.by
            cause = (
                f"Client {client_text(first.writer.by)} hashes with {hashes[0]}, and client "
                f"{client_text(second.writer.by)} hashes with {hashes[1]}."
            )
            if not split.is_settled:
                cause += " With so few keys, one of them may also just name its partitions."
            fix = f'in client "{odd.client_id}", {advice(odd, "murmur2")}'
        else:
            odd = (second if hashes[1] is None else first).writer.by
            cause = (
                f"Client {client_text(odd)} does not choose the partition by its library's hash of "
                "the key: it names the partition, or has another partitioner."
            )
            fix = advice(odd, "by_key")
        kept = " and compaction keeps both" if split.is_compacted else ""
        finding = self.finding(
            "error" if is_mismatch and split.is_compacted else "warning",
            odd._replace(faults=()),
            split.topic,
            f"One key is in {split.topic}-{first.partition} (the batch at offset {first.offset}) "
            f"and in {split.topic}-{second.partition} (the batch at offset {second.offset}), so "
            f"its records have no order{kept}.",
            cause,
            fix,
            offsets=(first.offset, second.offset),
        )
        return replace(finding, count=split.count)


def _fitting(key: bytes, partition: int, count: int) -> list[str]:
    """Return the names of the hashes that map `key` to `partition`, of `count` partitions."""
    return [name for name, function in _HASHES.items() if function(key) % count == partition]


def _is_stale(key: bytes, first: int, second: int, count: int) -> bool:
    """Return True if an outdated partition count explains the key's two partitions."""
    for value in (function(key) for function in _HASHES.values()):
        earlier = {value % fewer for fewer in range(1, count + 1)}
        if value % count in (first, second) and {first, second} <= earlier:
            return True
    return False
