from kbroker.drills.judge.compare.outputs import Identifier
from kbroker.drills.judge.compare.varying import find_varying
from tests.kbroker.drills.samples import lines, records


def varying(first, second, names=()):
    return next(find_varying(first, second, Identifier(names)), None)


def test_a_timestamp_that_differs_between_runs_is_named_along_with_the_stable_fields():
    first, second = (records(*({"id": n, "at": at + n} for n in (1, 2))) for at in (10, 20))
    found = varying(first, second[::-1])
    assert str(found) == "the field at of out was 11 in one run and 21 in the other"
    assert found.stable == ["key", "value.id"]


def test_a_counter_that_numbers_the_same_results_differently_is_found():
    found = varying(lines("1|a", "2|b"), lines("1|b", "2|a"))
    assert str(found) == "column 1 of --results was 1 in one run and 2 in the other"
    assert found.stable == ["value.2"]


def test_all_fields_that_are_equal_in_both_runs_are_named_as_stable():
    first, second = (lines(f"a,1,{at}", f"a,2,{at}", f"b,1,{at}") for at in (8, 9))
    assert varying(first, second).stable == ["value.1", "value.2"]


def test_a_field_that_is_not_among_the_identifying_ones_is_not_blamed():
    first, second = records({"at": 1, "id": 1}), records({"at": 2, "id": 2})
    assert varying(first, second, ["id"]).field == "value.id"


def test_no_field_is_blamed_if_the_results_are_equal_or_differ_in_number():
    assert varying(lines("a", "b"), lines("b", "a")) is None
    assert varying(lines("a", "b"), lines("c")) is None
