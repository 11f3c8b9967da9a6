"""Finds out, before any fault is injected, which output errors the drills would not notice.

It simulates a loss, a changed value, a duplicate and a swap in the baseline run's results, for each
topic and --results command, and judges the altered results with the user's options.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.events.observations import Observations, ServiceRound
from kbroker.drills.judge.account import promised_places
from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.compare.outputs import place_name
from kbroker.drills.judge.inputs import BaselineRound
from kbroker.drills.judge.rounds import judge_round
from kbroker.drills.own_findings import setup_error
from kbroker.drills.wording import names_text

from .planting import planted

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.judge.inputs import BaselineRun, Reference
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding, PromiseName

    from .planting import Planted

type Unnoticed = dict[Planted, set[str]]  # the places in which each harm would pass
_PROMISES: Final[dict[Planted, PromiseName]] = {
    "loss": "at-least-once",
    "changed value": "at-least-once",
    "duplicate": "exactly-once",
    "swap": "ordered",
}
_ORDER_FIX: Final = (
    "give the seed several records of one key, and show that key in their results; --results must "
    "print its lines in the order in which they were stored"
)


class _Stated(NamedTuple):
    """A delivery guarantee that the user demands of the whole drill, one service or one topic."""

    promise: PromiseName
    places: Collection[str]
    service: str = ""


def unnoticed_harm(options: Options, run: BaselineRun, reference: Reference) -> Unnoticed:
    """Map each simulated error, such as a loss, to the outputs where the drill would miss it.

    Only outputs in which the error would break a delivery guarantee are tested.
    """
    # An accepted failure is noticed all the same, and the account counts it as broken.
    options, page = replace(options, accepted=()), run.rounds[0].page
    places = promised_places(options, reference)

    def is_noticed(harm: Planted, place: str) -> bool:
        copies = planted(harm, reference, page, place)
        return any(_fails(options, run, reference, each) for each in copies)

    return {
        harm: {each for each in places[promise] if not is_noticed(harm, each)}
        for harm, promise in _PROMISES.items()
    }


def _fails(options: Options, run: BaselineRun, reference: Reference, page: Page) -> bool:
    """Return True if the drill would fail a service with the simulated results in `page`."""
    first = run.rounds[0].observed
    services = {name: ServiceRound(name=name) for name in first.services}
    observed = Observations(services=services, target=first.target)
    blame = Blame(options, reference, BaselineRound(observed=observed, page=page).as_start())
    differences = reference.expected_results.differences_in(page, page.outputs)
    return bool(judge_round(options, observed, differences, blame).errors)


def blind_spots(options: Options, reference: Reference, unnoticed: Unnoticed) -> Iterator[str]:
    """Yield a sentence on each output error that the drill would miss, with advice for the user."""
    tables = reference.expected_results.expected.tables
    for harm, places in unnoticed.items():
        in_tables = places.intersection(tables) if harm in ("duplicate", "swap") else set()
        if rest := places - in_tables:
            yield f"A {harm} in {_places_text(rest)}. {_advice(options, harm)}"
        if in_tables:
            yield (
                f"A {harm} in {_places_text(in_tables)}, where only the last record of each key "
                "counts. To compare all records, do not make that topic compacted in the seed."
            )


def _advice(options: Options, harm: Planted) -> str:
    if harm == "swap":
        named = " With --identify, name a field that tells a key's results apart."
        return f"To check the order, {_ORDER_FIX}.{named if options.identify else ''}"
    if harm == "changed value" and options.invariant is not None:
        return "With --invariant, other results are allowed, so let its command check the values."
    if harm == "changed value" and options.identify:
        return "Name the fields that must stay the same with --identify."
    return "Put {{id}} into the seed where it reaches these results, beside a field that is stable."


def _places_text(places: Collection[str]) -> str:
    return names_text(sorted(map(place_name, places)))


def unverifiable(
    options: Options, reference: Reference, unnoticed: Unnoticed
) -> Iterator[DrillFinding]:
    """Yield an error for each guarantee that the user demands but the drill cannot check."""
    # In a table a duplicate is harmless in itself. It matters, and shows, if it changes a last
    # value.
    expected_results = reference.expected_results
    tables = expected_results.sources.intersection(expected_results.expected.tables)
    hides_duplicates = unnoticed["duplicate"] - (tables - unnoticed["changed value"])
    for promise, places, service in _stated(options, reference):
        if promise == "ordered" and unnoticed["swap"].issuperset(places):
            yield setup_error(
                "--ordered cannot be checked: no two results in one partition, or lines of "
                "--results, belong to the same key of the seed, and none shows which record of "
                "its key came last.",
                f"{_ORDER_FIX}. Or leave out --ordered",
                service,
            )
        elif promise == "exactly-once" and hides_duplicates.issuperset(places):
            why = "another service reads each topic with results"
            fix = "give the last service a command for its results, or name a topic with "
            fix += "--exactly-once"
            if places:
                why = f"a duplicate in {_places_text(places)} would not be noticed"
                fix = "compare results that show each record, or leave that check to --invariant "
                fix += "and do not expect exactly-once"
            message = f"exactly-once cannot be checked: {why}."
            yield setup_error(message, fix, service)


def _stated(options: Options, reference: Reference) -> Iterator[_Stated]:
    places, topology = promised_places(options, reference), reference.topology
    if options.expect == "exactly-once":
        yield _Stated("exactly-once", places["exactly-once"])
    if options.is_ordered:
        yield _Stated("ordered", places["ordered"])
    yield from (_Stated("exactly-once", [each]) for each in options.exactly_once)
    for each in options.named_services:
        own = topology.sources_of(each.name, reference.expected_results.sources)
        if each.expect == "exactly-once":
            yield _Stated("exactly-once", own, each.name)
        if each.is_ordered:
            yield _Stated("ordered", own, each.name)
