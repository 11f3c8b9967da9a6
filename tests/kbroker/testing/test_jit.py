"""Which processes get the variable that turns on CPython's JIT."""

import os

import psutil
import pytest

from kbroker import testing
from kbroker.system import python
from kbroker.testing import launcher
from tests.kit.signals import needs_posix


@pytest.fixture
def new_template():
    launcher.end_all()
    yield
    launcher.end_all()


def variables_of_new_processes(known):
    """Return the value with which each process was started."""
    new = set(psutil.Process().children(recursive=True)) - known
    return [each.environ().get("PYTHON_JIT") for each in new]


@needs_posix("a fork, which shows the environment of its template")
@pytest.mark.usefixtures("new_template")
@pytest.mark.parametrize(
    ("is_tested", "users_value", "expected"),
    [(True, None, "1"), (True, "0", "0"), (False, None, None), (False, "1", "1")],
)
def test_a_fixtures_broker_gets_a_tested_jit_unless_the_user_has_chosen(
    monkeypatch, is_tested, users_value, expected
):
    monkeypatch.setattr(python, "IS_JIT_TESTED", is_tested)
    monkeypatch.delenv("PYTHON_JIT", raising=False)
    if users_value is not None:
        monkeypatch.setenv("PYTHON_JIT", users_value)
    known = set(psutil.Process().children(recursive=True))
    with testing.broker():
        assert variables_of_new_processes(known) == [expected, expected]  # template and broker
        assert os.environ.get("PYTHON_JIT") == users_value
