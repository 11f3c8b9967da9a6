"""Defines the ways in which the results of a round can differ from those of the calm run."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from .expected import without

if TYPE_CHECKING:
    from .ordering import Overtaking
    from .outputs import Output


@dataclass(slots=True)
class Differences:
    """How the results of a round differ from the right ones. They have that round's ids."""

    missing: list[Output] = field(default_factory=list)
    wrong: list[Output] = field(default_factory=list)  # these came in place of missing ones
    repeated: list[Output] = field(default_factory=list)
    additional: list[Output] = field(default_factory=list)
    set_aside: list[Output] = field(default_factory=list)  # dead letters
    given_up: list[Output] = field(default_factory=list)  # the missing results of their records
    overtakings: list[Overtaking] = field(default_factory=list)
    scattered: list[Output] = field(default_factory=list)
    # With an invariant, the differences of records that have another outcome. They are no harm.
    other_missing: list[Output] = field(default_factory=list)
    other_extra: list[Output] = field(default_factory=list)
    # Results are missing, and those of the last records are not known to have come.
    lacks_end: bool = False
    repeats_start: bool = False  # the result of the first record is repeated
    sets_end_aside: bool = False  # the last record has a dead letter, and not its results

    def add_new(self, now: Differences, before: Differences, final: Differences) -> None:
        """Add the differences that a round has caused in a page, unless later ones undid them.

        The arguments compare that page after the round, before the round, and after the last round.
        """

        def lasting(
            results: list[Output], earlier: list[Output], last: list[Output]
        ) -> list[Output]:
            new = without(results, earlier)
            return without(new, without(new, last))

        missing = lasting(now.missing, before.missing, final.missing)
        self.missing += missing
        self.lacks_end |= bool(missing) and final.lacks_end
        extra = [*now.wrong, *now.additional], [*before.wrong, *before.additional]
        self.wrong += lasting(*extra, final.wrong)
        self.additional += lasting(*extra, final.additional)
        self.repeated += lasting(now.repeated, before.repeated, final.repeated)
        self.repeats_start |= now.repeats_start and not before.repeats_start
        self.other_missing += lasting(now.other_missing, before.other_missing, final.other_missing)
        self.other_extra += lasting(now.other_extra, before.other_extra, final.other_extra)
        self.given_up += lasting(now.given_up, before.given_up, final.given_up)
        self.set_aside += without(now.set_aside, before.set_aside)
        self.overtakings += [each for each in now.overtakings if each not in before.overtakings]
        self.scattered = self.scattered or ([] if before.scattered else now.scattered)
