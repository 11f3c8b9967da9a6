"""An entry's id is checked before anything runs, as far as its variable part can be known."""

import pytest

from kbroker.drills.accepting.ids import check_id
from kbroker.drills.bug_keys import symptom_of
from kbroker.drills.own_findings import own_finding
from kbroker.harness.control.errors import InvalidArgument
from tests.kbroker.drills.samples import legal_scenarios, round_with


@pytest.mark.parametrize(
    ("misspelled", "meant"),
    [
        ("harm-after:sigkil", "sigkill"),
        ("harm-after:fault-at-comit+sigkill", "fault-at-commit"),
        ("stands-still:consumers", "consumer"),
        ("bad-record-exits:tombston", "tombstone"),
        ("failed-call-committed:cash", "cache"),
    ],
)
def test_a_misspelled_fault_or_link_in_an_id_is_refused_with_a_suggestion(misspelled, meant):
    with pytest.raises(InvalidArgument, match=f"Did you mean '?{meant}"):
        check_id(misspelled, ["db", "cache"])


def test_every_symptom_that_a_scenario_can_have_is_taken_as_an_id():
    findings = [own_finding("lost", ""), own_finding("stuck", "")]
    rounds = (round_with(scenario=each, end="stuck") for each in legal_scenarios()[::7])
    symptoms = {symptom_of(observed, each) for observed in rounds for each in findings}
    assert len(symptoms) > 100
    for each in symptoms:
        check_id(each, ["db"])
