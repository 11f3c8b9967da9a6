"""How the phases of one test become a check."""

import re
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, KafkaException

from kbroker.compat.command import pytest_checks
from kbroker.compat.command.pytest_checks import SUITE
from kbroker.compat.differential.scenarios import all_scenarios
from kbroker.compat.fatal import FatalRequest
from kbroker.compat.kit.waiting import WaitTimeout, comes_to
from kbroker.compat.marks import Timed, Unsent
from kbroker.compat.raw import Connector
from kbroker.compat.reports.baseline import keyed_fields
from kbroker.compat.reports.impact import leaf
from kbroker.compat.reports.results import Field, Obstacle
from kbroker.compat.reports.stock_clients import APIS
from kbroker.compat.reports.tables import table
from kbroker.compat.served import NotServed
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse


def throw(error):
    raise error


class TopicAuthorizationFailedError(RuntimeError):
    errno = 29  # as in kafka-python and aiokafka


def make_topic():
    throw(OSError("no"))


def create_topic():
    throw(OSError("no"))


def coordinate():
    throw(OSError("no"))


@pytest.fixture
def observer(monkeypatch, request):
    monkeypatch.setattr(pytest_checks, "SUITE", Path(__file__).parent)
    made = pytest_checks.Observer(Connector(None, latest="of an earlier test"), None)
    made.item = request.node
    return made


def observed(observer, call=int, teardown=int):
    checks = []
    observer._on_check = checks.append
    observer.pytest_runtest_logstart("compat/behaviour/test_fetch.py::test_a")
    for when, phase in (("setup", int), ("call", call), ("teardown", teardown)):
        hook = observer.pytest_runtest_makereport(
            observer.item, pytest.CallInfo.from_call(phase, when)
        )
        list(hook)
    (check,) = checks
    return check


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (pytest.skip.Exception("Fetch v4 is not served"), "not judged"),
        (OSError("IncompatibleBrokerVersion"), "not supported"),
        (OSError("Fetch v4 is not advertised"), "different"),
        (pytest.fail.Exception("no progress"), "different"),
    ],
    ids=str,
)
def test_only_a_missing_api_or_feature_is_not_supported(observer, error, outcome):
    check = observed(observer, lambda: throw(error))
    assert (check.outcome, str(error) in check.reason) == (outcome, outcome != "different")


@pytest.mark.parametrize(
    ("cause", "outcome", "obstacle"),
    [
        (NotServed(), "not supported", None),
        (FatalRequest(), "not judged", Obstacle.CRASH),
        (TimeoutError(), "not judged", Obstacle.TOO_SLOW),
    ],
)
def test_the_cause_of_a_skip_decides_its_outcome(observer, cause, outcome, obstacle):
    (skip := pytest.skip.Exception("any words")).__cause__ = cause
    check = observed(observer, lambda: throw(skip))
    assert (check.outcome, check.obstacle) == (outcome, obstacle)


@pytest.mark.parametrize(
    ("error", "value", "is_timed"),
    [
        *((error, 1, True) for error in (TimeoutError(), WaitTimeout(1, "a leader"))),
        (pytest.fail.Exception("no progress"), 1, True),
        (AssertionError(), 1.5, True),
        (AssertionError("the timeout is wrong"), 1, False),
    ],
)
def test_a_failure_is_timed_if_it_waited_in_vain_or_compared_seconds(
    observer, error, value, is_timed
):
    def test():
        observer.pytest_assertrepr_compare("<", value, 0)
        throw(error)

    (difference,) = observed(observer, test).differences
    assert (Timed.FAILURE in difference.marks) == is_timed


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
        observer._connector.latest = MetadataRequest(), 4, None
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


@pytest.mark.parametrize(
    ("error", "codes"),
    [
        (TopicAuthorizationFailedError(), ("NONE", "TOPIC_AUTHORIZATION_FAILED")),
        (KafkaException(KafkaError(30)), ("NONE", "GROUP_AUTHORIZATION_FAILED")),
        (AssertionError("a member said: NOT_COORDINATOR"), ("NONE", "NOT_COORDINATOR")),
        (KafkaException(KafkaError(KafkaError._TIMED_OUT)), ()),
        (OSError(3, "not an error of Kafka"), ()),
    ],
)
def test_a_failure_has_the_error_code_that_a_stock_client_reports(observer, error, codes):
    assert observed(observer, lambda: throw(error)).differences[0].codes == codes


def test_a_wait_in_vain_has_the_codes_that_it_compared_and_keeps_its_key_in_baselines(observer):
    def test():
        comes_to(lambda: 0, ErrorCode.UNKNOWN_MEMBER_ID, timeout_s=0)

    (found,) = observed(observer, test).differences
    assert found.codes == ("UNKNOWN_MEMBER_ID", "NONE")
    assert [field for (_, field), _ in keyed_fields("a", found)] == [found.place]


def test_a_wait_in_vain_has_both_values_and_the_field_that_the_test_reads(observer, monkeypatch):
    monkeypatch.setattr(
        pytest_checks, "_is_of_a_test", lambda path: "compat" in path.parts
    )  # with the kit
    response = MetadataResponse(controller_id=7)

    def test():
        observer._connector.latest = MetadataRequest(), 4, response
        comes_to(lambda: response.controller_id, 1, timeout_s=0)

    (found,) = observed(observer, test).differences
    assert (found.fields, found.mismatches) == ((Field("", "1", "7"),), ("other values",))
    assert found.sources == ("controller_id",)


def test_a_condition_that_stays_false_is_not_taken_for_a_field_with_the_value_0(observer):
    response = MetadataResponse(controller_id=0)

    def test():
        observer._connector.latest = MetadataRequest(), 4, response
        comes_to(lambda: response.controller_id > 0, True, timeout_s=0)

    (found,) = observed(observer, test).differences
    assert found.sources == found.mismatches == ()


@pytest.mark.shows("Fetch")
@pytest.mark.marked(Unsent.BATCH)
def test_a_failure_has_what_its_test_declares_unless_a_preparation_failed(observer):
    (found,) = observed(observer, lambda: throw(OSError())).differences
    assert (found.shows, found.marks) == ({"Fetch"}, {Unsent.BATCH})
    (found,) = observed(observer, make_topic).differences
    assert found.shows == found.marks == set()


def test_each_term_of_a_test_or_a_feature_is_an_api_or_its_field_or_an_error():
    text = "".join(path.read_text("utf-8") for path in SUITE.glob("*/test_*.py"))
    terms = re.findall(r'"([^"]*)"', "".join(re.findall(r"mark\.shows\(([^)]*)", text)))
    terms += [term for feature in table("features").values() for term in feature]
    others = {"Produce.acks", "Fetch.max_bytes", "Fetch.codec", "CreateTopics.validate_only"}
    others |= {one.name for one in all_scenarios()}
    assert len(terms) > 50
    for api, _, name in (term.partition(".") for term in set(terms) - others):
        assert api in APIS
        assert name in ErrorCode.__members__ or leaf(api, name) == name, (api, name)
