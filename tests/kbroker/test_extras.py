"""The command that is advised for a missing extra."""

import importlib.metadata
import shlex
import sys

import pytest

from kbroker import extras

REQUIRED = [
    "trio>=0.27",
    'starlette>=0.40; extra == "web"',
    'kbroker[web]; extra == "registry"',
    'avro>=1.12; extra == "registry"',
]


@pytest.fixture(autouse=True)
def _installed(monkeypatch, tmp_path):
    monkeypatch.setattr(importlib.metadata, "requires", lambda name: REQUIRED)
    monkeypatch.setattr(importlib.metadata, "version", lambda name: "6.33.6")
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setattr(sys, "executable", "/my venv/bin/python")
    monkeypatch.setattr(extras, "find_spec", lambda name: name == "pip" or None)


def advised(extra):
    return shlex.split(extras.why_missing("--it", extra, "absent").split("Install it: ")[1])


def test_in_a_venv_its_own_pip_installs_the_libraries_and_not_kbroker():
    assert advised("web") == ["/my venv/bin/python", "-m", "pip", "install", "starlette>=0.40"]


def test_in_an_environment_without_pip_uv_installs_them(monkeypatch):
    monkeypatch.setattr(extras, "find_spec", lambda name: None)
    assert advised("web")[:-1] == ["uv", "pip", "install", "--python", "/my venv/bin/python"]


def test_in_an_environment_of_pipx_pipx_installs_them(tmp_path):
    (tmp_path / "pipx_metadata.json").touch()
    assert advised("web")[:-1] == ["pipx", "runpip", tmp_path.name, "install"]


def test_the_registry_includes_the_extra_web_and_keeps_the_installed_protobuf():
    assert advised("registry")[4:] == ["starlette>=0.40", "avro>=1.12", "protobuf==6.*"]
