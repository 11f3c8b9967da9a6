"""A record as a line of JSON: `consume --json` writes it, and `produce --json` reads it back.

`kbroker.client.record_json.forms` describes the fields.
"""

from dataclasses import dataclass, field
from typing import Any

from kbroker.client.record_json.forms import LineFormat, bytes_json
from kbroker.client.records.reading import ConsumedRecord

__all__ = ["DecodedRecord", "bytes_json", "record_line"]

_FORMAT = LineFormat(",", ":")


@dataclass(slots=True)
class DecodedRecord(ConsumedRecord):
    """A record whose key or value is JSON text, with the fields that `produce` encodes it by."""

    schema_fields: dict[str, Any] = field(default_factory=dict)


def record_line(record: ConsumedRecord) -> str:
    return _FORMAT.line(record, record.schema_fields if isinstance(record, DecodedRecord) else None)
