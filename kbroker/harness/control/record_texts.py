"""Shows a record in one line, for the report and the timeline of a failed test."""

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.record_json.forms import PARTS
from kbroker.client.records.schema_ids import has_schema_id, schema_header_name
from kbroker.common.text import count_text

from .errors import ControlError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.records.reading import ConsumedRecord
    from kbroker.harness.check.events import Subjects
    from kbroker.storage.record.record import Record

    from .hub import Hub

HEADERS_MAX: Final = 8
HALF_MAX: Final = 60  # a long field is shown as so many characters of its start and of its end
# Frameworks put the cause of a dead letter into such headers.
CAUSE: Final = re.compile("exception|error", re.IGNORECASE)
BINARY: Final = re.compile(r"[\0-\x08\x0e-\x1f\ufffd]")


class Decodings(NamedTuple):
    """What the registry knows of some records."""

    texts: dict[bytes, str]  # the JSON of keys and values that have a schema
    subjects: Subjects | None


def subject_parts(subjects: Subjects, topic: str) -> list[str]:
    """Return those of "key" and "value" for which a topic has a subject."""
    return [each for each in PARTS if subjects.registered_ms(f"{topic}-{each}") is not None]


def binary_number(field: bytes) -> int | None:
    """Read 4 or 8 binary bytes as Java writes an int or a long."""
    is_number = len(field) in (4, 8) and BINARY.search(field.decode(errors="replace"))
    return int.from_bytes(field, signed=True) if is_number else None


async def decode_fields(
    hub: Hub, records: Sequence[Record | ConsumedRecord], patience_s: float
) -> Decodings:
    """Decode keys and values that have a schema. The others are shown as bytes."""
    if (registry := hub.registry) is not None and not await hub.lost_majority():
        fields = sorted({field for each in records for field in (each.key, each.value) if field})
        with trio.move_on_after(patience_s), suppress(ControlError):
            texts = await registry.decode_all([(each, None) for each in fields])
            decoded = {f: t for f, t in zip(fields, texts, strict=True) if isinstance(t, str)}
            return Decodings(decoded, await registry.subjects())
    return Decodings({}, None)


def record_text(record: Record | ConsumedRecord, topic: str, decodings: Decodings) -> str:
    decoded, subjects = decodings
    expected = [] if subjects is None else subject_parts(subjects, topic)

    def part_text(name: str, field: bytes | None) -> str:
        header = dict(record.headers).get(schema_header_name(name))
        lacks_id = name in expected and field is not None and not has_schema_id(field, header)
        return f"{name} {shown(field)}" + " (no schema id)" * lacks_id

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
    parts = [part_text("key", record.key), part_text("value", record.value)]
    parts += (f"header {headers[index][0]}={shown(headers[index][1])}" for index in kept)
    if more := len(headers) - len(kept):
        parts.append(f"and {count_text(more, 'more header')}")
    return ", ".join(parts)
