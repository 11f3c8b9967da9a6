"""The baseline file, which lists the differences that a user accepts. docs/compat.md has its form.

A difference is accepted if each of its fields stands in an entry that lists its step. Steps and
fields are named without anything that changes between runs.
"""

import glob
import json
import re
import tomllib
from collections import defaultdict
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

from kbroker.common.text import decode_text, printable
from kbroker.compat.compare import ABSENT

from .areas import AREAS
from .impact import WORDING, is_error, leaf, outcome_of
from .results import BROKER_FAILS, ORDER, Outcome

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from pathlib import Path

    from kbroker.compat.tree import Tree

    from .results import Check, Difference, Field

# Stored baselines may have the former name of a test.
RENAMED = "every_advertised_api_version_returns", "every_advertised_version_of_common_apis_returns"
FORMAT = 2  # format 1 has no patterns
WILDCARD, STAR = re.compile(r"(?<!\\)\*"), r"\*"
LINE_CHARACTERS_MAX = 120
HEADER = """\
# Accepted differences from Apache Kafka, for `kbroker compat --baseline FILE`.
# Each entry accepts its fields in its steps, and * is any text. `--write-baseline` keeps reasons.
"""
NOT_JUDGED = "It was not judged when the baseline was written; --write-baseline adds it."
PREPARATION = "(preparation)"
# Values of these fields change between runs.
UNSTABLE = re.compile(r"_ms$|time|bytes|size|port|_id$|features_epoch")
# Ids that the broker made up, where they are the keys of list entries.
GENERATED = re.compile(r"(?<=\bmembers\.)[^.]+|[0-9a-f]{12,}|\d{10,}")


class BaselineError(Exception):
    """A baseline file is missing or invalid. The message names the file and the fix."""


@dataclass(frozen=True)
class Accepted:
    """An entry, which accepts each of its fields in each of its steps. Both are patterns."""

    fields: tuple[str, ...]
    steps: tuple[str, ...]
    reason: str = ""
    cause: str = ""  # the title of the finding for which it was written
    unsteady: bool = False  # it differs only in some runs, so it is never dropped


@dataclass
class Baseline:
    entries: Sequence[Accepted] = ()
    not_judged: frozenset[str] = frozenset()  # the ids of checks whose differences are unknown

    @classmethod
    def exactly(cls, reasons: Mapping[tuple[str, str], str]) -> Baseline:
        """Return a baseline that accepts only these (step, field) pairs."""
        fields = defaultdict(list)
        for (step, name), reason in sorted(reasons.items()):
            fields[reason, literal(step)].append(literal(name))
        return cls([Accepted(tuple(fields[key]), key[1:], key[0]) for key in sorted(fields)])

    def accepting(self, step: str, name: str, check_id: str = "") -> list[Accepted]:
        """Return the entries that accept a field of a step."""
        found = [entry for entry, _, _ in self._matches(step, name)]
        return found or [Accepted((), (), NOT_JUDGED)] * (check_id in self.not_judged)

    def gone(self, checks: Sequence[Check]) -> list[tuple[str, str]]:
        """Return the accepted (step, field) pairs that the run compared and found equal."""
        found = set()
        for old, new in zip(self.entries, self.pruned(checks), strict=True):
            found |= {(s, name) for s in old.steps if s not in new.steps for name in old.fields}
            found |= {(s, name) for name in old.fields if name not in new.fields for s in old.steps}
        return sorted((step.replace(STAR, "*"), name.replace(STAR, "*")) for step, name in found)

    def pruned(self, checks: Sequence[Check]) -> Iterator[Accepted]:
        """Yield each entry without the steps and fields that the run compared and found equal."""
        used = defaultdict(set)
        for key in set(keys_of(checks)):
            for entry, *patterns in self._matches(*key):
                used[entry].update(patterns)
        was_compared = _comparisons(checks)
        for entry in self.entries:
            compared = [] if entry.unsteady else list(filter(was_compared, entry.steps))
            steps = (one for one in entry.steps if one in used[entry] or one not in compared)
            is_open = len(compared) < len(entry.steps)
            fields = (one for one in entry.fields if one in used[entry] or is_open)
            yield replace(entry, steps=tuple(steps), fields=tuple(fields))

    def text(self) -> str:
        """Format the file. Entries that differ only in their steps become one."""
        steps: dict[Accepted, list[str]] = defaultdict(list)
        for entry in self.entries:
            if entry.steps and entry.fields:
                steps[replace(entry, steps=())] += entry.steps
        lines = [f"{HEADER}format = {FORMAT}"]
        if self.not_judged:
            lines += ["", "# Not judged yet, so any difference in these checks is accepted."]
            lines += _listed("not_judged", sorted(self.not_judged))
        for entry, names in steps.items():
            lines += ["", "[[accepted]]", *[f"cause = {_quoted(entry.cause)}"] * bool(entry.cause)]
            lines += [f"reason = {_quoted(entry.reason)}", *["unsteady = true"] * entry.unsteady]
            lines += [*_listed("fields", entry.fields), *_listed("steps", names)]
        return "\n".join(lines) + "\n"

    def _matches(self, step: str, name: str) -> Iterator[tuple[Accepted, str, str]]:
        older = BROKER_FAILS if name.startswith(BROKER_FAILS) else None  # without its API
        for pattern, entry in self._of_step(step):
            yield from ((entry, pattern, f) for f in entry.fields if f == older or _fits(f, name))

    @cached_property
    def _of_step(self) -> Callable[[str], list[tuple[str, Accepted]]]:
        """Index the entries, since a run and a file can each have thousands of steps."""
        exact: dict[str, list[tuple[str, Accepted]]] = defaultdict(list)
        patterns: list[tuple[str, Accepted]] = []
        for entry in self.entries:
            for one in entry.steps:
                (patterns if WILDCARD.search(one) else exact[one]).append((one, entry))

        @cache
        def of_step(step: str) -> list[tuple[str, Accepted]]:
            # Older files lack the " #label" that tells steps of one name apart.
            named = exact[literal(step)] or exact[literal(step.partition(" #")[0])]
            return named + [one for one in patterns if _fits(one[0], step)]

        return of_step


def literal(text: str) -> str:
    """Return the pattern that matches only this text."""
    return text.replace("*", STAR)


def _fits(pattern: str, text: str) -> bool:
    return fnmatchcase(text, _as_glob(pattern))


@cache
def _as_glob(pattern: str) -> str:
    return "*".join(glob.escape(part.replace(STAR, "*")) for part in WILDCARD.split(pattern))


def _comparisons(checks: Sequence[Check]) -> Callable[[str], bool]:
    """Return a function that tells whether the run has compared all that a step stands for."""
    judged = {c.id: c for c in checks if c.outcome in (Outcome.EQUAL, Outcome.DIFFERENT)}
    blocked = {_scenario(c.id) for c in checks for d in c.differences if d.is_preparation}
    prepared = {_scenario(check_id) for check_id in judged} - blocked
    served = [c.id for c in checks if c.outcome is not Outcome.NOT_SUPPORTED]

    def was_compared(step: str) -> bool:
        check_id, _, name = (step, "", "") if "/test_" in step else step.partition(": ")
        if name == PREPARATION:
            return check_id in prepared
        ids = [check_id.replace(STAR, "*")]
        if WILDCARD.search(check_id):
            ids = [one for one in served if is_whole and _fits(check_id, one)]
        return bool(ids) and all(
            one in judged
            and not any(_fits(name or "*", _line(s)) for s in judged[one].not_compared)
            for one in ids
        )

    # A pattern may also stand for checks that the run did not select.
    is_whole = {check.area for check in checks} >= AREAS.keys()
    return was_compared


def _listed(key: str, values: Sequence[str]) -> list[str]:
    """Format a list, with as many values on a line as fit."""
    lines = [f"{key} = ["]
    for value in map(_quoted, dict.fromkeys(values)):
        if lines[-1].endswith(", ") and len(lines[-1] + value) >= LINE_CHARACTERS_MAX:
            lines[-1:] = [lines[-1].rstrip(), "  "]
        lines[-1] += f"{value}, "
    return [*lines[:-1], lines[-1].removesuffix(", ") + "]"]


def read_baseline(path: Path) -> Baseline:
    """Read a baseline, before the run starts. Raises BaselineError."""
    try:
        text = decode_text(path.read_bytes())
        # Web pages and chats turn spaces into no-break spaces. No step or field has one.
        return _parsed(tomllib.loads(re.sub(r"\r\n?", "\n", text).replace("\xa0", " ")))
    except OSError as error:
        raise BaselineError(f"cannot read the baseline {path}: {error.strerror}") from error
    except ValueError as error:
        raise BaselineError(f"the baseline {path} is invalid: {error}") from error


def keys_of(checks: Sequence[Check]) -> Iterator[tuple[str, str]]:
    for check in checks:
        for difference in check.differences:
            yield from (key for key, _ in keyed_fields(check.id, difference))


def keyed_fields(
    check_id: str, difference: Difference
) -> Iterator[tuple[tuple[str, str], Field | None]]:
    """Yield the (step, field) key of each differing field. A failure has one key and no field."""
    if difference.is_preparation:
        where = f"{difference.api} {difference.place}"
        yield (f"{_scenario(check_id)}: {PREPARATION}", _line(where)), None
    elif difference.place == BROKER_FAILS and difference.is_unanswered:
        yield (_line(check_id), f"{BROKER_FAILS} at {difference.api}"), None
    elif difference.failure:
        # Chance decides which value a wait sees last.
        kinds = () if difference.raised == "WaitTimeout" else difference.mismatches
        how = f" ({', '.join(kinds)})" if kinds else ""
        yield (_line(check_id), _line(difference.place + how)), None
    else:
        step = _line(f"{check_id}: {difference.step}")
        for one in difference.fields:
            yield (step, _line(_field_key(difference.api, one))), one


def _field_key(api: str, one: Field) -> str:
    name = leaf(api, one.path)
    if not one.path:
        return f"outcome: {outcome_of(one.expected)} -> {outcome_of(one.actual)}"
    if WORDING.search(name):
        return name
    path = GENERATED.sub("*", one.path)
    if path.endswith(ORDER):
        return path
    both = one.expected, one.actual
    values = [str(value) if is_error(api, one) else _stable(name, value) for value in both]
    return path if values == ["*", "*"] else f"{path}: {values[0]} -> {values[1]}"


def _stable(name: str, value: Tree) -> str:
    """Return a value as text if it is the same in every run, and otherwise `*`."""
    if isinstance(value, list):
        return f"{len(value)} entries"
    if value is None or isinstance(value, bool):
        return json.dumps(value)
    is_state = isinstance(value, str) and name.endswith("state")
    is_number = isinstance(value, int) and bool(name) and not UNSTABLE.search(name)
    return str(value) if is_number or is_state or value == ABSENT else "*"


def _scenario(check_id: str) -> str:
    return check_id.partition("/")[0]


def _line(text: str) -> str:
    return printable(text).strip()


def _quoted(text: str) -> str:
    return json.dumps(text, ensure_ascii=False).replace("\x7f", "\\u007f")


def _parsed(document: dict[str, Any]) -> Baseline:
    """Check a file's structure. Raises ValueError."""
    if document.get("format") not in (1, FORMAT):
        raise ValueError(
            f"it must start with `format = {FORMAT}`, without quotes; --write-baseline makes one"
        )
    _refuse_unknown(document, ("format", "not_judged", "accepted"), "the file")
    unknown = document.get("not_judged", [])
    if not (isinstance(unknown, list) and all(isinstance(one, str) for one in unknown)):
        raise ValueError("`not_judged` must be a list of strings")
    entries = document.get("accepted", [])
    if not (isinstance(entries, list) and all(isinstance(entry, dict) for entry in entries)):
        raise ValueError("each entry must start with [[accepted]]")
    found = [_entry(one, f"entry {number}") for number, one in enumerate(entries, 1)]
    if document["format"] == FORMAT:
        return Baseline(found, frozenset(unknown))
    if any(one.unsteady for one in found):
        raise ValueError(f"`unsteady` needs `format = {FORMAT}`")
    return Baseline.exactly({(s, f): e.reason for e in found for s in e.steps for f in e.fields})


def _entry(entry: dict[str, Any], where: str) -> Accepted:
    _refuse_unknown(entry, ("cause", "reason", "unsteady", "fields", "steps"), where)
    for key in ("cause", "reason"):
        if not isinstance(entry.get(key, ""), str):
            raise ValueError(f"the {key} of {where} must be a string")
    if not isinstance(entry.get("unsteady", False), bool):
        raise ValueError(f"`unsteady` of {where} must be true or false, without quotes")
    for key in ("fields", "steps"):
        values = entry.get(key)
        if not (isinstance(values, list) and all(isinstance(one, str) for one in values)):
            raise ValueError(f"{where} needs `{key}`, a list of strings")
        entry[key] = tuple(one.strip().replace(*RENAMED) for one in values)
    return Accepted(**entry)


def _refuse_unknown(table: dict[str, Any], known: Sequence[str], where: str) -> None:
    if unknown := sorted(table.keys() - known):
        raise ValueError(f"{where} has the key {unknown[0]!r}; known are {', '.join(known)}")
