"""How the phases of one test become a check."""

from pathlib import Path

import pytest

from kbroker.compat.command import pytest_checks
from kbroker.compat.raw import RawClient
from kbroker.compat.reports.results import Field
from kbroker.wire.messages.metadata import MetadataRequest


def throw(error):
    raise error


def make_topic():
    throw(OSError("no"))


def create_topic():
    throw(OSError("no"))


def coordinate():
    throw(OSError("no"))


@pytest.fixture
def observer(monkeypatch):
    monkeypatch.setattr(RawClient, "latest", "of an earlier test")
    monkeypatch.setattr(pytest_checks, "SUITE", Path(__file__).parent)
    return pytest_checks.Observer(None)


def observed(observer, call=int, teardown=int):
    checks = []
    observer._on_check = checks.append
    observer.pytest_runtest_logstart("compat/behaviour/test_fetch.py::test_a")
    for when, phase in (("setup", int), ("call", call), ("teardown", teardown)):
        hook = observer.pytest_runtest_makereport(pytest.CallInfo.from_call(phase, when))
        list(hook)
    (check,) = checks
    return check


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (pytest.skip.Exception("Fetch v4 is not advertised"), "not supported"),
        (pytest.skip.Exception("share.version is not finalized"), "not supported"),
        (pytest.skip.Exception("the config is refused"), "not supported"),
        (pytest.skip.Exception("too slow to judge"), "not judged"),
        (OSError("IncompatibleBrokerVersion"), "not supported"),
        (OSError("Fetch v4 is not advertised"), "different"),
        (pytest.fail.Exception("no progress"), "different"),
    ],
    ids=str,
)
def test_only_a_missing_api_or_feature_is_not_supported(observer, error, outcome):
    check = observed(observer, lambda: throw(error))
    assert (check.outcome, str(error) in check.reason) == (outcome, outcome != "different")


def test_a_failed_teardown_does_not_change_the_outcome(observer):
    check = observed(observer, teardown=make_topic)
    assert (check.outcome, check.differences) == ("equal", [])


@pytest.mark.parametrize("helper", [make_topic, create_topic, coordinate])
def test_a_failure_inside_a_preparing_helper_is_named_after_it(observer, helper):
    check = observed(observer, helper)
    reason = f"a preparation failed: OSError in {helper.__name__}"
    assert (check.outcome, check.reason) == ("not judged", reason)


@pytest.mark.parametrize(
    ("operator", "expected", "kind"),
    [
        ("==", "None", "null or empty"),
        ("is", "None", "other values"),
        ("<", "< None", "other values"),
    ],
)
def test_a_failure_has_its_own_comparison_statement_and_last_request(
    observer, operator, expected, kind
):
    def test():
        RawClient.latest = MetadataRequest(), 4, None
        observer.pytest_assertrepr_compare(operator, [], None)
        throw(AssertionError())

    (found,) = observed(observer, test).differences
    assert (found.fields, found.mismatches) == ((Field("", expected, "[]"),), (kind,))
    assert (found.api, found.version, found.actual) == ("Metadata", 4, "no response")
    assert found.place == "AssertionError at throw(AssertionError())"
    assert found.failure.endswith("\ntest: throw(AssertionError())\nthrow: raise error")
    (later,) = observed(observer, lambda: throw(AssertionError("x" * 9999))).differences
    assert (later.fields, later.mismatches, later.api) == ((), (), "")
    assert later.failure.count("x") < 2100
