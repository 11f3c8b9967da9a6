"""What a broker predates is not supported, and a broker with all versions predates nothing."""

from dataclasses import replace

import pytest

from kbroker.common.releases.release import find_release
from kbroker.compat.command.predating import as_recorded, earlier_releases
from kbroker.compat.differential.normal import Names
from kbroker.compat.differential.peer import Entry
from kbroker.compat.differential.scenario_runner import Observations
from kbroker.compat.reports.results import Difference, Field
from kbroker.wire.api_keys import ApiKey

from .doubting import differing, doubts

OLD, NEW = {ApiKey.PRODUCE: range(10)}, {ApiKey.PRODUCE: range(14)}


def test_only_a_missing_version_makes_an_earlier_release_count():
    reference = find_release("4.4")
    assert [one.name for one in earlier_releases(reference, OLD)] == ["3.9"]
    assert earlier_releases(reference, NEW) == earlier_releases(find_release("3.9"), OLD) == []


@pytest.mark.parametrize(("served", "outcome"), [(OLD, "not supported"), (NEW, "different")])
def test_a_rule_is_required_from_the_version_that_came_with_it(served, outcome):
    check = differing("behaviour.a/test_min_isr_exceeds", Difference(step="", failure="no"))
    assert doubts(served=served).reconsidered(check).outcome == outcome


@pytest.mark.parametrize(
    ("served", "settings", "outcome"),
    [
        (OLD, {}, "not supported"),
        (OLD, {"compression.zstd.level": "3"}, "different"),
        (NEW, {}, "different"),
    ],
)
def test_an_older_broker_may_refuse_a_config_that_it_does_not_describe(served, settings, outcome):
    refused = Difference(
        step="a",
        request={"configs": [{"name": "compression.zstd.level"}]},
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
