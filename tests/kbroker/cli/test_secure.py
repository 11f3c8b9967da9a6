"""`--secure`, `--command-config`, `kbroker users` and `format --add-scram`."""

import json
import os
import subprocess
import sys

import pytest

from kbroker.common.inputs import UserError
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config.files.properties import properties_text
from kbroker.local.secure import SECURE_DIR
from kbroker.local.settings import broker_settings
from kbroker.testing import broker
from tests.kbroker.security.authentication.secured_broker import SCRAM, login
from tests.kit.private import is_private, share_with_all
from tests.kit.signals import IS_WINDOWS

KBROKER = (sys.executable, "-m", "kbroker")


def run(*words, cwd):
    environment = {**os.environ, "TMPDIR": str(cwd)}
    done = subprocess.run(
        [*KBROKER, *words],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        cwd=cwd,
        env=environment,
    )
    assert done.returncode == 0, done.stderr
    return done


def secure_config(directory, **keys):
    return broker_settings({SECURE_DIR: str(directory), **keys}, None, ()).config


def test_generated_secrets_are_private_random_and_reused_at_the_next_start(tmp_path):
    first = secure_config(tmp_path / "a")
    assert set(map(is_private, tmp_path.rglob("*"))) == {True}
    (tmp_path / "a").rename(tmp_path / "moved")
    assert secure_config(tmp_path / "moved").static == first.static
    moved = tmp_path / "moved"
    assert f"{moved}/ca.pem" in (moved / "bob.librdkafka.conf").read_text("utf-8")
    assert secure_config(tmp_path / "a").kbroker_scram_users != first.kbroker_scram_users


def test_secure_mode_refuses_an_unsuitable_secrets_directory_or_setting(tmp_path):
    directory = tmp_path / "a"
    secure_config(directory)
    with pytest.raises(UserError, match="has other files"):
        secure_config(tmp_path)
    with pytest.raises(UserError, match="not valid for elsewhere"):
        secure_config(directory, listeners="PLAINTEXT://elsewhere:1")
    with pytest.raises(UserError, match=r"ssl\.keystore\.location cannot be set"):
        secure_config(directory, **{"ssl.keystore.location": "x"})
    (directory / "secrets.json").write_text("[]")
    with pytest.raises(UserError, match="is damaged"):
        secure_config(directory)
    share_with_all(directory / "secrets.json")
    with pytest.raises(UserError, match="Properties, Security" if IS_WINDOWS else "chmod 600"):
        secure_config(directory)


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), pytest.param(("--nodes=3",), marks=pytest.mark.full)])
def test_run_gives_its_command_a_login_and_removes_the_secrets(tmp_path, options):
    done = run(
        "run",
        "--secure",
        "--topic=a",
        *options,
        "--",
        *KBROKER,
        "users",
        "list",
        "--json",
        cwd=tmp_path,
    )
    assert {each["user"] for each in json.loads(done.stdout)} == {"admin", "alice", "bob"}
    assert (done.stderr, list(tmp_path.iterdir())) == ("", [])


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["serve", pytest.param("cluster start", marks=pytest.mark.full)]
)
def test_a_secure_broker_requires_a_login_and_acls(shell, tmp_path, command):
    options = ("--secure", "--detach", "--listen=127.0.0.1:0", "--data=data", "--topic=a")
    started = run(*command.split(), *options, cwd=tmp_path)
    try:
        at = "--bootstrap=" + started.stdout.removeprefix("ready: ").strip()
        admin, alice = (
            f"--command-config={tmp_path}/kbroker-secure/{user}.properties"
            for user in ("admin", "alice")
        )
        assert "export KBROKER_COMMAND_CONFIG=" in started.stderr
        assert "TLS" in shell.run("topics", "list", at, status=1)
        shell.run("produce", "a", at, admin, typed="hello\n")
        assert [each["name"] for each in shell.run_json("topics", "list", at, admin)] == ["a"]
        assert shell.run_json("topics", "list", at, alice) == []
        assert "AUTHORIZATION" in shell.run("users", "set", "admin", at, alice, typed="x", status=1)
    finally:
        shell.run("stop", f"--data={tmp_path}/data")


@pytest.mark.parametrize("release", ["4.3", "4.4"])
def test_a_scram_user_added_by_format_can_manage_other_users(shell, tmp_path, release):
    def as_user(user, password):
        path = tmp_path / user
        path.write_text(
            properties_text(
                {"security.protocol": "SASL_PLAINTEXT", **login(SCRAM, user, password)}
            ),
            "utf-8",
        )
        return f"--bootstrap={kafka.bootstrap}", f"--command-config={path}"

    formatting = ("format", f"--data={tmp_path}/data", f"--as={release}", "--add-scram")
    assert "sesame" not in shell.run(*formatting, f"{SCRAM}=[name=a,pasword=sesame]", status=1)
    shell.run(*formatting, f"{SCRAM}=[name=root,password=sesame,iterations=5000]")
    settings = {
        "log.dirs": f"{tmp_path}/data",
        "kbroker.release": release,
        "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
        "security.inter.broker.protocol": "SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": SCRAM,
    }
    with broker(settings=settings) as kafka:
        root, bob = as_user("root", "sesame"), as_user("bob", ' "grüß\\')
        shell.run("users", "set", "bob", *root, typed=' "grüß\\\r\n')
        assert shell.run("users", "list", *bob).count("bob") == 2
        shell.run("users", "delete", "bob", *root)
        assert shell.run_json("users", "list", *root) == [
            {"user": "root", "mechanism": SCRAM, "iterations": 5000}
        ]
        assert "invalid credentials" in shell.run("users", "list", *bob, status=1)
        assert "has no SCRAM" in shell.run("users", "delete", "bob", *root, status=1)
