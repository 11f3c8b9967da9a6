"""Fixtures for the tests of all three libraries."""

from __future__ import annotations

import pytest

from tests.interop.libraries.stranger import Stranger, built_archive


@pytest.fixture(scope="session")
def archive():
    """Provide the folder that has the program `kbroker` and its interpreter."""
    return built_archive()


@pytest.fixture
def stranger():
    """Provide a user who is not root, has no Python, and works outside the checkout."""
    with Stranger() as user:
        yield user
