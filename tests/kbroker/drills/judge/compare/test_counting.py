from kbroker.drills.judge.compare.counting import Comparison, without
from tests.kbroker.drills.samples import expected, lines, record, records


def test_results_in_another_order_do_not_differ():
    assert expected(lines("a", "b")).compare(lines("b", "a")) == Comparison()


def test_missing_duplicated_and_unexpected_results_are_told_apart():
    found = expected(lines("a", "b", "c")).compare(lines("b", "b", "x", "b", "c"))
    assert found == Comparison(lines("a"), lines("b", "b"), lines("x"))


def test_equal_results_of_the_baseline_run_are_counted():
    twice = expected(lines("a", "a"))
    assert twice.compare(lines("a", "a")) == Comparison()
    assert twice.compare(lines("a")) == Comparison(missing=lines("a"))
    assert twice.compare(lines("a", "a", "a")) == Comparison(duplicated=lines("a"))


def test_in_a_table_only_the_last_record_of_each_key_counts():
    table = expected([*records("1", "2", "3"), record("7", "other")], tables=["out"])
    assert table.compare([record("7", "other"), *records("9", "3", "3")]) == Comparison()
    found = table.compare([record("7", "other"), *records("3", "4")])
    assert found == Comparison(missing=records("3"), unexpected=records("4"))


def test_a_deleted_key_of_a_table_need_not_be_written():
    assert expected(records("1", None), tables=["out"]).compare([]) == Comparison()


def test_records_without_a_key_all_count_even_in_a_table():
    table = expected(records("1", "2", key=None), tables=["out"])
    assert table.compare(records("2", key=None)).missing == records("1", key=None)


def test_each_known_line_removes_one_equal_line_from_the_results():
    assert without(lines("id", "a", "id"), lines("id", "gone")) == lines("a", "id")
