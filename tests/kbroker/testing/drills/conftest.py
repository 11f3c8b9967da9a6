import os

import pytest

from tests.kit.processes import processes_with


@pytest.fixture
def marked(tmp_path, monkeypatch):
    """An environment whose processes the test can find, none of which may outlive it."""
    monkeypatch.chdir(tmp_path)
    yield {"PATH": os.environ["PATH"], "MARK": str(tmp_path)}
    assert not processes_with(f"MARK={tmp_path}")


@pytest.fixture
def _without_other_brokers():
    """Skip the parent folder's wait, which runs `ps` twice: these tests count no brokers."""
