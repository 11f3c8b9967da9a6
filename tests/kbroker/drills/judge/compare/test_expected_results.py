import struct

import pytest

from kbroker.drills.judge.compare.differences import Differences, Exempt, Exemption
from kbroker.drills.judge.compare.expected_results import ExpectedResults
from kbroker.drills.judge.compare.ledger import Page
from kbroker.drills.judge.compare.outputs import Output
from kbroker.drills.seed.ids import Ids
from tests.kbroker.drills.samples import FIRST_ID, Books, copy_of, invoice, lines, record


def harm_of(books, page, read=()):
    return books.expected_results.differences_in(page, page.outputs, read)


def charged(books):
    found = books.expected_results.differences_by_round(books.ledger.pages.values(), ())
    return {number: harm for number, harm in found.items() if harm != Differences()}


def test_the_results_of_the_baseline_round_with_fresh_ids_are_no_harm():
    books = Books()
    page, orders = books.open()
    books.add(*map(invoice, orders))
    assert harm_of(books, page) == Differences()


@pytest.mark.parametrize(("at", "lacks_end"), [(0, False), (1, False), (2, True)])
def test_a_missing_result_is_shown_with_the_id_of_its_own_round(at, lacks_end):
    books = Books()
    page, orders = books.open()
    lost = orders.pop(at)
    books.add(*map(invoice, orders))
    assert harm_of(books, page) == Differences(missing=[invoice(lost)], lacks_end=lacks_end)


def test_with_an_invariant_a_record_may_move_into_a_batch_but_not_vanish():
    books = Books()
    books.expected_results.may_differ = True
    page, (*batched, lost) = books.open()
    books.add(invoice(batched))
    assert harm_of(books, page).missing == [invoice(lost)]


def test_with_an_invariant_a_batch_does_not_hide_a_loss_in_another_topic():
    books = Books(lambda orders: [*map(invoice, orders), record(orders, topic="batches")])
    books.expected_results.may_differ = True
    page, orders = books.open()
    books.add(*map(invoice, orders[1:]), record(orders[::-1], topic="batches"))
    assert harm_of(books, page).missing == [invoice(orders[0])]


def harm_with_numbers(usual, found, **fields):
    """Compare results with an invariant, for six records that have an id and a number from 1."""
    ids = Ids(FIRST_ID, 6)
    number = ids.new_copy()
    copy = copy_of([f"{ids.round_of(number) + at} {at} tea{at}" for at in range(1, 7)], number)
    expected_results = ExpectedResults(Page(copy, records=usual), ids, (), (), may_differ=True)
    return expected_results.differences_in(Page(copy, **fields), found, ())


def test_a_count_that_equals_a_number_of_an_unacknowledged_input_is_not_its_result():
    harm = harm_with_numbers([*lines("6"), record("tea6")], lines("6"), unacknowledged={5})
    assert harm.missing == []


def test_with_an_invariant_a_count_that_equals_a_number_of_a_record_may_change():
    harm = harm_with_numbers([*lines("6"), record("tea6")], lines("3", "3"))
    assert (harm.missing, harm.duplicated) == ([record("tea6")], [])
    assert harm.other_missing == lines("6")
    assert {each.reason for each in harm.exempt} == {Exemption.INVARIANT}


def test_with_an_invariant_results_that_show_the_numbers_of_most_records_are_no_totals():
    paid, declined = lines("1 paid", "2 paid", "3 paid", "4 paid"), lines("2 declined")
    harm = harm_with_numbers(paid, [*declined * 2, *paid[2:]])
    assert (harm.missing, harm.duplicated) == (paid[:1], declined)


def in_json(order, time):
    return invoice(order, at=time)


def in_binary(order, time):
    return Output("out", None, struct.pack(">qq", order, time))


@pytest.mark.parametrize("result", [in_json, in_binary])
def test_a_timestamp_that_differs_between_baseline_rounds_is_ignored_and_hides_no_loss(result):
    books = Books(lambda orders: [result(each, 1) for each in orders])
    baseline, orders = books.open()
    books.add(*(result(each, 2) for each in orders))
    books.expected_results.learn(baseline)
    page, (first, second, third) = books.open()
    books.add(result(first, 3), result(third, 3), result(third, 4))
    harm = harm_of(books, page)
    assert harm == Differences(missing=[result(second, 1)], duplicated=[result(third, 4)])


def test_ignoring_a_timestamp_does_not_hide_a_wrong_value_in_another_field():
    books = Books(lambda orders: [invoice(each, at=1, total=5) for each in orders])
    baseline, orders = books.open()
    books.add(*(invoice(each, at=2, total=5) for each in orders))
    books.expected_results.learn(baseline)
    page, orders = books.open()
    books.add(invoice(orders[0], at=3, total=6), *(invoice(e, at=3, total=5) for e in orders[1:]))
    assert harm_of(books, page).wrong == [invoice(orders[0], at=3, total=6)]


def test_a_total_that_differs_from_the_baseline_run_is_wrong_and_not_duplicated():
    books = Books(lambda orders: lines(f"{orders[0] - 1}|30"))
    page, orders = books.open()
    books.add(*lines(f"{orders[0] - 1}|40"))
    harm = harm_of(books, page)
    assert (harm.wrong, harm.duplicated, harm.additional) == (page.outputs, [], [])


@pytest.mark.parametrize(
    ("topic", "read", "is_dead"),
    [("failed", [], True), ("orders.DLT", ["orders.DLT"], True), ("retry", ["retry"], False)],
)
def test_a_dead_letter_excuses_only_its_own_record_and_a_retry_topic_excuses_none(
    topic, read, is_dead
):
    books = Books()
    page, (first, second, third) = books.open()
    letter = record(str(first), topic=topic)
    books.add(letter, invoice(third))
    harm = harm_of(books, page, read)
    assert harm.missing == [invoice(each) for each in ([second] if is_dead else [first, second])]
    assert (harm.set_aside, harm.additional) == ([letter] * is_dead, [])


@pytest.mark.parametrize("count", [0, 1])
def test_an_unacknowledged_input_may_have_results_or_none_but_an_acknowledged_one_must(count):
    books = Books()
    page, (first, second, third) = books.open(unacknowledged={0}, doubtful={0})
    books.add(*[invoice(first)] * count, invoice(third))
    exempt = [Exempt(invoice(first), True, Exemption.FEED)] * (1 - count)
    assert harm_of(books, page) == Differences(missing=[invoice(second)], exempt=exempt)


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_an_unacknowledged_input_with_some_results_has_lost_the_rest_unless_cancelled(is_cancelled):
    books = Books(lambda orders: [*map(invoice, orders), *lines(*map(str, orders))])
    page, (stored, _refused, whole) = books.open(unacknowledged={0, 1, 2}, doubtful={0, 1, 2})
    books.add(*lines(str(stored), str(whole)), invoice(whole))
    books.add(*lines(f"{stored} cancelled") * is_cancelled)
    assert harm_of(books, page).missing == ([] if is_cancelled else [invoice(stored)])


def test_an_input_that_was_fed_twice_may_have_its_result_twice_but_must_have_it():
    books = Books()
    page, (first, second, third) = books.open(doubtful={1, 2})
    books.add(*map(invoice, [first, second, second]))
    exempt = [Exempt(invoice(second), False, Exemption.FEED)]
    assert harm_of(books, page) == Differences(
        missing=[invoice(third)], lacks_end=True, exempt=exempt
    )


def test_aborted_input_must_have_no_results():
    books = Books()
    page, orders = books.open(is_aborted=True)
    assert harm_of(books, page) == Differences()
    books.add(invoice(orders[0]))
    assert harm_of(books, page) == Differences(additional=[invoice(orders[0])])


def test_a_result_that_comes_in_a_later_round_is_not_lost():
    books = Books()
    _, orders = books.open()
    books.add(invoice(orders[2]))
    books.ledger.end_round(1)
    books.add(invoice(orders[1]))
    books.ledger.end_round(2)
    assert [(n, each.missing) for n, each in charged(books).items() if each.missing] == [
        (1, [invoice(orders[0])])
    ]


def test_a_duplicate_of_an_earlier_copy_is_charged_to_the_round_that_has_made_it():
    books = Books()
    _, orders = books.open()
    for number, results in enumerate([orders, orders[1:2], [], orders[2:]], 1):
        books.add(*map(invoice, results))
        books.ledger.end_round(number)
    assert charged(books) == {
        2: Differences(duplicated=[invoice(orders[1])]),
        4: Differences(duplicated=[invoice(orders[2])]),
    }


def test_a_row_that_a_later_round_deletes_is_charged_to_that_round():
    books = Books(lambda orders: lines(*map(str, orders)))
    (baseline,) = books.ledger.pages.values()
    _, orders = books.open()
    for number, kept in enumerate([orders, orders[1:]], 1):
        books.ledger.replace_lines([*baseline.lines, *lines(*map(str, kept))])
        books.ledger.end_round(number)
    assert charged(books) == {2: Differences(missing=lines(str(orders[0])))}


def test_a_total_that_is_right_in_the_end_is_not_wrong():
    books = Books(lambda orders: [record("30", str(orders[0] - 1))], tables=["out"])
    _, orders = books.open()
    for number, total in enumerate(["20", "30"], 1):
        books.add(record(total, str(orders[0] - 1)))
        books.ledger.end_round(number)
    assert charged(books) == {}


def test_a_copy_of_the_seed_that_is_not_judged_has_no_missing_results():
    books = Books()
    books.open(is_judged=False)
    books.ledger.end_round(1)
    assert charged(books) == {}


def test_a_duplicate_of_the_first_result_is_charged_only_to_the_round_that_made_it():
    books = Books()
    _, orders = books.open()
    for number, results in enumerate([orders, orders[:1], orders[2:]], 1):
        books.add(*map(invoice, results))
        books.ledger.end_round(number)
    assert {n: each.duplicates_start for n, each in charged(books).items()} == {2: True, 3: False}


def test_the_order_is_checked_only_among_acknowledged_records():
    books = Books()
    page, (first, second, third) = books.open()
    books.add(*map(invoice, (second, third, first)))
    assert books.expected_results.differences_in(page, page.outputs).overtakings
    page.unacknowledged.add(0)
    assert not books.expected_results.differences_in(page, page.outputs).overtakings
