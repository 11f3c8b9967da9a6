"""The pytest fixture `kafka`: a new, empty broker for one test, in a process of its own.

    def test_orders_arrive(kafka):
        producer = SomeProducer(bootstrap_servers=kafka.bootstrap)

`kafka_cluster` is the same with three nodes. The marker `kafka` takes the arguments of
`kbroker.testing.broker`, or of `cluster`:

    @pytest.mark.kafka(topics={"orders": 3}, settings={"log.retention.hours": 24})

With `kafka_in_process = true` in pytest's configuration, the broker is a thread of the test's
process; only then is the broker imported there. Nothing is started for a test without the fixture.
"""

from __future__ import annotations

import inspect
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest

# Import now, before any test or conftest.py patches system functions.
from kbroker.local.systems import why_unsupported
from kbroker.testing import BrokerFailed, broker, cluster
from kbroker.testing.launcher import prepare
from kbroker.testing.process import pass_on_logs
from kbroker.testing.report import sections

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

    from kbroker.testing import Kafka, KafkaCluster

IN_PROCESS = "kafka_in_process"
RELEASE = "kafka_release"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini(
        IN_PROCESS,
        "run the broker of the kafka fixture as a thread of the test's process (default: "
        "as a process of its own)",
        type="bool",
        default=False,
    )
    parser.addini(
        RELEASE,
        "the release of Apache Kafka that the broker of the kafka fixture answers as, such as 4.3 "
        "(default: the newest that kbroker knows)",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "kafka(topics=..., settings=..., port=..., nodes=...): arguments for the broker of the "
        "kafka or kafka_cluster fixture, as for kbroker.testing.broker and cluster",
    )


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> None:
    """Warm up the template process during the first tests, if any test needs a broker."""
    options = session.config
    if options.getini(IN_PROCESS) or options.option.collectonly:
        return
    names = {name for item in session.items for name in getattr(item, "fixturenames", ())}
    if not names.isdisjoint(("kafka", "kafka_cluster")):
        with suppress(BrokerFailed):  # tests that need a broker will report it
            prepare()


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_call() -> Iterator[None]:
    """Include the brokers' logs in the report of the test that produced them."""
    try:
        return (yield)
    finally:
        pass_on_logs()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the last errors and the groups of each running broker to the report of a failure."""
    report = yield
    if report.failed:
        report.sections.extend(sections())
    return report


@pytest.fixture(name="kafka")
def _kafka(request: pytest.FixtureRequest) -> Iterator[Kafka]:
    """Provide a fresh broker for one test. `kafka.bootstrap` is its HOST:PORT."""
    with broker(**_options(request, broker)) as kafka:
        yield kafka


@pytest.fixture(name="kafka_cluster")
def _kafka_cluster(request: pytest.FixtureRequest) -> Iterator[KafkaCluster]:
    """Provide a fresh cluster of three nodes for one test."""
    with cluster(**_options(request, cluster)) as kafka:
        yield kafka


def _options(request: pytest.FixtureRequest, start: Callable[..., object]) -> dict[str, Any]:
    """Collect the arguments for `start`. The nearest marker wins, and settings are merged."""
    if (sentence := why_unsupported()) is not None:
        pytest.fail(sentence, pytrace=False)
    release = request.config.getini(RELEASE)
    settings = {"kbroker.release": release} if release else {}
    options: dict[str, Any] = {"in_process": request.config.getini(IN_PROCESS)}
    known = inspect.signature(start).parameters
    for marker in reversed(list(request.node.iter_markers("kafka"))):
        for unknown in (*marker.args, *(name for name in marker.kwargs if name not in known)):
            pytest.fail(
                f"@pytest.mark.kafka does not take {unknown!r}. With the fixture "
                f"{request.fixturename}, its keyword arguments are: {', '.join(known)}.",
                pytrace=False,
            )
        options |= marker.kwargs
        settings |= marker.kwargs.get("settings") or {}
    return options | {"settings": settings}
