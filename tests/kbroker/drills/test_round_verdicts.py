"""Which verdict counts for a scenario that has had several rounds."""

from dataclasses import replace

import pytest

from kbroker.drills.round_verdicts import FinalVerdicts, Verdict
from tests.kbroker.drills.samples import (
    checked,
    observed,
    scenario,
)

LOST = replace(checked("lost"), message="1 result is missing")


WARNED = replace(checked("stuck", "warning"), message="It blocks a partition")


@pytest.mark.parametrize("others", [(), (scenario("write+down"),)])
def test_an_unconfirmed_loss_is_still_reported_if_its_scenario_passes_later(others):
    verdicts, tried = FinalVerdicts(), observed().scenario
    verdicts.add(tried, (), Verdict(observed(), [replace(LOST, level="warning")]), 1.0)
    verdicts.add(tried, others, Verdict(observed(), [WARNED]), 2.0)
    assert verdicts[tried].has_loss


def test_a_failure_of_a_scenario_replaces_its_unconfirmed_loss():
    verdicts, tried = FinalVerdicts(), observed().scenario
    verdicts.add(tried, (), Verdict(observed(), [replace(LOST, level="warning")]), 1.0)
    verdicts.add(tried, (), Verdict(observed(), [LOST], failures=3, repeats=3), 2.0)
    assert verdicts[tried].errors == [LOST]


@pytest.mark.parametrize("others", [(), (scenario("write+down"),)])
def test_an_inconclusive_scenario_stays_so_if_it_passes_later(others):
    verdicts, tried = FinalVerdicts(), observed().scenario
    doubted = replace(checked("wrong", "warning"), doubt="Another job ran at the same time.")
    verdicts.add(tried, (), Verdict(observed(), [doubted]), 1.0)
    verdicts.add(tried, others, Verdict(observed()), 2.0)
    assert verdicts[tried].is_inconclusive
