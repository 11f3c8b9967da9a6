"""Counts how often each delivery guarantee held, broke or was not checked in one test round.

The guarantees ("promises") are at-least-once, exactly-once and ordered. Each is counted once per
input record and per topic or --results command. A result that differs from the baseline run, but
that no error reports, counts as not checked. So the tally (`Account`) does not rely on the findings
being complete.
"""

from collections import Counter
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.round_verdicts import BROKEN, HELD
from kbroker.drills.wording import NO_ACTION

from .compare.differences import Differences, Exemption
from .compare.outputs import is_too_high
from .grade.cases import Kind
from .grade.facts import Fact

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import PromiseName
    from kbroker.drills.round_verdicts import Account
    from kbroker.harness.check.findings import Level

    from .compare.ledger import Page
    from .compare.outputs import Output
    from .grade.cases import Case
    from .inputs import Reference, Start

# The reasons why a promise was not checked, besides those of `Exemption`. Each follows "since".
NOT_JUDGED: Final = "the round could not be judged"
NOT_COMPARED: Final = "those records only kept the service at work, or their round was cut short"
IN_TABLE: Final = "only the last record of each key counts there"
NO_NEIGHBOUR: Final = "no result of the same key and partition can be told apart from theirs"
EXCUSED: Final = "the harm is only a warning after that fault"
NOT_ITS_DUPLICATE: Final = (
    "the duplicate is due to an earlier service, or to one without that promise"
)
BAD_RECORD: Final = "a further result may be that of the bad record"
OTHER_VALUES: Final = "they have a further result whose values the baseline run did not have"
HIDDEN: Final = "another harm in the same round hides what became of them"
# The reasons are keys in the JSON. The summary has these plainer words, which say what to do.
EXPLANATIONS: Final[dict[str, str]] = {
    NOT_JUDGED: f"kbroker had to discard that attempt. {NO_ACTION}",
    NOT_COMPARED: f"they were only extra load, or time ran out. {NO_ACTION}",
    IN_TABLE: "a compacted topic keeps only the last record of each key. To compare all records, "
    "do not make it compacted in the seed.",
    NO_NEIGHBOUR: "no other result is known to have their key. Show the key in each result, and "
    "give each key several records, with {{id}}.",
    EXCUSED: "they belong to the warnings above. Read those.",
    NOT_ITS_DUPLICATE: f"a service without that promise has duplicated them. {NO_ACTION}",
    BAD_RECORD: f"an extra result may belong to a bad record that kbroker sent. {NO_ACTION}",
    OTHER_VALUES: "a duplicate had other values than the original. To forbid that, add --expect "
    "exactly-once.",
    HIDDEN: "another bug or warning hides what became of them. Fix that one first.",
    Exemption.INVARIANT: "--invariant allows results to differ. Let its command check them.",
    Exemption.FEED: "--feed failed for them. Let --invariant check any unusual results they have.",
    Exemption.SET_ASIDE: "they went to a dead-letter topic, or a share group gave up on them. "
    "If they should have a result, find out why the service failed on them.",
}
# With these reasons the judge has seen a difference, and no finding tells the user of it.
_UNREPORTED: Final = (Exemption.INVARIANT, Exemption.FEED, BAD_RECORD, OTHER_VALUES, HIDDEN)
# By the harm that breaks them. A wrong result can break any promise.
PROMISES: Final[dict[str, PromiseName]] = {
    **dict.fromkeys(("lost", "stuck"), "at-least-once"),
    "duplicated": "exactly-once",
    "reordered": "ordered",
}


class _Entry(NamedTuple):
    promise: PromiseName
    copy: int
    position: int | None  # None for all results that name no single record, such as totals
    place: str


def promised_places(options: Options, reference: Reference) -> dict[PromiseName, set[str]]:
    """Map each delivery guarantee to the output topics and --results commands that it covers."""
    topology, places = reference.topology, reference.expected_results.sources
    written = [(each, writer) for each in places for writer in topology.writers_of(each)]
    once = {each for each, by in written if topology.is_once(options, each, by)}
    return {
        "at-least-once": places,
        "exactly-once": once | places.intersection(options.exactly_once),
        "ordered": {each for each, by in written if topology.is_ordered(options, each, by)},
    }


class Accountant:
    """Counts for how many input records each delivery guarantee held, broke or was unchecked.

    One instance serves all test rounds since the services were started.
    """

    def __init__(self, options: Options, reference: Reference, start: Start) -> None:
        self._expected_results, self._ledger = reference.expected_results, start.ledger
        self._places = promised_places(options, reference)
        self._orders: dict[object, set[tuple[int | None, str]]] = {}
        self._pages: dict[int, list[Page]] = {}  # by the round that has written their input
        for each in start.ledger.pages.values():
            if each.history and not (each.is_aborted or each.insertion):
                self._pages.setdefault(min(each.history), []).append(each)

    def unjudged(self, observed: Observations) -> Account:
        """Count all input records of a test round that could not be judged as "not checked"."""
        pages = self._pages.get(observed.number, ())
        entries = (each for page in pages for each in self._entries_of(page))
        return Counter((each.promise, NOT_JUDGED, each.place) for each in entries)

    def account(
        self, observed: Observations, differences: Differences, cases: Sequence[tuple[Case, Level]]
    ) -> Account:
        """Count a test round's input records by guarantee, outcome (held, broken, ...) and output.

        `differences` are all differences from the baseline run, and `cases` are the reported
        problems. Earlier input is counted too if its results went wrong during this test round.
        """
        states = {
            entry: state
            for page in self._pages.get(observed.number, ())
            for entry, state in self._without_harm(page)
        }

        def note(promise: PromiseName, outputs: Iterable[Output], state: str) -> None:
            states.update(dict.fromkeys(self._entries_for(promise, outputs), state))

        surplus = [*differences.duplicated, *differences.additional, *differences.wrong]
        disordered = [*differences.scattered, *(each.late for each in differences.overtakings)]
        # At-least-once allows a total that is counted on, which looks like any other wrong value.
        if observed.scenario.bad_record is None and not observed.scenario.aborts_input:
            note("at-least-once", differences.additional, OTHER_VALUES)
        note("at-least-once", [*differences.missing, *differences.wrong], HIDDEN)
        note(
            "exactly-once", surplus, HIDDEN if observed.scenario.bad_record is None else BAD_RECORD
        )
        note("ordered", [*disordered, *self._last_values_among(differences.missing)], HIDDEN)
        for output, is_missing, reason in differences.exempt:
            note("at-least-once" if is_missing else "exactly-once", [output], reason)
            note("ordered", self._last_values_among([output] if is_missing else []), reason)
        for level, state in (("note", NOT_ITS_DUPLICATE), ("warning", EXCUSED), ("error", BROKEN)):
            for case in (case for case, its in cases if its == level):
                if case.subject is Kind.WRONG:
                    for promise, output in self._broken_by_wrong(case, differences.missing):
                        note(promise, [output], state)
                elif case.subject is Kind.GIVEN_UP and level == "error":
                    note("at-least-once", differences.given_up, state)
                elif isinstance(case.subject, Kind) and case.rule in PROMISES:
                    note(PROMISES[case.rule], case.outputs, state)
        return Counter((each.promise, str(state), each.place) for each, state in states.items())

    def _broken_by_wrong(
        self, case: Case, missing: Sequence[Output]
    ) -> Iterator[tuple[PromiseName, Output]]:
        """Yield (guarantee, result) for each delivery guarantee that a wrong result breaks.

        Where exactly-once is demanded, a total that is too high breaks only that. Other wrong
        values break at-least-once. An outdated last value of a key also breaks ordering, and a
        total that is too low after a redelivery also breaks exactly-once.
        """
        replaced: dict[tuple[Page | None, str], list[Output]] = {}
        for each in missing:
            replaced.setdefault((self._ledger.page_of(each), each.source), []).append(each)
        for each in case.outputs:
            page = self._ledger.page_of(each)
            right = replaced.get((page, each.source), [])
            if page is not None and self._expected_results.is_outdated(page, each):
                yield "ordered", each
            elif each.source in self._places["exactly-once"]:
                if is_too_high([each], right):
                    yield "exactly-once", each
                    continue
                if Fact.FETCHED_AGAIN in case.facts and any(
                    is_too_high([e], [each]) for e in right
                ):
                    yield "exactly-once", each
            yield "at-least-once", each

    def _last_values_among(self, outputs: Iterable[Output]) -> Iterator[Output]:
        for each in outputs if self._places["ordered"] else ():
            if page := self._ledger.page_of(each):
                yield from self._expected_results.last_values_in(page, [each])

    def _entries_of(self, page: Page) -> Iterator[_Entry]:
        for promise, places in self._places.items():
            for position, place in self._expected_results.expected_places:
                if place in places:
                    yield _Entry(promise, page.copy.number, position, place)

    def _without_harm(self, page: Page) -> Iterator[tuple[_Entry, str]]:
        """Yield each guarantee for an input batch, with its outcome if all results are right."""
        expected_results = self._expected_results
        has_order = self._with_order(page) if page.is_judged and self._places["ordered"] else ()
        for each in self._entries_of(page):
            if not page.is_judged:
                yield each, NOT_COMPARED
            elif each.promise == "ordered" and (each.position, each.place) in has_order:
                yield each, HELD
            elif each.promise != "at-least-once" and each.place in expected_results.expected.tables:
                yield each, IN_TABLE
            elif each.promise == "ordered":
                yield each, NO_NEIGHBOUR
            else:
                yield each, HELD

    def _with_order(self, page: Page) -> Collection[tuple[int | None, str]]:
        """Return (input position, output name) for each result whose order can be checked."""
        expected_results, outputs = self._expected_results, page.outputs
        # The pages of a backlog have the same results in the same partitions, so one will do.
        is_right = expected_results.differences_in(page, outputs) == Differences()
        partitions = Counter((each.source, each.partition) for each in outputs)
        key = frozenset(partitions.items()) if is_right else page
        if key not in self._orders:
            ordered = [each for pair in expected_results.neighbours_in(page) for each in pair]
            ordered += expected_results.last_values_in(page, outputs)
            self._orders[key] = {
                (expected_results.owner_in(page, each), each.source) for each in ordered
            }
        return self._orders[key]

    def _entries_for(self, promise: PromiseName, outputs: Iterable[Output]) -> Iterator[_Entry]:
        for each in outputs:
            if each.source in self._places[promise] and (page := self._ledger.page_of(each)):
                position = self._expected_results.owner_in(page, each)
                yield _Entry(promise, page.copy.number, position, each.source)


def unreported_in(account: Account) -> list[str]:
    """Return report lines on guarantees left unchecked by output changes that no finding covers."""
    found = dict.fromkeys((name, state) for name, state, _ in account if state in _UNREPORTED)
    return [
        f"{promise} was not checked for some records, since {EXPLANATIONS[reason]}"
        for promise, reason in found
    ]
