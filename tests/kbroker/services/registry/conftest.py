import pytest

from tests.kbroker.services.registry.clients import Direct


@pytest.fixture
def api():
    return Direct()
