"""Builds the rounds of a baseline run of a single service."""

from dataclasses import fields

from kbroker.drills.judge.baseline.unchecked import unchecked_by
from kbroker.drills.judge.inputs import BaselineRound
from tests.kbroker.drills.samples import (
    page_with,
    records,
    reference_with,
    round_with,
)

BASELINE = records("1", "2", "3")


def outcome(outputs, **facts):
    own = {each.name: facts.pop(each.name) for each in fields(BaselineRound) if each.name in facts}
    return BaselineRound(observed=round_with(**facts), page=page_with(outputs), **own)


def unchecked(expected_results, seen):
    return unchecked_by(reference_with(expected_results, seen))
