"""Checks ordering in outputs that keep only the last value of each key.

A table of upserts has one result for each key, so no two of its results can be swapped. But if the
key's records are handled in another order, the result shows an earlier record. A total is the same
in any order, and shows none of its records.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from .outputs import Output

type Marks = set[bytes | int]  # the words and the ids in a record or a result


class LastValues:
    def __init__(
        self,
        results: Iterable[Output],
        records: Mapping[bytes | None, Sequence[Marks]],
        key_of: Callable[[Output], bytes | None],
        marks_of: Callable[[Output], Marks],
    ) -> None:
        """Find the baseline `results` that hold the value of their key's last input record.

        `records` maps each input key to the ids and words of each of its records, in input order.
        `key_of` returns the input key to which a result belongs, or None.
        """
        self._records, self._key_of, self._marks_of = records, key_of, marks_of
        updated: dict[tuple[str, bytes], list[Output]] = {}
        for each in results:
            if (key := key_of(each)) is not None and self._earlier(key):
                updated.setdefault((each.source, key), []).append(each)
        # Some results of a filter or of a total look like a last value by chance, but not all.
        others = {
            source
            for (source, key), own in updated.items()
            if own[1:] or not self._shows(own[0], records[key][-1], self._earlier(key))
        }
        self.results = {own[0] for (source, _), own in updated.items() if source not in others}
        self._sources = {each.source for each in self.results}

    def is_outdated(self, output: Output) -> bool:
        """Return True if a result that should hold a key's final value holds an earlier one."""
        if output.source not in self._sources or (key := self._key_of(output)) is None:
            return False
        last = self._records[key][-1]
        return any(self._shows(output, each, [last]) for each in self._earlier(key))

    def _earlier(self, key: bytes) -> list[Marks]:
        *earlier, last = self._records[key]
        return [each for each in earlier if each != last]

    def _shows(self, output: Output, record: Marks, others: Sequence[Marks]) -> bool:
        """Return True if a result shares more ids and words with `record` than with any other."""
        marks = self._marks_of(output)
        return all(len(marks & record) > len(marks & each) for each in others)
