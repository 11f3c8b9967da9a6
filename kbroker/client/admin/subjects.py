"""Reads and changes the subjects of any schema registry, through Confluent's REST API.

The name of a context, `.` and `..` are refused as subjects.
"""

import io
import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Final, Literal, NamedTuple
from urllib.parse import quote

from kbroker.common.inputs import UserError

type Fields = dict[str, Any]
# Sends a method, path and body, and returns the status and JSON. Blocks. Raises ValueError.
type Request = Callable[[str, str, object], tuple[int, object]]

LEVEL: Final = "compatibilityLevel"
INDENTED_LENGTH_MAX: Final = 4 << 20  # deep nesting makes a schema a hundred times as long
# Contexts, whose settings apply to many subjects, and path segments that a proxy would resolve.
NOT_A_SUBJECT: Final = re.compile(r"\.\.?|:[.*][^:]*:?")
CONTEXT: Final = re.compile(r":\.[^:]+:")  # at the start of a subject
PAGE_VERSIONS: Final = 250
_SUBJECT_NOT_FOUND: Final = 40401
_STRING_OR_FLOAT: Final = re.compile(r'"(?:[^"\\]|\\.)*"|(?<![0-9])([0-9]+)\.0')


class InvalidSubject(UserError):
    """A name does not address one subject, so no request was sent."""


class Refused(UserError):
    """The registry has responded with an error, or with JSON of the wrong kind."""

    def __init__(self, status: int, response: object) -> None:
        fields = response if isinstance(response, dict) else {}
        self.status, self.code = status, fields.get("error_code")
        self.reason = f"{fields.get('message', response)!s:.4000}"
        super().__init__(f"The registry responded with HTTP {status}: {self.reason}")


class Verdict(NamedTuple):
    result: Literal["compatible", "incompatible", "invalid"]
    reasons: list[str]


@dataclass(frozen=True, slots=True)
class Subjects:
    """A registry. Its methods block, and raise UserError.

    For a config, the subject None stands for the registry's default.
    """

    request: Request

    def ask(self, method: str, path: str, body: object = None, kind: type = dict) -> Any:
        """Return the response, which is of this kind."""
        try:
            status, found = self.request(method, path, body)
        except ValueError as error:
            raise UserError(str(error)) from error
        if status != HTTPStatus.OK or not isinstance(found, kind):
            raise Refused(status, found)
        return found

    def find(self, method: str, path: str, body: object = None, kind: type = dict) -> Any:
        """Return the response like `ask`, or None for what the registry lacks."""
        try:
            return self.ask(method, path, body, kind)
        except Refused as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            return None

    def names(self, *, deleted: bool = False) -> list[str]:
        return sorted(map(str, self.ask("GET", f"/subjects{_also(deleted)}", kind=list)))

    def versions(self, subject: str, *, deleted: bool = False) -> list[int]:
        """List the versions of a subject, or none if it does not exist."""
        try:
            listed = self.ask("GET", f"{_path(subject)}/versions{_also(deleted)}", kind=list)
        except Refused as error:
            if error.code != _SUBJECT_NOT_FOUND:  # a 404 alone may come from a wrong URL
                raise
            return []
        if not all(type(each) is int for each in listed):
            raise Refused(HTTPStatus.OK, listed)
        return sorted(listed)

    def all_versions(self) -> dict[str, list[Fields]]:
        """Return the summaries of the versions of many subjects, with few requests.

        Ask for each other subject: a registry may lack the route, or cut the list short.
        """
        found: dict[tuple[str, int], Fields] = {}
        while True:
            count = len(found)
            path = f"/schemas?subjectPrefix=:*:&offset={count}&limit={PAGE_VERSIONS}"
            try:
                page = self.ask("GET", path, kind=list)
            except UserError:  # also if the page is too large
                return {}
            found |= {(e.get("subject"), e["version"]): summary(e) for e in page if is_version(e)}
            if len(found) == count:
                break
        by_subject: dict[str, list[Fields]] = {}
        for (subject, _), each in found.items():
            by_subject.setdefault(subject, []).append(each)
        return dict([*by_subject.items()][:-1])  # the last may be incomplete

    def version(self, subject: str, number: int | None, *, deleted: bool = False) -> Fields:
        """Return the fields of a version, by default the latest."""
        path = f"{_path(subject)}/versions/{number or 'latest'}{_also(deleted)}"
        return dict(self.ask("GET", path))

    def look_up(self, subject: str, schema: Fields, *, deleted: bool = False) -> Fields | None:
        """Return the subject's version that has this schema."""
        found = self.find("POST", f"{_path(subject)}{_also(deleted)}", schema)
        if not is_version(found):
            return None
        name = found.get("subject", subject)
        # This may be an alias's target, but the registry also searches the other contexts.
        if name != subject and (
            found["version"] not in self.versions(subject, deleted=deleted)
            or self.version(subject, found["version"], deleted=deleted).get("subject") != name
        ):
            return None
        return dict(found)

    def register(self, subject: str, schema: Fields) -> Fields:
        """Register a schema unless the subject has it, and return its version."""
        found = self.ask("POST", f"{_path(subject)}/versions", schema)
        # Most registries respond with the id alone.
        version = found if is_version(found) else self.look_up(subject, schema)
        if version is None:
            raise UserError(f"The registry does not find the new schema of {subject!r}.")
        return version

    def check(self, subject: str, schema: Fields) -> Verdict:
        """Check a schema against the subject's compatibility level, and change nothing."""
        path = f"/compatibility{_path(subject)}/versions"
        try:
            # With `verbose`, an invalid schema would get the response of an incompatible one.
            if self.ask("POST", path, schema).get("is_compatible") is True:
                return Verdict("compatible", [])
        except Refused as error:
            if error.status != HTTPStatus.UNPROCESSABLE_ENTITY:
                raise
            return Verdict("invalid", [error.reason])
        reasons = self.ask("POST", f"{path}?verbose=true", schema).get("messages") or []
        return Verdict("incompatible", list(map(str, reasons)))

    def delete(self, subject: str, number: int | None, *, permanent: bool = False) -> None:
        """Delete a version, or else all. Only a soft-deleted one can be deleted permanently."""
        path = _path(subject) + ("" if number is None else f"/versions/{number}")
        self.ask("DELETE", path + ("?permanent=true" if permanent else ""), kind=object)

    def level(self, subject: str | None) -> str | None:
        """Return a subject's own compatibility level, or None if it inherits one."""
        own = (self.find("GET", _config_path(subject)) or {}).get(LEVEL)
        # A config without a level is shown with BACKWARD, whichever level it inherits.
        return own if own and own == self.config(subject).get(LEVEL) else None

    def default_level(self, subject: str = "") -> str | None:
        """Return the compatibility level that a subject inherits if it has none."""
        context = CONTEXT.match(subject)
        return self._in_effect(f"/config/{quote(context[0])}" if context else "/config").get(LEVEL)

    def config(self, subject: str | None) -> Fields:
        """Return the config that is in effect."""
        return self._in_effect(_config_path(subject))

    def set_level(self, subject: str | None, level: str | None) -> None:
        """Set the compatibility level, or with None remove it. The rest of the config stays."""
        path = _config_path(subject)
        if level is not None:
            self.ask("PUT", path, {"compatibility": level})
            return
        if (own := self.find("GET", path)) is None:
            return
        if not (others := sorted(own.keys() - {LEVEL})):
            self.ask("DELETE", path, kind=object)
            return
        # A DELETE would also remove the others, such as the rules that encrypt a field.
        self.ask("PUT", path, {"compatibility": None})
        level, default = self.config(subject).get(LEVEL), self.default_level(subject or "")
        if level != default:
            raise UserError(
                f"The level is {level}: this registry cannot inherit a level beside the subject's "
                f"{', '.join(others)}. Set the level to {default} instead."
            )

    def _in_effect(self, path: str) -> Fields:
        return dict(self.find("GET", f"{path}?defaultToGlobal=true") or self.ask("GET", "/config"))


def quoted(subject: str) -> str:
    """Return a subject as a segment of a path. Raises InvalidSubject."""
    if not subject:  # /config/ would be the level of all subjects
        raise InvalidSubject("The subject is empty.")
    if NOT_A_SUBJECT.fullmatch(subject):
        raise InvalidSubject(f"{subject!r} is a context or a relative path, not a subject.")
    try:
        return quote(subject, safe="")
    except UnicodeError:
        raise InvalidSubject(f"The subject {subject!a} is not valid UTF-8.") from None


def is_version(found: object) -> bool:
    return isinstance(found, dict) and all(type(found.get(n)) is int for n in ("id", "version"))


def summary(version: Fields) -> Fields:
    kind = version.get("schemaType") or "AVRO"
    return {"version": version.get("version"), "id": version.get("id"), "type": kind}


def readable_text(version: Fields) -> str:
    """Return the schema, indented if it is JSON: registries store that on one line."""
    text = str(version.get("schema", ""))
    numbers: list[str] = []

    def set_aside(digits: str) -> float:
        """Replace a number with its index: a float would round it, also in a new version."""
        numbers.append(digits)
        return float(len(numbers) - 1)

    encoder, indented = json.JSONEncoder(indent=2, ensure_ascii=False), io.StringIO()
    try:
        for piece in encoder.iterencode(json.loads(text, parse_float=set_aside)):
            indented.write(piece)
            if indented.tell() > INDENTED_LENGTH_MAX:
                return text
    except ValueError, RecursionError:
        return text
    return _STRING_OR_FLOAT.sub(lambda m: numbers[int(m[1])] if m[1] else m[0], indented.getvalue())


def _path(subject: str) -> str:
    return f"/subjects/{quoted(subject)}"


def _config_path(subject: str | None) -> str:
    return "/config" if subject is None else f"/config/{quoted(subject)}"


def _also(deleted: bool) -> str:
    return "?deleted=true" if deleted else ""
