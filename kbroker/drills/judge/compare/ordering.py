"""Finds results that are out of order within a key.

Only the first occurrence of a result counts, because a redelivery duplicates earlier results after
later ones, and a reader that drops duplicates still sees them in order. A result is assigned to the
input key that appears in it. An output record without such a key is assigned to the key of the
input record that it was made from. Kafka keeps no order between partitions, so the results of a key
must lie in one partition. `last_values.py` covers the tables that have one result for each key.
"""

import re
from itertools import pairwise
from typing import TYPE_CHECKING, Final, NamedTuple

from .outputs import is_of_lines

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator

    from .counting import ExpectedCounts
    from .outputs import Identity, Output

_WORDS: Final = (re.compile(rb"[^\s,;|\"'{}\[\]()=:]+"), re.compile(rb"[A-Za-z0-9]+"))

type _Ranked = tuple[int, Output]  # a result after its place in the baseline run's order
type _Sequences = dict[tuple[str, bytes | None], list[Output]]


class Overtaking(NamedTuple):
    """Two results of one key that have arrived in the opposite order to the baseline run's."""

    early: Output  # it came first, but is the later one in the baseline run
    late: Output

    def __str__(self) -> str:
        return f"{self.early} came before {self.late}"


class Origin(NamedTuple):
    """The position and the key of the input record from which a result was made."""

    position: int
    key: bytes | None


class Ordering:
    def __init__(
        self,
        expected: ExpectedCounts,
        keys: Collection[bytes | None],
        origin_of: Callable[[Output], Origin | None] = lambda _: None,
    ) -> None:
        """Learn the expected order of each key's results from the baseline run.

        `keys` are the input keys that stay in one partition. They include None if the input is one
        partition without keys.
        """
        self._expected = expected
        self._keys = keys
        self._origin_of = origin_of
        self._topics = {e.source for e in expected.outputs if not is_of_lines(e.source)}
        # The topics in which every result can be tied to an input record. If only some can, as with
        # totals, those match by chance.
        self._traced = self._topics - {e.source for e in expected.outputs if not origin_of(e)}
        self._sequences = self._split(expected.outputs)
        baseline = self._by_key(expected.outputs)
        self._spread = {source for (source, _), each in baseline.items() if self._is_spread(each)}

    @property
    def has_order(self) -> bool:
        """True if order can be checked at all: some key has at least two distinct results."""
        identify = self._expected.identify
        return any(len({*map(identify, each)}) > 1 for each in self._sequences.values())

    def overtakings(self, outputs: Iterable[Output]) -> list[Overtaking]:
        return [Overtaking(a[1], b[1]) for a, b in self._ranked_pairs(outputs) if a[0] > b[0]]

    def neighbours(self, outputs: Iterable[Output]) -> list[tuple[Output, Output]]:
        """Return the pairs of successive results of one key that the baseline run had too."""
        return [(first[1], second[1]) for first, second in self._ranked_pairs(outputs)]

    def _ranked_pairs(self, outputs: Iterable[Output]) -> Iterator[tuple[_Ranked, _Ranked]]:
        for key, sequence in self._split(outputs).items():
            ranks = {each: n for n, each in enumerate(self._firsts(self._sequences.get(key, [])))}
            yield from pairwise(
                (ranks[i], e) for i, e in self._firsts(sequence).items() if i in ranks
            )

    def scattered(self, outputs: Iterable[Output]) -> list[Output]:
        """Return the results of the first input key whose results lie in several partitions.

        Adding partitions moves keys even in a correct service. So keyed output records are checked
        only in topics where a key's results lay in several partitions even without faults.
        """
        if None in self._keys:
            return []
        spread = self._spread
        records = (e for e in outputs if e.source in self._topics)
        judged = self._by_key(e for e in records if e.key is None or e.source in spread)
        return next(filter(self._is_spread, judged.values()), [])

    def _is_spread(self, sequence: list[Output]) -> bool:
        if len({each.partition for each in sequence}) == 1:
            return False
        origins = set(map(self._origin_of, sequence))  # the parts of one record have no order
        return None in origins or len(origins) > 1

    def _firsts(self, sequence: Iterable[Output]) -> dict[Identity, Output]:
        firsts: dict[Identity, Output] = {}
        for each in sequence:
            firsts.setdefault(self._expected.identify(each), each)
        return firsts

    def _split(self, outputs: Iterable[Output]) -> _Sequences:
        sequences = self._by_key(outputs)
        return {k: s for k, s in sequences.items() if len({each.partition for each in s}) == 1}

    def _by_key(self, outputs: Iterable[Output]) -> _Sequences:
        sequences: _Sequences = {}
        for each in outputs:
            if each.source not in self._expected.tables and len(keys := self._keys_of(each)) == 1:
                sequences.setdefault((each.source, keys[0]), []).append(each)
        return sequences

    def key_of(self, output: Output) -> bytes | None:
        """Return the input key to which a result belongs, or None unless there is exactly one."""
        keys = self._keys_of(output)
        return keys[0] if len(keys) == 1 and keys[0] in self._keys else None

    def _keys_of(self, output: Output) -> list[bytes | None]:
        if None in self._keys or output.key in self._keys:
            return [output.key]
        if named := self._in(output.value if output.key is None else output.key):
            return named
        origin = self._origin_of(output) if output.source in self._traced else None
        return [origin.key] if origin and origin.key in self._keys else []

    def _in(self, text: bytes | None) -> list[bytes | None]:
        """Return the input keys that appear as words in a text."""
        return list({w for each in _WORDS for w in each.findall(text or b"") if w in self._keys})
