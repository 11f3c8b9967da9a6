"""--registry on the commands that start brokers, and decoding in `consume` and the console."""

import json
import socket
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from kbroker import testing
from kbroker.cli.shared.records.encoding import PAUSE_S
from kbroker.common.inputs import UserError
from kbroker.compat.kit import waiting
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.services.registry.validation import VALIDATE_VARIABLE, validates_new_schemas
from tests.kbroker.services.registry.clients import Http, record
from tests.kbroker.services.web.serving import KBROKER, fetch, started

pytestmark = pytest.mark.slow


def run(*words):
    return subprocess.run([*KBROKER, *words], capture_output=True, text=True, timeout=TIMEOUT_S)


def first_in_console(url, topic="t"):
    body = json.dumps({"topic": topic, "start": "oldest", "search": '"a":21'})
    token = url.partition("#token=")[2]
    found = json.loads(fetch(url, "/api/records", body, Authorization=f"Bearer {token}")[1])
    return found["rows"][0]["value"]["decoded"]


def test_schemas_survive_a_restart_and_decode_records(tmp_path):
    values = ["\0\0\0\0\1*", "plain", "\0\0\0\0\7*"]
    seed = tmp_path / "seed"
    lines = [{"topic": "t", "value": each} for each in values]
    lines.append({"topic": "h", "value": "*", "headers": {"__value_schema_id": "\0\0\0\0\1"}})
    seed.write_text("".join(json.dumps(each) + "\n" for each in lines), "utf-8")
    serve = "serve", "--listen=127.0.0.1:0", f"--data={tmp_path}/data", "--registry=0"
    with started(*serve, f"--seed={seed}") as found:
        assert Http(found["SCHEMA_REGISTRY_URL"]).register("t-value", record(a="int")) == 1

    with started(*serve, "--console") as found, socket.socket() as deaf:
        assert first_in_console(found["KBROKER_CONSOLE_URL"]) == '{"a":21}'
        assert first_in_console(found["KBROKER_CONSOLE_URL"], "h") == '{"a":21}'
        bootstrap = f"--bootstrap={found['KAFKA_BOOTSTRAP_SERVERS']}"
        registry = f"--registry-url={found['SCHEMA_REGISTRY_URL']}"
        with started("console", bootstrap, registry, ready="url") as console:
            assert first_in_console(console["url"]) == '{"a":21}'

        consume = "consume", "t", "--from-beginning", "--until-end", bootstrap
        done = run(*consume, registry)
        assert done.stdout.splitlines() == ['{"a":21}', *values[1:]]
        assert "t-0, offset 2: Cannot decode with schema 7" in done.stderr
        assert run("consume", "h", *consume[2:], registry).stdout == '{"a":21}\n'

        deaf.bind(("127.0.0.1", 0))
        done = run(*consume, f"--registry-url=http://127.0.0.1:{deaf.getsockname()[1]}")
        assert (done.returncode, done.stdout) == (1, "")
        assert "Cannot use the registry" in done.stderr


@pytest.mark.parametrize("nodes", [(), pytest.param(("--nodes=3",), marks=pytest.mark.full)])
def test_kbroker_run_passes_the_registry_url_to_its_command(nodes):
    program = (
        "import os; from tests.kbroker.services.registry.clients import Http;"
        "print(Http(os.environ['SCHEMA_REGISTRY_URL']).register('s', ['null']))"
    )
    done = run("run", "--registry=0", *nodes, "--", sys.executable, "-c", program)
    assert done.stdout == "1\n", done.stderr


def test_a_variable_turns_the_check_of_avro_defaults_off(monkeypatch):
    monkeypatch.setenv(VALIDATE_VARIABLE, "false")
    with started("serve", "--listen=127.0.0.1:0", "--registry=0") as found:
        api = Http(found["SCHEMA_REGISTRY_URL"])
        assert api.register("s", record(a=("string", None))) == 1
        api("PUT /config", validateNewSchemas=True)
        assert api.register("t", record(a=("string", None))) == 42201
    monkeypatch.setenv(VALIDATE_VARIABLE, "no")
    with pytest.raises(UserError, match="must be true or false"):
        validates_new_schemas()


def test_running_commands_use_the_schemas_that_ids_have_after_a_restore():
    with testing.broker(registry=True, topics=["t"]) as kafka, ExitStack() as stack:
        api, saved = Http(kafka.registry_url), kafka.snapshot()
        api.register("t-value", record(a="int"))
        words = f"--bootstrap={kafka.bootstrap}", f"--registry-url={kafka.registry_url}"
        console = stack.enter_context(started("console", *words, ready="url"))["url"]
        consume = *KBROKER, "consume", "t", "--from-beginning", "--max=2", *words
        consumer = stack.enter_context(subprocess.Popen(consume, stdout=subprocess.PIPE))
        stack.callback(consumer.kill)
        kafka.produce("t", [b"\0\0\0\0\1*"])
        assert consumer.stdout.readline().strip() == b'{"a":21}'
        assert first_in_console(console) == '{"a":21}'
        kafka.restore(saved)
        api.register("t-value", record(b="int", a="int"))
        kafka.produce("t", [b"\0\0\0\0\1\2*"] * 2)
        assert consumer.stdout.readline().strip() == b'{"b":1,"a":21}'
        assert first_in_console(console) == '{"b":1,"a":21}'


def test_a_running_producer_uses_the_new_id_of_its_schema_after_a_pause():
    with testing.broker(registry=True, topics=["t"]) as kafka:
        api = Http(kafka.registry_url)
        api.register("t-value", '"int"')
        words = f"--bootstrap={kafka.bootstrap}", f"--registry-url={kafka.registry_url}"
        produce = *KBROKER, "produce", "t", "--stream", *words
        with subprocess.Popen(produce, stdin=subprocess.PIPE, bufsize=0) as producer:
            producer.stdin.write(b"1\n")
            waiting.until(lambda: kafka.records("t"))
            assert run("topics", "delete", "_schemas", words[0]).returncode == 0
            assert api.register("t-value", '"int"') == 2
            time.sleep(PAUSE_S)
            producer.stdin.write(b"2\n")
        assert [each.value for each in kafka.records("t")] == [b"\0\0\0\0\1\2", b"\0\0\0\0\2\4"]
