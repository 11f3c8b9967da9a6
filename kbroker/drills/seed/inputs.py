"""Makes each round's input from the --seed file, and splits it into portions around a fault.

The input topics are written while the service reads, so that a consumer at `latest` sees them and a
round knows when the service is at work. The other topics, such as the tables of a join, are filled
beforehand.
"""

import random
import time
from dataclasses import replace
from decimal import Decimal
from itertools import count
from math import ceil
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.client.record_json.forms import GivenRecord
from kbroker.common.inputs import UserError
from kbroker.harness.control.batches import Batch
from kbroker.harness.control.entries import Transaction
from kbroker.harness.control.errors import unknown
from kbroker.harness.control.seed import records_of, with_records
from kbroker.storage.record.scanning import scanner

from .ids import FIRST_MAX, FIRST_MIN, ID_MARK, ROUND_MARK, Ids

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from kbroker.harness.control.entries import Entry
    from kbroker.harness.control.seed import Seed

# The shares of a copy. The rest is the work within which the fault begins.
BEFORE: Final = 0.2
MEANWHILE: Final = 0.2
AFTER: Final = 0.15
BATCHES: Final = 6  # into which input is divided that must not come at once
NO_POSITION: Final = -1  # of a record that is not of the seed


class Input(NamedTuple):
    topic: str
    entry: Entry
    # The position of its first visible record among those of its copy, or NO_POSITION.
    first: int = 0

    @property
    def positions(self) -> range:
        return range(self.first, self.first + len(visible([self.entry])))


class Copy(NamedTuple):
    number: int  # 0 for all copies of a seed without placeholders
    inputs: list[Input]

    @property
    def records(self) -> list[GivenRecord]:
        return visible(each.entry for each in self.inputs)

    @property
    def topics(self) -> list[str]:
        """The topic of each input record, in the order of `self.records`."""
        return [each.topic for each in self.inputs for _ in each.positions]


class Portions(NamedTuple):
    before: list[Input]
    during: list[Input]
    meanwhile: list[Input]  # comes while the fault lasts
    after: list[Input]  # shows whether the service works again


class Template:
    """The user's file of input records (--seed), parsed so that it can be reused with fresh ids."""

    def __init__(
        self, seed: Seed, encode: Callable[[Seed], Seed] | None, chosen: Sequence[str] = ()
    ) -> None:
        """Choose which topics of the file of test records (`seed`) are the service's input.

        They are those in `chosen` or with id placeholders, or else the largest. Raises UserError if
        there are no input records, or a topic's name has a placeholder.
        """
        self._seed = seed
        self._encode = encode if seed.schemas and encode else lambda each: each
        self._encoded = self._encode(seed)
        if any(_has_marks(each.name) for each in seed.topics):
            raise UserError("The name of a topic cannot have {{id}} or {{round}} in it.")
        marked = [t for t, each in seed.records.items() if _has_marks([*records_of(each)])]
        self.has_ids = bool(marked)
        self.topics = _input_topics(seed, [*chosen, *marked])
        self._size = sum(len([*records_of(seed.records[each])]) for each in self.topics)
        self.record_count = sum(len(visible(seed.records[each])) for each in self.topics)
        self.ids = Ids(random.SystemRandom().randrange(FIRST_MIN, FIRST_MAX), self._size)
        policies = {each.name: each.configs.get("cleanup.policy", "") for each in seed.topics}
        self.compacted = {name for name, policy in policies.items() if "compact" in policy}
        self._now_ms = time.time_ns() // 1_000_000

    @property
    def without_records(self) -> Seed:
        return replace(self._encoded, records={})

    @property
    def all_topics(self) -> list[str]:
        return list(self._seed.records)

    def tables(self, counts: Mapping[str, int]) -> dict[str, list[Entry]]:
        """Return by topic the records that are written before the input, such as a join's tables.

        `counts` has each topic's partition count.
        """
        others = {t: each for t, each in self._encoded.records.items() if t not in self.topics}
        # Older than the input, as they are written.
        start_ms = self._now_ms - self._size - sum(len(visible(each)) for each in others.values())
        return {t: _placed(each, counts[t], start_ms) for t, each in others.items()}

    def copy(self, counts: Mapping[str, int]) -> Copy:
        """Return the input records with fresh ids. `counts` has each topic's partition count.

        If the --seed file has no placeholders, every call returns equal records, even in their
        timestamps.
        """
        number, records, now_ms = 0, self._encoded.records, self._now_ms
        if self.has_ids:
            number, now_ms = self.ids.new_copy(), time.time_ns() // 1_000_000
            records = self._encode(replace(self._seed, records=self._filled(number))).records
        ranked = []
        for topic in self.topics:
            entries = _placed(records[topic], counts[topic], now_ms - self._size)
            # Topics go side by side, except that a table is complete before anything needs it.
            size = float("inf") if topic in self.compacted and self.topics[1:] else len(entries)
            ranked += [(at / size, topic, each) for at, each in enumerate(entries, 1)]
        inputs, position = [], 0
        for _, topic, entry in sorted(ranked, key=lambda each: each[0]):
            inputs.append(Input(topic, entry, position))
            position = inputs[-1].positions.stop
        return Copy(number, inputs)

    def unencoded(self, copy: Copy, position: int) -> GivenRecord:
        """Return the record at `position` in `copy`, with its ids but before schema encoding."""
        *earlier, topic = copy.topics[: position + 1]
        return visible(self._filled(copy.number)[topic])[earlier.count(topic)]

    def encoded(self, topic: str, record: GivenRecord) -> GivenRecord:
        """Encode a record with the schemas of the --seed file.

        Raises InvalidArgument if the record does not match its schema.
        """
        seed = self._encode(replace(self._seed, records={topic: [record]}))
        return visible(seed.records[topic])[0]

    def _filled(self, copy: int) -> dict[str, list[Entry]]:
        first = self.ids.round_of(copy)
        ids = count(first + 1)

        def fill(record: GivenRecord) -> GivenRecord:
            numbers = {str(ID_MARK): str(next(ids)), str(ROUND_MARK): str(first)}
            parts = [
                each._replace(content=_fill(each.content, numbers)) for each in record.unencoded
            ]
            key, value, headers = _fill([record.key, record.value, record.headers], numbers)
            return record._replace(key=key, value=value, headers=headers, unencoded=tuple(parts))

        records = self._seed.records
        return {t: with_records(records[t], map(fill, records_of(records[t]))) for t in self.topics}


def portions_of(inputs: Sequence[Input]) -> Portions:
    """Split test input into the portions that are written before, during and after a fault.

    If there are too few records for all portions, the one during the fault is filled first, and
    then the one after it.
    """
    size = sum(len(each.positions) for each in inputs)
    after_at = size - (ceil(AFTER * size) if size > 1 else 0)
    during_at = int(BEFORE * size)
    meanwhile_at = max(after_at - int(MEANWHILE * size), during_at + 1)
    portions = Portions([], [], [], [])
    for each in inputs:
        # Gaps and aborted transactions behind the last record stay with it.
        first = min(each.first, size - 1)
        index = sum(first >= start for start in (meanwhile_at, after_at))
        index += first >= during_at or each.positions.stop > during_at
        portions[index if portions.during or index < 1 else 1].append(each)
    return portions


def in_batches(inputs: Sequence[Input]) -> list[Sequence[Input]]:
    size = ceil(len(inputs) / BATCHES) or 1
    return [inputs[start : start + size] for start in range(0, len(inputs), size)]


def visible(entries: Iterable[Entry]) -> list[GivenRecord]:
    """Return the records that a read_committed consumer would get from these entries."""
    found = []
    for entry in entries:
        if isinstance(entry, GivenRecord):
            found.append(entry)
        elif isinstance(entry, Batch) or (isinstance(entry, Transaction) and entry.is_committed):
            found += entry.records
    return found


def ordered_keys(inputs: Iterable[Input]) -> set[bytes | None]:
    """Return the keys whose order Kafka keeps, since they lie in one partition per topic."""
    places: dict[bytes | None, set[tuple[str, int | None]]] = {}
    for topic, entry, _ in inputs:
        for each in visible([entry]):
            places.setdefault(each.key, set()).add((topic, each.partition))
    if len(places) > 1:
        places.pop(None, None)
    # A key that is in two topics is ordered in each of them.
    return {key for key, found in places.items() if len(found) == len({t for t, _ in found})}


def _input_topics(seed: Seed, wanted: Sequence[str]) -> list[str]:
    """Return the `wanted` topics, or else the topic with the most records (the last if tied)."""
    sizes = {topic: len(visible(entries)) for topic, entries in reversed(seed.records.items())}
    filled = [topic for topic in seed.records if sizes[topic]]
    if not filled:
        raise UserError(
            "A service needs records to work on. Give them with --seed FILE, in lines such as "
            '{"topic": "orders", "key": "k", "value": "v"}.'
        )
    for each in wanted:
        if each not in filled:
            raise UserError(f"--input: {unknown('topic with records in the seed', each, filled)}")
    return [each for each in filled if each in wanted] or [max(sizes, key=lambda t: sizes[t])]


def _placed(entries: Iterable[Entry], partition_count: int, start_ms: int) -> list[Entry]:
    """Return the entries with missing partitions and timestamps filled in deterministically."""
    numbers, keyless = count(), count()

    def place(record: GivenRecord) -> GivenRecord:
        partition, timestamp_ms = record.partition, start_ms + next(numbers)
        if partition is None and record.key is None:
            partition = next(keyless) % partition_count
        elif partition is None and record.key is not None:
            partition = scanner.partition_for_key(record.key, partition_count)
        if record.timestamp_ms is not None:
            timestamp_ms = record.timestamp_ms
        return record._replace(partition=partition, timestamp_ms=timestamp_ms)

    entries = list(entries)
    return with_records(entries, map(place, records_of(entries)))


def _has_marks(content: object) -> bool:
    text = repr(content)
    return str(ID_MARK) in text or str(ROUND_MARK) in text


def _fill(content: Any, numbers: Mapping[str, str]) -> Any:
    """Return a JSON value with each key of `numbers` replaced by its value, at any depth."""
    match content:
        case str():
            for mark, number in numbers.items():
                content = content.replace(mark, number)
            return content
        case bytes():
            return _fill(content.decode("latin-1"), numbers).encode("latin-1")
        case int() | Decimal() if not isinstance(content, bool):
            return type(content)(_fill(str(content), numbers))
        case list() | tuple():
            return type(content)(_fill(each, numbers) for each in content)
        case dict():
            return {_fill(name, numbers): _fill(each, numbers) for name, each in content.items()}
    return content
