"""Decodes records, and selects those that match the filter."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple, TypeVar

import trio

from kbroker.client.records.schema_ids import is_framed

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.client.records.reading import ConsumedRecord, FetchedBatch
    from kbroker.harness.control.interfaces import Decoded

    from .condition import Condition
    from .context import Decode
    from .search import Search

T = TypeVar("T")

# Larger ones are searched in a thread, since the console may share its event loop with a broker.
_RECORD_BYTES_INLINE_MAX: Final = 16 << 10  # escapes take up to a second for each MiB
_BATCH_BYTES_INLINE_MAX: Final = 2 << 20
_BINARY: Final = re.compile(r"[\0-\x08\x0e-\x1f\ufffd]")


class Part(NamedTuple):
    """A key or value. With a schema id, it has either `decoded` or `error`."""

    content: bytes | None
    decoded: Decoded | None = None
    error: str | None = None

    @property
    def text(self) -> str | None:
        if self.decoded is not None:
            return self.decoded.text
        return None if self.content is None else self.content.decode(errors="replace")

    @property
    def is_binary(self) -> bool:
        return self.decoded is None and _BINARY.search(self.text or "") is not None

    @property
    def size(self) -> int:
        return max(len(self.content or b""), len(self.decoded.text) if self.decoded else 0)


class Selected(NamedTuple):
    record: ConsumedRecord
    key: Part
    value: Part

    async def compute(self, function: Callable[[Selected], T]) -> T:
        """Call a function of this record, in a thread if the record is large."""
        size = sum(1 + len(name) + len(each or b"") for name, each in self.record.headers)
        if size + self.key.size + self.value.size <= _RECORD_BYTES_INLINE_MAX:
            return function(self)
        return await trio.to_thread.run_sync(function, self, abandon_on_cancel=True)


@dataclass(slots=True)
class Selector:
    decode: Decode | None
    search: Search | None = None
    condition: Condition | None = None
    shows_hex: bool = False  # for text too
    has_undecoded: bool = False  # among the records so far, whether or not they matched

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
        has_filter = self.search is not None or self.condition is not None
        return found if not has_filter or await found.compute(self._matches) else None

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
        return self.condition is None or self.condition.may_hold_in(payload)

    def _matches(self, found: Selected) -> bool:
        if self.condition and not self.condition.holds(getattr(found, self.condition.part).text):
            return False
        return self.search is None or any(map(self.search.is_in, self._texts(found)))

    def _texts(self, found: Selected) -> Iterator[str]:
        """Yield the key, the value and the headers as text, and as the page shows them."""
        for part in (found.value, found.key):
            if part.content is not None:
                yield part.content.decode(errors="replace")
                if part.decoded is not None:
                    yield part.decoded.text
                if self._is_hex(part):
                    yield part.content.hex(" ")
        stored, shown = [], []
        for name, content in found.record.headers:
            start, content = name.encode(errors="surrogateescape") + b"=", content or b""
            stored.append(start + content)
            shown.append(
                start + (content.hex(" ").encode() if self._is_hex(Part(content)) else content)
            )
        for headers in dict.fromkeys(map(b", ".join, (stored, shown))):
            yield headers.decode(errors="replace")

    def _is_hex(self, part: Part) -> bool:
        return self.shows_hex or part.is_binary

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
