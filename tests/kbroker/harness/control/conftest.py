import pytest

from .clients import Clients


@pytest.fixture
def clients(kafka):
    with Clients(kafka) as opened:
        yield opened
