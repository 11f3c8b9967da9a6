"""A record as a line of JSON: `consume --json` writes it, and `produce --json` reads it back.

`kbroker.client.json_records` describes the fields.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.client.json_records import (
    GivenRecord,
    bytes_json,
    parse_json,
    parse_record,
    record_fields,
)

from .output import json_line

if TYPE_CHECKING:
    from kbroker.client.records import ConsumedRecord

__all__ = ["GivenRecord", "bytes_json", "parse_record_line", "record_line"]


def record_line(record: ConsumedRecord) -> str:
    return json_line(record_fields(record, bytes_json))


def parse_record_line(line: bytes, number: int) -> GivenRecord:
    """Parse one line. Raises UserError, which names the line."""
    where = f"Line {number}"
    return parse_record(parse_json(line, where), where)
