"""Registers the schemas of a seed, and encodes its records with the ids that they get.

`seeding.py` does so in a state in memory, and `loading.py` in any registry over HTTP.
"""

from abc import ABC, abstractmethod
from functools import cached_property, partial
from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.record_json.forms import given_record
from kbroker.client.records.renumbering import Renumbering
from kbroker.common.inputs import UserError
from kbroker.harness.control.seed import seed_notes

from .choosing import Chooser
from .encoding import encode_record, no_subject
from .errors import Code, RegistryError
from .schema import JSON, LATEST

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.client.record_json.forms import GivenRecord, SchemaName
    from kbroker.harness.control.seed_registrations import SchemaLine, SchemaUses

    from .choosing import Catalogue
    from .encoding import Found
    from .schema import Fields


class Registered(NamedTuple):
    """A line of the seed, and the version that it has got."""

    line: SchemaLine
    number: int
    id: int
    guid: str | None


class Registrar(ABC):
    """Takes the lines of one seed in their order. Its methods block, and raise UserError."""

    avro_hint = 'add "type": "AVRO" to the line'

    def __init__(self) -> None:
        self.lines: dict[str, list[Registered]] = {}  # by the subject that the seed names
        self._by_position: dict[int, Registered] = {}
        self._found: dict[int, Found] = {}  # by position

    def add(self, line: SchemaLine) -> None:
        references = list(self._references(line))
        body = {"schema": line.text, "schemaType": line.type, "references": references}
        try:
            registered = self._register(line, body | line.contract)
        except RegistryError as error:
            may_be_avro = line.type == JSON and '"fields"' in line.text and line.id is None
            hint = f" If it is Avro, {self.avro_hint}." if may_be_avro else ""
            raise UserError(f"{line.where}: {str(error).rstrip('.')}.{hint}") from error
        self.lines.setdefault(line.subject, []).append(registered)
        self._by_position[line.position] = registered

    def renumbering(self, uses: SchemaUses) -> Renumbering:
        """Map the exported ids of a topic to those that their schemas have here."""
        found = {use: self._by_position[position] for use, position in uses.items()}
        return Renumbering(
            {
                (part, old): new.id if isinstance(old, int) else new.guid or old
                for (part, old), new in found.items()
            }
        )

    def encode(self, records: Iterable[GivenRecord], uses: SchemaUses) -> Iterator[GivenRecord]:
        """Yield a topic's records as bytes. Call this only after the last `add`."""
        if renumbering := self.renumbering(uses):
            records = map(given_record, renumbering.applied(list(records)))
        for record in records:
            if record.unencoded:
                find = partial(self._find, record.unencoded[0].position)
                record = encode_record(self._chooser.choose(record), find)
            yield record

    def _add_version(self, line: SchemaLine, body: Fields, *, is_new: bool) -> Fields:
        """Register a version that its subject lacks. `is_new` says that the seed began the subject.

        An exported subject may have had a laxer compatibility level when it got this version.
        """
        try:
            found = self._post(line.subject, body)
        except RegistryError as error:
            if error.code is not Code.INCOMPATIBLE or line.id is None or not is_new:
                raise
            level = self._level(line.subject)
            self._set_level(line.subject, "NONE")
            try:
                found = self._post(line.subject, body)
            finally:
                self._set_level(line.subject, level)
        if line.is_deleted:
            self._delete(line.subject, found["version"])
        return found

    def _references(self, line: SchemaLine) -> Iterator[Fields]:
        for name, subject, version, exported_id in line.references:
            if version is None:
                above = [e for e in self.lines.get(subject, ()) if exported_id in (None, e.line.id)]
                if not above:
                    raise UserError(f"{line.where}: no line above it registers {subject!r}.")
                version = above[-1].number
            yield {"name": name, "subject": self._renamed(subject), "version": version}

    @cached_property
    def _offered(self) -> Catalogue:
        return self._catalogue()

    @cached_property
    def _chooser(self) -> Chooser:
        return Chooser(self._offered, seed_notes())

    def _find(self, position: int, name: SchemaName) -> Found:
        """Find a schema. The latest version is the last before the record, or else the first."""
        if name.subject is None or name.version not in (None, LATEST):
            return self._offered.find(name)
        lines = [each for each in self.lines.get(name.subject, ()) if not each.line.is_deleted]
        if not lines:
            raise no_subject(name.subject, self.lines)
        last = next((each for each in reversed(lines) if each.line.position < position), lines[0])
        if last.line.position not in self._found:
            self._found[last.line.position] = self._schema_of(last)
        return self._found[last.line.position]

    def _numbers(self, subject: str) -> list[int]:
        """List the versions that the seed has given a subject, without deleted ones."""
        return sorted({e.number for e in self.lines.get(subject, ()) if not e.line.is_deleted})

    def _renamed(self, subject: str) -> str:
        """Return the registry's name for a subject of the seed."""
        return subject

    # Each of these gets a subject as the seed names it, and may raise RegistryError.

    @abstractmethod
    def _register(self, line: SchemaLine, body: Fields) -> Registered:
        """Find the version of a line, or else add it with `_add_version`."""

    @abstractmethod
    def _post(self, subject: str, body: Fields) -> Fields:
        """Register a schema, and return its version's fields."""

    @abstractmethod
    def _level(self, subject: str) -> str | None:
        """Return a subject's own compatibility level."""

    @abstractmethod
    def _set_level(self, subject: str, level: str | None) -> None: ...

    @abstractmethod
    def _delete(self, subject: str, number: int) -> None: ...

    @abstractmethod
    def _catalogue(self) -> Catalogue:
        """Offer the versions that the seed has registered."""

    @abstractmethod
    def _schema_of(self, registered: Registered) -> Found: ...
