"""This checkout's kbroker against Apache Kafka, live and recorded; the recording's accuracy."""

import itertools
import re
from contextlib import contextmanager
from dataclasses import astuple
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

import pytest

from kbroker.broker.apis import apis_of
from kbroker.common.releases.release import DEFAULT, NAMES, RELEASES
from kbroker.compat.apache import chosen
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.command.scenario_checks import scenario_checks
from kbroker.compat.compare import SILENT, UNHEARD, Difference
from kbroker.compat.differential.choices import CHOICES, REASONS, choice_for
from kbroker.compat.differential.recording import SETTINGS, read, recorded
from kbroker.compat.differential.report import as_text
from kbroker.compat.differential.run import (
    Report,
    Run,
    compare_brokers,
    compare_observed,
    compare_with_recording,
)
from kbroker.compat.differential.scenarios import all_scenarios
from kbroker.compat.differential.scenarios.twice import LEFT_OUT
from kbroker.compat.plugin import SUITE
from kbroker.compat.reports.baseline import Baseline, keyed_fields, read_baseline
from kbroker.wire.schema import tagged, untagged
from tests.bench import admin, load
from tests.kit.slow_disk import SYNC_MS, slow_disk_environment

from .between_releases import cause_of, causes, differences
from .coverage import lacks

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.wire.message import Struct

AT_ONCE = 12  # most of a run is waiting for sessions and silence
VERSION = re.compile(r" v\d+ ")
BASELINE = SUITE / "kbroker-baseline.toml"
AGAIN = f"python -m kbroker.compat.differential record --kafka {chosen().name}"


@contextmanager
def fresh_apache(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BrokerProcess]:
    """Start a new Apache Kafka for each run, since the internal topics of a run stay."""
    yield from _running(ApacheKafka(tmp_path_factory.mktemp("apache"), SETTINGS))


@contextmanager
def fresh_kbroker(
    tmp_path_factory: pytest.TempPathFactory, **environment: str
) -> Iterator[BrokerProcess]:
    """Start a new kbroker for each run, since a feature level that was raised stays."""
    folder = tmp_path_factory.mktemp("kbroker")
    yield from _running(Kbroker(folder, SETTINGS, environment=environment))


def _running(broker: BrokerProcess) -> Iterator[BrokerProcess]:
    broker.start()
    try:
        yield broker
    finally:
        broker.wipe()


@pytest.fixture(scope="module")
def live(tmp_path_factory: pytest.TempPathFactory) -> Run:
    """Compare live brokers, without the damaged frames, which the recording covers."""
    scenarios = [s for s in all_scenarios() if not s.name.startswith("frames.of_")]
    with fresh_apache(tmp_path_factory) as apache, fresh_kbroker(tmp_path_factory) as kbroker:
        return compare_brokers(apache, kbroker, scenarios, at_once=AT_ONCE)


@pytest.fixture(scope="module")
def replayed(tmp_path_factory: pytest.TempPathFactory) -> Run:
    recording = read(recorded(chosen()))
    with fresh_kbroker(tmp_path_factory) as kbroker:
        return compare_with_recording(recording, kbroker, all_scenarios(), at_once=AT_ONCE)


def test_kbrokers_responses_match_the_recording_of_apache_kafka(replayed: Run) -> None:
    """Needs no Java."""
    report = replayed.report
    assert not report.differences, as_text(report)
    assert not report.lacking, f"steps that are not in the recording; {AGAIN}\n{as_text(report)}"
    assert report.steps > 10_000


@pytest.mark.full
def test_kbrokers_responses_match_the_recording_on_a_slow_disk(tmp_path, tmp_path_factory) -> None:
    recording = read(recorded(chosen()))
    with fresh_kbroker(tmp_path_factory, **slow_disk_environment(tmp_path)) as kbroker:
        # The disk is slow, and the broker waits for it.
        admin.create_topics(kbroker, {"synced": 1}, a_request=1)
        admin.produce_to_all(kbroker, {"synced": 1})
        assert load.single(kbroker, "synced", 20, 0, 1, acks=-1)[0] >= 20 * SYNC_MS
        run = compare_with_recording(recording, kbroker, all_scenarios(), at_once=AT_ONCE)
    assert not run.report.differences, as_text(run.report)
    assert run.report.steps > 10_000


def test_kbrokers_baseline_lists_exactly_its_intended_differences_with_their_reasons(
    replayed: Run, tmp_path: Path
) -> None:
    if chosen() is not DEFAULT:
        pytest.skip("the baseline is that of the default release")
    recording = read(recorded(DEFAULT))
    differing = {parting.scenario for parting in replayed.report.partings}
    intended = {}
    for scenario in (one for one in all_scenarios() if one.name in differing):
        observed = replayed.right[scenario.name]
        for check in scenario_checks(scenario, recording, recording.served, observed):
            for found in check.differences:
                where = scenario.name, found.step, found.api, found.version
                for key, field in keyed_fields(check.id, found):
                    assert field is not None, found.failure
                    choice = choice_for(Difference(*where, *astuple(field)))
                    assert choice is not None, f"not intended: {key}"
                    intended[key] = REASONS[choice.name]
    renewed = tmp_path / BASELINE.name
    renewed.write_text(Baseline.exactly(intended).text())
    if read_baseline(BASELINE) != read_baseline(renewed):
        pytest.fail(f"the baseline is out of date; review and run: cp {renewed} {BASELINE}")


@pytest.mark.parametrize(("old", "new"), list(itertools.pairwise(NAMES)))
@pytest.mark.full
def test_recordings_of_two_releases_differ_only_where_the_release_data_explains_it(
    old: str, new: str
) -> None:
    """Needs no Java and no broker."""
    releases = RELEASES[old], RELEASES[new]
    found = differences(*(read(recorded(release)) for release in releases))
    unexplained = [each for each in found if cause_of(each, *releases) is None]
    assert not unexplained
    assert {cause_of(each, *releases) for each in found} == causes(*releases)


@pytest.mark.parametrize(
    ("scenario", "older", "newer", "is_explained"),
    [
        ("twice.there", [1, 2, 3], [1, 2], True),
        ("twice.there", [1, 2, 3], [1, 3], False),
        ("twice.there", [1], [1, 2], False),
        ("twice.there", [1], [], False),
        ("deleted_topics.used", [1], [1, 2], True),
        ("deleted_topics.used", [1, 2], [1], False),
        ("fetch.limits", [1, 2], [1], False),
    ],
)
def test_the_versions_of_produce_explain_only_further_records_in_a_fetch(
    scenario, older, newer, is_explained
):
    path = "responses[0].partitions[0].records"
    difference = Difference(scenario, "Fetch v4 whole", "Fetch", 4, path, older, newer)
    assert (cause_of(difference, RELEASES["3.9"], RELEASES["4.3"]) is not None) == is_explained


def test_the_api_versions_response_equals_that_of_apache_kafka(replayed: Run) -> None:
    """Compare the APIs in order, and the features, with no intended difference allowed."""
    theirs, ours = (
        next(
            entry.answer
            for entry in side["boundaries.there"].transcript
            if entry.step == "ApiVersions v4 whole"
        )
        for side in (replayed.left, replayed.right)
    )
    assert len(ours["api_keys"]) == sum(api.is_advertised for api in apis_of(chosen()))
    assert ours["api_keys"] == theirs["api_keys"]
    for field in ("supported_features", "finalized_features"):
        assert sorted(ours[field], key=str) == sorted(theirs[field], key=str)


def test_scenarios_send_valid_invalid_and_boundary_requests_to_every_api_version(
    replayed: Run,
) -> None:
    rows = [
        (api.key, v)
        for api in apis_of(chosen())
        if api.is_advertised
        for v in range(api.min_version, api.max_version + 1)
    ]
    # test_consumer_preview.py turns the consumer protocol on, where it is off by default.
    protocols = chosen().key("BROKER", "group.coordinator.rebalance.protocols").default or ""
    refused = [] if "consumer" in protocols else [("ConsumerGroupHeartbeat", 0, "valid")]
    assert lacks(replayed.right, rows) == refused
    # The check notices a version without a scenario.
    assert ("ConsumerGroupHeartbeat", 99, "valid") in lacks(replayed.right, [(68, 99)])


def test_scenarios_send_a_duplicate_entry_in_every_list_of_every_request(replayed: Run) -> None:
    names = ("twice.", "share_groups.odd_fields")
    observed = [each for name, each in replayed.right.items() if name.startswith(names)]
    asked = {entry.step for each in observed for entry in each.transcript}
    steps = [
        f"{api.name} v{version} {path} twice"
        for api in apis_of(chosen())
        if api.is_advertised
        for version in range(api.min_version, api.max_version + 1)
        for path in lists(api.request, version)
    ]
    left_out = {
        step
        for step in steps
        if any(fnmatchcase(VERSION.sub(" ", step), pattern) for pattern in LEFT_OUT)
    }
    assert left_out == set(steps) & {
        *(f"AlterConfigs v{version} resources twice" for version in range(3)),
        *(f"AddPartitionsToTxn v{version} transactions twice" for version in (4, 5)),
        *(
            f"WriteTxnMarkers v{version} markers.topics{below} twice"
            for version in range(3)
            for below in ("", ".partition_indexes")
        ),
    }
    assert not {*steps} - asked - left_out
    assert len(steps) > 300


def lists(struct: type[Struct], version: int, path: str = "") -> Iterator[str]:
    """Yield the paths of all lists in a struct, at any depth."""
    for field in untagged(struct, version) + tagged(struct, version):
        if field.is_array:
            yield f"{path}{field.name}"
        if not isinstance(field.element, str):
            yield from lists(field.element, version, f"{path}{field.name}.")


@pytest.mark.full
def test_kbrokers_responses_match_a_live_apache_kafka(live: Run) -> None:
    report = live.report
    assert not report.differences, as_text(report)
    assert not report.lacking
    assert report.steps > 10_000


def is_known_silence(difference: Difference) -> bool:
    """Return whether both sides were silent at a step that Apache Kafka is known to ignore."""
    return difference.path == UNHEARD and any(
        choice.left == SILENT and choice.speaks_of(difference) for choice in CHOICES
    )


def only_silent(report: Report) -> bool:
    """Return whether every difference is a request that Apache Kafka is known to ignore."""
    return all(map(is_known_silence, report.differences))


@pytest.mark.full
def test_a_live_apache_kafka_matches_its_recording_in_the_scenarios_kbroker_serves(
    live: Run,
) -> None:
    """This reuses the live run. Another test covers the scenarios that kbroker does not serve."""
    report = compare_observed(read(recorded(chosen())), "Apache Kafka", live.left).report
    assert only_silent(report), f"{AGAIN}\n{as_text(report)}"
    assert not report.lacking, f"{AGAIN}\n{as_text(report)}"
    assert report.steps > 10_000


@pytest.mark.full
def test_a_live_apache_kafka_matches_its_recording_in_every_scenario(tmp_path_factory) -> None:
    """A difference means that the recording is outdated, or that a normalisation is missing."""
    recording = read(recorded(chosen()))
    with fresh_apache(tmp_path_factory) as apache:
        run = compare_with_recording(recording, apache, all_scenarios(), at_once=AT_ONCE)
    assert only_silent(run.report), f"{AGAIN}\n{as_text(run.report)}"
    assert len(run.report.partings) == len(run.report.differences), as_text(run.report)
    assert not run.report.left_out
    assert run.report.steps > 10_000
