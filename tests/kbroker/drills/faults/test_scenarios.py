from itertools import product

import pytest

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.moments import CallMoment, Phase, Site
from kbroker.drills.faults.names import parse_scenario, why_misspelled
from kbroker.drills.faults.scenarios import Scenario, why_illegal
from tests.kbroker.drills.samples import DB, legal_scenarios, scenario


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("db.2+reset+sigkill", CallMoment(DB, 2)),
        ("db.1+down", CallMoment(DB)),
        ("write+lost-response", CallMoment(Site.WRITE)),
        ("stop.db.1+sigkill", CallMoment(DB, 1, Phase.STOP)),
        ("work.30+freeze", CallMoment(Site.WORK, 30)),
        ("idle+tombstone", CallMoment(Site.IDLE)),
    ],
)
def test_a_name_joins_the_moment_and_the_faults(name, meant):
    found = Scenario(meant, tuple(FAULTS[each] for each in name.split("+")[1:]))
    assert (parse_scenario(name, ["db"]), str(found)) == (found, name)


def test_every_scenario_with_a_fault_is_found_by_its_name():
    moments = [CallMoment(*each) for each in product([*Site, DB], (1, 12), Phase)]
    scenarios = [*(Scenario(each, (FAULTS["reset"],)) for each in moments), *legal_scenarios()]
    assert [parse_scenario(str(each), ["db"]) for each in scenarios] == scenarios


def test_each_scenario_of_a_moment_has_a_sentence_of_its_own():
    assert len({(each.moment, each.sentence) for each in legal_scenarios()}) == len(
        legal_scenarios()
    )


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("write+reset+reset", "a round cannot have both reset and reset"),
        ("write+reset+down", "a round cannot have both reset and down"),
        ("write+sigkill+reset", "reset must come before sigkill"),
        ("write+tombstone", "tombstone does not happen at write"),
        ("stop.commit+freeze", "freeze does not happen at stop.commit"),
        ("write+down+blackout", "at write, blackout does not happen with down"),
        ("db.1+rejection", "at db.1, rejection does not happen alone"),
        ("work.100+sigkill", "there is no moment work.100"),
        ("idle+sigkill+backlog", None),
    ],
)
def test_a_list_of_faults_that_no_round_can_run_has_a_reason(name, reason):
    assert why_illegal(scenario(name)) == reason


@pytest.mark.parametrize(
    "name",
    [
        *("", "write", "write+", "+reset", "write+rest", "cache.1+reset", "db.0+reset"),
        "end.db.1+reset",
    ],
)
def test_a_misspelled_name_is_no_scenario(name):
    assert parse_scenario(name, ["db"]) is None


def test_a_pair_splits_into_two_scenarios_at_its_moment_and_a_single_fault_does_not_split():
    assert scenario("db.2+reset+sigkill").parts == [
        scenario("db.2+reset"),
        scenario("db.2+sigkill"),
    ]
    assert scenario("db.2+reset").parts == scenario("db.2+sigkill").parts == []


@pytest.mark.parametrize(
    ("name", "sentence"),
    [
        (
            "work.30+eviction",
            "After about 30 % of its work, the service is evicted from its group.",
        ),
        ("stop.commit+refused", "While the service stops, a commit is refused."),
        (
            "db.2+delayed+sigkill",
            "Call 2 to db hangs, and the service is killed and started again.",
        ),
    ],
)
def test_the_sentence_of_a_scenario_names_its_moment_and_its_fault(name, sentence):
    assert scenario(name).sentence == sentence


@pytest.mark.parametrize(
    ("name", "does"),
    [("first.commit+eviction", True), ("idle+cold", True), ("start.db.1+reset", False)],
)
def test_only_a_fault_of_the_first_work_needs_a_new_broker(name, does):
    assert scenario(name).needs_new_broker is does


def test_a_fault_without_a_moment_gets_an_example_that_can_be_run():
    for name in FAULTS:
        example = why_misspelled(name, ["db"]).split(" as in ")[1].removesuffix(".")
        assert why_illegal(parse_scenario(example, ["db"])) is None, example


@pytest.mark.parametrize("name", ["write+sigkill", "idle+tombstone", "first.idle+sigkill"])
def test_a_quiet_topic_does_not_go_with_a_fault_that_needs_input_first(name):
    assert why_illegal(scenario(f"{name}+quiet-topic"))
