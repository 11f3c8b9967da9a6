"""Finds the fields in which the results of two runs differ, such as times and random ids."""

from collections import Counter
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import cut, printable

from .outputs import IDS, SHOWN_MAX, place_name, short_name

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from .outputs import Identifier, Output

FIELDS_MAX: Final = 50  # how many fields are tested for being a counter
VALUE_MAX: Final = 40  # characters of a wrong field in a message


class Varying(NamedTuple):
    """A field that differs between results that are otherwise the same."""

    source: str
    field: str
    first: str
    second: str
    others: list[str]  # further fields of the source that differ
    stable: list[str]

    def __str__(self) -> str:
        what = field_text(self.source, self.field)
        first, second = cut(self.first, SHOWN_MAX), cut(self.second, SHOWN_MAX)
        return printable(f"{what} was {first} in one run and {second} in the other")


def field_text(source: str, field: str) -> str:
    name = short_name(field)
    what = f"column {name}" if name.isdigit() else f"the field {name}"
    return printable(f"{what} of {place_name(source)}")


def difference_text(wrong: Output, right: Output, identify: Identifier) -> str:
    """Name the first compared field in which two results differ, or return an empty string."""
    ones, others = (dict(identify(each)[1]) for each in (wrong, right))
    for name in (each for each in (*ones, *others) if ones.get(each) != others.get(each)):
        values = (cut(each.get(name, "absent"), VALUE_MAX) for each in (ones, others))
        return f"{field_text(wrong.source, name)} is {printable(' and not '.join(values))}"
    return ""


def find_varying(
    first: Sequence[Output], second: Sequence[Output], identify: Identifier
) -> Iterator[Varying]:
    """Yield, per topic or --results command, a field whose values differ between two runs.

    Outputs with a different number of results in the two runs are skipped.
    """
    for source in dict.fromkeys(each.source for each in first):
        ones, others = (
            [dict(identify(each)[1]) for each in run if each.source == source]
            for run in (first, second)
        )
        if len(ones) == len(others) and (found := _in_source(source, ones, others)):
            yield found


def _in_source(
    source: str, ones: list[dict[str, str]], others: list[dict[str, str]]
) -> Varying | None:
    names = list(dict.fromkeys(name for each in (*ones, *others) for name in each))
    names = [name for name in names if name != IDS]

    def agree(chosen: Collection[str]) -> bool:
        return Counter(_row(e, chosen) for e in ones) == Counter(_row(e, chosen) for e in others)

    if agree(names):
        return None
    stable = [name for name in names if agree([name])]
    if not agree(stable):
        # A counter has the same values in both runs, but gives them to other results.
        fewer = ([name for name in stable if name != out] for out in stable[:FIELDS_MAX])
        stable = next(filter(agree, fewer), [])
    for one, other in zip(
        *(sorted(run, key=lambda each: _row(each, [*stable, *names])) for run in (ones, others)),
        strict=True,
    ):
        for name in names:
            if one.get(name) != other.get(name):
                values = one.get(name, "absent"), other.get(name, "absent")
                rest = [each for each in names if each != name and each not in stable]
                return Varying(source, name, *values, rest, stable)
    return None


def _row(fields: dict[str, str], names: Collection[str]) -> tuple[str, ...]:
    return tuple(fields.get(name, "") for name in names)
