"""The command that is advised for a missing extra."""

import importlib.metadata
import shlex
import sys

import pytest

from kbroker.common import extras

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
    command = extras.why_missing("--it", extra, "absent").split("Install it: ")[1]
    return shlex.split(command.removeprefix("& "))  # PowerShell needs it before a quoted program


def test_install_advice_in_a_venv_names_its_pip_and_only_the_libraries():
    assert advised("web") == ["/my venv/bin/python", "-m", "pip", "install", "starlette>=0.40"]


def test_install_advice_names_uv_in_an_environment_without_pip(monkeypatch):
    monkeypatch.setattr(extras, "find_spec", lambda name: None)
    assert advised("web")[:-1] == ["uv", "pip", "install", "--python", "/my venv/bin/python"]


def test_install_advice_names_pipx_in_a_pipx_environment(tmp_path):
    (tmp_path / "pipx_metadata.json").touch()
    assert advised("web")[:-1] == ["pipx", "runpip", tmp_path.name, "install"]


def test_install_advice_for_the_registry_adds_the_web_extra_and_pins_protobuf():
    assert advised("registry")[4:] == ["starlette>=0.40", "avro>=1.12", "protobuf==6.*"]
