"""Replaces the schema ids in records with those of another registry, and changes nothing else."""

from typing import TYPE_CHECKING

from .schema_ids import GUID_BYTES, ID_BYTES, schema_header_name

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.storage.record.scanner import Header, New


class Renumbering:
    """The new id for each part ("key" or "value") and old id. It is false if no id changes."""

    def __init__(self, ids: Mapping[tuple[str, int | str], int | str]) -> None:
        self._prefixes: dict[str, dict[bytes, bytes]] = {"key": {}, "value": {}}
        for (part, old), new in ids.items():
            if old != new:
                self._prefixes[part][_prefix(old)] = _prefix(new)
        self._parts = {schema_header_name(part): part for part in self._prefixes}

    def __bool__(self) -> bool:
        return any(self._prefixes.values())

    def applied(self, records: Sequence[New]) -> list[New]:
        found: list[New] = []
        keys, values = self._prefixes["key"], self._prefixes["value"]
        for key, value, headers, timestamp_ms, partition, rest in records:
            in_headers: Sequence[str] = ()
            if headers and (in_headers := [self._parts[n] for n, _ in headers if n in self._parts]):
                headers = list(map(self._header, headers))
            if key and (new := keys.get(key[:ID_BYTES])) and "key" not in in_headers:
                key = new + key[ID_BYTES:]
            if value and (new := values.get(value[:ID_BYTES])) and "value" not in in_headers:
                value = new + value[ID_BYTES:]
            found.append((key, value, headers, timestamp_ms, partition, rest))
        return found

    def _header(self, header: Header) -> Header:
        name, content = header
        if not content or name not in self._parts:
            return header
        old = id_prefix(content)
        return name, self._prefixes[self._parts[name]].get(old, old) + content[len(old) :]


def id_prefix(framed: bytes) -> bytes:
    """Return the bytes of the id or the GUID that a key, a value or a header begins with."""
    return framed[: GUID_BYTES if framed[0] else ID_BYTES]


def _prefix(schema_id: int | str) -> bytes:
    if isinstance(schema_id, int):
        return b"\0" + schema_id.to_bytes(4)
    return b"\1" + bytes.fromhex(schema_id.replace("-", ""))
