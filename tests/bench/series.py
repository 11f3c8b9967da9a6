"""A series of pytest tests: with the fixtures of kbroker, or on any other broker that runs."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from statistics import median
from typing import TYPE_CHECKING

from kbroker.compat.brokers import REPOSITORY, Kbroker
from tests.bench.findings import Findings

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TESTS = "tests.bench.series_tests"
WARM_UP = 10  # tests of each kind that do not count
TIMEOUT_S = 900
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
