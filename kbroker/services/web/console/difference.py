"""Compares two texts line by line, with a bounded amount of work."""

from collections import Counter
from difflib import Match, SequenceMatcher
from itertools import accumulate
from typing import Final

PAIRS_MAX: Final = 4_000_000  # of equal lines that are looked at


class _BoundedMatcher(SequenceMatcher[str]):
    """Stops matching after PAIRS_MAX pairs of lines, since difflib can take cubic time."""

    def __init__(self, old: list[str], new: list[str]) -> None:
        super().__init__(None, old, new)
        counts = Counter(new)
        # The library does not look for lines that make up over 1% of a long text.
        common = len(new) // 100 + 1
        pairs = (1 + (counts[each] if counts[each] <= common else 0) for each in old)
        self._pairs_before = [0, *accumulate(pairs)]
        self._pairs = 0

    def find_longest_match(
        self, alo: int = 0, ahi: int | None = None, blo: int = 0, bhi: int | None = None
    ) -> Match:
        self._pairs += self._pairs_before[-1 if ahi is None else ahi] - self._pairs_before[alo]
        if self._pairs > PAIRS_MAX:
            return Match(alo, blo, 0)
        return super().find_longest_match(alo, ahi, blo, bhi)


def unified_difference(old: list[str], new: list[str]) -> list[str]:
    """Return the hunks of a unified diff. Past the bound, it is correct but longer than needed."""
    lines = []
    for hunk in _BoundedMatcher(old, new).get_grouped_opcodes():
        first, last = hunk[0], hunk[-1]
        lines.append(f"@@ -{_span(first[1], last[2])} +{_span(first[3], last[4])} @@")
        for kind, old_start, old_end, new_start, new_end in hunk:
            lines += [(" " if kind == "equal" else "-") + each for each in old[old_start:old_end]]
            if kind != "equal":
                lines += [f"+{each}" for each in new[new_start:new_end]]
    return lines


def _span(start: int, end: int) -> str:
    count = end - start
    return str(end) if count == 1 else f"{start + 1 if count else start},{count}"
