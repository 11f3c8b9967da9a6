"""Plants harm in a copy of a page's results, as a faulty service would have caused it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final, Literal, TypeAlias

from kbroker.drills.judge.compare.outputs import KEY, fields_of, is_of_lines

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.drills.judge.compare.baseline import Baseline
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.judge.compare.outputs import Output

Planted: TypeAlias = Literal["loss", "changed value", "repeat", "swap"]
FIELDS_MAX: Final = 20  # of one result, that are changed in turn


def planted(harm: Planted, baseline: Baseline, page: Page, place: str) -> Iterator[Page]:
    """Yield copies of a page, each with one instance of the harm among its results in a place.

    A changed value is planted in each field in turn. Yields nothing if the harm cannot happen
    there, as with a swap where no two results belong to one key.
    """
    outputs = page.outputs
    candidates = [each for each in baseline.expected.judged(outputs) if each.source == place]
    if harm == "swap":
        for first, second in [e for e in baseline.neighbours_in(page) if e[0].source == place][:1]:
            swapped = {first: second, second: first}
            yield _with_outputs(page, [swapped.get(each, each) for each in outputs])
    elif candidates:
        # The first and the last result would also look like a restart or a hang.
        chosen = candidates[len(candidates) // 2]
        if harm == "repeat":
            yield _with_outputs(page, [*outputs, chosen])
        elif harm == "loss":
            yield _with_outputs(page, [each for each in outputs if each != chosen])
        else:
            for changed in _changes_of(chosen):
                yield _with_outputs(page, [changed if e == chosen else e for e in outputs])


def _changes_of(output: Output) -> Iterator[Output]:
    """Yield a result with each field of its value changed in turn. Any id in it stays legible."""
    fields = [text for name, text in fields_of(output).items() if name.partition(".")[0] != KEY]
    content = output.contents[1]
    for text in (each.encode() for each in fields[:FIELDS_MAX]):
        # Quoted text gets a letter and anything else a digit, so that JSON stays valid.
        other = text[:-1] + b'x"' if text.endswith(b'"') else b"1" + text
        before, found, after = content.rpartition(text)
        changed = before + other + after if found else content + b"1"
        if output.value_json is None:
            yield output._replace(value=changed)
        elif found and (text.endswith(b'"') or text[:1] in b"123456789"):
            yield output._replace(value_json=changed.decode())


def _with_outputs(page: Page, outputs: Sequence[Output]) -> Page:
    """Return a page that has had these results since the end of the round that wrote its input."""
    return replace(
        page,
        records=[each for each in outputs if not is_of_lines(each.source)],
        lines=[each for each in outputs if is_of_lines(each.source)],
        history={min(page.history, default=1): list(outputs)},
    )
