"""The defaults of a run: the KBROKER_TEST_* variables, pytest's options, and their precedence."""

import pytest

from kbroker.testing import BrokerFailed, broker, cluster
from kbroker.testing.defaults import VARIABLES
from kbroker.testing.plans import make_plan

from .inner import Session

RUN = {
    "kbroker.release": "4.3",
    "kbroker.check": "true",
    "kbroker.check.allow": "stored-twice,topic=audit",
    "kbroker.chaos": "7",
}


@pytest.fixture
def variables(monkeypatch):
    for key, value in RUN.items():
        monkeypatch.setenv(VARIABLES[key], value)


@pytest.mark.parametrize(
    ("arguments", "changed"),
    [
        ({}, {}),
        ({"release": "3.9"}, {"kbroker.release": "3.9"}),
        ({"settings": {"kbroker.release": "3.9"}}, {"kbroker.release": "3.9"}),
        ({"release": "4.4", "settings": {"kbroker.release": "3.9"}}, {"kbroker.release": "4.4"}),
        ({"check": False}, {"kbroker.check": None}),
        ({"settings": {"kbroker.check": False}}, {"kbroker.check": "false"}),
        ({"allow": ["group=g"]}, {"kbroker.check.allow": "group=g"}),
        ({"chaos": 0}, {"kbroker.chaos": "0"}),
    ],
)
def test_arguments_override_settings_which_override_variables(variables, arguments, changed):
    expected = {key: value for key, value in (RUN | changed).items() if value is not None}
    assert make_plan(**arguments).settings == expected


def test_an_empty_variable_is_ignored(monkeypatch):
    for variable in VARIABLES.values():
        monkeypatch.setenv(variable, "")
    assert make_plan().settings == {}


@pytest.mark.parametrize("start", [broker, cluster])
@pytest.mark.parametrize(
    ("variable", "value", "reason"),
    [
        ("KBROKER_TEST_RELEASE", "3", "it knows 3.9"),
        ("KBROKER_TEST_CHECK", "1", "true or false"),
        ("KBROKER_TEST_CHECK_ALLOW", "stored-twise", "Did you mean stored-twice"),
        ("KBROKER_TEST_CHAOS", "true", "Not a number"),
        ("KBROKER_TEST_CHAOS", "-1", "at least 0"),
    ],
)
def test_an_invalid_variable_is_named_in_the_error(monkeypatch, start, variable, value, reason):
    monkeypatch.setenv(variable, value)
    with pytest.raises(BrokerFailed, match=f"{variable}: .*{value}.*{reason}"), start():
        raise AssertionError("it has started")


@pytest.mark.parametrize("variable", VARIABLES.values())
def test_a_spare_does_not_fit_once_a_variable_has_changed(variables, monkeypatch, variable):
    if variable not in [VARIABLES[key] for key in RUN]:
        monkeypatch.setenv(variable, "true")
    spare = make_plan()
    assert spare.starts_like(make_plan())
    monkeypatch.delenv(variable)
    assert not spare.starts_like(make_plan())


TESTS = """
import pytest
from kbroker.testing import ControlError

def modes(kafka):
    try:
        kafka.findings()
        is_checked = True
    except ControlError:
        is_checked = False
    try:
        seed = kafka.chaos().seed
    except ControlError:
        seed = None
    try:
        kafka.faults.add(api="Metadata", error="REBOOTSTRAP_REQUIRED").remove()
        is_3_9 = False
    except ValueError:
        is_3_9 = True
    return is_3_9, is_checked, seed

def test_unmarked(kafka):
    assert modes(kafka) == UNMARKED

@pytest.mark.kafka(release="3.9", check=False, chaos=None)
def test_arguments(kafka):
    assert modes(kafka) == (True, False, None)

@pytest.mark.kafka(settings={"kbroker.release": "4.4", "kbroker.check": False, "kbroker.chaos": 1})
def test_settings(kafka):
    assert modes(kafka) == (False, False, 1)

@pytest.fixture
def unchecked(monkeypatch):
    monkeypatch.setenv("KBROKER_TEST_CHECK", "false")

def test_a_variable_changes_after_the_spare_has_started(unchecked, kafka):
    assert not modes(kafka)[1]
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ini", "options", "unmarked"),
    [
        ("", "", (False, True, 7)),
        ("kafka_spare = false", "-o kafka_release=3.9 --kafka-chaos 8", (True, True, 8)),
    ],
)
def test_markers_override_options_which_override_variables_which_override_the_ini_file(
    tmp_path, variables, ini, options, unmarked
):
    session = Session(tmp_path, f"UNMARKED = {unmarked}\n{TESTS}", f"kafka_release = 3.9\n{ini}")
    out = session.run("-q", *options.split())
    assert "4 passed" in out, out
