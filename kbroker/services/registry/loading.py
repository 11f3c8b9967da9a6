"""Registers the schemas of a seed in any registry over HTTP.

A subject that the registry has keeps its compatibility level, and refuses what does not fit it.
"""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from kbroker.client.record_json.forms import PARTS, SchemaName
from kbroker.common.inputs import UserError

from .decoding import Unreachable
from .errors import Code, RegistryError
from .registrar import Registered, Registrar

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.harness.control.seed_registrations import SchemaLine

    from .choosing import Catalogue
    from .decoding import Decoder
    from .encoding import Found
    from .schema import Fields


class RemoteRegistrar(Registrar):
    def __init__(self, registry: Decoder, topic_names: Mapping[str, str]) -> None:
        """Use this registry, and rename the two subjects of each topic in `topic_names`."""
        super().__init__()
        self._registry = registry
        self._names = {
            f"{old}-{part}": f"{new}-{part}" for old, new in topic_names.items() for part in PARTS
        }
        self._is_new: dict[str, bool] = {}

    def _renamed(self, subject: str) -> str:
        return self._names.get(subject, subject)

    def _register(self, line: SchemaLine, body: Fields) -> Registered:
        if line.subject not in self._is_new:
            self._is_new[line.subject] = not self._registry.versions(self._renamed(line.subject))
        is_new = self._is_new[line.subject]
        if is_new and line.compatibility is not None:
            self._set_level(line.subject, line.compatibility)
        found = self._look_up(line.subject, body, deleted=line.is_deleted)
        found = found or self._add_version(line, body, is_new=is_new)
        return Registered(line, found["version"], found["id"], found.get("guid"))

    def _look_up(self, subject: str, body: Fields, *, deleted: bool = False) -> Fields | None:
        path = f"/subjects/{self._quoted(subject)}?deleted={str(deleted).lower()}"
        found = self._request("POST", path, body, may_lack=True)
        return found if _is_version(found) else None

    def _post(self, subject: str, body: Fields) -> Fields:
        found = self._request("POST", f"/subjects/{self._quoted(subject)}/versions", body)
        # Most registries respond with the id alone.
        version: Fields | None = found if _is_version(found) else self._look_up(subject, body)
        if version is None:
            raise RegistryError(Code.UNPROCESSABLE, "The registry does not find the new schema.")
        return version

    def _level(self, subject: str) -> str | None:
        found = self._request("GET", f"/config/{self._quoted(subject)}", may_lack=True)
        return found.get("compatibilityLevel") if isinstance(found, dict) else None

    def _set_level(self, subject: str, level: str | None) -> None:
        method, body = ("DELETE", None) if level is None else ("PUT", {"compatibility": level})
        self._request(method, f"/config/{self._quoted(subject)}", body)

    def _delete(self, subject: str, number: int) -> None:
        self._request("DELETE", f"/subjects/{self._quoted(subject)}/versions/{number}")

    def _catalogue(self) -> Catalogue:
        remote = self._registry.catalogue()

        def find(name: SchemaName) -> Found:
            return remote.find(name._replace(subject=name.subject and self._renamed(name.subject)))

        return remote._replace(find=find, versions=self._numbers, subjects=self.lines.keys)

    def _schema_of(self, registered: Registered) -> Found:
        return self._offered.find(SchemaName(None, None, registered.id))

    def _quoted(self, subject: str) -> str:
        return quote(self._renamed(subject), safe="")

    def _request(
        self, method: str, path: str, body: Fields | None = None, *, may_lack: bool = False
    ) -> Any:
        try:
            status, found = self._registry.request(method, path, body)
        except Unreachable as error:
            raise UserError(str(error)) from error
        if status == HTTPStatus.OK:
            return found
        if may_lack and status == HTTPStatus.NOT_FOUND:
            return None
        code = Code.INCOMPATIBLE if status == HTTPStatus.CONFLICT else Code.UNPROCESSABLE
        message = found.get("message") if isinstance(found, dict) else None
        raise RegistryError(code, f"{message or f'HTTP {status}'!s:.1000}")


def _is_version(found: object) -> bool:
    return isinstance(found, dict) and all(type(found.get(n)) is int for n in ("id", "version"))
