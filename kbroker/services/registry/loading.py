"""Registers the schemas of a seed in any registry over HTTP.

A subject that the registry has keeps its compatibility level, and refuses what does not fit it.
"""

from contextlib import contextmanager
from http import HTTPStatus
from typing import TYPE_CHECKING

from kbroker.client.admin.subjects import Refused, Subjects
from kbroker.client.record_json.forms import PARTS, SchemaName

from .errors import Code, RegistryError
from .registrar import Registered, Registrar

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.harness.control.seed_registrations import SchemaLine

    from .choosing import Catalogue
    from .decoding import Decoder
    from .encoding import Found
    from .schema import Fields


class RemoteRegistrar(Registrar):
    def __init__(self, registry: Decoder, topic_names: Mapping[str, str]) -> None:
        """Use this registry, and rename the two subjects of each topic in `topic_names`."""
        super().__init__()
        self.added: set[int] = set()  # the positions of the lines that became new versions
        self._registry = registry
        self._subjects = Subjects(registry.request)
        self._names = {
            f"{old}-{part}": f"{new}-{part}" for old, new in topic_names.items() for part in PARTS
        }
        self._is_new: dict[str, bool] = {}

    def _renamed(self, subject: str) -> str:
        return self._names.get(subject, subject)

    def _register(self, line: SchemaLine, body: Fields) -> Registered:
        subject = self._renamed(line.subject)
        with _as_registry_error():
            if line.subject not in self._is_new:
                self._is_new[line.subject] = not self._subjects.versions(subject)
            is_new = self._is_new[line.subject]
            if is_new and line.compatibility is not None:
                self._set_level(line.subject, line.compatibility)
            found = None
            if not is_new or line.subject in self.lines or line.is_deleted:
                found = self._subjects.look_up(subject, body, deleted=line.is_deleted)
            if found is None:
                found = self._add_version(line, body, is_new=is_new)
                self.added.add(line.position)
        return Registered(line, found["version"], found["id"], found.get("guid"))

    def _post(self, subject: str, body: Fields) -> Fields:
        with _as_registry_error():
            return self._subjects.register(self._renamed(subject), body)

    def _level(self, subject: str) -> str | None:
        return self._subjects.level(self._renamed(subject))

    def _set_level(self, subject: str, level: str | None) -> None:
        self._subjects.set_level(self._renamed(subject), level)

    def _delete(self, subject: str, number: int) -> None:
        self._subjects.delete(self._renamed(subject), number)

    def _catalogue(self) -> Catalogue:
        remote = self._registry.catalogue()

        def find(name: SchemaName) -> Found:
            return remote.find(name._replace(subject=name.subject and self._renamed(name.subject)))

        return remote._replace(find=find, versions=self._numbers, subjects=self.lines.keys)

    def _schema_of(self, registered: Registered) -> Found:
        return self._offered.find(SchemaName(None, None, registered.id))


@contextmanager
def _as_registry_error() -> Iterator[None]:
    try:
        yield
    except Refused as error:
        code = Code.INCOMPATIBLE if error.status == HTTPStatus.CONFLICT else Code.UNPROCESSABLE
        raise RegistryError(code, error.reason) from error
