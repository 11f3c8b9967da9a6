"""What a broker predates is not supported, and a broker with all versions predates nothing."""

from dataclasses import replace

import pytest

from kbroker.common.releases.release import find_release
from kbroker.compat.command.predating import as_recorded, earlier_releases
from kbroker.compat.differential.normal import Names
from kbroker.compat.differential.peer import Entry
from kbroker.compat.differential.scenario_runner import Observations
from kbroker.compat.marks import Newer
from kbroker.compat.reports.results import Difference, Field
from kbroker.wire.api_keys import ApiKey

from .doubting import differing, doubts

OLD, NEW = {ApiKey.PRODUCE: range(10)}, {ApiKey.PRODUCE: range(14)}


def test_only_a_missing_version_makes_an_earlier_release_count():
    reference = find_release("4.4")
    assert [one.name for one in earlier_releases(reference, OLD)] == ["3.9"]
    assert earlier_releases(reference, NEW) == earlier_releases(find_release("3.9"), OLD) == []


@pytest.mark.parametrize(
    ("newest", "code", "outcome"),
    [
        (9, "NOT_ENOUGH_REPLICAS", "not supported"),
        (10, "NOT_ENOUGH_REPLICAS", "different"),
        (9, "UNKNOWN_SERVER_ERROR", "different"),
    ],
)
def test_a_rule_is_required_from_the_version_that_came_with_it(newest, code, outcome):
    refused = Difference(step="", failure="no", codes=("NONE", code), marks={Newer.CAPPED_MIN_ISR})
    check = differing("behaviour.a/test_b", refused)
    assert doubts(served={ApiKey.PRODUCE: range(newest + 1)}).reconsidered(check).outcome == outcome


def step(api, expected, actual, path="error_code", **more):
    return Difference(
        step="a", api=api, actual={path: actual}, fields=(Field(path, expected, actual),), **more
    )


UNVERIFIED, METRICS = {"marks": {Newer.VERIFICATION}}, {"request": {"resource_type": 16}}


@pytest.mark.parametrize(
    ("difference", "is_excused"),
    [
        (step("Produce", "INVALID_TXN_STATE", "NONE", **UNVERIFIED), True),
        (step("Produce", "INVALID_TXN_STATE", "NONE"), False),
        (step("Produce", "INVALID_TXN_STATE", "UNKNOWN_SERVER_ERROR", **UNVERIFIED), False),
        (step("Produce", -1, "JUST NOW", "a.log_append_time_ms", **UNVERIFIED), True),
        (step("Produce", 0, 7, "a.base_offset", **UNVERIFIED), False),
        (step("Produce", "NONE", "NOT_ENOUGH_REPLICAS"), False),
        (step("TxnOffsetCommit", "INVALID_PRODUCER_ID_MAPPING", "NONE"), True),
        (step("TxnOffsetCommit", "INVALID_PRODUCER_EPOCH", "NONE", **UNVERIFIED), False),
        (step("EndTxn", "INVALID_PRODUCER_ID_MAPPING", "NONE"), False),
        (step("ListOffsets", "UNSUPPORTED_VERSION", "NONE"), True),
        (step("ListOffsets", "NONE", "UNSUPPORTED_VERSION"), False),
        (step("DescribeConfigs", "NONE", "INVALID_REQUEST", **METRICS), True),
        (step("DescribeConfigs", "INVALID_REQUEST", "NONE", **METRICS), False),
        (step("DescribeConfigs", "NONE", "INVALID_REQUEST", request={"resource_type": 2}), False),
        (Difference(step="", failure="no", raised="KeyError", marks={Newer.ENDPOINT_TYPES}), True),
        (Difference(step="", failure="no", raised="Failed", marks={Newer.ENDPOINT_TYPES}), False),
    ],
)
def test_a_rule_excuses_only_the_response_that_kafka_gave_before_it(difference, is_excused):
    found = doubts(served=OLD).reconsidered(differing("a.b/A/v3", difference))
    assert found.outcome == ("not supported" if is_excused else "different")


def test_no_rule_excuses_a_closed_connection():
    closed = Difference(
        step="a", marks={Newer.VERIFICATION}, actual="closed", fields=(Field("", {}, "closed"),)
    )
    check = differing("a.b/Produce/v3", closed)
    assert doubts(served=OLD).reconsidered(check).outcome == "different"


@pytest.mark.parametrize(
    ("served", "name", "settings", "outcome"),
    [
        (OLD, "compression.zstd.level", {}, "not supported"),
        (OLD, "min.insync.replicas", {}, "different"),
        (OLD, "compression.zstd.level", {"compression.zstd.level": "3"}, "different"),
        (NEW, "compression.zstd.level", {}, "different"),
    ],
)
def test_an_older_broker_may_refuse_a_newer_config_that_it_does_not_describe(
    served, name, settings, outcome
):
    refused = Difference(
        step="a",
        request={"configs": [{"name": name}]},
        fields=(Field("error_code", "NONE", "INVALID_CONFIG"),),
    )
    check = differing("a.b/CreateTopics/v7", refused)
    assert doubts(settings, served=served).reconsidered(check).outcome == outcome


@pytest.mark.parametrize(("offset", "is_excused"), [(5, True), (6, False)])
def test_only_the_response_of_the_earlier_release_is_excused(offset, is_excused):
    theirs = Entry("a", "Produce", 11, {}, {"base_offset": 5, "error_message": "old"})
    ours = replace(theirs, version=13, sent_as=9, answer={"base_offset": offset})
    both = (Observations(Names("h", 1, "p", 0, 1, {}), [one]) for one in (theirs, ours))
    found = Difference(
        step="a", api="Produce", version=9, fields=(Field("base_offset", 0, offset),)
    )
    assert bool(as_recorded("Kafka", *both)(None, found)) is is_excused
