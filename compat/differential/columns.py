"""Stores a transcript column by column, which compresses to less than half of its rows.

A column is [values, references]: its distinct values in order of appearance, and for each row 0 if
it has the next new value, or else the number of an earlier one, from 1.
"""

import json
from typing import TYPE_CHECKING, Any

from kbroker.compat.marks import Access

from .peer import Entry

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

# These stand for the step's API and version in its name, so that names repeat. No name has them.
API, VERSION = "\ue000", "\ue001"


def pack_column(values: Iterable[Any]) -> list[Any]:
    numbers: dict[str, int] = {}
    distinct, references = [], []
    for value in values:
        text = json.dumps(value)
        references.append(numbers.get(text, 0))
        if text not in numbers:
            distinct.append(value)
            numbers[text] = len(distinct)
    return [distinct, references]


def unpack_column(column: list[Any]) -> list[Any]:
    distinct, references = column
    new = iter(distinct)
    return [distinct[number - 1] if number else next(new) for number in references]


def pack_steps(transcript: Sequence[Entry]) -> dict[str, Any]:
    """Return the columns of everything but the requests."""
    if any(API in entry.step or VERSION in entry.step for entry in transcript):
        raise ValueError("a step's name has a character of Unicode's private use area")
    return {
        "step": [e.step.replace(e.api, API).replace(f"v{e.version}", VERSION) for e in transcript],
        "api": [entry.api for entry in transcript],
        "version": [entry.version for entry in transcript],
        "answer": pack_column(entry.answer for entry in transcript),
        # `kbroker compat` must know these before it runs a scenario.
        "left_out": [at for at, entry in enumerate(transcript) if Access.LEFT_OUT in entry.marks],
    }


def unpack_steps(columns: dict[str, Any], requests: list[Any] | None) -> list[Entry]:
    """Return a transcript. Without their column, all its requests are None."""
    answers = unpack_column(columns["answer"])
    sent = unpack_column(requests) if requests else [None] * len(answers)
    rows = zip(columns["step"], columns["api"], columns["version"], sent, answers, strict=True)
    transcript = [
        Entry(step.replace(API, api).replace(VERSION, f"v{version}"), api, version, request, answer)
        for step, api, version, request, answer in rows
    ]
    for at in columns.get("left_out", ()):
        transcript[at].marks.add(Access.LEFT_OUT)
    return transcript
