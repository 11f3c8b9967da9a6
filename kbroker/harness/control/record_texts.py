"""Shows a record in one line, for the report and the timeline of a failed test."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.text import count_text

from .errors import ControlError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.records.reading import ConsumedRecord
    from kbroker.storage.record.record import Record

    from .hub import Hub

HEADERS_MAX: Final = 8
HALF_MAX: Final = 60  # a long field is shown as so many characters of its start and of its end
# Frameworks put the cause of a dead letter into such headers.
CAUSE: Final = re.compile("exception|error", re.IGNORECASE)
BINARY: Final = re.compile(r"[\0-\x08\x0e-\x1f\ufffd]")


def binary_number(field: bytes) -> int | None:
    """Read 4 or 8 binary bytes as Java writes an int or a long."""
    is_number = len(field) in (4, 8) and BINARY.search(field.decode(errors="replace"))
    return int.from_bytes(field, signed=True) if is_number else None


async def decode_fields(
    hub: Hub, records: Sequence[Record | ConsumedRecord], patience_s: float
) -> dict[bytes, str]:
    """Return the JSON of keys and values that have a schema. The others are shown as bytes."""
    if (registry := hub.registry) is not None and not await hub.lost_majority():
        fields = sorted({field for each in records for field in (each.key, each.value) if field})
        with trio.move_on_after(patience_s), suppress(ControlError):
            texts = await registry.decode_all([(each, None) for each in fields])
            return {f: t for f, t in zip(fields, texts, strict=True) if isinstance(t, str)}
    return {}


def record_text(record: Record | ConsumedRecord, decoded: dict[bytes, str]) -> str:
    def shown(field: bytes | None) -> str:
        if not field:
            return "null" if field is None else "empty"
        text = decoded.get(field) or field.decode(errors="replace")
        if field not in decoded and BINARY.search(text):
            if (number := binary_number(field)) is not None:
                return f"{number} ({field.hex(' ')})"
            text = field.decode(errors="backslashreplace")
        if text in ("null", "empty"):
            return f"{text} ({len(field)} bytes)"
        if len(text) <= 2 * HALF_MAX:
            return text
        return f"{text[:HALF_MAX]}...{text[-HALF_MAX:]} ({len(field)} bytes)"

    # Of several headers with one name, clients read the last. A retry adds to those it has got.
    headers = record.headers
    last = {name: index for index, (name, _) in enumerate(headers)}
    others = [not CAUSE.search(name) for name, _ in headers]
    ranked = sorted(range(len(headers)), key=lambda i: (last[headers[i][0]] != i, others[i]))
    kept = sorted(ranked[:HEADERS_MAX], key=lambda index: (others[index], index))
    parts = [f"key {shown(record.key)}", f"value {shown(record.value)}"]
    parts += (f"header {headers[index][0]}={shown(headers[index][1])}" for index in kept)
    if more := len(headers) - len(kept):
        parts.append(f"and {count_text(more, 'more header')}")
    return ", ".join(parts)
