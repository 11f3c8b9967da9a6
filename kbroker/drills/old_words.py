"""Translates the drills' words into the older ones that programs read, as in the JSON report.

The code and all text for people say scenario, fault, baseline and duplicated.
"""

from __future__ import annotations

from dataclasses import fields, is_dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from .report_types import DrillBug, DrillResult, Moment, ScenarioResult

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

_WORDS: Final = {"baseline": "calm", "duplicated": "repeated", "fault": "trouble"}
_KEYS: Final = {
    "scenarios": "cells",
    "scenarios_tried": "cells_tried",
    "fault": "trouble",
    "faults": "troubles",
    "faults_tried": "troubles_tried",
    "is_fault": "is_trouble",
    "duplicated_in": "repeated_in",
}
# Beside `harm` and `rule`. Others may hold the user's words, such as a service called "baseline".
_FIELD_WITH_WORDS: Final[dict[type, str]] = {
    DrillResult: "name",
    DrillBug: "drills",
    Moment: "kind",
}


def old_word(word: str) -> str:
    """Return a drill's name, a harm or a kind of moment as programs read it, such as "calm"."""
    return _WORDS.get(word, word)


def new_word(word: str) -> str:
    """Undo `old_word`, so that a program can pass on a drill's name or a harm that it has read."""
    return next((new for new, old in _WORDS.items() if old == word), word)


def drill_names(words: Iterable[str]) -> list[str]:
    return [*map(new_word, words)]


def old_key(kind: type, name: str) -> str:
    """Return the JSON report's key for a field of a class of the report."""
    return name if kind is ScenarioResult else _KEYS.get(name, name)  # its `fault` is no "trouble"


def translated(value: Any, word_of: Callable[[str], str]) -> Any:
    """Copy a report or a part of one, with `old_word` or `new_word` applied to its values."""
    if isinstance(value, list):
        return [translated(each, word_of) for each in value]
    if not is_dataclass(value) or isinstance(value, type):
        return value
    own = {each.name: translated(getattr(value, each.name), word_of) for each in fields(value)}
    for name in own.keys() & {"harm", "rule", _FIELD_WITH_WORDS.get(type(value))}:
        own[name] = word_of(own[name]) if isinstance(own[name], str) else [*map(word_of, own[name])]
    return replace(value, **own)


def with_old_keys(value: Any) -> Any:
    """Convert a report or a part of one to JSON's types."""
    if isinstance(value, list):
        return [*map(with_old_keys, value)]
    if not is_dataclass(value):
        return value
    kind = type(value)
    return {old_key(kind, e.name): with_old_keys(getattr(value, e.name)) for e in fields(value)}
