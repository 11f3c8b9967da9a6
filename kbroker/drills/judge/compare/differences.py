"""Defines the ways in which a service's results can differ from those of the run without faults."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, NamedTuple

from .counting import without

if TYPE_CHECKING:
    from .ordering import Overtaking
    from .outputs import Output


class Exemption(StrEnum):
    """Reasons why a missing or extra result is tolerated. Each value completes "since ..."."""

    INVARIANT = "they have other results than in the baseline run, which --invariant allows"
    FEED = "the command of --feed has failed for them"
    SET_ASIDE = "the service has set them aside"


class Exempt(NamedTuple):
    """A missing or extra result that is tolerated, with the reason."""

    output: Output
    is_missing: bool
    reason: Exemption


@dataclass(slots=True)
class Differences:
    """How a service's results differ from the expected ones: missing, duplicated, wrong and so on.

    All results listed, even the missing ones, have the record ids of the input under test, and not
    those of the baseline run.
    """

    missing: list[Output] = field(default_factory=list)
    wrong: list[Output] = field(default_factory=list)  # these came in place of missing ones
    duplicated: list[Output] = field(default_factory=list)
    additional: list[Output] = field(default_factory=list)
    set_aside: list[Output] = field(default_factory=list)  # dead letters
    # The missing results of the input that became dead letters.
    given_up: list[Output] = field(default_factory=list)
    overtakings: list[Overtaking] = field(default_factory=list)
    scattered: list[Output] = field(default_factory=list)
    # With --invariant, an input record may rightly have other results than in the baseline run.
    # These two lists have the differences of such records, which are not reported as harm.
    other_missing: list[Output] = field(default_factory=list)
    other_extra: list[Output] = field(default_factory=list)
    # All missing and surplus results that are not in the first four lists, for the account.
    exempt: list[Exempt] = field(default_factory=list)
    # True if the missing results include that of the last input record, or one that cannot be tied
    # to a record. The service may then have stopped, and not have skipped records.
    lacks_end: bool = False
    duplicates_start: bool = False  # the result of the first record is duplicated
    sets_end_aside: bool = False  # the last record has a dead letter, and not its results

    def add_new(self, now: Differences, before: Differences, final: Differences) -> None:
        """Add the differences that are in `now`, were not in `before`, and remain in `final`.

        All three describe one batch of input: after a scenario, before it, and after the last
        scenario.
        """

        def lasting[T](results: list[T], earlier: list[T], last: list[T]) -> list[T]:
            new = without(results, earlier)
            return without(new, without(new, last))

        missing = lasting(now.missing, before.missing, final.missing)
        self.missing += missing
        self.lacks_end |= bool(missing) and final.lacks_end
        extra = [*now.wrong, *now.additional], [*before.wrong, *before.additional]
        self.wrong += lasting(*extra, final.wrong)
        self.additional += lasting(*extra, final.additional)
        self.duplicated += lasting(now.duplicated, before.duplicated, final.duplicated)
        self.duplicates_start |= now.duplicates_start and not before.duplicates_start
        self.other_missing += lasting(now.other_missing, before.other_missing, final.other_missing)
        self.other_extra += lasting(now.other_extra, before.other_extra, final.other_extra)
        self.exempt += lasting(now.exempt, before.exempt, final.exempt)
        self.given_up += lasting(now.given_up, before.given_up, final.given_up)
        self.set_aside += without(now.set_aside, before.set_aside)
        self.overtakings += [each for each in now.overtakings if each not in before.overtakings]
        self.scattered = self.scattered or ([] if before.scattered else now.scattered)
