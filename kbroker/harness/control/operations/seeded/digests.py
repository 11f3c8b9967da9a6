"""Digests of what a seed stores in a topic, whatever the text of its lines.

Each partition that records name has its own digest, since a new export of a topic has its new
records at the end of each partition, and not of the file. Data directories hold these digests, so
the text that they are made of must not change.
"""

import hashlib
from typing import TYPE_CHECKING

from kbroker.client.record_json.forms import GivenRecord
from kbroker.client.record_json.text import json_bytes
from kbroker.harness.control.entries import Gap, Transaction

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.client.record_json.forms import JsonPart
    from kbroker.harness.control.calls import Written
    from kbroker.harness.control.entries import Entry


def digest(entries: Iterable[Entry]) -> str:
    running = hashlib.sha256()
    for each in entries:
        running.update(ascii(_content(each)).encode())
    return running.hexdigest()


def summary(entries: Sequence[Entry], without: Iterable[int] = ()) -> Written:
    """Return what to note once the entries are written, but for those at the indexes `without`."""
    left_out = set(without)
    kept = [each for index, each in enumerate(entries) if index not in left_out]
    return {
        partition: (len(indexes), digest(kept[each] for each in indexes))
        for partition, indexes in _by_partition(kept).items()
    }


def appended(entries: Sequence[Entry], written: Written) -> list[int] | None:
    """Return the indexes of the entries that follow the written ones, or None if those differ."""
    left = _by_partition(entries)
    for partition, (count, noted) in written.items():
        indexes = left.get(partition, [])
        if digest(entries[each] for each in indexes[:count]) != noted:
            return None
        del indexes[:count]
    return sorted(index for indexes in left.values() for index in indexes)


def _by_partition(entries: Sequence[Entry]) -> dict[str, list[int]]:
    found: dict[int | None, list[int]] = {}
    for index, each in enumerate(entries):
        partition = each.partition if isinstance(each, GivenRecord | Gap) else None
        found.setdefault(partition, []).append(index)
    return {"" if each is None else str(each): indexes for each, indexes in found.items()}


def _content(entry: Entry) -> tuple[object, ...]:
    if isinstance(entry, GivenRecord):
        key, value, headers, timestamp_ms, partition, unencoded = entry
        parts = {each.name: _part(each) for each in unencoded}
        return parts.get("key", key), parts.get("value", value), timestamp_ms, partition, *headers
    if isinstance(entry, Gap):
        return "gap", entry.offsets, entry.partition
    # Without the defaults, so that a field of a later release changes no digest.
    fields = entry._asdict() | {"records": [_content(each) for each in entry.records]}
    given = (item for item in fields.items() if item not in entry._field_defaults.items())
    return "transaction" if isinstance(entry, Transaction) else "batch", *sorted(given)


def _part(part: JsonPart) -> object:
    """Return a key or value as it is stored without a schema, with any choice of its schema.

    Its encoded bytes would change with the schema's id, and with an edit of the schema.
    """
    content = part.content
    stored = content if isinstance(content, bytes) else json_bytes(content, part.where)
    subject = None if part.schema.subject in part.subjects else part.schema.subject
    choice = (subject, part.schema.version, part.message, *sorted(part.branches.items()))
    return (stored, *choice) if any(choice) else stored
