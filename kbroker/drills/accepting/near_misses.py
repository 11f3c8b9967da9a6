"""Says why an entry that was likely meant for a failure does not accept it. It does no I/O."""

from __future__ import annotations

from difflib import SequenceMatcher
from typing import TYPE_CHECKING, Final

from kbroker.drills.wording import names_text

from .matching import has_cell_of, is_named

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.drills.results import Accepted

ALIKE_MIN: Final = 0.9  # the share of two texts that is equal, if one is a slip for the other


def near_misses(entries: Sequence[Accepted], needed: Accepted) -> Iterator[str]:
    """Yield a sentence on each entry that differs little from one that a failure has `needed`."""
    for number, each in enumerate(entries, 1):
        if clause := _difference(each, needed):
            yield f"[[accept]] number {number} does not cover this: {clause}."


def _difference(entry: Accepted, needed: Accepted) -> str:
    (key, text), (right_key, right) = _name(entry), _name(needed)
    is_alike = bool(text and right) and _is_alike(text, right)
    is_in_cell = has_cell_of(entry, needed)
    if entry.harm != needed.harm:
        is_meant = is_alike and is_in_cell
        return f"its harm is {entry.harm}, and this one is {needed.harm}" if is_meant else ""
    if entry.service not in ("", needed.service):
        blamed = (
            f"this failure is in {needed.service}" if needed.service else "this failure has none"
        )
        is_meant = is_alike or is_in_cell or (is_named(entry) and text == right)
        return f"its service is {entry.service}, and {blamed}" if is_meant else ""
    if (key, text) == (right_key, right) or (not text and not needed.cause):
        if missing := [each for each in needed.where if entry.where and each not in entry.where]:
            return f"its where lacks {names_text(missing)}"
        if is_named(entry):
            return ""
        if is_in_cell:
            return "without a symptom, it covers only rounds whose trouble has happened"
        return f"without a cause or a symptom, it covers only {names_text(entry.cells)}"
    if text == right:
        return f"its {key} must be its {right_key}"
    if is_alike and key == right_key:
        is_cut = f"{text}." == right
        return f"its {key} {'lacks the full stop' if is_cut else 'has other words than this one'}"
    if not is_in_cell:
        return ""
    if not right:
        return f"it has a {key}, and this failure has none"
    return f"it has this harm and cell, but not this {right_key}"


def _name(entry: Accepted) -> tuple[str, str]:
    return ("symptom", entry.symptom) if entry.symptom else ("cause", entry.cause)


def _is_alike(text: str, right: str) -> bool:
    text, right = text.lower(), right.lower()
    return right.startswith(text) or SequenceMatcher(None, text, right).ratio() >= ALIKE_MIN
