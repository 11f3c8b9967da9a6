"""The suite's fixtures, for the tests below any conftest.py that imports `*` from this module.

That import also registers `plugin.py`, which has the options and markers. The fixtures are not in
the plugin, since they would then apply to all other tests of a session too.
"""

import faulthandler
import itertools
import os
import tempfile
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache, plugin
from kbroker.compat.brokers import Broker, BrokerError, BrokerProcess
from kbroker.compat.checking import CHECKS
from kbroker.compat.leftovers import made_by
from kbroker.compat.placing import GROUP, TRANSACTION, first_coordinated
from kbroker.compat.plugin import KINDS, SESSION, connector_of, missing_java
from kbroker.compat.served import NotServed, require_topic_ids
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping


NewBroker = Callable[..., BrokerProcess]

OF_TRANSACTIONS = (
    ApiKey.ADD_PARTITIONS_TO_TXN,
    ApiKey.ADD_OFFSETS_TO_TXN,
    ApiKey.END_TXN,
    ApiKey.TXN_OFFSET_COMMIT,
)
SERVED = pytest.StashKey[dict[int, range]]()
# Tests want groups to form at once; everything else is as a user finds it.
SETTINGS = {"group.initial.rebalance.delay.ms": "0"}


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    if not pluginmanager.is_registered(plugin):
        pluginmanager.register(plugin)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    """Cancel the hang watchdog: replays and foreign suites have their own, longer time limits.

    A fixture would come too late for the fixtures of a module.
    """
    faulthandler.cancel_dump_traceback_later()


@pytest.fixture(autouse=True)
def asked_versions(request: pytest.FixtureRequest) -> Iterator[set[tuple[int, int]]]:
    """Provide the API keys and versions that a test has sent through raw connections."""
    asked: set[tuple[int, int]] = set()
    served = request.config.stash.get(SERVED, {})
    is_theirs = request.config.getoption("bootstrap") and served

    def note(key: int, version: int) -> None:
        asked.add((key, version))
        if is_theirs and version not in served.get(key, ()):
            name = API_TABLE[key].name if key in API_TABLE else key
            raise pytest.skip.Exception(f"{name} v{version} is not served") from NotServed
        require_topic_ids(served, key, version)

    connector_of(request.config).noting = note
    yield asked
    connector_of(request.config).noting = None


@pytest.fixture(autouse=True)
def needed_apis(request: pytest.FixtureRequest) -> None:
    """Skip a test if the broker lacks an API that its `needs` marker names."""
    needed = {one.API_KEY for mark in request.node.iter_markers("needs") for one in mark.args}
    if needed:
        request.getfixturevalue("broker")
        _skip_unless_served(request.config, needed)
        served = request.config.stash[SERVED]
        for key in needed:
            require_topic_ids(served, key, served[key].start)


@pytest.fixture(autouse=True)
def checked_clients(request: pytest.FixtureRequest) -> Iterator[None]:
    """With --kafka-check, fail a test for the errors that its marker `finds` does not allow."""
    yield
    allowed = [each for mark in request.node.iter_markers("finds") for each in mark.args]
    has_errors, report = CHECKS.judge(allowed)
    if has_errors:
        pytest.fail(report, pytrace=False)
    if report:
        warnings.warn(report, stacklevel=1)


@pytest.fixture(scope="session")
def start_broker(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Callable[[Mapping[str, str]], BrokerProcess]:
    """Start a broker of the chosen kind, with settings of its own besides the common ones."""
    chosen = KINDS[request.config.getoption("broker")]

    def start(settings: Mapping[str, str]) -> BrokerProcess:
        broker = chosen(tmp_path_factory.mktemp("broker"), SETTINGS | dict(settings))
        broker.connector = connector_of(request.config)
        try:
            broker.start()
        except BaseException:
            broker.wipe()
            raise
        return broker

    return start


@pytest.fixture(scope="session")
def broker(request: pytest.FixtureRequest) -> Iterator[Broker]:
    """Provide the broker that all tests share."""
    bootstrap = request.config.getoption("bootstrap")
    if bootstrap:
        try:
            request.config.stash[SERVED] = _served(bootstrap)
        except (OSError, ValueError) as error:
            pytest.exit(f"no broker at {bootstrap.bootstrap}: {error}", returncode=1)
        yield bootstrap
        return
    start: Callable[[Mapping[str, str]], BrokerProcess] = request.getfixturevalue("start_broker")
    try:
        process = start({})
    except BrokerError as error:
        pytest.exit(f"no broker to test: {error}", returncode=1)  # not the same error 400 times
    request.config.stash[SERVED] = _served(process)
    yield process
    died = not process.running
    log = process.log_tail()
    if not died:
        process.stop()
    process.wipe()
    assert not died, f"the shared broker died:\n{log}"


def _skip_unless_served(config: pytest.Config, keys: Collection[int]) -> None:
    missing = sorted(API_TABLE[key].name for key in keys if key not in config.stash[SERVED])
    if missing:
        raise pytest.skip.Exception(f"{missing[0]} is not served") from NotServed


def _served(broker: Broker) -> dict[int, range]:
    """Return the versions of each API that a broker advertises."""
    with broker.connect() as raw:
        return raw.served


@pytest.fixture(scope="session")
def transactions(request: pytest.FixtureRequest, broker: Broker) -> int:
    """Provide the finalized transaction.version. Skips if the broker has no transactions."""
    _skip_unless_served(request.config, OF_TRANSACTIONS)
    if 3 not in request.config.stash[SERVED].get(ApiKey.API_VERSIONS, ()):
        return 0  # older versions have no features
    with broker.connect() as raw:
        asked = ApiVersionsRequest(client_software_name="compat", client_software_version="1")
        answer = raw.ask(asked, 3, ApiVersionsResponse)
    features = {one.name: one.max_version_level for one in answer.finalized_features}
    return features.get("transaction.version", 0)


@pytest.fixture(scope="session")
def clock_skew_ms(request: pytest.FixtureRequest) -> int:
    """Provide how far the broker's clock may be from ours, since it may be another machine's."""
    return 60_000 if request.config.getoption("bootstrap") else 0


@pytest.fixture
def new_broker(
    start_broker: Callable[[Mapping[str, str]], BrokerProcess],
) -> Iterator[NewBroker]:
    """Provide a factory of brokers for this test alone, which it may stop, kill and restart."""
    started: list[BrokerProcess] = []

    def new(settings: Mapping[str, str] | None = None) -> BrokerProcess:
        process = start_broker(settings or {})
        started.append(process)
        return process

    yield new
    for process in started:
        process.wipe()


# By a name's prefix. In a cluster, a broker may have no name in both of its roles as a coordinator.
COORDINATED = {"topic": [], "transactional": [TRANSACTION], "both": [GROUP, TRANSACTION]}


@pytest.fixture(scope="session")
def unique(request: pytest.FixtureRequest) -> Callable[[str], str]:
    """Provide a function that makes a name, from a prefix, that no test or session has used."""
    session = request.config.stash[SESSION]
    numbers = itertools.count()
    broker = request.config.getoption("bootstrap")

    def new(prefix: str) -> str:
        names = (f"{prefix}{made_by(session)}{os.getpid():x}n{number}" for number in numbers)
        kinds = COORDINATED.get(prefix, [GROUP])
        return first_coordinated(broker, names, *kinds) if broker else next(names)

    return new


@pytest.fixture(scope="session")
def java_classes(request: pytest.FixtureRequest) -> Iterator[Path]:
    """Compile our Java programs (clients/java) and provide the folder of their classes.

    It stays empty when an external broker is tested without Java.
    """
    with tempfile.TemporaryDirectory(prefix="compat-java-") as folder:
        sources = (Path(__file__).parent / "clients" / "java").glob("*.java")
        if request.config.getoption("bootstrap") and missing_java(request.config):
            yield Path(folder)
        else:
            yield apache.compile_java(sources, Path(folder))
