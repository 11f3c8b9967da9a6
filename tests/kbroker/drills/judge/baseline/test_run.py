from dataclasses import replace

import pytest

from kbroker.drills.judge.baseline.run import judge_baseline
from kbroker.drills.judge.compare.outputs import lines_of
from kbroker.drills.judge.inputs import BaselineRun
from kbroker.drills.judge.topology import Topology
from kbroker.drills.plan.planning import plan
from kbroker.drills.seed.ids import Ids
from tests.kbroker.drills.judge.baseline.baseline_rounds import BASELINE, outcome
from tests.kbroker.drills.samples import (
    FIRST_ID,
    copy_of,
    lines,
    options,
    profile,
    record,
    records,
    service,
    system_options,
)


@pytest.mark.parametrize(("has_state", "tables"), [(False, {"names"}), (True, {"names", "counts"})])
def test_compacted_topics_and_merged_updates_of_a_service_with_state_are_tables(has_state, tables):
    outputs = BASELINE + records("3", topic="counts") + lines("a")
    run = BaselineRun(
        rounds=[outcome(outputs), outcome(outputs)],
        is_on_one_start=False,
        profile=profile(has_state=has_state),
        topology=Topology(),
        ids=Ids(FIRST_ID, 3),
        input_topics=["in"],
        compacted_topics=["names"],
    )
    _, reference = judge_baseline(options(), run)
    assert set(reference.expected_results.expected.tables) == tables


def test_a_key_that_is_spread_over_partitions_only_in_the_first_round_breaks_the_order():
    spread = [*records("1", "2"), record("3", partition=1)]
    run = BaselineRun(
        rounds=[outcome(spread), outcome(BASELINE)],
        is_on_one_start=False,
        profile=profile(),
        topology=Topology(),
        ids=Ids(FIRST_ID, 3),
        input_topics=["in"],
        compacted_topics=[],
    )
    verdict, _ = judge_baseline(options(is_ordered=True), run)
    assert [(each.rule, each.id) for each in verdict.errors] == [
        ("reordered", "partition-not-by-key")
    ]


@pytest.mark.parametrize(
    ("sent", "stored", "is_warned"),
    [
        ("Müller", "M\ufffd\ufffdller", True),
        ("Müller", '{"name": "M\\uFFFDller"}', True),
        ("Müller", "Muller", False),
        ('"M\\ufffdller"', "M\ufffdller", False),
    ],
)
def test_a_replacement_character_that_the_input_lacks_is_a_warning(sent, stored, is_warned):
    baseline = outcome(lines(stored))
    baseline = replace(baseline, page=replace(baseline.page, copy=copy_of([sent])))
    run = BaselineRun(
        rounds=[baseline, baseline],
        is_on_one_start=False,
        profile=profile(),
        topology=Topology(),
        ids=Ids(FIRST_ID, 3),
        input_topics=["in"],
    )
    verdict, _ = judge_baseline(options(), run)
    found = [(each.level, each.id) for each in verdict.findings]
    assert found == [("warning", "text-garbled")] * is_warned


AWKWARD = ["awkward-text", "binary-key", "largest-record"]


@pytest.mark.parametrize(
    ("asked", "planned"),
    [
        (options(), AWKWARD),
        (options(results="print"), ["awkward-text"]),
        (options(invariant="check"), []),
        (options(results="print", invariant="check", setup="clear"), AWKWARD),
        (system_options([service("a", setup="c"), service("b", results="p")]), ["awkward-text"]),
        (system_options([service("a", setup="c", results="p")], invariant="check"), AWKWARD),
    ],
)
def test_no_awkward_record_is_left_where_a_command_of_later_drills_would_meet_it(asked, planned):
    run = BaselineRun(
        rounds=[outcome(BASELINE + lines("a") + [record("a", topic=lines_of(e)) for e in "ab"])]
        * 2,
        is_on_one_start=False,
        profile=profile(),
        topology=Topology(),
        ids=Ids(FIRST_ID, 3),
        input_topics=["in"],
    )
    _, reference = judge_baseline(asked, run)
    drills = plan(reference.profile, AWKWARD, [], has_cluster=False)
    assert [each.drill.name for each in drills if each.reason is None] == planned
