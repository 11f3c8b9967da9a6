"""Simulates a buggy service by losing, changing, duplicating or swapping recorded results."""

import json
import re
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, Final, Literal

from kbroker.drills.judge.compare.outputs import is_of_lines

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.judge.inputs import Reference

type Planted = Literal["loss", "changed value", "duplicate", "swap"]
FIELDS_MAX: Final = 20  # of one result, that are changed in turn
_COLUMN: Final = re.compile(rb"[^\s|,;]+")


def planted(harm: Planted, reference: Reference, page: Page, place: str) -> Iterator[Page]:
    """Yield copies of an input batch and its results (`page`), each with one simulated error.

    The error (`harm`) is put into the topic or --results output `place`, once for each service that
    writes there, and for a changed value once per field. Yields nothing if the error cannot happen,
    as with a swap where no key has two results.
    """
    expected_results, outputs = reference.expected_results, page.outputs

    def writer_of(output: Output) -> str | None:
        write = reference.topology.writes.get(output)
        return None if write is None else write.service

    if harm == "swap":
        pairs = (each for each in expected_results.neighbours_in(page) if each[0].source == place)
        for first, second in {writer_of(each[0]): each for each in pairs}.values():
            swapped = {first: second, second: first}
            yield _with_outputs(page, [swapped.get(each, each) for each in outputs])
        # In a table of upserts, a swap leaves another last value.
        last = expected_results.last_values_in(
            page, (each for each in outputs if each.source == place)
        )
        for each in {writer_of(each): each for each in last}.values():
            yield from _with_each_change(page, each)
        return
    by_writer: dict[str | None, list[Output]] = {}
    for each in expected_results.expected.judged(e for e in outputs if e.source == place):
        by_writer.setdefault(writer_of(each), []).append(each)
    # The first and the last result would also look like a restart or a hang.
    for chosen in (own[len(own) // 2] for own in by_writer.values()):
        if harm == "duplicate":
            yield _with_outputs(page, [*outputs, chosen])
        elif harm == "loss":
            yield _with_outputs(page, [each for each in outputs if each != chosen])
        else:
            yield from _with_each_change(page, chosen)


def _with_each_change(page: Page, chosen: Output) -> Iterator[Page]:
    for changed in islice(_changes_of(chosen), FIELDS_MAX):
        yield _with_outputs(page, [changed if e == chosen else e for e in page.outputs])


def _changes_of(output: Output) -> Iterator[Output]:
    """Yield copies of a result, each with one field of its value changed, but record ids intact."""
    if output.value_json is not None:
        for each in _with_one_member_changed(json.loads(output.value_json)):
            yield output._replace(value_json=json.dumps(each))
        return
    value = output.value or b""
    before, brace, rest = value.partition(b"{")  # a schema's id may come before the JSON
    try:
        members = json.loads(brace + rest)
    except ValueError, RecursionError:
        yield output._replace(value=value + b"x")
        for column in _COLUMN.finditer(value):
            yield output._replace(value=value[: column.end()] + b"x" + value[column.end() :])
    else:
        for each in _with_one_member_changed(members):
            yield output._replace(value=before + json.dumps(each).encode())


def _with_one_member_changed(value: object) -> Iterator[object]:
    if isinstance(value, dict) and value:
        for name, member in value.items():
            yield from ({**value, name: each} for each in _with_one_member_changed(member))
    else:
        yield f"{value}x"


def _with_outputs(page: Page, outputs: Sequence[Output]) -> Page:
    """Return a copy of an input batch (`page`) that has had `outputs` as its results all along."""
    return replace(
        page,
        records=[each for each in outputs if not is_of_lines(each.source)],
        lines=[each for each in outputs if is_of_lines(each.source)],
        history={min(page.history, default=1): list(outputs)},
    )
