from collections import namedtuple

import pytest

from kbroker.drills.events import log as module
from kbroker.drills.events.log import EventLog, mark_of
from kbroker.drills.events.observations import Observations
from kbroker.drills.events.trace import Location
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.events import (
    Called,
    Committed,
    Fetched,
    LinkEffect,
    Skipped,
    Truncated,
    UnusualInputWritten,
    Wrote,
)
from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.attribute.tracing import Traces
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.compare.expected_results import ExpectedResults
from kbroker.drills.judge.compare.ledger import Ledger, Page
from kbroker.drills.judge.inputs import Start
from kbroker.drills.judge.rounds import judge_round
from kbroker.drills.options.services import UNNAMED
from kbroker.drills.seed.ids import Ids
from kbroker.drills.seed.inputs import Copy, Input
from tests.kbroker.drills.samples import (
    DB,
    FIRST_ID,
    STALLED,
    Books,
    given,
    invoice,
    lines,
    observed,
    options,
    profile,
    record,
    reference_with,
)

IN, OTHER = ("in", 0), ("in", 1)
BooksWithoutIds = namedtuple("BooksWithoutIds", ["ledger", "expected_results"])


def start_with(ledger, *steps):
    """Return a start of 41 rounds, in which each copy of the seed lies in the partition IN."""
    log = EventLog()
    for page in (each for each in ledger.pages.values() if not each.is_aborted):
        page.locations |= {at: Location(IN, 10 * page.copy.number + at) for at in range(3)}
    for each in steps:
        log.add(each)
    return Start(
        rounds=[Observations(number=41)], ledger=ledger, steps={UNNAMED: log.kept()}, observed_s=20
    )


def traces_of(books, *steps):
    return Traces(books.expected_results, start_with(books.ledger, *steps), UNNAMED)


def findings_on(books, steps, round_, differences, **asked):
    asked = options(**asked)
    reference = reference_with(books.expected_results, profile(reads_committed=True))
    blame = Blame(asked, reference, start_with(books.ledger, *steps))
    return judge_round(asked, round_, differences, blame).findings


def books_without_ids(results):
    orders = [(b"ada", b'{"id": "o1"}'), (b"bob", b'{"id": "o2"}'), (b"bob", b'{"id": "o3"}')]
    copy = Copy(0, [Input("in", given(*each), at) for at, each in enumerate(orders)])
    ledger = Ledger(None)
    page = ledger.open_page(Page(copy, records=results))
    return BooksWithoutIds(
        ledger=ledger, expected_results=ExpectedResults(page, Ids(FIRST_ID, 3), (), ())
    )


def without_ids(results, *steps):
    return traces_of(books_without_ids(results), *steps)


def test_the_story_follows_the_lost_record_that_the_fault_hit():
    books = Books()
    _, orders = books.open()
    steps = Fetched(1, IN, range(10, 13)), Called(5, DB, {orders[1]}, LinkEffect(resets=True))
    traces = traces_of(books, *steps)
    trace = traces.behind(observed(), [*map(invoice, orders)])
    assert (trace.subject.name, trace.locations) == (f"Record {orders[1]}", [Location(IN, 11)])
    assert (trace.later_rounds, trace.waited_s, trace.has_blind_calls) == (40, 15, False)


def test_without_ids_a_record_is_named_by_a_unique_word_and_its_write_is_found_by_content():
    results = [record("bill o1"), record("bill o2")]
    wrote = Wrote(2, 1, ("out", 0), {mark_of(b"k", b"bill o2"): 0}, failure="REFUSED")
    trace = without_ids(results, wrote, Called(3, DB, ())).behind(observed(), results)
    assert (trace.subject.name, trace.steps, trace.has_blind_calls) == ("o2", [wrote], True)


def test_a_total_is_explained_by_a_record_of_its_key_that_came_twice():
    steps = Fetched(1, IN, range(3)), Fetched(2, IN, range(2, 3))
    subject = without_ids(lines("bob|2"), *steps).behind(observed(), lines("bob|3")).subject
    assert (subject.name, subject.is_exact) == ("o3", False)


def test_a_result_that_names_no_record_and_no_key_has_no_subject():
    assert without_ids(lines("3")).behind(observed(), lines("4")).subject.name == ""


def test_the_record_at_an_offset_is_named_if_it_is_of_the_seed():
    traces = without_ids([])
    assert [traces.at(observed(), IN, at).subject.name for at in (1, 9)] == [
        "o2",
        "Offset 9 of in-0",
    ]


def with_offsets_used_again(*steps, results=("o1", "o2", "o3")):
    """Return traces in which o1 and o2 lie at 0 and 1 until the time 5, and o3 at 0 after it."""
    traces = without_ids([record(f"bill o{n}") for n in (1, 2, 3)], Truncated(5, IN, 0), *steps)
    (page,) = traces._ledger.pages.values()
    page.records = [record(f"bill {each}") for each in results]
    page.locations = {0: Location(IN, 0, 1), 1: Location(IN, 1, 1), 2: Location(IN, 0, 6)}
    return traces


def test_a_trace_leaves_out_the_steps_of_other_records_that_have_used_the_same_offset():
    old = [Fetched(2, IN, range(2)), Committed(3, IN, 2)]
    new = [Skipped(7, IN, 1), Fetched(8, IN, range(1)), Committed(9, IN, 1)]
    traces = with_offsets_used_again(*old, *new)
    assert traces.behind(observed(), [record("bill o1")]).steps == old
    assert traces.behind(observed(), [record("bill o3")]).steps == new


@pytest.mark.parametrize(("ended_s", "name"), [(4, "o1"), (10, "o3")])
def test_the_record_at_an_offset_is_the_one_that_lay_there_at_the_end_of_the_round(ended_s, name):
    assert with_offsets_used_again().at(observed(ended_s=ended_s), IN, 0).subject.name == name


def test_an_unknown_record_does_not_inherit_the_steps_of_the_earlier_one_at_its_offset():
    trace = with_offsets_used_again(Fetched(2, IN, range(2))).at(observed(ended_s=10), IN, 1)
    assert (trace.subject.name, trace.steps) == ("Offset 1 of in-0", [])


def test_a_record_is_overtaken_only_by_one_that_was_in_the_log_together_with_it():
    traces = with_offsets_used_again(results=["o2"])
    assert [traces.is_overtaken(record(f"bill o{n}")) for n in (1, 2, 3)] == [True, False, False]


@pytest.mark.parametrize(("end", "is_overtaken"), [(1, False), (2, True)])
def test_a_record_is_overtaken_by_one_that_has_outlasted_a_truncation(end, is_overtaken):
    traces = without_ids([record(f"bill o{n}") for n in (1, 2, 3)], Truncated(5, IN, end))
    (page,) = traces._ledger.pages.values()
    page.locations = {0: Location(IN, 0, 6), 1: Location(IN, 1, 1), 2: Location(IN, 2, 1)}
    assert traces.is_overtaken(record("bill o1")) is is_overtaken


def test_a_record_is_overtaken_although_the_topic_had_higher_offsets_before_it_was_recreated():
    traces = with_offsets_used_again()
    (page,) = traces._ledger.pages.values()
    page.locations = {0: Location(IN, 2, 1), 1: Location(IN, 0, 6), 2: Location(IN, 1, 6)}
    assert traces.is_overtaken(record("bill o2"))


def test_checking_a_backlog_for_overtaken_records_takes_linear_time():
    class Offset(int):
        def __gt__(self, other):
            compared.append(self)
            return int(self) > other

    books, compared = Books(), []
    orders = [each for _ in range(100) for each in books.open()[1]]
    books.add(*map(invoice, orders[:150]))
    traces = traces_of(books)
    for page in books.ledger.pages.values():
        page.locations = {at: Location(IN, Offset(e.offset)) for at, e in page.locations.items()}
    assert not any(traces.is_overtaken(invoice(each)) for each in orders[150:])
    assert 150 <= len(compared) < 3 * len(orders)


def test_input_that_a_truncation_has_removed_is_not_passed_over():
    traces = with_offsets_used_again(Fetched(7, IN, range(1)), Fetched(8, OTHER, range(1)))
    assert not traces.at(observed(), IN, 0).is_passed_over


def found(books, steps, round_, **differences):
    return findings_on(books, steps, round_, Differences(**differences), expect="exactly-once")[0]


def test_a_result_of_aborted_input_is_blamed_on_the_client():
    books = Books()
    _, orders = books.open(is_aborted=True)
    finding = found(books, [], observed("idle+aborted-input"), additional=[invoice(orders[0])])
    assert "records of aborted transactions" in finding.cause


def test_without_ids_a_result_too_many_amid_aborted_input_is_blamed_on_the_client():
    results = [record("bill o1")]
    books, steps = books_without_ids(results), [Fetched(1, IN, range(3))]
    findings = findings_on(
        books, steps, observed("idle+aborted-input"), Differences(duplicated=results)
    )
    assert "aborted transactions" in findings[0].cause


def test_a_duplicate_does_not_get_the_story_of_an_unrelated_record_that_is_waiting():
    books, waiting = Books(), STALLED | {"behind": [("g", IN, 1)]}
    finding = found(books, [Fetched(1, IN, range(3))], observed(**waiting), duplicated=lines("7"))
    assert (finding.rule, finding.headline) == ("duplicated", "")


def test_a_record_that_is_merely_waiting_is_not_said_to_lack_its_result():
    books, waiting = Books(), STALLED | {"behind": [("g", IN, 1)]}
    finding = found(books, [Fetched(1, IN, range(3))], observed(**waiting), missing=lines("7"))
    assert [each.text for each in finding.story] == ["fetched from in-0, offset 1"]


def test_a_duplicate_is_not_explained_by_the_steps_of_a_later_round():
    books = Books()
    _, orders = books.open()
    steps = Fetched(1, IN, range(10, 13)), Called(2, DB, {orders[0]}), Fetched(9, IN, range(10, 13))
    finding = found(books, steps, observed(ended_s=5), duplicated=[invoice(orders[0])])
    assert (finding.cause, len(finding.story)) == ("", 2)


def test_the_story_of_a_loss_is_about_a_record_that_lacks_a_result_in_the_first_place_listed():
    books = Books()
    _, orders = books.open()
    steps = Fetched(1, IN, range(10, 13)), Called(2, DB, {orders[1]}, LinkEffect(resets=True))
    finding = found(books, steps, observed(), missing=[invoice(orders[0]), *lines(str(orders[1]))])
    assert finding.headline == f"Record {orders[0]} was lost."


def test_a_finding_has_no_story_if_the_log_has_dropped_the_first_steps_of_its_round(monkeypatch):
    monkeypatch.setattr(module, "STEPS_MAX", 1)
    books = Books()
    _, orders = books.open()
    steps = Fetched(1, IN, range(10, 13)), Committed(2, IN, 13)
    assert found(books, steps, observed(), missing=[invoice(orders[0])]).story == []


@pytest.mark.parametrize(
    ("fetches", "is_passed_over"),
    [
        ([(IN, 10, 11), (OTHER, 0, 1)], True),
        ([(OTHER, 0, 1), (IN, 10, 11)], False),
        ([(IN, 10, 13), (OTHER, 0, 1)], False),
    ],
)
def test_a_partition_is_passed_over_if_it_has_records_left_and_others_are_fetched_later(
    fetches, is_passed_over
):
    books = Books()
    books.open()
    steps = [Fetched(at, where, range(*span)) for at, (where, *span) in enumerate(fetches)]
    trace = traces_of(books, *steps).at(observed(), IN, 10)
    assert trace.is_passed_over is is_passed_over


def test_a_stuck_finding_gives_the_wait_in_its_message_but_not_in_its_story():
    books = Books()
    _, orders = books.open()
    steps = [Fetched(1, IN, range(10, 13))]
    finding = found(books, steps, observed(**STALLED), missing=[invoice(orders[0])])
    assert (finding.story[-1].text, "for 60 s" in finding.message) == ("no result came", True)


@pytest.mark.parametrize("end", ["stuck", "uncommitted"])
def test_the_story_and_the_message_are_about_the_partition_of_the_bad_record(end):
    books = Books()
    page, orders = books.open()
    steps = UnusualInputWritten(1, FAULTS["unreadable"], OTHER), Fetched(2, OTHER, range(4, 6))
    start = start_with(books.ledger, *steps)
    page.locations[2] = Location(OTHER, 5)
    behind = {"end": end, "behind": [("g", IN, 10), ("g", OTHER, 4)]}
    round_ = observed("idle+unreadable", **STALLED | behind)
    blame = Blame(options(), reference_with(books.expected_results), start)
    (finding,) = judge_round(
        options(), round_, Differences([*map(invoice, orders)]), blame
    ).findings
    assert "stays at offset 4 of in-1" in finding.message
    assert finding.story[0].text.endswith("was put amid the input of in-1")
    assert finding.story[1].text.startswith("fetched from in-1")
