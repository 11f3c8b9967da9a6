from dataclasses import replace

import pytest

from kbroker.drills.judge.baseline.run import judge_baseline
from kbroker.drills.judge.compare.ledger import Ledger
from kbroker.drills.judge.inputs import BaselineRun
from kbroker.drills.judge.topology import Topology
from kbroker.drills.seed.ids import Ids
from tests.kbroker.drills.judge.baseline.baseline_rounds import BASELINE, outcome
from tests.kbroker.drills.samples import FIRST_ID, Books, invoice, lines, options, profile, records


def findings_of(rounds, ids):
    run = BaselineRun(
        rounds=rounds,
        is_on_one_start=False,
        profile=profile(),
        topology=Topology(),
        ids=ids,
        input_topics=["in"],
        compacted_topics=["table"],
    )
    verdict, _ = judge_baseline(options(expect="exactly-once"), run)
    return verdict.findings


def rules_of(*rounds):
    return [e.rule for e in findings_of(rounds, Ids(FIRST_ID, 3)) if e.rule != "no-result"]


@pytest.mark.parametrize(
    ("outputs", "is_named"),
    [
        pytest.param(records("1", "3"), True, id="filter"),
        pytest.param(records("1 3"), True, id="filtered batch"),
        pytest.param(records("1", "3") + records("ok", topic="sums"), True, id="beside a total"),
        pytest.param(records("1 2", "3"), False, id="batches"),
        pytest.param(records("1", "3") + records("2", topic="other"), False, id="router"),
        pytest.param(records("ok"), False, id="total"),
        pytest.param(records("1", "2", "3", topic="mid") + records("1", "3"), True, id="chain"),
        pytest.param(records("1", "3", topic="mid") + records("ok"), True, id="filter, then total"),
        pytest.param(records("1", "2", "3", topic="mid"), False, id="chain without an end"),
    ],
)
def test_an_input_record_that_is_in_no_result_is_named(outputs, is_named):
    found = findings_of([outcome(outputs, fetched_topics=["in", "mid"])] * 2, Ids(FIRST_ID, 3))
    warning = ("warning", "1 of 3 input records had no final result: number 2.")
    assert [(each.level, each.message) for each in found] == [warning] * is_named


@pytest.mark.parametrize(
    "outputs", [BASELINE * 2, BASELINE[:2] * 3, BASELINE + lines("1", "2", "3") * 2]
)
def test_identical_copies_of_every_result_in_a_place_are_duplicates(outputs):
    assert rules_of(outcome(outputs), outcome(outputs)) == ["duplicated"]


@pytest.mark.parametrize(
    "outputs",
    [
        pytest.param(BASELINE[:1], id="filter"),
        pytest.param(BASELINE + records("1 tax", "2 tax", "3 tax"), id="fan-out"),
        pytest.param(BASELINE + records("1", "2", "3", topic="audit"), id="two topics"),
        pytest.param(BASELINE + [each._replace(partition=1) for each in BASELINE], id="broadcast"),
        pytest.param(BASELINE * 2 + BASELINE[:1], id="one for each item"),
        pytest.param(BASELINE[:1] * 3, id="minimum so far"),
        pytest.param(records("ok") * 6, id="no id"),
        pytest.param(BASELINE + records("1", "2", "3", topic="table") * 2, id="upserts"),
    ],
)
def test_results_that_a_correct_service_can_have_are_no_duplicates(outputs):
    assert rules_of(outcome(outputs), outcome(outputs)) == []


def test_copies_that_only_one_round_has_in_different_partitions_are_duplicates():
    spread = BASELINE + [each._replace(partition=1) for each in BASELINE]
    assert rules_of(outcome(spread), outcome(BASELINE * 2)) == ["duplicated"]


@pytest.mark.parametrize(
    ("short", "rule"),
    [
        (outcome(BASELINE[:1], is_committed=True), "lost"),
        (outcome(BASELINE[:1]), "command-failed"),
        (outcome(BASELINE[:1], is_committed=True, lines_before=2), "command-failed"),
        (outcome(records("1", "2 3"), is_committed=True), "command-failed"),
    ],
)
def test_a_record_without_a_result_in_one_round_is_lost_unless_something_explains_it(short, rule):
    assert rules_of(outcome(BASELINE), short) == rules_of(short, outcome(BASELINE)) == [rule]


@pytest.mark.parametrize(
    ("second", "rules"), [(b"placed", ["duplicated"]), (b"paid", []), (None, [])]
)
def test_equal_results_are_duplicates_only_if_their_headers_are_equal_too(second, rules):
    baseline, ledger = outcome([]), Ledger(None)
    ledger.open_page(baseline.page)
    for each in BASELINE:
        ledger.add(each, [("type", b"placed")])
        ledger.add(each, [("type", second)] if second else [])
    assert rules_of(baseline, baseline) == rules


@pytest.mark.parametrize(("copies", "is_named"), [(1, True), (2, False)])
def test_a_result_is_said_to_replace_another_only_if_their_total_is_unchanged(copies, is_named):
    books = Books()
    _, (first, second, _) = books.open()
    books.add(*map(invoice, [first, second, *[first] * copies]))
    baseline = outcome([], is_committed=True)
    rounds = [replace(baseline, page=each) for each in books.ledger.pages.values()]
    lost, *_ = findings_of(rounds, books.ids)
    assert (lost.rule, "takes the place" in lost.cause) == ("lost", is_named)


def test_a_record_that_the_second_round_has_lost_is_named_by_its_id_in_that_round():
    books = Books()
    _, (*handled, skipped) = books.open()
    books.add(*map(invoice, handled))
    baseline = outcome([], is_committed=True)
    (lost,) = findings_of(
        [replace(baseline, page=e) for e in books.ledger.pages.values()], books.ids
    )
    assert (lost.rule, lost.results) == ("lost", [str(invoice(skipped))])
