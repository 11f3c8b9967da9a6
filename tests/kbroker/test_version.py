"""`kbroker.__version__` is the version in pyproject.toml."""

import tomllib
from pathlib import Path

import pytest

import kbroker
from kbroker import cli

PYPROJECT = Path(__file__).parents[2] / "pyproject.toml"


def test_the_reported_version_matches_pyproject(capsys: pytest.CaptureFixture[str]) -> None:
    version = tomllib.loads(PYPROJECT.read_text("utf-8"))["project"]["version"]
    assert kbroker.__version__ == version
    assert cli.main(["--version"]) == 0
    assert capsys.readouterr().out == f"kbroker {version}\n"


def test_an_unknown_package_attribute_raises_attribute_error() -> None:
    with pytest.raises(AttributeError, match="no attribute 'nothing'"):
        kbroker.nothing  # type: ignore[attr-defined]  # noqa: B018
