"""Lists, compares, checks and registers schemas, through the REST API of any schema registry.

A new version starts from the version shown, and keeps its references. A subject's mode is its own
or the one that it inherits. A read-only subject cannot be changed, and in the mode IMPORT no
version can be added, since that would need an id. The values of sensitive metadata properties are
neither shown nor compared. The name of a context, `.` and `..` are refused as subjects.
"""

import io
import json
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import Annotated, Any, Final
from urllib.parse import quote

import trio

from kbroker.client.record_json.forms import PARTS
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.operations.parameters import Topic
from kbroker.harness.control.signatures import About

from .context import Page, Search, matches, paged
from .contracts import contract_lines, metadata_rows, rule_rows
from .difference import unified_difference

DIFF_LINES_MAX: Final = 5000  # of each version
INDENTED_LENGTH_MAX: Final = 4 << 20  # deep nesting makes a schema a hundred times as long
# Contexts, whose settings apply to many subjects, and path segments that a proxy would resolve.
_NOT_A_SUBJECT: Final = re.compile(r"\.\.?|:[.*][^:]*:?")
_CONTEXT: Final = re.compile(r":\.[^:]+:")  # at the start of a subject
_GLOBAL_CONTEXT: Final = ":.__GLOBAL:"
_OVERRIDE: Final = "READONLY_OVERRIDE"
_STRING_OR_FLOAT: Final = re.compile(r'"(?:[^"\\]|\\.)*"|(?<![0-9])([0-9]+)\.0')

Subject = Annotated[str, About("the name of the subject")]
Version = Annotated[int | None, About("a version", minimum=1)]
Draft = Annotated[dict[str, object], About("schema, schemaType and references")]
# Sends a method, path and body, and returns the status and JSON. Blocks. Raises ValueError.
Request = Callable[[str, str, object], tuple[int, object]]


class NotFound(ControlError):
    """The registry responded with 404."""


@dataclass(frozen=True, slots=True)
class Registry:
    request: Request

    async def ask(self, method: str, path: str, body: object = None, kind: type = dict) -> Any:
        """Return the response, which is of this kind. Raises ControlError."""
        try:
            status, found = await trio.to_thread.run_sync(
                self.request, method, path, body, abandon_on_cancel=True
            )
        except ValueError as error:
            raise ControlError(str(error)) from error
        if status == HTTPStatus.OK and isinstance(found, kind):
            return found
        reason = found.get("message", found) if isinstance(found, dict) else found
        refusal = NotFound if status == HTTPStatus.NOT_FOUND else ControlError
        raise refusal(f"The registry responded with HTTP {status}: {reason!s:.4000}")


async def listing(registry: Registry, search: Search = "", page: Page = 1) -> Fields:
    """List the subjects with their latest versions and compatibility levels."""
    subjects = sorted(map(str, await registry.ask("GET", "/subjects", kind=list)))
    shown, pager = paged([each for each in subjects if matches(search, each)], page)
    default = await _level(registry, "/config")
    rows: list[Fields] = []
    for subject in shown:
        if _NOT_A_SUBJECT.fullmatch(subject):
            rows.append({"subject": subject})
            continue
        try:
            latest = await registry.ask("GET", f"/subjects/{_quoted(subject)}/versions/latest")
        except NotFound:
            continue  # deleted since it was listed
        level = await _level(registry, f"/config/{_quoted(subject)}")
        rows.append({"subject": subject, "level": level, **_summary(latest)})
    warnings: list[str] = []
    mode = await _mode(registry, None, warnings)
    return {"rows": rows, "default_level": default, **mode, "warnings": warnings, **pager}


async def describe(
    registry: Registry, subject: Subject, version: Version = None, against: Version = None
) -> Fields:
    """Describe a version, by default the latest, and how it differs from the one before it."""
    path = f"/subjects/{_quoted(subject)}/versions"
    versions = await registry.ask("GET", path, kind=list)
    found = await registry.ask("GET", f"{path}/{version or 'latest'}")
    against = against or max((v for v in versions if v < found.get("version", 0)), default=None)
    text, differences, warnings = await trio.to_thread.run_sync(_text, found), None, []
    if against is not None:
        earlier = await registry.ask("GET", f"{path}/{against}")
        old = _lines(await trio.to_thread.run_sync(_text, earlier), earlier)
        new = _lines(text, found)
        if max(len(old), len(new)) > DIFF_LINES_MAX:
            warnings.append(f"Schemas of more than {DIFF_LINES_MAX} lines are not compared.")
        else:
            differences = await trio.to_thread.run_sync(unified_difference, old, new)
    return {
        **_summary(found),
        "versions": versions,
        "text": text,
        "references": found.get("references") or [],
        "metadata": metadata_rows(found),
        "rules": rule_rows(found),
        "against": against,
        "differences": differences,
        "level": await _level(registry, f"/config/{_quoted(subject)}"),
        "default_level": await _level(registry, "/config"),
        **await _mode(registry, subject, warnings),
        "warnings": warnings,
    }


async def topic_subjects(registry: Registry, topic: Topic) -> Fields:
    """Return the subjects of a topic's `key` and `value`, as far as they exist."""
    found = {}
    for part in PARTS:
        with suppress(NotFound):
            await registry.ask("GET", f"/subjects/{_quoted(f'{topic}-{part}')}/versions", kind=list)
            found[part] = f"{topic}-{part}"
    return found


async def check(registry: Registry, subject: Subject, draft: Draft) -> Fields:
    """Check a schema against the subject's compatibility level, and change nothing."""
    path = f"/compatibility/subjects/{_quoted(subject)}/versions?verbose=true"
    found = await registry.ask("POST", path, draft)
    return {"is_compatible": found.get("is_compatible"), "messages": found.get("messages") or []}


async def register(registry: Registry, subject: Subject, draft: Draft) -> Fields:
    """Register a schema. If the subject has it already, the registry adds no version."""
    path, before = f"/subjects/{_quoted(subject)}", []
    with suppress(NotFound):
        before = await registry.ask("GET", f"{path}/versions", kind=list)
    found = await registry.ask("POST", f"{path}/versions", draft)
    # Older registries respond with the id alone.
    version = found.get("version") or (await registry.ask("POST", path, draft)).get("version")
    is_new = version not in before
    latest = version if is_new else max(before)
    return {"id": found.get("id"), "version": version, "is_new": is_new, "latest": latest}


async def set_level(
    registry: Registry,
    subject: Subject,
    level: Annotated[str, About("a compatibility level")],
) -> None:
    """Set the compatibility level of a subject."""
    await registry.ask("PUT", f"/config/{_quoted(subject)}", {"compatibility": level})


async def _level(registry: Registry, path: str) -> object:
    return await _setting(registry, path, "compatibilityLevel")


async def _mode(registry: Registry, subject: str | None, warnings: list[str]) -> Fields:
    """Return the `mode` in effect for a subject, or for new ones. It is None if it is unknown."""
    context = _CONTEXT.match(subject or "")
    path = f"/mode/{quote(context[0], errors='replace')}" if context else "/mode"
    try:
        own = subject and await _setting(registry, f"/mode/{_quoted(subject)}", "mode")
        inherited = await _setting(registry, f"{path}?defaultToGlobal=true", "mode")
        outermost = await _setting(registry, f"/mode/{quote(_GLOBAL_CONTEXT)}", "mode")
    except ControlError as error:  # a login may be allowed to read schemas, but not modes
        warnings.append(f"Cannot show the mode. {error}")
        return {"mode": None, "has_own_mode": False}
    mode = _OVERRIDE if _OVERRIDE in (inherited, outermost) else own or inherited
    return {"mode": mode, "has_own_mode": own is not None and own == mode}


async def _setting(registry: Registry, path: str, name: str) -> object:
    """Return a field of the config or mode at this path, or None if it has none of its own."""
    try:
        return (await registry.ask("GET", path)).get(name)
    except NotFound:
        return None


def _quoted(subject: str) -> str:
    if not subject:  # /config/ would be the level of all subjects
        raise InvalidArgument("Enter a subject.")
    if _NOT_A_SUBJECT.fullmatch(subject):
        raise InvalidArgument(f"{subject!r} is a context or a relative path, not a subject.")
    return quote(subject, safe="", errors="replace")


def _summary(found: Fields) -> Fields:
    kind = found.get("schemaType") or "AVRO"
    return {"version": found.get("version"), "id": found.get("id"), "type": kind}


def _text(found: Fields) -> str:
    """Return the schema, indented if it is JSON: registries store that on one line."""
    text = str(found.get("schema", ""))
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


def _lines(text: str, found: Fields) -> list[str]:
    references = [f"reference: {json.dumps(each)}" for each in found.get("references") or ()]
    return [*text.splitlines(), *references, *contract_lines(found)]
