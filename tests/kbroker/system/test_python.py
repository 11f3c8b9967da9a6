"""The user's commands get the user's Python, although uvx puts its own first on the PATH."""

import os
import subprocess
import sys

import pytest

from kbroker.system.python import prefer_users_path


@pytest.mark.parametrize(
    ("mark", "variables", "is_moved"),
    [
        ("CACHEDIR.TAG", {"UV": "uv", "VIRTUAL_ENV": "users"}, True),
        ("CACHEDIR.TAG", {"UV": "uv"}, True),
        ("envs/own/uv-receipt.toml", {"UV": "uv"}, True),
        ("CACHEDIR.TAG", {"UV": "uv", "VIRTUAL_ENV": "{prefix}"}, False),
        ("envs/own/CACHEDIR.TAG", {"UV": "uv"}, False),
        ("envs/own/uv-receipt.toml", {}, False),
    ],
    ids=["uvx", "uvx without a venv", "uvx of a tool", "uv run --with", "a project", "without uv"],
)
def test_only_the_environment_of_uvx_moves_to_the_end_of_the_path(
    tmp_path, monkeypatch, mark, variables, is_moved
):
    (own := tmp_path / "envs/own/bin").mkdir(parents=True)
    (tmp_path / mark).touch()
    monkeypatch.setattr(sys, "prefix", str(own.parent))
    monkeypatch.setattr(sys, "executable", str(own / "python"))
    monkeypatch.setenv("PATH", os.pathsep.join([str(own), "users"]))
    for name in ("UV", "VIRTUAL_ENV"):
        monkeypatch.delenv(name, raising=False)
    for name, text in variables.items():
        monkeypatch.setenv(name, text.format(prefix=own.parent))

    prefer_users_path()

    assert os.get_exec_path() == (["users", str(own)] if is_moved else [str(own), "users"])


def test_a_command_of_kbroker_moves_the_environment_of_uvx(tmp_path):
    (tmp_path / "uv-receipt.toml").touch()
    own = os.path.dirname(sys.executable)
    program = (
        "import os, sys; from kbroker.cli import main; sys.prefix = sys.argv.pop(); "
        "main(); print(os.environ['PATH'])"
    )
    variables = os.environ | {"UV": "uv", "PATH": os.pathsep.join([own, "users"])}

    printed = subprocess.check_output(
        [sys.executable, "-c", program, "--version", tmp_path], env=variables, text=True
    )

    assert printed.splitlines()[-1].split(os.pathsep) == ["users", own]
