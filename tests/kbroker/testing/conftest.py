"""Fixtures for the tests of `broker()` and `cluster()`."""

import os
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit.waiting import comes_to
from kbroker.pytest_plugin import SERIES

from .inner import brokers_of

if TYPE_CHECKING:
    from pathlib import Path

MODES = ["process", "thread"]


@pytest.fixture(params=MODES)
def is_thread(request: pytest.FixtureRequest) -> bool:
    """Run the test with the broker in a child process, and again with it in a thread."""
    return bool(request.param == "thread")


@pytest.fixture
def temporary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = tmp_path / "tmp"
    folder.mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    return folder


@pytest.fixture(autouse=True)
def _without_other_brokers(request):
    """End the brokers of the previous and the next test, because these tests count processes."""
    series = request.config.pluginmanager.get_plugin(SERIES)
    if series.spares is not None:
        series.discard()
        comes_to(lambda: brokers_of(os.getpid()), [])
