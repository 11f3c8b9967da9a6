"""The checks that differ run again on a local kbroker that has the broker's settings."""

import shlex
import socket
import sys

import pytest

from kbroker.compat.brokers import Kbroker
from kbroker.compat.command import experiment
from kbroker.compat.command.excuses import EXCUSED
from kbroker.compat.differential.config_requests import BROKER, SET, alter
from kbroker.compat.differential.recording import SETTINGS
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.raw import Connector
from kbroker.testing import cluster
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from tests.compat.planted.bugs import validate_only_is_ignored
from tests.compat.planted.proxy import behind_proxy

from .running import checks, compat

pytestmark = pytest.mark.slow

RACK = (
    "behaviour.cluster/test_describe_cluster_returns_the_same_cluster_id_and_broker_as_metadata[0]"
)
SOURCE = "behaviour.configs/test_every_describe_configs_version_returns_the_requested_key[1]"
REPLICAS = (
    "behaviour.topics/test_partitions_and_replication_factor_of_minus_one_use_the_broker_defaults"
)
FOR_ALL = "api_versions.cluster"
GZIP, FETCHES = {"compression.type": "gzip"}, "fetch.waiting"
REPEATING = "on kbroker with the broker's settings"


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def test_what_settings_cause_is_excused_and_the_local_kbroker_leaves_nothing_behind(
    new_broker, tmp_path, monkeypatch
):
    broker = new_broker({"broker.rack": "a", "num.io.threads": "4", "node.id": "7"})
    with Connector(None).connect(broker.host, broker.port) as raw:
        change = alter(BROKER, "", ("log.retention.ms", SET, "86400000"))
        assert not raw.ask(change, 1, IncrementalAlterConfigsResponse).responses[0].error_code
    ports = free_ports(1)
    monkeypatch.setattr(experiment, "free_ports", lambda _: ports)
    monkeypatch.setenv("KAFKA_METADATA_LOG_DIR", str(tmp_path / "the users"))
    ended = compat(tmp_path, broker.bootstrap, *checks(RACK, SOURCE, FOR_ALL))
    assert (ended.status, ended.report["findings"]) == (0, [])
    assert [ended.outcomes()[one] for one in (RACK, SOURCE)] == [("not judged", EXCUSED)] * 2
    assert "2 other checks differ and cannot be judged" in ended.out
    assert "No differences" not in ended.out
    not_taken, taken = ended.report["notes"]
    assert "cannot take" in not_taken
    assert "num.io.threads" in not_taken
    assert "2 of 2 differing checks with these settings: broker.rack, log.retention.ms" in taken
    assert not is_listening(ports[0])
    assert not (tmp_path / "the users").exists()


def test_a_static_setting_behind_an_equal_dynamic_one_is_not_blamed(new_broker, tmp_path):
    broker = new_broker({"min.insync.replicas": "1"})
    ended = compat(tmp_path, broker.bootstrap, *checks("configs.described"))
    assert [one["title"] for one in ended.report["findings"] if "synonyms" in one["title"]] == []
    assert ended.outcomes()["configs.described/DescribeConfigs/v1"] == ("equal", "")


def test_no_kbroker_is_started_if_no_check_differs(new_broker, tmp_path):
    ended = compat(tmp_path, new_broker(GZIP).bootstrap, *checks(FOR_ALL))
    assert (ended.status, ended.report["notes"]) == (0, [])
    assert REPEATING not in ended.err


def test_no_kbroker_is_started_for_a_broker_with_the_recorded_settings(new_broker, tmp_path):
    plants = [("CreateTopics", validate_only_is_ignored)]
    with behind_proxy(new_broker, plants, {}) as bootstrap:
        ended = compat(tmp_path, bootstrap, *checks("topics.created"))
    assert (ended.status, REPEATING in ended.err) == (1, False)


def test_the_differences_stay_if_kbroker_does_not_start(new_broker, tmp_path, monkeypatch):
    monkeypatch.setattr(experiment, "kbroker_command", lambda *_: ["false"])
    ended = compat(tmp_path, new_broker(GZIP).bootstrap, *checks(FETCHES))
    assert (ended.status, EXCUSED in ended.out) == (1, False)
    assert "could not be repeated on kbroker: the broker did not start" in ended.out


def test_a_run_that_reaches_its_time_limit_on_kbroker_is_incomplete(
    new_broker, tmp_path, monkeypatch
):
    def run_late(trial, plan, ids):
        trial.deadline = 0
        repeat(trial, plan, ids)

    repeat = experiment._Trial.repeat
    monkeypatch.setattr(experiment._Trial, "repeat", run_late)
    ended = compat(tmp_path, new_broker(GZIP).bootstrap, *checks(FETCHES))
    assert (ended.status, EXCUSED in ended.out) == (2, False)
    assert ended.report["ended"].endswith("while kbroker repeated the checks that differ")


@pytest.mark.full
def test_a_cluster_is_not_blamed_for_its_replication_factor(tmp_path):
    with cluster(nodes=2, settings={"default.replication.factor": "2"}) as kafka:
        ended = compat(tmp_path, kafka.bootstrap, *checks(REPLICAS))
    assert ended.outcomes() == {REPLICAS: ("not judged", EXCUSED)}, ended.out


def test_a_feature_that_is_off_excuses_what_it_causes(tmp_path, request):
    broker = Kbroker(tmp_path / "broker", SETTINGS)
    request.addfinalizer(broker.wipe)
    broker.format("--feature", "streams.version=0")
    broker.start()
    ended = compat(tmp_path, broker.bootstrap, *checks("streams_groups.errors"))
    assert (ended.different, ended.report["findings"]) == ([], []), ended.out
    assert ("not judged", EXCUSED) in ended.outcomes().values()


@pytest.mark.full
def test_a_test_that_restarts_the_broker_is_repeated_with_a_restart(tmp_path):
    command = f"{shlex.quote(sys.executable)} -m kbroker serve --listen {{host}}:{{port}}"
    command += " --data {data} --set transaction.max.timeout.ms=60000"
    ended = compat(tmp_path, "", "--start", command, "--area=restarts")
    assert (ended.status, ended.different) == (0, []), ended.out
    assert ("not judged", EXCUSED) in ended.outcomes().values()
