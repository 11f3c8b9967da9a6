"""The runner itself: a broker equals itself and its recording, but not another configuration."""

import re
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.brokers import Kbroker
from kbroker.compat.compare import SILENT, UNHEARD
from kbroker.compat.differential.__main__ import main
from kbroker.compat.differential.choices import CHOICES, REASONS
from kbroker.compat.differential.recording import SETTINGS, RecordingError, read, record, write
from kbroker.compat.differential.report import as_text
from kbroker.compat.differential.run import compare_brokers, compare_with_recording
from kbroker.compat.differential.scenario_runner import Side
from kbroker.compat.differential.scenarios import Scenario, all_scenarios
from kbroker.compat.differential.topic_requests import batch, make_topic, produce_request
from kbroker.compat.kit.ports import free_ports
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.produce import ProduceRequest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.differential.peer import Peer
    from kbroker.compat.differential.run import Report


DOCS = Path(__file__).parents[3] / "docs"
NAMES = ("topics.configs", "group_offsets.committed", "offsets.listed")


@pytest.fixture(scope="module")
def brokers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[BrokerProcess]]:
    """Start two brokers. The second allows larger batches and longer offset metadata."""
    other = SETTINGS | {"message.max.bytes": "2000000", "offset.metadata.max.bytes": "9000"}
    made: list[BrokerProcess] = [
        Kbroker(tmp_path_factory.mktemp("broker"), settings) for settings in (SETTINGS, other)
    ]
    for broker in made:
        broker.start()
    yield made
    for broker in made:
        broker.wipe()


@pytest.fixture(scope="module")
def scenarios() -> list[Scenario]:
    found = [s for s in all_scenarios() if s.name in NAMES]
    assert len(found) == len(NAMES)
    return found


def seen(report: Report) -> set[tuple[str, str]]:
    return {(found.api, found.path.rpartition(".")[2]) for found in report.differences}


EXPECTED = {
    ("CreateTopics", "value"),
    ("CreateTopics", "config_source"),
    ("OffsetCommit", "error_code"),
}


def test_the_runner_finds_no_difference_on_one_broker_and_finds_a_changed_config(
    brokers: list[BrokerProcess], scenarios: list[Scenario]
) -> None:
    one, other = brokers
    same = compare_brokers(one, one, scenarios).report
    assert not same.partings, as_text(same)
    report = compare_brokers(one, other, scenarios).report
    assert seen(report) == EXPECTED
    for text in (one.bootstrap, other.bootstrap, "group_offsets.committed", "request: {"):
        assert text in as_text(report)


def test_comparing_with_a_recording_gives_the_same_result_as_the_live_broker(
    brokers: list[BrokerProcess], scenarios: list[Scenario], tmp_path: Path
) -> None:
    one, other = brokers
    path = tmp_path / "recording"
    side = Side.of(one.host, one.port, one.connector)
    made = record(side, scenarios, software="this", settings=SETTINGS, seed="abcdef")
    write(made, path)
    recording = read(path)
    assert (recording.software, recording.seed, recording.made) == ("this", "abcdef", made.made)
    same = compare_with_recording(recording, one, scenarios).report
    assert not same.partings, as_text(same)
    assert (same.lacking, same.left_out) == ([], [])
    assert same.steps == sum(len(observed.transcript) for observed in recording.scenarios.values())
    assert seen(compare_with_recording(recording, other, scenarios).report) == EXPECTED


def test_steps_and_scenarios_missing_from_a_recording_are_reported(
    brokers: list[BrokerProcess], scenarios: list[Scenario], tmp_path: Path
) -> None:
    broker = brokers[0]
    side = Side.of(broker.host, broker.port, broker.connector)
    made = record(side, scenarios, software="this", settings={}, seed="fedcba")
    gone = made.scenarios["offsets.listed"].transcript.pop(3)
    del made.scenarios["topics.configs"]
    report = compare_with_recording(made, broker, scenarios).report
    assert not report.partings, as_text(report)
    assert f"offsets.listed: {gone.step}" in report.lacking
    assert any(step.startswith("topics.configs: ") for step in report.lacking)
    assert "not in the recording" in as_text(report)
    # A step that the broker does not serve is reported as left out, not as lacking.
    first = made.scenarios["offsets.listed"].transcript[0]
    made.scenarios["offsets.listed"].transcript[0] = type(first)(
        first.step, first.api, 99, first.request, first.answer
    )
    assert (
        f"offsets.listed: {first.step}"
        in compare_with_recording(made, broker, scenarios).report.left_out
    )


@pytest.mark.parametrize("silence_expected", [False, True])
@pytest.mark.parametrize("is_recorded", [False, True])
def test_a_missing_response_on_both_sides_is_a_difference_unless_expected(
    brokers: list[BrokerProcess], silence_expected: bool, is_recorded: bool, tmp_path: Path
) -> None:
    def run(peer: Peer) -> None:
        topic = make_topic(peer, "t")
        request = produce_request(topic, batch(peer, b"a"), version=9, acks=0)
        peer.probe("hears nothing", request, 9, timeout_s=1, silence_expected=silence_expected)
        peer.probe("hears something", ApiVersionsRequest(), 0)

    silent = [Scenario("test.silent", (ProduceRequest,), run)]
    broker = brokers[0]
    if is_recorded:
        side = Side.of(broker.host, broker.port, broker.connector)
        seed = "0a0b0c" if silence_expected else "0d0e0f"
        made = record(side, silent, software="this", settings={}, seed=seed)
        write(made, tmp_path / "recording")
        report = compare_with_recording(read(tmp_path / "recording"), broker, silent).report
    else:
        report = compare_brokers(broker, broker, silent).report
    found = [(one.step, one.path, one.left, one.right) for one in report.differences]
    expected = [("hears nothing", UNHEARD, SILENT, SILENT)]
    assert found == ([] if silence_expected else expected)
    assert report.steps == 2
    assert UNHEARD in as_text(report) or silence_expected


def test_a_mismatched_response_on_both_sides_is_a_difference(brokers: list[BrokerProcess]) -> None:
    """The scenario wrongly expects no response to one request, and then reads it for the next."""

    def run(peer: Peer) -> None:
        named = ApiVersionsRequest(client_software_name="a", client_software_version="1")
        peer.unanswered(named, 3)
        peer.probe("hears another", ApiVersionsRequest(), 0)

    broker = brokers[0]
    garbled = [Scenario("test.garbled", (ApiVersionsRequest,), run)]
    report = compare_brokers(broker, broker, garbled).report
    assert [(one.step, one.path) for one in report.differences] == [("hears another", UNHEARD)]


@pytest.mark.parametrize("data", [b"", b"rubbish", b"\x28\xb5\x2f\xfd" + bytes(20)])
def test_reading_a_file_that_is_not_a_recording_raises(tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "recording"
    path.write_bytes(data)
    with pytest.raises(RecordingError, match="is not a recording"):
        read(path)


def test_every_intended_difference_from_kafka_is_documented() -> None:
    names = {choice.name for choice in CHOICES}
    assert names == REASONS.keys()
    pages = (DOCS / "differences.md").read_text() + (DOCS / "internals/fidelity.md").read_text()
    documented = set(re.findall(r"<!-- choice: (.*?) -->", pages))
    assert names == documented


@pytest.mark.parametrize("words", [["--list"], ["record", "--name=n", "--to=unwritten"]])
def test_a_selection_of_no_scenario_is_an_error(words, monkeypatch, tmp_path, capsys):
    monkeypatch.chdir(tmp_path)
    (port,) = free_ports(1)
    monkeypatch.setattr("sys.argv", ["runner", *words, "--only=fetsh", f"127.0.0.1:{port}"])
    monkeypatch.setattr(apache, "_chosen", apache.chosen())  # `record` sets it
    with pytest.raises(SystemExit, match="2"):
        main()
    assert "--only fetsh: there is no such scenario or API" in capsys.readouterr().err
