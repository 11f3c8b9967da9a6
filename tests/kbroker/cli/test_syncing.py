"""Which brokers sync, what their start says about it, and the minimum ISR of a kept cluster."""

import json

import pytest

from kbroker.config.files.properties import load_properties
from kbroker.local.cluster.files import safe_minimum
from kbroker.local.settings import broker_settings
from kbroker.testing import broker, cluster

from .test_cluster_start import folder, launch, run  # noqa: F401 (fixtures)
from .test_serve_settings import served

SYNC, MINIMUM = "kbroker.log.sync", "min.insync.replicas"
DESCRIBE = ("configs", "describe", "--all")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "variables", "line"),
    [
        ([], {}, "syncing acks=all writes"),
        (["--no-sync"], {}, "not syncing"),
        (["--no-sync", "--set=num.partitions=2"], {}, "not syncing"),
        ([], {"KAFKA_KBROKER_LOG_SYNC": "false"}, "not syncing"),
        (["--set=log.flush.interval.messages=1000"], {}, "syncing only by"),
        (["--no-sync", "--set=log.flush.interval.messages=1"], {}, "syncing each write"),
    ],
)
def test_a_start_with_kept_data_says_in_one_line_whether_it_syncs(tmp_path, words, variables, line):
    _, errors = served(tmp_path, [f"--data={tmp_path / 'data'}", *words], variables)
    (said,) = (each for each in errors.splitlines() if " syncing " in each)
    assert said.partition("kbroker: ")[2].startswith(line)


@pytest.mark.slow
def test_a_start_with_temporary_data_promises_no_syncs(tmp_path):
    _, errors = served(tmp_path, [], {})
    assert "the data is temporary" in errors
    assert "syncing" not in errors


@pytest.mark.parametrize(
    ("keys", "data_dir", "syncs"),
    [
        ({}, None, False),
        ({}, "d", True),
        ({"log.dirs": "d"}, None, True),
        ({"log.dir": "d"}, None, True),
    ],
)
def test_only_kept_data_is_synced_by_default(keys, data_dir, syncs):
    assert broker_settings(keys, data_dir, ()).config.kbroker_log_sync == syncs


@pytest.mark.slow
@pytest.mark.parametrize("fixture", [broker, cluster])
def test_a_fixture_does_not_sync_and_keeps_kafkas_minimum(fixture):
    with fixture() as kafka:
        said = run(*DESCRIBE, "--broker=1", "--json", f"--bootstrap={kafka.bootstrap}")
    values = {each["name"]: each["value"] for each in json.loads(said.stdout)}
    assert (values[SYNC], values[MINIMUM]) == ("false", "1")


@pytest.mark.slow
def test_a_new_kept_cluster_syncs_and_needs_two_replicas_also_after_a_restart(launch, folder):  # noqa: F811
    for _ in range(2):
        launcher = launch("--topic=t")
        launcher.wait_told("syncing acks=all writes")
        configs = launcher.ask(*DESCRIBE, "--topic=t")
        assert {each["name"]: each["value"] for each in configs}[MINIMUM] == "2"
        assert launcher.end()[0] == 0
        assert load_properties(str(folder / "node1/server.properties"))[MINIMUM] == "2"


def test_a_cluster_that_was_made_without_a_minimum_does_not_get_one(tmp_path):
    assert safe_minimum(str(tmp_path)) == {MINIMUM: "2"}
    (tmp_path / "node1/data").mkdir(parents=True)
    (tmp_path / "node1/data/meta.properties").touch()
    (tmp_path / "node1/server.properties").write_text("node.id=1\n")
    assert safe_minimum(str(tmp_path)) == {}
