import pytest

from tests.kbroker.registry.clients import Direct


@pytest.fixture
def api():
    return Direct()
