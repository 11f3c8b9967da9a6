"""The suite's pytest plugin: its options, its markers, and the selection of its tests.

A session has it once, however many folders use it. `fixtures.py` registers it.
"""

import os
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.brokers import Address, ApacheKafka, Kbroker
from kbroker.compat.checking import CHECKS
from kbroker.compat.leftovers import remove
from kbroker.compat.raw import Connector
from kbroker.compat.served import NotServed

if TYPE_CHECKING:
    from collections.abc import Generator, Mapping

SUITE = Path(__file__).resolve().parent
# These folders can test a broker that runs already.
EXTERNAL_FOLDERS = (SUITE / "behaviour", SUITE / "clients")
KINDS: Mapping[str, type[Kbroker | ApacheKafka]] = {"kbroker": Kbroker, "apache": ApacheKafka}
# Warnings from inside the client libraries are not ours to fix.
FOREIGN_WARNINGS = ("default", "ignore::DeprecationWarning", "ignore::ResourceWarning")
SESSION = pytest.StashKey[str]()  # part of every topic and group name of this session
LEFT_BEHIND = pytest.StashKey[list[str]]()
# These helpers get pytest's detailed assertion messages.
ASSERTING = (
    *("behaviour.topic_requests", "behaviour.consumer_groups", "behaviour.groups"),
    *("behaviour.share_groups", "behaviour.transactions", "clients.member", "clients.records"),
)


def pytest_addoption(parser: pytest.Parser) -> None:
    # This is the first hook, so no conftest.py of the suite has imported them yet.
    pytest.register_assert_rewrite(*(f"{__package__}.{name}" for name in ASSERTING))
    group = parser.getgroup("compat")
    group.addoption(
        "--broker", default="kbroker", choices=KINDS, help="start one of these (default kbroker)"
    )
    group.addoption("--kafka", **apache.OPTION)
    group.addoption(
        "--bootstrap", type=Address.parse, metavar="HOST:PORT", help="test one that runs already"
    )
    group.addoption(
        "--matrix",
        type=Path,
        action="append",
        default=[],
        metavar="FILE",
        help="write a report: .html, .json, .md, or .xml for JUnit",
    )


def pytest_configure(config: pytest.Config) -> None:
    apache.choose(config.getoption("kafka"))
    # No JVM of a test lives long enough to gain from the optimising compiler.
    os.environ.setdefault("KAFKA_OPTS", "-XX:TieredStopAtLevel=1")
    CHECKS.is_on = config.getoption("kafka_check")
    config.addinivalue_line("markers", "finds(*allowances, because): what --kafka-check accepts")
    config.addinivalue_line("markers", "item(*numbers): its entries in reports/items.py")
    config.addinivalue_line("markers", "client(name): the stock client that it uses")
    config.addinivalue_line("markers", "shows(*terms): the APIs, fields or errors it relies on")
    config.addinivalue_line("markers", "marked(*marks): its marks from marks.py")
    config.addinivalue_line("markers", "java: needs Java and Maven")
    config.addinivalue_line("markers", "own_broker: starts one itself, whichever is judged")
    config.addinivalue_line("markers", "restarts: stops the broker and starts it again")
    config.addinivalue_line("markers", "needs(*requests): not judged where these are not served")
    # Only our own warnings are errors. These come from importing the clients' modules.
    config.addinivalue_line("filterwarnings", r"ignore::DeprecationWarning:(aio)?kafka\.")
    bootstrap = config.getoption("bootstrap")
    config.stash[SESSION] = f"{os.getpid():x}{os.urandom(2).hex()}"
    # `kbroker compat` brings its own.
    connector = vars(config.option).setdefault("connector", Connector(guard=None))
    if bootstrap:
        bootstrap.connector = connector
    if connector.guard is not None:
        config.stash[SESSION] = connector.guard.mark.strip("-")
    elif bootstrap or config.getoption("matrix"):
        from kbroker.compat.command.matrix import Matrix  # other sessions need none of the reports

        config.pluginmanager.register(Matrix(config, connector, uses_suite, LEFT_BEHIND))
    if bootstrap and config.option.tbstyle == "auto":
        # The report summarizes failures. --tb=short and -rA bring the details back.
        config.option.tbstyle = "no"
        if config.option.reportchars == "fE":
            config.option.reportchars = ""


def pytest_report_header(config: pytest.Config) -> list[str]:
    bootstrap = config.getoption("bootstrap")
    if not bootstrap:
        return []
    lines = [f"testing the broker at {bootstrap.bootstrap}, which is neither stopped nor restarted"]
    if missing := missing_java(config):
        lines.append(f"not judged, as {missing} is not installed: Java's client and tools")
    return lines


def connector_of(config: pytest.Config) -> Connector:
    """Return what opens the session's raw connections. The brokers of the fixtures have it."""
    connector: Connector = config.option.connector
    return connector


def missing_java(config: pytest.Config) -> str | None:
    """Return the first missing tool that Java's client needs, or None."""
    if connector_of(config).guard is not None:
        return "java"  # `kbroker compat` uses none, so its results do not depend on the machine
    tools = (
        ("java", "javac", "mvn") if "KBROKER_KAFKA_LIBS" not in os.environ else ("java", "javac")
    )
    return next((tool for tool in tools if shutil.which(tool) is None), None)


def uses_suite(item: pytest.Item) -> bool:
    """Return whether a test is below a conftest.py that imports `fixtures.py`."""
    return "checked_clients" in getattr(item, "fixturenames", ())


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    bootstrap = config.getoption("bootstrap")
    if bootstrap:
        others = {item for item in items if item.path.resolve().parent not in EXTERNAL_FOLDERS}
        items[:] = [item for item in items if item not in others]
        config.hook.pytest_deselected(items=list(others))
    for item in filter(uses_suite, items):
        if bootstrap and (why := not_judged(item)):
            item.add_marker(pytest.mark.skip(reason=why))
        item.add_marker(pytest.mark.filterwarnings(*FOREIGN_WARNINGS))


def not_judged(item: pytest.Item) -> str | None:
    """Return why a test cannot run against an external broker, or None if it can."""
    fixtures = getattr(item, "fixturenames", ())
    if "start_broker" in fixtures or item.get_closest_marker("own_broker"):
        return "needs a broker that the test starts itself"
    if item.get_closest_marker("restarts") and not item.config.getoption("restart", None):
        return "needs kbroker compat --start"
    call = getattr(item, "callspec", None)
    parameters = call.params.values() if call else ()
    needs_java = item.get_closest_marker("java") or "java" in fixtures or "java" in parameters
    missing = missing_java(item.config)
    return f"needs Java: {missing} is not installed" if needs_java and missing else None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item: pytest.Item) -> Generator[None]:
    yield from pytest_runtest_call(item)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Skip a test that needs what someone else's broker lacks. On our own broker it fails."""
    try:
        yield
    except NotServed as error:
        if item.config.getoption("bootstrap"):
            raise pytest.skip.Exception(str(error)) from error
        raise


# The outermost wrapper, so that it adds to the counts of kbroker's own plugin.
@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Pass what the checker saw on the suite's brokers to the summary of --kafka-check."""
    report = yield
    if item.config.getoption("kafka_check"):
        vars(report).setdefault("kafka_seen", {}).update(CHECKS.take_seen())
    return report


# First, so that the report can name what is left.
@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    config = session.config
    bootstrap = config.getoption("bootstrap")
    if bootstrap and not config.option.collectonly and connector_of(config).guard is None:
        config.stash[LEFT_BEHIND] = remove(bootstrap, config.stash[SESSION])
