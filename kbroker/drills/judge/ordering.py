"""Finds results that are out of order within a key.

Only the first copy of a result counts, because a redelivery repeats earlier results after later
ones, and a reader that drops repeats still sees them in order. A result belongs to the key of the
seed that it names. Kafka promises no order between partitions, so other results are not judged.
"""

from __future__ import annotations

import re
from itertools import pairwise
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

from .outputs import LINES

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from .comparison import Expected
    from .outputs import Identity, Output

_WORDS: Final = (re.compile(rb"[^\s,;|\"'{}\[\]()=:]+"), re.compile(rb"[A-Za-z0-9]+"))

_Sequences: TypeAlias = "dict[tuple[str, bytes | None], list[Output]]"


class Overtaking(NamedTuple):
    early: Output  # it came first, but is the later one in the calm run
    late: Output

    def __str__(self) -> str:
        return f"{self.early} came before {self.late}"


class Ordering:
    def __init__(self, expected: Expected, keys: Collection[bytes | None]) -> None:
        """Take the order from the calm run.

        `keys` are the seed's keys that stay in one partition, and None if the seed is one
        partition without keys.
        """
        self._expected = expected
        self._keys = keys
        self._sequences = self._split(expected.outputs)

    @property
    def has_order(self) -> bool:
        """True if some key has two results that could change places."""
        identify = self._expected.identify
        return any(len({*map(identify, each)}) > 1 for each in self._sequences.values())

    def overtakings(self, outputs: Iterable[Output]) -> list[Overtaking]:
        found = []
        for key, sequence in self._split(outputs).items():
            ranks = {each: n for n, each in enumerate(self._firsts(self._sequences.get(key, [])))}
            known = [(ranks[i], each) for i, each in self._firsts(sequence).items() if i in ranks]
            found += [Overtaking(a[1], b[1]) for a, b in pairwise(known) if a[0] > b[0]]
        return found

    def scattered(self, outputs: Iterable[Output]) -> list[Output]:
        """Return the records without a key that name one key of the seed, in several partitions."""
        named: _Sequences = {}
        for each in outputs:
            if each.source != LINES and each.key is None and len(keys := self._in(each.value)) == 1:
                named.setdefault((each.source, keys[0]), []).append(each)
        return next((s for s in named.values() if len({each.partition for each in s}) > 1), [])

    def _firsts(self, sequence: Iterable[Output]) -> dict[Identity, Output]:
        firsts: dict[Identity, Output] = {}
        for each in sequence:
            firsts.setdefault(self._expected.identify(each), each)
        return firsts

    def _split(self, outputs: Iterable[Output]) -> _Sequences:
        sequences: _Sequences = {}
        for each in outputs:
            if each.source not in self._expected.tables and len(keys := self._keys_of(each)) == 1:
                sequences.setdefault((each.source, keys[0]), []).append(each)
        return {k: s for k, s in sequences.items() if len({each.partition for each in s}) == 1}

    def _keys_of(self, output: Output) -> list[bytes | None]:
        if None in self._keys:
            return [output.key]
        if output.key in self._keys:
            return [output.key]
        return self._in(output.value if output.source == LINES else output.key)

    def _in(self, text: bytes | None) -> list[bytes | None]:
        """Return the keys of the seed that a text names."""
        return list({w for each in _WORDS for w in each.findall(text or b"") if w in self._keys})
