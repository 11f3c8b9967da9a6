"""Writes the schemas of exported topics as lines of a seed, from any registry over HTTP.

A topic gets all versions of its own two subjects, and those of other subjects that its records or
these versions need. Bytes that only begin like a schema id, as a number may, need none.
"""

from collections import Counter
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote

from kbroker.common.inputs import UserError
from kbroker.harness.control.seed_registrations import CONTRACT_FIELDS

from .decoding import Unreachable
from .errors import RegistryError
from .schema import schema_from
from .subjects import context_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.client.records.framing import Candidate

    from .decoding import Decoder
    from .schema import Fields

MISSES_MAX: Final = 100  # ids of a topic's keys or values that are looked up in vain


class SchemaExport:
    """Gives each line once, after those that it needs. Its methods block, and raise UserError."""

    def __init__(self, registry: Decoder, warn: Callable[[str], None]) -> None:
        self._registry = registry
        self._warn = warn
        self._numbers: dict[str, list[int]] = {}  # of each subject's live versions
        self._given: dict[str, dict[int, Fields]] = {}  # the lines by subject and version
        self._misses: Counter[tuple[str, str]] = Counter()
        self._has_warned: set[tuple[str, str]] = set()
        self._lines: list[Fields] = []

    def of_topic(self, topic: str) -> list[Fields]:
        for subject in (f"{topic}-key", f"{topic}-value"):
            self._add_up_to(subject, max(self._live(subject), default=0))
        return self._taken()

    def of_ids(self, topic: str, candidates: Iterable[Candidate]) -> list[Fields]:
        """Return the lines of schemas that records use, and one that says so."""
        uses: dict[str, dict[str, str]] = {}
        unknown: list[Candidate] = []
        for each in candidates:
            own = f"{topic}-{each.part}"
            if subject := own if self._has(own, each.id) else self._add_other(topic, each):
                uses.setdefault(f"{each.part}_schemas", {})[str(each.id)] = subject
            elif each.is_likely:
                unknown.append(each)
        for each in unknown:
            self._report(topic, each)
        return self._taken() + ([{"topic": topic, **uses}] if uses else [])

    def _taken(self) -> list[Fields]:
        lines, self._lines = self._lines, []
        return lines

    def _has(self, subject: str, schema_id: int | str) -> bool:
        lines = self._given.get(subject, {}).values()
        return any(schema_id in (each["id"], each.get("guid")) for each in lines)

    def _add_other(self, topic: str, candidate: Candidate) -> str | None:
        """Add the schema of an id that the topic's subject lacks, and return its subject."""
        part, schema_id, samples, is_likely = candidate
        places = self._places(schema_id) if self._misses[topic, part] < MISSES_MAX else []
        if own := [each for each in places if each[0] == f"{topic}-{part}"]:
            places = own
        elif places and not (any if is_likely else all)(self._decodes(*each) for each in samples):
            places = []
        for subject, number in sorted(places, key=lambda p: p[1] not in self._live(p[0]))[:1]:
            self._add_up_to(subject, number)
            self._add(subject, number, is_deleted=number not in self._live(subject))
            if self._has(subject, schema_id):
                return subject
        self._misses[topic, part] += 1
        return None

    def _report(self, topic: str, unknown: Candidate) -> None:
        """Warn of a broken record, or refuse a registry that has no schema for these topics."""
        problem = (
            f"Some {unknown.part}s of {topic!r} begin like the schema id {unknown.id}, but the "
            "registry has no such schema that fits them."
        )
        if not self._given:
            raise UserError(
                f"{problem} Name their own registry with --registry-url URL. To go without "
                "schemas, give --keep-schema-ids in place of that option."
            )
        if (topic, unknown.part) not in self._has_warned:
            self._has_warned.add((topic, unknown.part))
            self._warn(f"{problem} They stay unchanged.")

    def _places(self, schema_id: int | str) -> list[tuple[str, int]]:
        """List the subjects and versions that have a schema, deleted ones included."""
        try:
            if isinstance(schema_id, str):
                ids = self._get(f"/schemas/guids/{schema_id}/ids") or []
                return [place for each in ids for place in self._places(int(each["id"]))]
            listed = self._get(f"/schemas/ids/{schema_id}/versions?deleted=true") or []
            return [(str(each["subject"]), int(each["version"])) for each in listed]
        except (KeyError, TypeError, ValueError) as error:
            raise UserError(f"The registry gives no versions for schema {schema_id}.") from error

    def _decodes(self, content: bytes, header: bytes | None) -> bool:
        try:
            return self._registry.decode(content, header) is not None
        except Unreachable as error:
            raise UserError(str(error)) from error
        except ValueError:
            return False

    def _live(self, subject: str) -> list[int]:
        if subject not in self._numbers:
            self._numbers[subject] = self._registry.versions(subject)
        return self._numbers[subject]

    def _add_up_to(self, subject: str, last: int) -> None:
        """Add versions in their order, so that the same one is the latest in the target."""
        for number in self._live(subject):
            if number <= last:
                self._add(subject, number, is_deleted=False)

    def _add(self, subject: str, number: int, *, is_deleted: bool) -> None:
        given = self._given.setdefault(subject, {})
        if number in given:
            return
        name, what = quote(subject, safe=""), f"version {number} of subject {subject!r}"
        fields = self._get(f"/subjects/{name}/versions/{number}?deleted=true")
        if not isinstance(fields, dict) or type(fields.get("id")) is not int:
            raise UserError(f"The registry does not give {what}.")
        try:
            schema = schema_from(fields).in_context(context_of(subject))
        except RegistryError as error:
            raise UserError(f"Cannot read {what}: {error}") from error
        line = {"subject": subject, "id": fields["id"], "type": schema.type, "schema": schema.text}
        line |= {each: fields[each] for each in ("guid", *CONTRACT_FIELDS) if fields.get(each)}
        if not given and (level := self._level(name)):
            line["compatibility"] = level
        given[number] = line | ({"deleted": True} if is_deleted else {})
        for reference in schema.references:
            self._add_up_to(reference.subject, reference.version)
            self._add(reference.subject, reference.version, is_deleted=False)
            found = self._given[reference.subject][reference.version]
            named = {"name": reference.name, "subject": reference.subject, "id": found["id"]}
            given[number].setdefault("references", []).append(named)
        self._lines.append(given[number])

    def _level(self, name: str) -> object:
        """Return the level of a subject that has a config, which may inherit that field."""
        config = self._get(f"/config/{name}") and self._get(f"/config/{name}?defaultToGlobal=true")
        return (config or {}).get("compatibilityLevel")

    def _get(self, path: str) -> Any:
        """Return None for what the registry lacks."""
        try:
            status, found = self._registry.request("GET", path)
        except Unreachable as error:
            raise UserError(str(error)) from error
        # The right to read a subject does not include its config.
        is_hidden = status == HTTPStatus.FORBIDDEN and path.startswith("/config/")
        if status == HTTPStatus.NOT_FOUND or is_hidden:
            return None
        if status != HTTPStatus.OK:
            raise UserError(f"The registry has refused GET {path}: HTTP {status}, {found!r:.200}.")
        return found
