from kbroker.drills.judge.compare.ledger import Ledger
from tests.kbroker.drills.samples import Books, invoice, lines, page_with, record


def test_a_result_goes_to_the_copy_that_its_key_or_value_names_however_late_it_is():
    books = Books()
    (first, early), (second, late) = books.open(), books.open()
    books.add(record("v", key=str(late[0])), invoice(early[0]))
    assert (first.outputs, second.outputs) == ([invoice(early[0])], [record("v", key=str(late[0]))])


def test_the_first_result_without_an_id_is_noted():
    books = Books()
    page, _ = books.open()
    books.add(record("total"), record("other"))
    books.ledger.replace_lines(lines("sum"))
    assert (books.ledger.stray, page.outputs) == (record("total"), [])


def test_results_that_come_before_any_input_count_for_the_first_copy_of_the_seed():
    ledger = Ledger(None)
    ledger.add(record("early"))
    for text in ("a", "b"):
        ledger.replace_lines(lines(text))
    assert ledger.open_page(page_with([])).outputs == [record("early"), *lines("b")]


def test_without_ids_all_results_count_for_the_first_copy_until_the_ledger_is_closed():
    ledger = Ledger(None)
    first, second = (ledger.open_page(page_with([])) for _ in range(2))
    ledger.add(record("1"))
    ledger.is_closed = True
    ledger.add(record("2"))
    ledger.replace_lines(lines("a"))
    assert (first.outputs, second.outputs) == ([record("1")], [])


def test_a_deleted_row_counts_as_a_change_of_the_results_but_reordered_rows_do_not():
    books = Books()
    page, orders = books.open()
    rows = lines(*map(str, orders))
    books.ledger.replace_lines(rows)
    version = books.ledger.version
    books.ledger.replace_lines(rows[::-1])
    assert books.ledger.version == version
    books.ledger.replace_lines([])
    assert (page.outputs, books.ledger.version) == ([], version + 1)


def test_a_round_is_recorded_only_in_the_pages_whose_results_it_has_changed():
    books = Books()
    first, orders = books.open()
    books.ledger.end_round(1)
    second, _ = books.open()
    books.ledger.end_round(2)
    assert books.ledger.last_changed == [second]
    books.add(invoice(orders[0]))
    books.ledger.end_round(3)
    assert (first.history, second.history) == ({1: [], 3: [invoice(orders[0])]}, {2: []})
