from dataclasses import replace

import pytest

from kbroker.drills.catalogue import NAMED
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.reports.grid import CALLS, COLUMNS_MAX, INCIDENTS, INPUTS, PAIRS

from .outcomes import drill, finding, page_of, report, scenarios, styled, words

LOST = finding("lost")


def tables_of(*drills, untried=""):
    page = page_of(report(*drills, untried=untried.split()))
    return {each.findtext("caption"): each for each in page.iter("table")}


def rows_of(table):
    return [list(map(words, each)) for each in table.iter("tr")]


def marks_of(*drills, untried=""):
    tables = tables_of(*drills, untried=untried).values()
    return [
        (e.get("aria-label"), e.get("href")) for table in tables for e in styled(table, "scenario")
    ]


def test_a_report_without_scenarios_has_no_grid():
    assert not styled(page_of(report(drill("baseline"), drill("a"))), "grid")


def test_each_outcome_has_its_own_sign_and_a_gap_has_no_mark():
    tried = scenarios(failed="db.2+reset", warning="db.2+down", ok="write+reset")
    tried += scenarios(not_reached="write+refused")
    (table,) = tables_of(drill("a", LOST, scenarios=tried), untried="write+down").values()
    assert rows_of(table) == [
        ["", "reset", "refused", "down"],
        ["db.2", "✕", "", "!"],
        ["write", "✓", "\N{EN DASH}", ""],
    ]
    assert [[each.get("class") for each in row.iterfind("td/*")] for row in table[2]] == [
        ["scenario failed", "scenario warning"],
        ["scenario ok", "scenario not-reached", "scenario untried"],
    ]


@pytest.mark.parametrize(
    ("name", "caption", "row", "column"),
    [
        ("start.db.1+down", CALLS, "start.db.1", "down"),
        ("work.30+sigterm", INCIDENTS, "work.30", "sigterm"),
        ("db.2+reset+sigkill", PAIRS, "db.2+reset", "sigkill"),
        ("idle+tombstone", INPUTS, "idle", "tombstone"),
        ("idle+sigkill+transactions", INPUTS, "idle+sigkill", "transactions"),
        ("later+new-fault", INCIDENTS, "later", "new-fault"),
    ],
)
def test_a_scenario_is_placed_by_its_name(name, caption, row, column):
    tables = tables_of(drill("a", scenarios=scenarios(ok=name)))
    assert {key: rows_of(each) for key, each in tables.items()} == {
        caption: [["", column], [row, "✓"]]
    }


def test_every_scenario_of_the_named_drills_has_one_mark():
    names = [
        str(scenario)
        for each in NAMED.values()
        for scenario in each.scenarios
        if not scenario.is_drawn
    ]
    labels = [label for label, _ in marks_of(untried=" ".join(names))]
    assert sorted(labels) == sorted({f"{each}: untried" for each in names})


def test_rows_are_ordered_by_phase_callee_and_number():
    rows = ["db.2", "db.10", "fetch", "write", "first.commit", "start.db.1", "stop.commit"]
    table = tables_of(untried=" ".join(f"{each}+down" for each in sorted(rows)))[CALLS]
    assert [each[0] for each in rows_of(table)[1:]] == rows


def test_a_scenario_of_several_drills_is_counted_once():
    first = drill("a", scenarios=scenarios(ok="commit+eviction", untried="write+abortable"))
    second = drill("b", scenarios=scenarios(ok="commit+eviction write+reset"))
    page = page_of(report(first, second, untried=["write+abortable"]))
    assert words(styled(page, "legend")[0]) == "✓ 2 ok 1 untried"
    assert len(page.findall(".//td/span")) == 3


def test_only_a_failed_scenario_links_to_the_failure_with_its_cause():
    own = scenarios(failed="db.2+reset", warning="db.2+down", ok="write+reset")
    first = drill("a", LOST, scenarios=own, confirmed_in="db.2+reset")
    second = drill(
        "b", LOST, scenarios=scenarios(failed="db.2+reset+sigkill"), same_as="db.2+reset"
    )
    assert marks_of(second, first) == [
        ("db.2+reset: failed", "#bug-1"),
        ("db.2+down: warning", None),
        ("write+reset: ok", None),
        ("db.2+reset+sigkill: failed", "#bug-1"),
    ]


def test_each_scenario_of_a_drill_with_two_bugs_links_to_its_own():
    both = drill(
        "a", LOST, finding("stuck"), scenarios=scenarios(failed="write+abortable commit+eviction")
    )
    outcome = report(both)
    bugs = [
        replace(e, scenarios=[c.name]) for e, c in zip(outcome.bugs, both.scenarios, strict=True)
    ]
    links = page_of(replace(outcome, bugs=bugs)).findall(".//td/a")
    assert [each.get("href") for each in links] == ["#bug-1", "#bug-2"]


def test_a_warning_that_fails_its_drill_links_to_the_failure():
    failed = drill("a", LOST, scenarios=scenarios(warning="write+split"))
    assert marks_of(failed) == [("write+split: warning", "#bug-1")]


def test_drawn_scenarios_are_listed_if_they_were_tried_and_otherwise_only_counted():
    tried = scenarios(failed="write+down:lasts=8s", ok="db.2+reset+trickle")
    untried = ["write+down:lasts=125s", "write+down"]
    (grid,) = styled(page_of(report(drill("a", LOST, scenarios=tried), untried=untried)), "grid")
    assert [e.get("aria-label") for e in styled(grid, "scenario") if e.get("aria-label")] == [
        *("write+down: untried", "write+down:lasts=8s: failed", "db.2+reset+trickle: ok")
    ]
    assert "Other sizes and loads: 2 of 3 were tried." in words(grid)


def test_many_faults_continue_in_further_tables():
    page = page_of(report(drill("a"), untried=[f"write+{each}" for each in FAULTS][:40]))
    widths = [len(rows_of(each)[0]) - 1 for each in page.iter("table")]
    assert (max(widths), sum(widths)) == (COLUMNS_MAX, 40)
