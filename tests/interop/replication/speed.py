"""What replication costs: three nodes of kbroker, and three of Apache Kafka.

    python -m tests.interop.replication.speed --rows produce --mb 1000
    python -m tests.interop.replication.speed --of kbroker --rows single

Each row has a fresh cluster with default settings, whose topics have three replicas. CPU is that of
the three nodes together.

produce   records of 1 KB with acks=all by Java's producer-perf, three times so many MB
single    one record of 100 B at a time with acks=all, once it is warm
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kbroker.compat import apache
from tests.bench import columns, load
from tests.bench.findings import at
from tests.interop.replication import cluster_admin

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.interop.quorum.nodes import Node

NODES: Final = 3
RECORD_BYTES: Final = 1000
SINGLE: Final = (0, 5000, 5000)  # first, to warm up, measured


def say(what: str, **figures: float) -> None:
    texts = [f"{name.replace('_', ' ')} {value:,.3g}" for name, value in figures.items()]
    print(f"  {what:38}{', '.join(texts)}", flush=True)


def write(cluster: list[Node], topic: str, mb: int) -> load.Work:
    node, *others = (node for node in cluster if node.running)
    return load.producer_perf(
        node, topic, mb * 1_000_000 // RECORD_BYTES, RECORD_BYTES, others, acks="all"
    )


def produce(cluster: list[Node], mb: int, partitions: int) -> None:
    cluster_admin.create(cluster, "speed", partitions)
    for run in ("fresh", "again", "once more"):
        work = write(cluster, "speed", mb)
        say(
            f"produce, {partitions} partitions, {run}",
            MB_per_s=work.mb_per_s,
            CPU_s_per_GB=work.cpu_s_per_gb,
        )


def single(cluster: list[Node], _mb: int) -> None:
    cluster_admin.create(cluster, "speed", 1)
    (partition,) = cluster_admin.partitions(cluster, "speed")
    _, times = load.single(cluster[partition.leader - 1], "speed", *SINGLE, acks=-1)
    say("single, acks=all", p50_ms=at(times, 50), p99_ms=at(times, 99))


ROWS: Final[dict[str, Callable[..., None]]] = {
    "produce": produce,
    "single": single,
}


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.interop.replication.speed", description=__doc__
    )
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("--of", choices=("kbroker", "apache"), help="default: both, in turn")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), help="default: all")
    parser.add_argument("--mb", type=int, default=200, help="of each run; default: %(default)s")
    parser.add_argument(
        "--partitions",
        type=int,
        nargs="+",
        default=[3, 100, 1],
        help="of produce; default: %(default)s",
    )
    parser.add_argument(
        "--python", type=columns.python_path, help="also run kbroker under this Python"
    )
    apache.add_option(parser)
    arguments = parser.parse_args()
    apache.choose(arguments.kafka)
    brokers = [] if arguments.of == "apache" else [(columns.kbroker(), sys.executable)]
    if arguments.python:
        brokers.append((columns.kbroker(arguments.python), arguments.python))
    if arguments.of != "kbroker":
        brokers.append((columns.apache_kafka(), sys.executable))
    for column, _ in brokers:
        print(f"{column.name}: {column.prepare()}")
    for row in arguments.rows:
        variants = [[count] for count in arguments.partitions] if row == "produce" else [[]]
        for variant, (column, python) in product(variants, brokers):
            ours = frozenset(() if column.name == "apache" else range(1, NODES + 1))
            print(column.name, flush=True)
            with (
                tempfile.TemporaryDirectory(prefix="speed-") as folder,
                cluster_admin.running(Path(folder), ours=ours, python=python) as cluster,
            ):
                ROWS[row](cluster, arguments.mb, *variant)
    return 0


if __name__ == "__main__":
    sys.exit(main())
