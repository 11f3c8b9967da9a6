"""What replication costs: three nodes of kbroker, and three of Apache Kafka.

    python -m tests.interop.replication.speed --rows produce --mb 1000
    python -m tests.interop.replication.speed --of kbroker --rows single

Each row has fresh clusters with default settings, whose topics have three replicas. The clusters
run side by side and take turns, because a machine's speed changes within minutes. A warm figure is
the median of the runs after the fourth. CPU is that of the three nodes together.

produce   records of 1 KB with acks=all by Java's producer-perf
single    one record of 100 B at a time with acks=all
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, Final

from kbroker.compat import apache
from tests.bench import columns, load
from tests.bench.findings import at
from tests.interop.replication import cluster_admin

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.interop.quorum.nodes import Node

    Figures = dict[str, float]  # by unit
    Run = Callable[[list[Node]], Figures]

NODES: Final = 3
TOPIC: Final = "speed"
RECORD_BYTES: Final = 1000
SINGLE: Final = (0, 1000, 5000)  # first, to warm up, measured
WARM_UP_RUNS: Final = 4  # Apache Kafka gets faster for about a GB
ROWS: Final = ("produce", "single")


def produce(cluster: list[Node], mb: int) -> Figures:
    node, *others = cluster
    records = mb * 1_000_000 // RECORD_BYTES
    work = load.producer_perf(node, TOPIC, records, RECORD_BYTES, others, acks="all")
    return {"MB/s": work.mb_per_s, "CPU-s/GB": work.cpu_s_per_gb}


def single(cluster: list[Node]) -> Figures:
    (partition,) = cluster_admin.partitions(cluster, TOPIC)
    _, times = load.single(cluster[partition.leader - 1], TOPIC, *SINGLE, acks=-1)
    return {"ms p50": at(times, 50), "ms p99": at(times, 99)}


def compare(pythons: dict[str, str | None], partitions: int, run: Run, runs: int) -> None:
    """Print the figures of clusters that take turns. Apache Kafka's has no Python."""
    found: dict[str, list[Figures]] = {name: [] for name in pythons}
    with ExitStack() as stack:
        clusters = {}
        for name, python in pythons.items():
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="speed-")))
            ours = frozenset(range(1, NODES + 1) if python else ())
            running = cluster_admin.running(folder, ours=ours, python=python or sys.executable)
            clusters[name] = stack.enter_context(running)
            cluster_admin.create(clusters[name], TOPIC, partitions)
        for number in range(1, runs + 1):
            for name in clusters if number % 2 else reversed(clusters):
                found[name].append(run(clusters[name]))
                _say(f"{name}, run {number}", found[name][-1])
    for name, each in found.items():
        warm = each[WARM_UP_RUNS:]
        _say(f"{name}, warm", {unit: median(one[unit] for one in warm) for unit in warm[0]})


def _say(what: str, figures: Figures) -> None:
    texts = [f"{value:,.3g} {unit}" for unit, value in figures.items()]
    print(f"  {what:28}{', '.join(texts)}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.interop.replication.speed", description=__doc__
    )
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("--of", choices=("kbroker", "apache"), help="default: both, in turn")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), help="default: all")
    parser.add_argument("--mb", type=int, default=300, help="of each run; default: %(default)s")
    parser.add_argument("--runs", type=int, default=9, help="default: %(default)s")
    parser.add_argument(
        "--partitions",
        type=int,
        nargs="+",
        default=[1, 12],
        help="of produce; default: %(default)s",
    )
    parser.add_argument(
        "--python", type=columns.python_path, help="also run kbroker under this Python"
    )
    apache.add_option(parser)
    arguments = parser.parse_args()
    if arguments.runs <= WARM_UP_RUNS:
        parser.error(f"--runs must be more than the {WARM_UP_RUNS} that warm up")
    apache.choose(arguments.kafka)
    brokers: list[tuple[columns.Column, str | None]] = []
    if arguments.of != "apache":
        brokers.append((columns.kbroker(), sys.executable))
    if arguments.python:
        brokers.append((columns.kbroker(arguments.python), arguments.python))
    if arguments.of != "kbroker":
        brokers.append((columns.apache_kafka(), None))
    for column, _ in brokers:
        print(f"{column.name}: {column.prepare()}")
    pythons = {column.name: python for column, python in brokers}
    if "produce" in arguments.rows:
        for partitions in arguments.partitions:
            print(f"produce, partitions: {partitions}", flush=True)
            compare(pythons, partitions, partial(produce, mb=arguments.mb), arguments.runs)
    if "single" in arguments.rows:
        print("single", flush=True)
        compare(pythons, 1, single, arguments.runs)
    return 0


if __name__ == "__main__":
    sys.exit(main())
