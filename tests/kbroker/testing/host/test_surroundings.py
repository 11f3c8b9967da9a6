"""Each start has the environment and the working directory of its own test."""

import json
import os
import urllib.request
from contextlib import suppress

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to
from kbroker.testing import BrokerFailed
from kbroker.testing.defaults import VARIABLES
from kbroker.testing.host.brokers import Brokers
from kbroker.testing.host.callers import inputs_of
from kbroker.testing.plans import make_plan
from kbroker.testing.process import Processes, surroundings
from kbroker.testing.spares import Spares
from tests.kbroker.testing.host.caller import Caller, HostError
from tests.kbroker.testing.inner import brokers_of
from tests.kit.signals import needs_file

ENV_PROVIDER = {
    "config.providers": "env",
    "config.providers.env.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
}


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return tmp_path_factory.mktemp("home")


@pytest.fixture(scope="module")
def host(home):
    with Caller.start(env=os.environ | {"KBROKER_TEST_CHECK": "true"}, cwd=home) as caller:
        yield caller


def values(host, started):
    records = host.call(started["broker"], "records", topic="t")["records"]
    return [each["value"] for each in records]


def test_the_environment_of_a_start_replaces_that_of_the_host_for_only_that_start(host):
    long = dict.fromkeys(("LONG", "TOO"), "é" * 25_000)  # Windows allows 32,767 characters in one
    assert not host.ask("start", environment=long)["is_checked"]
    assert host.ask("start")["is_checked"]
    assert not host.ask("start", environment={})["is_checked"]
    with pytest.raises(HostError, match=r"BrokerFailed: .*KBROKER_TEST_RELEASE"):
        host.ask("start", environment={"KBROKER_TEST_RELEASE": "1.0"})


def test_settings_can_name_the_variables_of_their_start(host):
    settings = ENV_PROVIDER | {"num.partitions": "${env:COUNT}"}
    for count in (2, 3):
        started = host.ask(
            "start", topics=["t"], settings=settings, environment={"COUNT": str(count)}
        )
        host.call(started["broker"], "wait/topic", topic="t", partitions=count, timeout=TIMEOUT_S)


@pytest.mark.parametrize("nodes", [None, 1])
def test_the_registry_reads_the_variables_of_its_start_also_from_a_spare(host, nodes):
    for value in (False, True, False):
        environment = {"KBROKER_REGISTRY_VALIDATE_NEW_SCHEMAS": str(value)}
        started = host.ask("start", nodes=nodes, registry=True, environment=environment)
        schema = {"type": "record", "name": "A", "fields": [{"name": "a", "type": "int"}]}
        schema["fields"][0]["default"] = "not an int"
        request = urllib.request.Request(
            f"{started['registry_url']}/subjects/s/versions",
            json.dumps({"schema": json.dumps(schema)}).encode(),
            {"Content-Type": "application/json"},
        )
        try:
            with urllib.request.urlopen(request) as response:
                status = response.status
        except urllib.error.HTTPError as error:
            with error:
                status = error.code
        assert status == (422 if value else 200)


def test_relative_paths_are_resolved_in_the_directory_of_their_start(host, home, tmp_path):
    for folder, value in ((home, "home"), (tmp_path, "own")):
        (folder / "seed.jsonl").write_text(json.dumps({"topic": "t", "value": value}), "utf-8")

    settings = {"kbroker.pid.file": "pid"}
    own = host.ask("start", seed="seed.jsonl", settings=settings, directory=str(tmp_path))

    assert values(host, own) == ["own"]
    assert (tmp_path / "pid").exists()
    assert values(host, host.ask("start", seed="seed.jsonl")) == ["home"]


@needs_file("/proc/self/cwd")
@pytest.mark.parametrize("is_spare", [False, True])
def test_the_hub_and_a_restarted_node_have_the_directory_of_their_start(tmp_path, is_spare):
    def directories():
        found = []
        for pid in brokers_of(os.getpid()):
            with suppress(FileNotFoundError, ProcessLookupError):  # it has exited
                found.append(os.readlink(f"/proc/{pid}/cwd"))
        return found

    spares, plan = Spares(), make_plan(1)
    if is_spare:
        spares.prepare(plan, surroundings())
    with spares.run(plan, surroundings()._replace(directory=str(tmp_path))) as kafka:
        comes_to(lambda: directories().count(str(tmp_path)), 2)
        (node,) = kafka.nodes
        node.kill()
        comes_to(lambda: directories().count(str(tmp_path)), 1)
        node.start()
        comes_to(lambda: directories().count(str(tmp_path)), 2)
    comes_to(lambda: directories().count(str(tmp_path)), 0)


def test_a_clusters_directory_whose_process_has_gone_cannot_be_adopted():
    directory = Processes().directory()
    directory.adopt(surroundings())
    directory.remove()
    with pytest.raises(BrokerFailed):
        directory.adopt(surroundings())


@pytest.mark.parametrize("key", ["a.dir", "a.file", "a.path", "a.urls", "sasl.jaas.config"])
def test_a_setting_that_names_a_source_makes_the_inputs_incomplete(key):
    assert not inputs_of(make_plan(settings={key: "x"}))["is_complete"]


def test_an_address_is_no_input_but_rules_out_a_spare():
    plan = make_plan(settings={"controller.quorum.bootstrap.servers": "x"})
    assert (inputs_of(plan)["is_complete"], plan.is_self_contained) == (True, False)


def test_the_temporary_directory_of_a_start_gets_its_broker(host, tmp_path):
    host.ask("start", environment={"TMPDIR": str(tmp_path)})
    assert len(list(tmp_path.glob("kbroker-tmp-*"))) == 1


def test_no_spare_follows_a_start_that_has_its_own_temporary_directory(tmp_path, monkeypatch):
    prepared = []
    monkeypatch.setattr(Spares, "prepare", lambda _, plan, where: prepared.append(plan.topics))
    brokers = Brokers()
    for topic, variables in (("own", {"TMPDIR": str(tmp_path)}), ("usual", {})):
        brokers.stop(brokers.start(topics=[topic], environment=os.environ | variables)["broker"])
    assert prepared == [["usual"]]


def test_a_start_lists_its_inputs_or_says_that_there_may_be_others(host, tmp_path):
    (tmp_path / "seed.jsonl").write_text("")
    settings = {"listeners": "PLAINTEXT://127.0.0.1:0"}
    started = host.ask("start", seed="seed.jsonl", settings=settings, directory=str(tmp_path))
    assert started["inputs"]["files"] == [str(tmp_path / "seed.jsonl")]
    assert "KBROKER_TEST_CHAOS" in started["inputs"]["variables"]
    assert started["inputs"]["is_complete"]
    inputs = {"files": [], "variables": list(VARIABLES.values()), "is_complete": False}
    assert host.ask("start", settings=ENV_PROVIDER)["inputs"] == inputs


def test_the_schema_files_of_a_seed_and_the_registrys_variables_are_inputs_too(host, tmp_path):
    (seed := tmp_path / "seed.jsonl").write_text('{"subject": "t-value", "file": "t.avsc"}')
    (schema := tmp_path / "t.avsc").write_text('"string"')
    started = host.ask("start", seed=str(seed), registry=True)
    assert started["inputs"]["files"] == [str(seed), str(schema)]
    variables = {"KBROKER_REGISTRY_LOGIN", "KBROKER_REGISTRY_VALIDATE_NEW_SCHEMAS"}
    assert variables <= set(started["inputs"]["variables"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("parameters", "words"),
    [
        ({"directory": "."}, "absolute path"),
        ({"directory": ""}, "absolute path"),
        ({"directory": __file__}, "absolute path of a directory"),
        ({"directory": "/no/such/folder"}, "absolute path of a directory"),
        ({"environment": {"A=B": "1"}}, "'A=B'"),
        ({"environment": {"": "1"}}, "''"),
        ({"environment": {"A": 1}}, "'A'"),
        ({"environment": {"A": "\0"}}, "'A'"),
        ({"environment": {"A\0": "1"}}, "'A"),
        ({"environment": {"A": "\ud800"}}, "'A'"),
    ],
)
def test_surroundings_that_no_process_can_have_are_refused(host, parameters, words):
    with pytest.raises(HostError, match=f"InvalidArgument: .*{words}"):
        host.ask("start", **parameters)
