"""Checks whether any registry would accept schemas, and changes nothing in it.

A registry can only check a schema whose references it has. So a schema that uses another one of the
same check, which is not registered yet, is checked by kbroker's rules in a copy of its subject.
"""

import json
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.client.admin.subjects import Refused, Subjects, Verdict

from .budget import Budget, within
from .errors import RegistryError
from .loading import RemoteRegistrar
from .registrar import Registered
from .schema import schema_from
from .state import CONFIG, State, Version, setting_record

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.harness.control.seed_registrations import SchemaLine

    from .decoding import Decoder
    from .schema import Fields

# Some registries can check a schema only against one version, whatever the level.
_NO_ROUTE: Final = (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED)


class Checked(NamedTuple):
    verdict: Verdict
    version: int | None  # if the subject has the schema already
    is_local: bool  # kbroker gave the verdict


class Checker(RemoteRegistrar):
    """Checks each line as if those before it had been registered."""

    def __init__(self, registry: Decoder, named: Collection[str]) -> None:
        """Check the subjects in `named` even if an older version has the schema.

        The others are imports, which may stay at an older version.
        """
        super().__init__(registry, {})
        self.checked: dict[int, Checked] = {}  # by position
        self.new_subjects: set[str] = set()
        self._named = named
        self._unregistered: dict[str, dict[int, Version]] = {}
        self._copy = State()

    def _register(self, line: SchemaLine, body: Fields) -> Registered:
        subject = line.subject
        version = Version(subject, 0, 0, schema_from(body))
        is_local = subject in self._unregistered or any(
            each.version in self._unregistered.get(each.subject, ())
            for each in version.resolvable().references
        )
        live = self._subjects.versions(subject)
        if not live:
            self.new_subjects.add(subject)
        found = self._registered(subject, body) if live and not is_local else None
        verdict: Verdict | None
        if found and (found["version"] == live[-1] or subject not in self._named):
            verdict = Verdict("compatible", [])
        elif is_local or (verdict := self._ask_registry(subject, body)) is None:
            verdict, is_local = self._check_in_copy(version, live, body), True
        known = found["version"] if found else None
        self.checked[line.position] = Checked(verdict, known, is_local)
        if found:
            return Registered(line, found["version"], found["id"], None)
        own = self._unregistered.setdefault(subject, {})
        number = max(own or self._subjects.versions(subject, deleted=True), default=0) + 1
        own[number] = version._replace(number=number)
        return Registered(line, number, 0, None)

    def _registered(self, subject: str, body: Fields) -> Fields | None:
        try:
            return self._subjects.look_up(subject, body)
        except Refused as error:
            if error.status != HTTPStatus.UNPROCESSABLE_ENTITY:
                raise
            return None  # the check says why it is invalid

    def _ask_registry(self, subject: str, body: Fields) -> Verdict | None:
        try:
            return self._subjects.check(subject, body)
        except Refused as error:
            if error.status not in _NO_ROUTE:
                raise
            return None

    def _check_in_copy(self, new: Version, live: list[int], body: Fields) -> Verdict:
        from starlette.datastructures import QueryParams

        from .api.call import Call
        from .api.registration import check_compatibility

        def request(_method: str, path: str, body: object) -> tuple[int, object]:
            query, content = QueryParams(path.partition("?")[2]), json.dumps(body).encode()
            try:
                with within(Budget()):
                    call = Call(self._copy, {"subject": new.subject}, query, content)
                    return HTTPStatus.OK, check_compatibility(call)
            except RegistryError as error:
                return error.status, {"message": str(error)}

        config = self._subjects.config(new.subject) | {"alias": None}
        self._copy.replay(*setting_record(CONFIG, new.subject, config))
        own = [(new.subject, each) for each in (*live, *self._unregistered.get(new.subject, ()))]
        self._fill_copy([*own, *_used_by(new)])
        return Subjects(request).check(new.subject, body)

    def _fill_copy(self, wanted: list[tuple[str, int]]) -> None:
        """Copy these versions, and all that they refer to."""
        while wanted:
            subject, number = wanted.pop()
            if number in self._copy.subjects.get(subject, ()):
                continue
            if (version := self._unregistered.get(subject, {}).get(number)) is None:
                found = self._subjects.version(subject, number, deleted=True)
                is_deleted = number not in self._subjects.versions(subject)
                version = Version(subject, number, found["id"], schema_from(found), is_deleted)
            self._copy.replay(*version.record())
            wanted += _used_by(version)


def _used_by(version: Version) -> list[tuple[str, int]]:
    return [(each.subject, each.version) for each in version.resolvable().references]
