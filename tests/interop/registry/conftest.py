import pytest

from kbroker import testing


@pytest.fixture(scope="module")
def served():
    with testing.broker(registry=True) as kafka:
        yield kafka
