"""Finds missing, duplicated and unexpected results by counting them against the expected ones."""

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from .outputs import COMPARED_MAX, fields_of

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Sequence

    from .outputs import Identifier, Identity, Output


@dataclass(slots=True)
class Comparison:
    missing: list[Output] = field(default_factory=list)
    duplicated: list[Output] = field(default_factory=list)  # occurrences beyond the expected number
    unexpected: list[Output] = field(default_factory=list)  # not in the baseline run


@dataclass(frozen=True, slots=True)
class ExpectedCounts:
    """The results that a service should produce from one pass over the input records.

    In the topics named in `tables`, only the last record of each key counts. A service may leave
    out or add earlier updates.
    """

    outputs: Sequence[Output]
    identify: Identifier
    tables: Collection[str] = ()

    def judged(self, outputs: Iterable[Output]) -> list[Output]:
        """Return the results to compare: in the topics of `tables`, only the last of each key."""
        last: dict[tuple[str, bytes | None], Output] = {}
        others = []
        for each in outputs:
            if each.source in self.tables and each.key is not None:
                last[each.source, each.key] = each
            else:
                others.append(each)
        # A key that was deleted is the same as one that was never written.
        return others + [each for each in last.values() if each.value is not None]

    def duplicates_among(
        self, outputs: Iterable[Output], allowed: Callable[[Output], int] = lambda _: 1
    ) -> list[Output]:
        """Return the duplicates in `outputs`: each equal result beyond the first `allowed` ones."""
        seen, found = Counter["Identity"](), []
        for each in outputs:
            seen[identity := self.identify(each)] += 1
            if seen[identity] > 1 and seen[identity] > allowed(each):
                found.append(each)
        return found

    def compare(self, outputs: Iterable[Output]) -> Comparison:
        wanted = self.judged(self.outputs)
        left = Counter(map(self.identify, wanted))
        found = Comparison()
        for each in self.judged(outputs):
            identity = self.identify(each)
            if identity not in left:
                found.unexpected.append(each)
            elif left[identity]:
                left[identity] -= 1
            else:
                found.duplicated.append(each)
        for each in wanted:
            if left[identity := self.identify(each)]:
                left[identity] -= 1
                found.missing.append(each)
        return found


def replaced_by(wrong: Output, missing: Sequence[Output]) -> Output | None:
    """Return the missing result that a wrong result most likely replaces, or None.

    The two must have the same key, and the same topic or --results command. Among several
    candidates, equal text fields count more than equal numbers.
    """
    fields = fields_of(wrong)

    def likeness(other: Output) -> tuple[int, list[bool]]:
        others = fields_of(other)
        equal = {name: text for name, text in fields.items() if others.get(name) == text}
        names = [text for text in equal.values() if any(map(str.isalpha, text))]
        return len(names), [name in equal for name in fields]

    alike = [each for each in missing if (each.source, each.key) == (wrong.source, wrong.key)]
    best = max(alike[:COMPARED_MAX], key=likeness, default=None)
    return best if best is None or len(alike) == 1 or any(likeness(best)[1]) else None


def without[T](outputs: Iterable[T], known: Iterable[T]) -> list[T]:
    """Subtract `known` from `outputs` as multisets, and keep the order of `outputs`."""
    left = Counter(known)
    kept = []
    for each in outputs:
        if left[each]:
            left[each] -= 1
        else:
            kept.append(each)
    return kept
