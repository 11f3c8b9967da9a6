"""The checker blames no twin, and each faulty application passes its test without faults."""

import pytest

from .catalogue import MISTAKES
from .runs import checked

BY_ID = {each.id: each for each in MISTAKES}
IN_CI = "producer-not-idempotent"
APPLICATIONS = [
    pytest.param(each, id=each.id, marks=[] if each.id == IN_CI else [pytest.mark.full])
    for each in MISTAKES
]


@pytest.mark.parametrize("mistake", APPLICATIONS)
def test_the_corrected_application_passes_under_chaos_without_an_error_or_a_warning(mistake):
    outcome = checked(mistake, is_twin=True, seed=7)
    assert outcome.blame() == "", outcome.output


@pytest.mark.full
@pytest.mark.parametrize("mistake", MISTAKES, ids=BY_ID)
def test_both_variants_pass_without_faults_and_the_corrected_one_is_not_blamed(mistake):
    faulty, twin = checked(mistake, is_twin=False), checked(mistake, is_twin=True)
    assert not faulty.has_failed, faulty.output
    assert twin.blame() == "", twin.output


def test_a_faulty_application_fails_its_test_under_chaos_and_is_named():
    outcome = checked(BY_ID[IN_CI], is_twin=False, seed=7)
    assert outcome.has_failed, outcome.output
    assert outcome.verdict(BY_ID[IN_CI]) == "named (error: stored-twice)", outcome.output
