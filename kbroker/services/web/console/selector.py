"""Decodes records, and selects those that match the filter."""

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.records.schema_ids import is_framed

from .parts import Part, Selected, Uncompared

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.client.records.reading import ConsumedRecord, FetchedBatch

    from .condition import Condition
    from .context import Decode
    from .search import Search

# Larger ones are searched in a thread, since the console may share its event loop with a broker.
_BATCH_BYTES_INLINE_MAX: Final = 2 << 20
# So many records are compared before a condition skips a batch, so that the user learns of a
# misspelled field, or of values that cannot be compared at all.
SAMPLE_RECORDS: Final = 8


@dataclass(slots=True)
class Selector:
    decode: Decode | None
    search: Search | None = None
    conditions: Sequence[Condition] = ()
    shows_hex: bool = False  # for text too
    has_undecoded: bool = False  # among the records so far, whether or not they matched
    has_skipped: bool = False  # a batch for a condition, so `count_uncompared` may be too low
    _checked: int = 0
    _uncompared: dict[tuple[int, int], str] = field(default_factory=dict)  # by partition, offset

    async def candidates(self, batch: FetchedBatch) -> list[ConsumedRecord]:
        """Return the records of a batch that `select` may accept. Raises ClientError."""
        payload = batch.payload()
        if payload is None or len(payload) <= _BATCH_BYTES_INLINE_MAX:
            return self._candidates(batch, payload)
        return await trio.to_thread.run_sync(
            self._candidates, batch, payload, abandon_on_cancel=True
        )

    async def select(self, record: ConsumedRecord) -> Selected | None:
        """Decode a record, and return it if it matches."""
        if self.decode is not None and _has_schema(record):
            key = await self._decoded(record.key, record.schema_header("key"))
            value = await self._decoded(record.value, record.schema_header("value"))
        else:
            key, value = Part(record.key), Part(record.value)
        found = Selected(record, key, value)
        if self.search is None and not self.conditions:
            return found
        result = await found.compute(self._check)
        self._checked += 1
        if isinstance(result, Uncompared):
            self._uncompared[record.partition, record.offset] = result.reason
        return found if result is True else None

    def count_uncompared(self, rest: Iterable[tuple[int, int, int]]) -> dict[str, int]:
        """Count the records for each reason, except in `rest`, which the next call reads again."""
        unread = {partition: range(start, end) for partition, start, end in rest}
        return Counter(
            reason
            for (partition, offset), reason in self._uncompared.items()
            if offset not in unread.get(partition, ())
        )

    def _candidates(self, batch: FetchedBatch, payload: bytes | None) -> list[ConsumedRecord]:
        if payload is None or self._may_match(payload):
            return batch.split(payload)
        # The bytes of a record with a schema do not tell what its JSON contains.
        if self.decode is None or not batch.may_have_schema(payload):
            return []
        return list(filter(_has_schema, batch.split(payload)))

    def _may_match(self, payload: bytes) -> bool:
        if self.search is not None and not self.search.may_be_in(payload):
            return False
        is_sample = self._checked < SAMPLE_RECORDS
        if is_sample or all(each.may_hold_in(payload) for each in self.conditions):
            return True
        self.has_skipped = True
        return False

    def _check(self, found: Selected) -> bool | Uncompared:
        """Check the filter. A record that fails one part of it needs no other comparison."""
        outcome: bool | Uncompared = True
        if self.search is not None and not self._has_text(found, self.search):
            if found.key.error is None and found.value.error is None:
                return False
            outcome = Uncompared("the key or value cannot be decoded, and its bytes lack the text")
        for condition in self.conditions:
            result = condition.check(found, shows_hex=self.shows_hex)
            if result is False:
                return False
            if outcome is True:
                outcome = result
        return outcome

    def _has_text(self, found: Selected, search: Search) -> bool:
        """Search the key, the value and the headers as text, and as the page shows them."""
        for part in (found.value, found.key):
            if any(map(search.is_in, part.spellings(self.shows_hex, search.numbers))):
                return True
            if part.is_avro and search.operand.is_number_in_avro(part.text or ""):
                return True
        headers = []
        for name, content in found.record.headers:
            shown_name = name.encode(errors="surrogateescape").decode(errors="replace")
            texts = list(Part(content or b"").spellings(self.shows_hex, search.numbers))
            stored, without_number, shown = texts[0], texts[:2][-1], texts[-1]
            headers.append([f"{shown_name}={each}" for each in (stored, without_number, shown)])
        listed = dict.fromkeys(map(", ".join, zip(*headers, strict=True)))
        return any(map(search.is_in, listed or [""]))

    async def _decoded(self, content: bytes | None, header: bytes | None) -> Part:
        if self.decode is None or content is None or not is_framed(content, header):
            return Part(content)
        try:
            return Part(content, await self.decode(content, header))
        except ValueError as error:
            self.has_undecoded = True
            return Part(content, error=str(error))


def _has_schema(record: ConsumedRecord) -> bool:
    key, value = record.key or b"", record.value or b""
    if not record.headers:
        return is_framed(value, None) or is_framed(key, None)
    header = record.schema_header
    return is_framed(value, header("value")) or is_framed(key, header("key"))
