"""Fixtures for the tests of `broker()` and `cluster()`."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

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
