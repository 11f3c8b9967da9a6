from kbroker.testing.drills.service.baseline import Baseline
from kbroker.testing.drills.service.cells import CallFault
from kbroker.testing.drills.service.fate import Spot
from kbroker.testing.drills.service.ids import Ids
from kbroker.testing.drills.service.inputs import Copy, Input
from kbroker.testing.drills.service.ledger import Ledger, Page
from kbroker.testing.drills.service.subjects import Fates
from kbroker.testing.drills.service.trace import Called, Fetched, Trace, Wrote, mark_of

from .samples import DB, FIRST_ID, Books, given, invoice, lines, played, record

IN = ("in", 0)


def fates_of(ledger, baseline, *steps):
    trace = Trace()
    for page in ledger.pages.values():
        page.spots |= {at: Spot(IN, 10 * page.copy.number + at) for at in range(3)}
    for each in steps:
        trace.add(each)
    return Fates(trace, ledger, baseline, round_count=41, now_s=20)


def without_ids(results, *steps):
    orders = [(b"ada", b'{"id": "o1"}'), (b"bob", b'{"id": "o2"}'), (b"bob", b'{"id": "o3"}')]
    copy = Copy(0, [Input("in", given(*each), at) for at, each in enumerate(orders)])
    ledger = Ledger(None)
    page = ledger.open_page(Page(copy, records=results))
    return fates_of(ledger, Baseline(page, Ids(FIRST_ID, 3), (), ()), *steps)


def test_of_several_lost_records_the_one_that_met_the_trouble_is_told():
    books = Books()
    _, orders = books.open()
    steps = Fetched(1, IN, range(10, 13)), Called(5, DB, {orders[1]}, CallFault.RESET)
    fates = fates_of(books.ledger, books.baseline, *steps)
    fate = fates.behind(played(), [*map(invoice, orders)])
    assert (fate.subject.name, fate.spots) == (f"Record {orders[1]}", [(IN, 11)])
    assert (fate.later_rounds, fate.waited_s, fate.has_blind_calls) == (40, 15, False)


def test_without_ids_a_record_is_named_by_its_own_word_and_its_write_is_tied_by_content():
    results = [record("bill o1"), record("bill o2")]
    wrote = Wrote(2, 1, ("out", 0), {mark_of(b"k", b"bill o2"): 0}, failure="REFUSED")
    fate = without_ids(results, wrote, Called(3, DB, ())).behind(played(), results)
    assert (fate.subject.name, fate.steps, fate.has_blind_calls) == ("o2", [wrote], True)


def test_a_total_is_explained_by_a_record_of_its_key_that_came_twice():
    steps = Fetched(1, IN, range(3)), Fetched(2, IN, range(2, 3))
    subject = without_ids(lines("bob|2"), *steps).behind(played(), lines("bob|3")).subject
    assert (subject.name, subject.is_exact) == ("o3", False)


def test_a_result_that_names_no_record_and_no_key_has_no_subject():
    assert without_ids(lines("3")).behind(played(), lines("4")).subject.name == ""


def test_the_record_at_an_offset_is_named_if_it_is_of_the_seed():
    fates = without_ids([])
    assert [fates.at(played(), IN, at).subject.name for at in (1, 9)] == ["o2", "Offset 9 of in-0"]
