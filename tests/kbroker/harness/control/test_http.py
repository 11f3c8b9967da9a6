"""The operations over HTTP and on the command line, against `kbroker serve` and `run`."""

import json
import os
import socket
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection

import pytest

from kbroker.cli import main
from kbroker.cli.shared.options.http_options import TOKEN_VARIABLE, URL_VARIABLE
from kbroker.compat.kit.waiting import until
from kbroker.harness.control.operations import OPERATIONS
from kbroker.services.web.guards import BODY_BYTES_MAX
from tests.kbroker.services.web.serving import KBROKER, SMALL, started

from .clients import TIMEOUT_S


@pytest.fixture(scope="module")
def variables(tmp_path_factory):
    seed = tmp_path_factory.mktemp("seed") / "seed.jsonl"
    seed.write_text('{"topic": "t", "value": "seeded"}\n')
    with started("serve", "--listen=127.0.0.1:0", "--control=0", f"--seed={seed}", SMALL) as found:
        yield found


@pytest.fixture
def served(variables, monkeypatch):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert http("/v1/reset") == (200, {})


@pytest.fixture
def kbroker(capfd):
    def run(line, *more, status=0):
        ended = main([*line.split(), *more])
        out, err = capfd.readouterr()
        assert ended == status, err
        return err if status else json.loads(out or "null")

    return run


def http(path, body=None, method="POST", **headers):
    headers = {"Authorization": f"Bearer {os.environ[TOKEN_VARIABLE]}"} | headers
    address = os.environ[URL_VARIABLE].removeprefix("http://")
    with closing(HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
        connection.request(
            method, path, json.dumps(body) if isinstance(body, dict) else body, headers
        )
        response = connection.getresponse()
        return response.status, json.load(response)


def values():
    return [each["value"] for each in http("/v1/records", {"topic": "t"})[1]["records"]]


@pytest.mark.slow
def test_text_binary_and_null_values_round_trip_over_http(served):
    sent = ["é", {"base64": "/w=="}, None]
    assert http("/v1/produce", {"topic": "t", "records": sent}) == (200, {})
    assert values() == ["seeded", *sent]


def test_a_request_with_a_bad_token_host_origin_or_size_is_refused_and_writes_nothing(served):
    body = json.dumps({"topic": "t", "records": ["v"]}).encode()
    for status, headers in [
        (401, {"Authorization": ""}),
        (401, {"Authorization": "Bearer wrongé"}),
        (403, {"Host": "localhost.example"}),
        (403, {"Origin": "http://other.example"}),
        (403, {"Origin": "null"}),
    ]:
        assert http("/v1/produce", body, **headers)[0] == status
    padding = b" " * BODY_BYTES_MAX
    assert http("/v1/produce", body + padding)[0] == 413
    assert http("/v1/produce", iter([body, padding]))[0] == 413  # chunked, without a length
    assert values() == ["seeded"]
    assert http("/v1/produce", body, Origin=os.environ[URL_VARIABLE])[0] == 200


def test_an_invalid_control_request_gets_an_http_error_status_and_a_message(served):
    for path, body, status, sentence in [
        ("/v1/fault/add", None, 404, "Did you mean /v1/faults/add?"),
        ("/v1/plant", {"seed": "file"}, 404, "Unknown path"),
        ("/v1/faults/add", {"clientId": "c"}, 400, "Did you mean client_id?"),
        ("/v1/records", "{", 400, "not JSON"),
        ("/v1/records", "[]", 400, "must be a JSON object"),
        ("/v1/records", None, 400, "topic is missing"),
        ("/v1/records", {"topic": "\ud800"}, 400, "not valid Unicode"),
        ("/v1/records", {"topic": "u"}, 409, "There is no topic 'u'"),
        ("/v1/wait/offset", {"topic": "t", "offset": 2, "timeout": 0}, 504, "at offset 1 of 2"),
    ]:
        got, content = http(path, body)
        assert (got, sentence in content["message"]) == (status, True), content
    assert http("/v1/reset", method="GET")[0] == 405


def test_openapi_describes_every_operation(served):
    paths = http("/openapi.json", method="GET")[1]["paths"]
    assert len(paths) == len(OPERATIONS)
    schema = paths["/v1/wait/group"]["post"]["requestBody"]["content"]["application/json"]["schema"]
    assert (schema["required"], schema["properties"]["lag"]["type"]) == (["group"], "integer")


def test_the_control_and_wait_commands_operate_a_served_broker(served, kbroker, monkeypatch):
    kbroker("control snapshot --name saved")
    rule = kbroker("control faults add --api Fetch --error TOPIC_AUTHORIZATION_FAILED --count 1")
    assert "TOPIC_AUTHORIZATION_FAILED" in kbroker(
        "consume t --from-beginning --until-end", status=1
    )
    kbroker(f"wait hits {rule['id']}")
    assert [each["api"] for each in kbroker("control requests --failed")["requests"]] == ["Fetch"]
    assert kbroker("control faults list") == {"rules": []}
    assert kbroker("control clock advance 8d") == {"advanced": 8 * 86_400}
    kbroker("control produce t --json", '{"key": "k", "value": "v"}')
    assert [each["key"] for each in kbroker("control records t")["records"]] == ["k"]
    kbroker("control restore saved")
    kbroker("control configs set retention.ms=5000000 --topic t")
    assert kbroker("control configs get --topic t")["configs"]["retention.ms"] == "5000000"
    assert "must be a number" in kbroker("control quotas set request_percentage=x", status=1)
    assert "did you mean --topic?" in kbroker("control faults add --topci t", status=1)
    assert "No other node" in kbroker("control move-leader t", status=1)
    for _ in ("over HTTP", "as a Kafka client"):
        kbroker("wait offset t 1")
        kbroker("wait isr")
        assert kbroker("wait leader t") == {"node": 1}
        assert "t is at offset 1 of 2" in kbroker("wait offset t 2 --timeout 0", status=1)
        monkeypatch.delenv(URL_VARIABLE, raising=False)
    assert f"{URL_VARIABLE} is not set" in kbroker("control reset", status=1)


def test_a_control_address_that_is_in_use_is_refused(kbroker):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        line = f"serve --listen 127.0.0.1:0 --control {taken.getsockname()[1]}"
        assert "Address already in use" in kbroker(line, status=1)


def test_a_broker_without_control_or_web_options_does_not_import_those_packages():
    script = "import sys, kbroker.cli; kbroker.cli.main(['run', 'true']); print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", script], text=True).split()
    assert "kbroker.broker.node.broker" in loaded
    assert [
        each
        for each in loaded
        if each.startswith(("kbroker.harness.control.", "kbroker.services.web"))
    ] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "options", [[], pytest.param(["--nodes=2", "--secure"], marks=pytest.mark.full)]
)
def test_kbroker_run_passes_the_control_url_and_token_to_its_command(options):
    command = [*KBROKER, "run", "--control=127.0.0.1:0", "--topic=t", *options, "--", *KBROKER]
    out = subprocess.check_output([*command, "control", "records", "t"], timeout=2 * TIMEOUT_S)
    assert json.loads(out) == {"records": []}


@pytest.mark.full
def test_control_commands_kill_stop_pause_and_restart_the_nodes_of_a_cluster(
    kbroker, monkeypatch, tmp_path
):
    def states():
        return [each["state"] for each in kbroker("control status")["nodes"]]

    with started(
        "cluster", "start", "--port=0", "--control=0", "--topic=t", f"--data={tmp_path}"
    ) as found:
        for name, value in found.items():
            monkeypatch.setenv(name, value)
        kbroker("control move-leader t --to 2")
        rule = kbroker("control faults add --api Metadata --delay 0")
        for away, back in (("kill", "start"), ("stop", "start"), ("pause", "resume")):
            kbroker(f"control {away} --node 2")
            assert states() == ["running", "paused" if away == "pause" else "stopped", "running"]
            kbroker(f"control produce t {away}")
            kbroker(f"control {back} --node 2")
        # The launcher has polled the nodes all the time, and there was no client.
        assert kbroker(f"control faults get {rule['id']}")["hits"] == 0
        assert kbroker("control requests") == {"requests": []}
        kbroker("control stop")
        kbroker("control start")
        assert values() == ["kill", "stop", "pause"]

        os.kill(int((tmp_path / "node3/pid").read_text("utf-8")), 9)
        until(lambda: states()[2] == "stopped")
        assert "node 3 is not running" in kbroker("control reset", status=1)
        with started("serve", f"--config={tmp_path}/node3/server.properties"):
            kbroker("control reset")
            assert (states(), values()) == (["running"] * 3, [])


@pytest.mark.slow
def test_warnings_are_a_field_over_http_and_go_to_standard_error_in_a_command(served, capfd):
    sentence = "Topic 't' exists with 1 partition, not 2."
    assert http("/v1/create_topics", {"topics": ["t:2"]}) == (200, {"warnings": [sentence]})
    assert main(["control", "create-topics", "t:2"]) == 0
    assert capfd.readouterr() == ("", f"kbroker: warning: {sentence}\n")
