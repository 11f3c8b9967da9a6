"""Series of tests: with the fixtures of kbroker, or on any other broker."""

import json
import os
import subprocess
import sys
import time
from contextlib import contextmanager
from statistics import median
from typing import TYPE_CHECKING

from kbroker import testing
from kbroker.compat.brokers import REPOSITORY, Kbroker
from tests.bench.findings import Findings

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TESTS = "tests.bench.series_tests"
WARM_UP = 10  # tests of each kind that do not count
TIMEOUT_S = 900
FRESH_TESTS = 10  # in each round
FIRST_SETTLE_S = 1.0  # the fixture's template warms up after its first fork
SETTLE_S = 0.05  # between a broker's start and its test
# As in the fixture. Otherwise, each test would wait three seconds for more members.
SETTINGS = {"group.initial.rebalance.delay.ms": "0"}


def series(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Time the same test for each Python client, and what the fixtures add to it."""
    is_ours = isinstance(broker, Kbroker)
    if not is_ours:
        broker.settings |= SETTINGS
        broker.start()
    broker.folder.mkdir(parents=True, exist_ok=True)
    results = broker.folder / "series.json"
    subprocess.run(
        [
            *(
                sys.executable,
                "-m",
                "pytest",
                "-q",
                "--disable-warnings",
                "-c",
                os.devnull,
                "--noconftest",
            ),
            *("-p", "no:cacheprovider", "-p", "kbroker.pytest_plugin", "-p", TESTS),
            *("--pyargs", TESTS, "-k", "" if is_ours else "not cluster"),
        ],
        cwd=REPOSITORY,
        env=os.environ
        | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "SERIES_RESULTS": str(results)}
        | ({} if is_ours else {"SERIES_BOOTSTRAP": broker.bootstrap}),
        stdout=sys.stderr,
        timeout=TIMEOUT_S,
        check=True,
    )
    # By test function: the milliseconds of setup, call and teardown of each repetition.
    times = {name: runs[WARM_UP:] for name, runs in json.loads(results.read_text()).items()}
    around = {name: median(run[0] + run[2] for run in runs) for name, runs in times.items()}
    clients = [name for name in times if name != "cluster"]
    values = {name: median(map(sum, times[name])) for name in clients}
    if is_ours:
        values |= {"fixture": max(around[name] for name in clients), "cluster": around["cluster"]}
    return Findings({f"series.{name}": value for name, value in values.items()})


def fresh_test(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Time the test with aiokafka on a new broker each time, without the broker's start."""
    from tests.bench.series_tests import use_aiokafka  # other rows do without these clients

    times_ms = []
    for settle_s in (FIRST_SETTLE_S, *[SETTLE_S] * FRESH_TESTS):
        with _fresh(broker) as bootstrap:
            time.sleep(settle_s)
            began = time.perf_counter()
            use_aiokafka(bootstrap)
            times_ms.append((time.perf_counter() - began) * 1000)
    return Findings({"fresh-test": median(times_ms[1:])})


@contextmanager
def _fresh(broker: BrokerProcess) -> Iterator[str]:
    """Run a broker of this kind without data, and yield its address."""
    if isinstance(broker, Kbroker):
        with testing.broker() as kafka:
            yield kafka.bootstrap
        return
    broker.folder.mkdir(exist_ok=True)
    broker.start()
    try:
        yield broker.bootstrap
    finally:
        broker.wipe()
