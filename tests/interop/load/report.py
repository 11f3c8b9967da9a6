"""Tables and verdicts for the terminal."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence


@dataclass(frozen=True, slots=True)
class Verdict:
    """One check of a run, whether it passed, and its figures."""

    title: str
    holds: bool
    figures: str


def table(lines: Sequence[Sequence[str]]) -> str:
    """Format a table whose first line is the header. All columns but the first align right."""
    widths = [max(len(line[i]) for line in lines) for i in range(len(lines[0]))]
    rows = [
        "  ".join(
            cell.rjust(width) if i else cell.ljust(width)
            for i, (cell, width) in enumerate(zip(line, widths, strict=True))
        ).rstrip()
        for line in lines
    ]
    return "\n".join([rows[0], "-" * (sum(widths) + 2 * (len(widths) - 1)), *rows[1:]])


def verdicts(found: Sequence[Verdict]) -> str:
    return "\n".join(
        f"{'yes' if each.holds else 'NO ':4} {each.title}: {each.figures}" for each in found
    )
