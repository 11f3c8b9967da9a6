"""The login that the registry of a secure broker is given, and who knows it."""

import json
import subprocess
import sys
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config.files.properties import load_properties
from kbroker.services.registry.decoding import Decoder
from kbroker.testing import broker, cluster
from tests.kbroker.services.registry.clients import Http
from tests.kbroker.services.web.serving import KBROKER, fetch, started

USER_INFO = "basic.auth.user.info"
ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
WITH_ACLS = [f"--set={key}={text}" for key, text in ACLS.items()]


def parts_of(url):
    """Return the URL without its login, and the login."""
    login, _, address = urlsplit(url).netloc.rpartition("@")
    return f"http://{address}", login


@pytest.mark.parametrize("start", [broker, partial(broker, in_process=True), partial(cluster, 1)])
def test_the_registry_of_a_secure_fixture_needs_the_login_that_its_url_and_settings_have(start):
    with start(secure=True, registry=True) as kafka:
        bare, login = parts_of(kafka.registry_url)
        assert Http(bare)("GET /subjects") == Http(bare)("DELETE /subjects/s") == 401
        assert Decoder(kafka.registry_url).request("GET", "/subjects") == (200, [])
        assert kafka.client_settings("java", "alice")[USER_INFO] == login
        assert load_properties(f"{kafka.secure_dir}/bob.properties")[USER_INFO] == login
        assert Path(kafka.secure_dir, "registry.login").read_text() == login
        # The registry has no TLS, so its password must not be one of the broker's.
        assert login.partition(":")[2] not in Path(kafka.secure_dir, "secrets.json").read_text()


def test_the_users_own_login_replaces_the_generated_one(monkeypatch):
    monkeypatch.setenv("KBROKER_REGISTRY_LOGIN", "app:secret")
    with broker(secure=True, registry=True) as kafka:
        assert parts_of(kafka.registry_url) == (kafka.registry_url, "")
        assert Decoder(kafka.registry_url).request("GET", "/subjects") == (200, [])
        assert USER_INFO not in kafka.client_settings("java")
        assert USER_INFO not in load_properties(f"{kafka.secure_dir}/bob.properties")


@pytest.mark.slow
@pytest.mark.parametrize("options", [["--secure"], ["--secure", "--nodes=1"], WITH_ACLS])
def test_the_command_of_a_secure_run_gets_a_url_with_the_login(options):
    script = "import os; print(os.environ['SCHEMA_REGISTRY_URL'], flush=True); input()"
    words = "run", *options, "--registry=0", "--", sys.executable, "-c", script
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([*KBROKER, *words], **pipes) as process:
        url = process.stdout.readline().strip()
        assert Http(parts_of(url)[0])("GET /subjects") == 401
        assert Decoder(url).request("GET", "/subjects") == (200, [])
        process.communicate("\n", TIMEOUT_S)
    assert process.returncode == 0


@pytest.mark.slow
@pytest.mark.parametrize("command", [("serve",), ("cluster", "start", "--nodes=1")])
def test_a_secure_server_prints_no_login_and_its_commands_and_console_know_it(command, tmp_path):
    lines = [{"subject": "t-value", "type": "AVRO", "schema": '"int"'}, {"topic": "t", "value": 21}]
    (seed := tmp_path / "seed.jsonl").write_text("\n".join(map(json.dumps, lines)))
    options = "--port=0", f"--secure-dir={tmp_path}/s", "--registry=0", f"--seed={seed}"
    with started(*command, *options, "--console") as found:
        url = found["SCHEMA_REGISTRY_URL"]
        assert (parts_of(url)[1], Http(url)("GET /subjects")) == ("", 401)
        console, _, token = found["KBROKER_CONSOLE_URL"].partition("#token=")
        assert "t-value" in fetch(console, "/api/schemas", "{}", Authorization=f"Bearer {token}")[1]
        words = [f"--bootstrap={found['KAFKA_BOOTSTRAP_SERVERS']}", f"--registry-url={url}"]
        words.append(f"--command-config={tmp_path}/s/admin.properties")
        run = partial(subprocess.run, capture_output=True, text=True, timeout=TIMEOUT_S)
        assert run([*KBROKER, "produce", "t", *words], input="22\n").returncode == 0
        done = run([*KBROKER, "consume", "t", "--from-beginning", "--until-end", *words])
        assert done.stdout == "21\n22\n"


@pytest.mark.parametrize("start", [broker, partial(cluster, 1)])
def test_the_registry_of_a_fixture_with_its_own_acls_needs_the_login_in_its_url(start):
    with start(settings=ACLS, registry=True) as kafka:
        bare, login = parts_of(kafka.registry_url)
        assert Http(bare)("GET /subjects") == Http(bare)("DELETE /subjects/s") == 401
        assert Decoder(kafka.registry_url).request("GET", "/subjects") == (200, [])
        assert kafka.client_settings("java")[USER_INFO] == login


@pytest.mark.parametrize("options", [{"settings": ACLS}, {"secure": True}])
def test_a_user_can_ask_for_an_open_registry(monkeypatch, options):
    monkeypatch.setenv("KBROKER_REGISTRY_LOGIN", "none")
    with broker(registry=True, **options) as kafka:
        assert parts_of(kafka.registry_url) == (kafka.registry_url, "")
        assert Decoder(kafka.registry_url).request("GET", "/subjects") == (200, [])


@pytest.mark.slow
@pytest.mark.parametrize("command", [("serve",), ("cluster", "start", "--nodes=1")])
def test_a_server_with_its_own_acls_prints_the_random_login_of_its_registry(command):
    with started(*command, "--port=0", "--registry=0", *WITH_ACLS) as found:
        url, login = found["SCHEMA_REGISTRY_URL"], found["KBROKER_REGISTRY_LOGIN"]
        assert Http(url)("GET /subjects") == 401
        assert Decoder(url, login.encode()).request("GET", "/subjects") == (200, [])
