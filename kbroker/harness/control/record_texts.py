"""Shows a record in one line, for the report and the timeline of a failed test."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from .errors import ControlError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.records.reading import ConsumedRecord
    from kbroker.storage.record.record import Record

    from .hub import Hub

HEADERS_MAX: Final = 8
HALF_MAX: Final = 60  # a long field is shown as so many characters of its start and of its end
_BINARY: Final = re.compile(r"[\0-\x08\x0e-\x1f\ufffd]")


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
        if field not in decoded and _BINARY.search(text):
            if len(field) in (4, 8):  # as in the console's table of records
                return f"{int.from_bytes(field, signed=True)} ({field.hex(' ')})"
            text = field.decode(errors="backslashreplace")
        if len(text) <= 2 * HALF_MAX:
            return text
        return f"{text[:HALF_MAX]}...{text[-HALF_MAX:]} ({len(field)} bytes)"

    headers = (f"header {name}={shown(each)}" for name, each in record.headers[:HEADERS_MAX])
    return ", ".join([f"key {shown(record.key)}", f"value {shown(record.value)}", *headers])
