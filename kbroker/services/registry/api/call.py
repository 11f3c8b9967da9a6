"""The checked arguments of a request, and the records that its handler wants stored."""

import json
import re
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Final

from kbroker.services.registry.errors import Code, RegistryError, unsupported
from kbroker.services.registry.formats import parse
from kbroker.services.registry.schema import LATEST, NUMBER_MAX, PROTOBUF, compact_json
from kbroker.services.registry.state import CONFIG, GLOBAL_SCOPE, MODE
from kbroker.services.registry.subjects import (
    DEFAULT_CONTEXT,
    GLOBAL_CONTEXT,
    context_of,
    in_context,
    split_subject,
)

from .tolerance import Tolerance

if TYPE_CHECKING:
    from collections.abc import Mapping

    from starlette.datastructures import QueryParams

    from kbroker.services.registry.schema import Fields
    from kbroker.services.registry.state import Record, State, Version


SUBJECT_LENGTH_MAX: Final = 1000


@dataclass
class Call:
    """One request. Each accessor raises RegistryError if its argument is invalid."""

    state: State
    path: Mapping[str, str]
    query: QueryParams
    content: bytes
    validates_new_schemas: bool = True  # unless a config says otherwise
    tolerance: Tolerance = field(default_factory=Tolerance)
    records: list[Record] = field(default_factory=list)

    @cached_property
    def body(self) -> Fields:
        try:
            body = json.loads(self.content)
            compact_json(body).encode()  # refuses unpaired surrogates
        except (ValueError, RecursionError) as error:
            raise RegistryError(Code.BAD_REQUEST, f"The body is not JSON: {error}.") from error
        if not isinstance(body, dict):
            raise RegistryError(Code.BAD_REQUEST, "The body must be a JSON object.")
        return body

    @property
    def context(self) -> str:
        """The context that the path begins with, as in `/contexts/NAME/subjects`."""
        return "." + self.path.get("context", "").strip(":").removeprefix(".")

    @cached_property
    def subject(self) -> str:
        """The full name of the subject, or of the one for which it is an alias."""
        name = self._unaliased(self._checked_name(self.path["subject"]))
        context, rest = split_subject(name)
        if context == GLOBAL_CONTEXT or rest in ("", "__GLOBAL", "__EMPTY"):
            raise _invalid_subject(name)
        return name

    @property
    def scope(self) -> str | None:
        """The subject or context that a setting is for. None is the default context."""
        if "scope" in self.path:
            return self._checked_name(self.path["scope"]) or None
        return self.subject if "subject" in self.path else in_context(self.context, "") or None

    @property
    def config(self) -> Fields:
        return self.state.setting(CONFIG, self.scope)

    def subject_in_each_context(self) -> list[str]:
        """List where to search for the subject: everywhere, if it names no context."""
        return self._in_each_context(self.subject)

    @property
    def version(self) -> int:
        text = self.path["version"].strip()
        number = LATEST if text.lower() == "latest" else _integer(text)
        if number is None or not (number == LATEST or 0 < number <= NUMBER_MAX):
            message = (
                f"The specified version '{text}' is not a valid version id. Allowed values are "
                'between [1, 2^31-1] and the string "latest"'
            )
            raise RegistryError(Code.INVALID_VERSION, message)
        return number

    def uses_of_id(self) -> list[Version]:
        """List the versions with the path's id, those of the parameter `subject` first."""
        number = _integer(self.path["id"])
        if number is None:
            raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {self.path['id']} not found")
        subject = self._unaliased(in_context(self.context, self.query.get("subject", "")))
        for name in self._in_each_context(subject):
            uses = self.state.uses.get((context_of(name), number), {}).values()
            if any(each.subject == name for each in uses):
                return sorted(uses, key=lambda each: (each.subject != name, each.is_deleted))
        return self.state.using(number, context_of(subject))

    @property
    def mode(self) -> str:
        scopes = (GLOBAL_SCOPE, in_context(context_of(self.scope), "") or None, self.scope)
        modes = [str(self.state.setting(MODE, each)["mode"]) for each in scopes]
        return "READONLY_OVERRIDE" if "READONLY_OVERRIDE" in modes else modes[-1]

    def check_writable(self) -> None:
        if self.mode.startswith("READONLY"):
            raise self.mode_error("is in read-only mode")

    def mode_error(self, problem: str) -> RegistryError:
        """Build the error for a request that the mode forbids. The default context is blank."""
        context = in_context(context_of(self.scope), "")
        message = f"Subject {self.scope or 'null'} in context {context} {problem}"
        return RegistryError(Code.NOT_PERMITTED, message)

    def flag(self, name: str) -> bool:
        return self.query.get(name, "").lower() == "true"

    def page[T](self, items: list[T]) -> list[T]:
        """Apply `offset` and `limit`. A negative limit means all."""
        offset = _integer(self.query.get("offset", "0"))
        limit = _integer(self.query.get("limit", "-1"))
        if offset is None or limit is None or offset < 0:
            raise RegistryError(Code.BAD_REQUEST, "offset and limit must be whole numbers.")
        return items[offset : None if limit < 0 else offset + limit]

    def version_fields(self, version: Version) -> Fields:
        """Describe a version, with its schema in the requested `format`."""
        schema, style = version.schema, self.query.get("format")
        if self.query.get("referenceFormat") == "qualified":
            schema = version.resolvable()
        if style == "serialized" and schema.type == PROTOBUF:
            text = parse(version.resolvable(), self.state.resolve).serialized
            schema = schema._replace(text=text)
        elif style in ("ignore_extensions", "logical") or (
            style == "resolved" and schema.references
        ):
            raise unsupported(f"format={style}")
        fields = {**version.place(), "id": version.id, "guid": version.schema.guid()}
        if version.timestamp_ms is not None:
            fields["ts"] = version.timestamp_ms
            if version.created_ms != version.timestamp_ms:
                fields["createTs"] = version.created_ms
        return fields | schema.fields() | {"deleted": version.is_deleted}

    def _checked_name(self, given: str) -> str:
        name = in_context(self.context, given)
        if not given or not name.isprintable():
            raise _invalid_subject(name)
        if len(name) > SUBJECT_LENGTH_MAX:
            message = f"A subject must have at most {SUBJECT_LENGTH_MAX} characters."
            raise RegistryError(Code.INVALID_SUBJECT, message)
        return name

    def _unaliased(self, name: str) -> str:
        alias = self.state.settings.get((CONFIG, name), {}).get("alias")
        context, rest = split_subject(name)
        return self._checked_name(in_context(context, alias)) if alias and rest else name

    def _in_each_context(self, name: str) -> list[str]:
        if context_of(name) != DEFAULT_CONTEXT:
            return [name]
        return [in_context(each, name) for each in sorted(self.state.contexts)]


def _invalid_subject(name: str) -> RegistryError:
    return RegistryError(Code.INVALID_SUBJECT, f"The specified subject '{name}' is not a valid.")


def _integer(text: str) -> int | None:
    return int(text) if re.fullmatch(r"[-+]?[0-9]{1,18}", text) else None
