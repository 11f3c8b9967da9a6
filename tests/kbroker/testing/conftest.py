"""For the tests of brokers and of clusters."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from pathlib import Path

MODES = ["process", "thread"]


@pytest.fixture(params=MODES)
def is_thread(request: pytest.FixtureRequest) -> bool:
    """Each way to run a broker."""
    return bool(request.param == "thread")


@pytest.fixture
def temporary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = tmp_path / "tmp"
    folder.mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    return folder
