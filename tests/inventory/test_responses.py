"""The faults of responses return the errors that the inventory says, and no others."""

from functools import cache
from itertools import product

import pytest

from kbroker.drills.faults.definitions import FAULTS
from kbroker.harness.control.chaos.facts import Facts
from kbroker.wire.api_keys import API_TABLE

from . import responses

CONDITIONS = {
    name: each.call_fault.condition
    for name, each in FAULTS.items()
    if each.call_fault and each.call_fault.condition
}
PLACES = (("in", 0),)
# The broker adds these to what a condition returns.
FOLLOWING = {"Produce: OUT_OF_ORDER_SEQUENCE_NUMBER", "AddPartitionsToTxn: OPERATION_NOT_ATTEMPTED"}


@cache
def returned_by(name):
    condition, found = CONDITIONS[name], set()
    for api, is_set in product(API_TABLE.values(), (False, True)):
        flags = ("has_session", "has_leader_epoch", "requires_stable", "is_new_member")
        request = Facts(api.name, "app", [], [], **dict.fromkeys(flags, is_set))
        if is_set:
            request = request._replace(transactional_id="t", asks_latest=PLACES, places=PLACES)
        for version in range(api.max_version + 1):
            if error := condition.effect_on(request._replace(version=version)).error:
                found.add(f"{api.name}: {error}")
    return found


def test_each_error_api_and_field_has_an_entry_whose_faults_exist():
    assert responses.table() <= {key for each in responses.ENTRIES for key in each.keys}
    assert {name for each in responses.ENTRIES for name in each.faults} <= FAULTS.keys()


def test_each_pair_names_an_api_and_an_error_that_exist():
    assert {name for each in responses.PAIRS for name in each} <= responses.names()


@pytest.mark.parametrize("name", CONDITIONS)
def test_a_condition_returns_only_errors_that_are_listed_for_it(name):
    # A fault that no entry names may repeat the errors of others.
    entries = [each for each in responses.CAUSED if name in each.faults] or responses.CAUSED
    listed = {key for each in entries for key in each.keys}
    assert set() < returned_by(name) <= listed


def test_an_error_that_only_conditions_cause_is_returned_by_one_of_them():
    for each in responses.CAUSED:
        if CONDITIONS.keys() >= set(each.faults):
            returned = {key for name in each.faults for key in returned_by(name)}
            assert set(each.keys) - FOLLOWING <= returned
