"""Lists, compares, checks and registers schemas, through the REST API of any schema registry.

A new version starts from the version shown, with its references. A subject's mode is its own
or the one that it inherits. A read-only subject cannot be changed, and in the mode IMPORT no
version can be added, since that would need an id. The values of sensitive metadata properties are
neither shown nor compared.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated, Any, Concatenate, Final
from urllib.parse import quote

import trio

from kbroker.client.admin.subjects import (
    CONTEXT,
    NOT_A_SUBJECT,
    InvalidSubject,
    Request,
    Subjects,
    quoted,
    readable_text,
    summary,
)
from kbroker.client.record_json.forms import PARTS
from kbroker.common.inputs import UserError
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.operations.parameters import Topic
from kbroker.harness.control.signatures import About

from .context import Page, Search, matches, paged
from .contracts import contract_lines, metadata_rows, rule_rows
from .difference import unified_difference

DIFF_LINES_MAX: Final = 5000  # of each version
_GLOBAL_CONTEXT: Final = ":.__GLOBAL:"
_OVERRIDE: Final = "READONLY_OVERRIDE"

Subject = Annotated[str, About("the name of the subject")]
Version = Annotated[int | None, About("a version", minimum=1)]
Draft = Annotated[dict[str, object], About("schema, schemaType and references")]


@dataclass(frozen=True, slots=True)
class Registry:
    request: Request

    async def call[**P, T](
        self, method: Callable[Concatenate[Subjects, P], T], *given: P.args, **named: P.kwargs
    ) -> T:
        """Call a method of `Subjects` in a thread. Raises ControlError."""
        try:
            return await trio.to_thread.run_sync(
                lambda: method(Subjects(self.request), *given, **named), abandon_on_cancel=True
            )
        except InvalidSubject as error:
            raise InvalidArgument(str(error)) from error
        except UserError as error:
            raise ControlError(str(error)) from error


async def listing(registry: Registry, search: Search = "", page: Page = 1) -> Fields:
    """List the subjects with their latest versions and compatibility levels."""
    subjects = await registry.call(Subjects.names)
    shown, pager = paged([each for each in subjects if matches(search, each)], page)
    default = await registry.call(Subjects.default_level)
    rows: list[Fields] = []
    for subject in shown:
        if NOT_A_SUBJECT.fullmatch(subject):
            rows.append({"subject": subject})
            continue
        path = f"/subjects/{quoted(subject)}/versions/latest"
        if (latest := await registry.call(Subjects.find, "GET", path)) is None:
            continue  # deleted since it was listed
        level = await registry.call(Subjects.level, subject)
        rows.append({"subject": subject, "level": level, **summary(latest)})
    warnings: list[str] = []
    mode = await _mode(registry, None, warnings)
    return {"rows": rows, "default_level": default, **mode, "warnings": warnings, **pager}


async def describe(
    registry: Registry, subject: Subject, version: Version = None, against: Version = None
) -> Fields:
    """Describe a version, by default the latest, and how it differs from the one before it."""
    found = await registry.call(Subjects.version, subject, version)
    versions = await registry.call(Subjects.versions, subject)
    against = against or max((v for v in versions if v < found.get("version", 0)), default=None)
    text, differences, warnings = await trio.to_thread.run_sync(readable_text, found), None, []
    if against is not None:
        earlier = await registry.call(Subjects.version, subject, against)
        old = _lines(await trio.to_thread.run_sync(readable_text, earlier), earlier)
        new = _lines(text, found)
        if max(len(old), len(new)) > DIFF_LINES_MAX:
            warnings.append(f"Schemas of more than {DIFF_LINES_MAX} lines are not compared.")
        else:
            differences = await trio.to_thread.run_sync(unified_difference, old, new)
    return {
        **summary(found),
        "versions": versions,
        "text": text,
        "references": found.get("references") or [],
        "metadata": metadata_rows(found),
        "rules": rule_rows(found),
        "against": against,
        "differences": differences,
        "level": await registry.call(Subjects.level, subject),
        "default_level": await registry.call(Subjects.default_level, subject),
        **await _mode(registry, subject, warnings),
        "warnings": warnings,
    }


async def topic_subjects(registry: Registry, topic: Topic) -> Fields:
    """Return the subjects of a topic's `key` and `value`, as far as they exist."""
    names = {part: f"{topic}-{part}" for part in PARTS}
    return {p: name for p, name in names.items() if await registry.call(Subjects.versions, name)}


async def check(registry: Registry, subject: Subject, draft: Draft) -> Fields:
    """Find out whether a schema is compatible, incompatible or invalid, and change nothing."""
    return (await registry.call(Subjects.check, subject, draft))._asdict()


async def register(registry: Registry, subject: Subject, draft: Draft) -> Fields:
    """Register a schema. If the subject has it already, the registry adds no version."""
    before = await registry.call(Subjects.versions, subject)
    found = await registry.call(Subjects.register, subject, draft)
    is_new = found["version"] not in before
    latest = found["version"] if is_new else max(before)
    return {"id": found["id"], "version": found["version"], "is_new": is_new, "latest": latest}


async def set_level(
    registry: Registry,
    subject: Subject,
    level: Annotated[str | None, About("a compatibility level, or none for the default")] = None,
) -> None:
    """Set or remove the compatibility level of a subject."""
    await registry.call(Subjects.set_level, subject, level)


async def _mode(registry: Registry, subject: str | None, warnings: list[str]) -> Fields:
    """Return the `mode` in effect for a subject, or for new ones. It is None if it is unknown."""
    context = CONTEXT.match(subject or "")
    path = f"/mode/{quote(context[0], errors='replace')}" if context else "/mode"
    try:
        own = subject and await _mode_at(registry, f"/mode/{quoted(subject)}")
        inherited = await _mode_at(registry, f"{path}?defaultToGlobal=true")
        outermost = await _mode_at(registry, f"/mode/{quote(_GLOBAL_CONTEXT)}")
    except ControlError as error:  # a login may be allowed to read schemas, but not modes
        warnings.append(f"Cannot show the mode. {error}")
        return {"mode": None, "has_own_mode": False}
    mode = _OVERRIDE if _OVERRIDE in (inherited, outermost) else own or inherited
    return {"mode": mode, "has_own_mode": own is not None and own == mode}


async def _mode_at(registry: Registry, path: str) -> Any:
    """Return the mode at this path, or None if it has none of its own."""
    return (await registry.call(Subjects.find, "GET", path) or {}).get("mode")


def _lines(text: str, found: Fields) -> list[str]:
    references = [f"reference: {json.dumps(each)}" for each in found.get("references") or ()]
    return [*text.splitlines(), *references, *contract_lines(found)]
