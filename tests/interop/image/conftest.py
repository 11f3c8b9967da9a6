"""Fixtures for the tests that run containers."""

import pytest


@pytest.fixture(scope="session")
def idle_engine():
    from tests.interop.image.engine import build, running_engine

    build()
    with running_engine() as running:
        yield running


@pytest.fixture
def engine(idle_engine, monkeypatch):
    """Provide an engine with the image. The test runs in its network, and its clients use it."""
    for name, value in idle_engine.environment.items():
        monkeypatch.setenv(name, value)
    with idle_engine.network():
        yield idle_engine
    idle_engine.remove_containers()
