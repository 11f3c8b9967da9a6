"""Filters records and converts them to rows of a bounded size."""

from __future__ import annotations

import json
import re
from base64 import b64encode
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from .context import matches

if TYPE_CHECKING:
    from kbroker.client.records.reading import ConsumedRecord
    from kbroker.harness.control.messages import Fields

    from .context import Decode


class Limits(NamedTuple):
    """How much of a record is sent to the browser."""

    field_bytes: int
    headers: int
    header_bytes: int


PREVIEW: Final = Limits(field_bytes=512, headers=4, header_bytes=64)
DETAIL: Final = Limits(field_bytes=1 << 20, headers=200, header_bytes=4096)
# The group is atomic because Python before 3.11.5 loses its position in (?:...)++.
_JSON_ESCAPES: Final = re.compile(r'(?>\\u[0-9a-fA-F]{4}|\\["\\/bfnrt])++')
_SEARCHED_INLINE_MAX: Final = 16 << 10  # escapes take up to a second for each MiB


@dataclass(frozen=True, slots=True)
class Selector:
    limits: Limits
    decode: Decode | None
    search: str = ""

    async def select(self, record: ConsumedRecord) -> Fields | None:
        """Return the row of a record, or None if it does not contain `search`."""
        key = await self._decoded(record.key, record.schema_header("key"))
        value = await self._decoded(record.value, record.schema_header("value"))
        if self.search and not await self._is_in(_text(record, key, value)):
            return None
        field_bytes, headers, header_bytes = self.limits
        return {
            "partition": record.partition,
            "offset": record.offset,
            "timestamp": record.timestamp_ms,
            "key": _field(record.key, field_bytes, key),
            "value": _field(record.value, field_bytes, value),
            "header_count": len(record.headers),
            "headers": [
                [name[:header_bytes], _field(content, header_bytes, {})]
                for name, content in record.headers[:headers]
            ],
        }

    async def _is_in(self, text: str) -> bool:
        if len(text) <= _SEARCHED_INLINE_MAX:
            return _contains(text, self.search)
        return await trio.to_thread.run_sync(_contains, text, self.search, abandon_on_cancel=True)

    async def _decoded(self, content: bytes | None, header: bytes | None) -> dict[str, str]:
        """Return the field "decoded" or "error", or neither if the content has no schema."""
        if self.decode is None or content is None:
            return {}
        try:
            text = await self.decode(content, header)
        except ValueError as error:
            return {"error": str(error)}
        return {} if text is None else {"decoded": text}


def _text(record: ConsumedRecord, *decoded: dict[str, str]) -> str:
    """Join everything that the filter searches, with each header as NAME=VALUE."""
    headers = (name.encode(errors="replace") + b"=" + (v or b"") for name, v in record.headers)
    raw = b"\n".join((record.key or b"", record.value or b"", *headers))
    return "\n".join((raw.decode(errors="replace"), *(d.get("decoded", "") for d in decoded)))


def _contains(text: str, search: str) -> bool:
    """Search a text as it is, and with JSON's escapes replaced."""
    if matches(search, text):
        return True
    return "\\" in text and matches(
        search, _JSON_ESCAPES.sub(lambda found: json.loads(f'"{found[0]}"'), text)
    )


def _field(content: bytes | None, bytes_max: int, decoded: dict[str, str]) -> Fields | None:
    if content is None:
        return None
    return {
        "size": len(content),
        "base64": b64encode(content[:bytes_max]).decode(),
        "is_truncated": max(len(content), len(decoded.get("decoded", ""))) > bytes_max,
        **{name: text[:bytes_max] for name, text in decoded.items()},
    }
