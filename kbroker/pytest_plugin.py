"""The pytest fixture `kafka`: a new, empty broker for one test, in a process of its own.

    def test_orders_arrive(kafka):
        producer = SomeProducer(bootstrap_servers=kafka.bootstrap)

`kafka_cluster` is the same with three nodes. The marker `kafka` takes the arguments of
`kbroker.testing.broker`, or of `cluster`:

    @pytest.mark.kafka(topics={"orders": 3}, settings={"log.retention.hours": 24})

With `kafka_in_process = true` in pytest's configuration, the broker is a thread of the test's
process; only then is the broker imported there. Nothing is started if no test has the fixture.

While a test runs, the broker of the next one starts, unless `kafka_spare = false`.

Every pytest run in a virtual environment with kbroker loads this module. So it imports
`kbroker.testing` only in a run that uses it, and keeps to what pytest 8.0 and pluggy 1.3 offer.
Those evaluate the annotations of hooks and fixtures, which can therefore name only what is imported
at run time, or must be strings.
"""

import inspect
import os
import sys
from collections import Counter, defaultdict
from collections.abc import Generator, Iterator
from contextlib import suppress
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import ModuleType

    from kbroker.testing import Kafka, KafkaCluster
    from kbroker.testing.defaults import Default
    from kbroker.testing.process import Surroundings
    from kbroker.testing.spares import Spares

if int(pytest.__version__.partition(".")[0]) < 8:
    raise pytest.UsageError(
        f"kbroker's plugin needs pytest 8 or later, and this is pytest {pytest.__version__}. "
        "Upgrade pytest, or turn the plugin off with -p no:kbroker."
    )

IN_PROCESS = "kafka_in_process"
RELEASE = "kafka_release"
SPARE = "kafka_spare"
NO_BROKER = (
    "Warning: kbroker had nothing to check. No test ran with a checked broker from the fixture "
    "kafka or kafka_cluster."
)
# The function of kbroker.testing whose arguments the marker takes, by fixture.
STARTS = {"kafka": "broker", "kafka_cluster": "cluster"}
BEGAN = "kbroker_run_began_s"  # in the input of a worker of pytest-xdist
SERIES = "kbroker-series"  # the name under which a run's `_Series` is registered as a plugin


class _PlainFinder:
    """Imports kbroker's modules from their bytecode, except for the tests in `kbroker.compat`.

    pytest would parse and compile each module of a package that has a plugin, to rewrite its
    assertions. PYTEST_DONT_REWRITE does not help, since pytest parses a module to find it.
    """

    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name.startswith("kbroker.") and not name.startswith("kbroker.compat."):
            return PathFinder.find_spec(name, path, target)
        return None


class _Series:
    """The spare of this process, and the test that it is for."""

    def __init__(self) -> None:
        # None until a test has had our fixture: one named `kafka` may be the user's own.
        self.spares: Spares | None = None
        self._upcoming: tuple[pytest.Item, str, Surroundings] | None = None

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(
        self, item: pytest.Item, nextitem: pytest.Item | None
    ) -> Generator[None, object, object]:
        """Note which broker comes next, while no fixture has changed the environment."""
        self._upcoming = None
        if nextitem is not None and (fixture := _fixture_of(nextitem)) is not None:
            from kbroker.testing.process import surroundings

            self._upcoming = (nextitem, fixture, surroundings())
        if _fixture_of(item) is None:  # else this test takes its own spare first
            self.prepare()
        return (yield)

    def prepare(self) -> None:
        """Start the broker of the next test, if it has one."""
        if self.spares is None or self._upcoming is None:
            self.discard()
            return
        from kbroker.testing.plans import make_plan

        item, fixture, expected = self._upcoming
        # A wrong marker must fail its own test, which checks it again, and not the current one.
        with suppress(Exception, pytest.fail.Exception):
            options = _options(item, fixture)
            if not isinstance(options.get("topics"), Iterator):  # which can be read only once
                self.spares.prepare(make_plan(**options), expected)

    def discard(self) -> None:
        if self.spares is not None:
            self.spares.discard()


def pytest_addhooks() -> None:
    """Set up imports. pytest calls this hook first, as soon as it has loaded the plugin."""
    # Each run in a process puts a new finder of pytest's in front.
    if _PlainFinder in sys.meta_path:
        sys.meta_path.remove(_PlainFinder)
    sys.meta_path.insert(0, _PlainFinder)
    # These capture the system's functions, which must happen before a conftest.py patches them.
    import kbroker.system.current_run
    import kbroker.system.processes
    import kbroker.system.templates  # noqa: F401


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("kafka", "the brokers of the kafka and kafka_cluster fixtures")
    group.addoption(
        "--kafka-check",
        action="store_true",
        help="fail tests whose Kafka clients lose, duplicate or reorder records by a mistake",
    )
    group.addoption(
        "--kafka-allow",
        action="append",
        default=[],
        metavar="RULE[:topic=TOPIC][:group=GROUP]",
        help="accept these findings of the check; can be repeated",
    )
    group.addoption(
        "--kafka-chaos",
        type=int,
        metavar="SEED",
        help="let the brokers provoke what Apache Kafka does only rarely",
    )
    group.addoption(
        "--kafka-keep-dir",
        metavar="DIR",
        help="keep the data of failed tests in this directory, for kbroker open (default: "
        "$KBROKER_TEST_KEEP_DIR)",
    )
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
    parser.addini(
        SPARE,
        "start the broker of the next test while a test runs, and let brokers exit in the "
        "background (default: true)",
        type="bool",
        default=True,
    )


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(series := _Series(), SERIES)
    config.add_cleanup(series.discard)
    config.pluginmanager.register(_Judge())
    config.pluginmanager.register(_Outcomes(config))
    if config.option.kafka_keep_dir or _has_variables():
        _set_keep_dir(config)
    config.addinivalue_line(
        "markers",
        "kafka(topics=..., settings=..., port=..., nodes=...): arguments for the broker of the "
        "kafka or kafka_cluster fixture, as for kbroker.testing.broker and cluster",
    )


def _has_variables() -> bool:
    return any(name.startswith("KBROKER_TEST_") for name in os.environ)


def _set_keep_dir(config: pytest.Config) -> None:
    from kbroker.local.keep_dir import KEEP_DIR_VARIABLE, keep_dir

    if directory := keep_dir(os.environ, config.option.kafka_keep_dir):
        # Absolute, since tests change directories. The variable reaches `kbroker.testing.broker`.
        config.option.kafka_keep_dir = directory
        patch = pytest.MonkeyPatch()
        patch.setenv(KEEP_DIR_VARIABLE, directory)
        config.add_cleanup(patch.undo)


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> None:
    """If any test needs a broker, do the imports, and warm up the template process meanwhile."""
    options = session.config
    is_needed = any(map(_fixture_of, session.items))
    # A test may still ask for a broker later. A module that is first imported under pyfakefs keeps
    # the fake file system for good.
    if options.option.collectonly or not (is_needed or "pyfakefs" in sys.modules):
        return
    # Now, because a test may replace files and clocks before it asks for its broker.
    from kbroker.testing import BrokerFailed, launcher, spares  # noqa: F401

    if is_needed and not options.getini(IN_PROCESS):
        with suppress(BrokerFailed):  # tests that need a broker will report it
            launcher.prepare()


def _may_have_brokers() -> bool:
    """Return True once the fixtures or the user's own code have imported what starts brokers."""
    return "kbroker.testing" in sys.modules


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_call() -> Generator[None]:
    """Include the brokers' logs in the report of the test that produced them."""
    __tracebackhide__ = True
    try:
        yield
    finally:
        if _may_have_brokers():
            from kbroker.testing.process import pass_on_logs

            pass_on_logs()


class _Outcomes:
    """Has a report made for the failures that pytest tells of only after a broker has stopped."""

    def __init__(self, config: pytest.Config) -> None:
        from kbroker.system.current_run import RUN

        self._run = RUN
        if RUN.test is None:  # else this is a session inside a test
            RUN.begin(getattr(config, "workerinput", {}).get(BEGAN))

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        node.workerinput[BEGAN] = self._run.began_s

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        try:
            with self._run.running(item.nodeid):
                return (yield)
        finally:
            if _may_have_brokers():  # an interrupted test has no report
                from kbroker.testing.report import drop_held_reports

                drop_held_reports()

    @pytest.hookimpl(tryfirst=True)
    def pytest_fixture_setup(self, request: Any) -> None:
        """Watch the fixture's teardown. No hook gets its error before all fixtures have ended."""
        if _may_have_brokers():
            add = request.addfinalizer
            request.addfinalizer = lambda finalizer: add(partial(_finalize, finalizer))


def _finalize(finalizer: Callable[[], object]) -> None:
    __tracebackhide__ = True
    try:
        finalizer()
    except BaseException as error:
        from kbroker.testing.report import hold_reports

        hold_reports(error)
        raise


class _Judge:
    """Puts what the brokers and their checkers have seen into the report of each test."""

    def __init__(self) -> None:
        self._findings: dict[pytest.Item, list[str]] = {}  # the reports that fail nothing

    @pytest.hookimpl(trylast=True)  # after the test, and only if that has not raised
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Fail a test that has passed if the checker has found errors, not only its teardown."""
        if not _may_have_brokers():
            return
        from kbroker.testing import CheckFailed, ControlError
        from kbroker.testing.verdicts import verdicts

        for verdict in verdicts():
            try:
                # Without what the checker saw, tests with equal findings share one report.
                if text := verdict.judge(has_counts=False):
                    self._findings.setdefault(item, []).append(text)
            except CheckFailed as error:
                raise pytest.fail.Exception(str(error), pytrace=False) from None
            except ControlError:
                continue  # the end of the broker's block will say what has become of it

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Describe each running broker in the report of a failure, and keep its data if asked."""
        report = yield
        if not _may_have_brokers():
            return report
        from kbroker.testing.report import drop_held_reports, sections
        from kbroker.testing.verdicts import verdicts

        texts = self._findings.pop(item, [])
        if report.failed:
            report.sections.extend(sections(item.nodeid))
        drop_held_reports()
        # Also for an expected failure, whose teardown must not fail for the same.
        if not report.passed:
            explanations = filter(None, [each.explain() for each in verdicts()])
            report.sections.extend(("kbroker", each) for each in explanations)
        elif texts:
            # An attribute, so that it also reaches the controller of pytest-xdist.
            vars(report)["kafka_findings"] = texts
        if seen := {each.id: each.seen for each in verdicts() if each.seen is not None}:
            vars(report)["kafka_seen"] = seen
        return report


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Show what the checker saw, and its warnings and notes with the first test that had them."""
    tests: dict[str, list[str]] = {}
    brokers: dict[str, Counter[str]] = defaultdict(Counter)
    for reports in terminalreporter.stats.values():
        for report in reports:
            for text in getattr(report, "kafka_findings", ()):
                tests.setdefault(text, []).append(report.nodeid)
            # Tests may share a broker, whose counts only grow.
            for name, seen in getattr(report, "kafka_seen", {}).items():
                brokers[name] |= Counter[str](seen)
    config = terminalreporter.config
    is_missed = _is_check_asked(config) and not config.option.collectonly
    if tests or brokers or is_missed:
        terminalreporter.section("kbroker's findings")
    for text, (first, *others) in tests.items():
        terminalreporter.line(f"{first} and {len(others)} more" if others else first)
        terminalreporter.line(text)
    if brokers:
        from kbroker.common.text import count_text
        from kbroker.harness.control.reports import seen_text

        total = sum(brokers.values(), Counter[str]())
        terminalreporter.line(f"All tests, on {count_text(len(brokers), 'checked broker')}:")
        terminalreporter.line(seen_text(total))
    elif is_missed:
        terminalreporter.line(NO_BROKER)


def _is_check_asked(config: pytest.Config) -> bool:
    if not _has_variables() and not config.getoption("kafka_check"):
        return False
    from kbroker.testing.verdicts import is_checked

    return is_checked({key: each.value for key, each in _defaults(config).items()})


@pytest.fixture(name="kafka")
def _kafka(request: pytest.FixtureRequest) -> "Iterator[Kafka]":  # noqa: UP037
    """Provide a fresh broker for one test. `kafka.bootstrap` is its HOST:PORT."""
    yield from _provide(request, "kafka")


@pytest.fixture(name="kafka_cluster")
def _kafka_cluster(request: pytest.FixtureRequest) -> "Iterator[KafkaCluster]":  # noqa: UP037
    """Provide a fresh cluster of three nodes for one test."""
    yield from _provide(request, "kafka_cluster")


def _provide(request: pytest.FixtureRequest, fixture: str) -> Iterator[Any]:
    from kbroker.testing.plans import make_plan
    from kbroker.testing.spares import Spares
    from kbroker.testing.starts import run_plan

    plan = make_plan(**_options(request.node, fixture))
    # Another fixture may have cleared the environment.
    plan = plan._replace(keep_dir=plan.keep_dir or request.config.option.kafka_keep_dir)
    if not request.config.getini(SPARE):
        with run_plan(plan) as kafka:
            yield kafka
        return
    series = request.config.pluginmanager.get_plugin(SERIES)
    assert isinstance(series, _Series)
    series.spares = series.spares or Spares()
    with series.spares.run(plan) as kafka:
        series.prepare()
        yield kafka


def _fixture_of(item: pytest.Item) -> str | None:
    return next((name for name in getattr(item, "fixturenames", ()) if name in STARTS), None)


def _options(item: pytest.Item, fixture: str) -> dict[str, Any]:
    """Collect the arguments of `make_plan`.

    The nearest marker wins, but settings and `allow` add up.
    """
    from kbroker import testing
    from kbroker.testing.defaults import CHAOS_KEY

    settings: dict[str, Any] = {}
    options: dict[str, Any] = {"in_process": item.config.getini(IN_PROCESS)}
    allow = list(item.config.getoption("kafka_allow"))
    known = inspect.signature(getattr(testing, STARTS[fixture])).parameters
    options["is_cluster"] = "nodes" in known
    for marker in reversed(list(item.iter_markers("kafka"))):
        for unknown in (*marker.args, *(name for name in marker.kwargs if name not in known)):
            pytest.fail(
                f"@pytest.mark.kafka does not take {unknown!r}. With the fixture "
                f"{fixture}, its keyword arguments are: {', '.join(known)}.",
                pytrace=False,
            )
        options |= marker.kwargs
        settings |= marker.kwargs.get("settings") or {}
        more = marker.kwargs.get("allow", ())
        if not isinstance(more, list | tuple):
            pytest.fail(f"@pytest.mark.kafka: allow={more!r} is not a list.", pytrace=False)
        allow += more
    defaults = _defaults(item.config)
    if "chaos" in options:  # also chaos=None, which exempts the test
        defaults.pop(CHAOS_KEY, None)
    return options | {"settings": settings, "allow": allow, "defaults": defaults}


def _defaults(config: pytest.Config) -> dict[str, Default]:
    """Return the run's defaults: the command line's, else the variables', else the ini file's."""
    from kbroker.testing.defaults import (
        CHAOS_KEY,
        CHECK_KEY,
        RELEASE_KEY,
        Default,
        defaults_from_variables,
    )

    defaults = defaults_from_variables()
    if release := config.getini(RELEASE):
        overrides = config.getoption("override_ini") or ()
        if RELEASE_KEY not in defaults or any(each.startswith(f"{RELEASE}=") for each in overrides):
            defaults[RELEASE_KEY] = Default(release, RELEASE)
    if config.getoption("kafka_check"):
        defaults[CHECK_KEY] = Default("true", "--kafka-check")
    if (seed := config.getoption("kafka_chaos")) is not None:
        defaults[CHAOS_KEY] = Default(str(seed), "--kafka-chaos")
    return defaults
