"""The fixtures of this folder. `.ci/full tests/interop/windows` runs its tests."""

import os
import subprocess
import sys

import pytest

from tests.interop.hosts import is_in_own_network

from . import wine
from .brokers import WindowsKbroker


@pytest.fixture(scope="session")
def wheel(tmp_path_factory):
    """Build the wheel from a copy, since setuptools leaves files in the source and reuses them."""
    folder = tmp_path_factory.mktemp("wheel")
    source = wine.checkout(folder / "source")
    pip = [sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps", "--wheel-dir", folder]
    subprocess.run(
        [*pip, "--no-index", "--no-build-isolation", source],
        env=os.environ | {"KBROKER_COMPILE": "never"},
        check=True,
    )
    (built,) = folder.glob("kbroker-*.whl")
    return built


@pytest.fixture(scope="session")
def windows(tmp_path_factory, wheel):
    """Return a `Wine` whose Python has the wheel, with all that its tests need."""

    assert is_in_own_network(), "run: .ci/full tests/interop/windows"
    with wine.running(tmp_path_factory.mktemp("wine")) as running:
        running.install(f"{wine.windows_path(wheel)}[test,compat]")
        yield running


@pytest.fixture(scope="session")
def clone(windows):
    """Return a checkout in the home of a user whose name has a space and is not ASCII."""
    return wine.checkout(windows.drive / "users/Zoë Ψ/kbroker")


@pytest.fixture
def windows_broker(windows, tmp_path):
    """Return a function that makes a `WindowsKbroker` from its settings. It is not started."""
    made = []

    def make(settings=None, **options):
        made.append(WindowsKbroker(windows, tmp_path / f"broker-{len(made)}", settings, **options))
        return made[-1]

    yield make
    for each in made:
        each.kill()
