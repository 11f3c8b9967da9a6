"""Finds the schema ids that a topic's records seem to have, each when it first appears."""

from typing import TYPE_CHECKING, Final, NamedTuple

from .renumbering import id_prefix
from .schema_ids import (
    ID_BYTES,
    chance_ids,
    may_be_number,
    schema_header_name,
    schema_id_in,
)

if TYPE_CHECKING:
    from kbroker.storage.record.scanner import Columns

SAMPLES_MAX: Final = 20
IDS_MAX: Final = 10_000  # of one part. Binary data may seem to have another id in every record.
_ID_MAX: Final = (1 << 24) - 1


class Candidate(NamedTuple):
    """An id or a GUID, and some keys or values that have it, each with its header."""

    part: str  # "key" or "value"
    id: int | str
    samples: list[tuple[bytes, bytes | None]]
    is_likely: bool  # False for numbers and for random bytes


class IdFinder:
    """Looks at the records of one topic."""

    def __init__(self) -> None:
        self._seen: dict[str, set[bytes]] = {"key": set(), "value": set()}

    def new_in(self, columns: Columns) -> list[Candidate]:
        """Return the ids that no earlier call has returned."""
        _, _, keys, values, headers = columns
        found: list[Candidate] = []
        for part, contents in (("key", keys), ("value", values)):
            seen, name = self._seen[part], schema_header_name(part)
            own: list[bytes | None] = [None] * len(contents)
            if any(headers):
                own = [dict(each).get(name) for each in headers]
            if not any(own):  # as usual, so the check is worth its speed
                prefixes = [each[:ID_BYTES] for each in contents if each and not each[0]]
                if seen.issuperset(prefixes):
                    continue
            samples: dict[bytes, list[tuple[bytes, bytes | None]]] = {}
            for content, header in zip(contents, own, strict=True):
                if content is None or not (header or content[:1] == b"\0"):
                    continue
                if (prefix := id_prefix(header or content)) not in seen:
                    samples.setdefault(prefix, []).append((content, header))
            chance = chance_ids(list(filter(None, contents)))
            for prefix, listed in samples.items():
                if len(seen) < IDS_MAX:
                    seen.add(prefix)
                schema_id = schema_id_in(prefix)
                if isinstance(schema_id, str) or (schema_id and schema_id <= _ID_MAX):
                    is_likely = any(header for _, header in listed) or not (
                        schema_id in chance or all(may_be_number(each) for each, _ in listed)
                    )
                    found.append(Candidate(part, schema_id, listed[:SAMPLES_MAX], is_likely))
        return found
