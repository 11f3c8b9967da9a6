from kbroker.drills.judge.compare.ordering import Ordering, Origin
from tests.kbroker.drills.samples import expected, lines, record, records


def overtakings(baseline, outputs, keys=(b"k",), **more):
    return [str(each) for each in Ordering(expected(baseline, **more), keys).overtakings(outputs)]


def test_two_results_of_a_key_that_change_places_are_named():
    found = overtakings(records("1", "2", "3"), records("1", "3", "2"))
    assert found == ["out: k = 3 came before out: k = 2"]


def test_duplicated_missing_and_unexpected_results_are_not_out_of_order():
    baseline = records("1", "2", "3", "4")
    assert not overtakings(baseline, records("1", "2", "3", "2", "3", "4", "1"))
    assert not overtakings(baseline, records("1", "x", "4"))


def test_a_result_that_comes_too_early_is_out_of_order_even_if_it_is_duplicated_later():
    assert overtakings(records("1", "2"), records("2", "1", "2"))


def test_results_of_different_keys_or_topics_have_no_order():
    baseline = [record("1", "a"), record("2", "b"), record("3", "a", topic="other")]
    assert not overtakings(baseline, baseline[::-1], [b"a", b"b"])


def test_a_key_that_is_not_of_the_seed_or_is_in_two_partitions_has_no_order():
    assert not overtakings(records("1", "2", key="new"), records("2", "1", key="new"))
    assert not overtakings(records("1", "2"), [record("2"), record("1", partition=1)])


def test_the_updates_of_a_table_have_no_order():
    assert not overtakings(records("1", "2"), records("2", "1"), tables=["out"])


def test_a_result_is_ordered_by_an_input_key_only_if_it_names_exactly_one():
    for baseline in (
        lines("1,c-1", "2,c-1"),
        lines('{"n": 1, "to": "c-1"}', '{"n": 2, "to": "c-1"}'),
        records("1", "2", key="invoice-bob"),
    ):
        assert overtakings(baseline, baseline[::-1], [b"c-1", b"bob"])
    for baseline in (lines("1,bob,c-1", "2,bob,c-1"), lines("1,bobby", "2,bobby")):
        assert not overtakings(baseline, baseline[::-1], [b"c-1", b"bob"])


def test_all_results_of_one_partition_without_keys_are_in_order():
    assert overtakings(lines("1", "2"), lines("2", "1"), [None])


def test_order_can_be_checked_only_if_a_key_has_two_different_results():
    assert Ordering(expected(records("1", "2")), [b"k"]).has_order
    assert not Ordering(expected([*records("1", "1"), record("2", "j")]), [b"k", b"j"]).has_order


def test_a_key_that_moves_only_in_a_later_round_is_not_scattered():
    moved = [record("1"), record("2", partition=1)]
    assert not Ordering(expected(records("1", "2")), [b"k"]).scattered(moved)
    assert Ordering(expected(moved), [b"k"]).scattered(moved) == moved
    assert not Ordering(expected(moved, tables=["out"]), [b"k"]).scattered(moved)


def test_the_results_of_one_record_may_go_to_several_partitions():
    parts = [record("1", "a"), record("1", "b", partition=1)]
    assert not Ordering(expected(parts), [b"k"], lambda _: Origin(0, b"k")).scattered(parts)


def test_totals_that_look_like_results_of_single_records_by_chance_have_no_input_key():
    totals = [record(str(n), f"region{n}", partition=n) for n in range(3)]
    origins = {totals[0]: Origin(0, b"k"), totals[1]: Origin(1, b"k")}
    assert not Ordering(expected(totals), [b"k"], origins.get).scattered(totals)
