"""Clusters of three: how long clients pause in a failover, and what replication costs."""

import random
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import mean
from tempfile import mkdtemp
from typing import TYPE_CHECKING

from kbroker.local.syncing import UNSYNCED
from tests.bench import load
from tests.bench.findings import Findings, at
from tests.bench.rows import OURS, PEER
from tests.bench.sizes import HEADLINE_ROUNDS, REPLICATED_JIT_SHARE_MAX
from tests.interop.replication import cluster_admin, failover
from tests.interop.replication.storm import compile_clients

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextlib import AbstractContextManager

    from tests.bench.columns import Column
    from tests.bench.findings import Results
    from tests.bench.sizes import Sizes
    from tests.interop.quorum.nodes import Node


NODES = frozenset({1, 2, 3})
TOPIC = "bench-replicated"
RECORD_BYTES = 1000
SINGLE_RUNS = 3
STEADY_RUNS = 3  # the least warm-up, which the producer's own JVM needs too


def pauses(_columns: list[Column], folder: Path, sizes: Sizes) -> Results:
    classes = compile_clients(folder / "classes")
    with cluster_admin.running(folder, ours=NODES) as cluster:
        taken, errors = failover.run(
            cluster, "java", classes, sizes.failovers, random.Random(1), is_worst=False
        )
    if errors:
        raise ValueError(f"the producer failed: {errors}")
    for role, all_s in taken.items():
        yield from ((OURS, Findings({f"failover.{role}": each})) for each in all_s)


def replication(columns: list[Column], folder: Path, sizes: Sizes) -> Results:
    """Let the clusters take turns, because a machine's speed changes within minutes."""
    names, records = [each.name for each in columns], sizes.replicated_bytes // RECORD_BYTES
    with ExitStack() as stack:
        clusters, producers = {}, {}
        for partitions in (1, 12):
            row, topic = f"replication.{partitions}", f"{TOPIC}-{partitions}"
            for column in columns:
                name = column.name
                # A JVM is busy for a while after its start, so each starts just before its load.
                if is_fresh := name not in clusters:
                    clusters[name] = stack.enter_context(_cluster(column, folder))
                    producers[name] = stack.enter_context(
                        load.producer(*clusters[name], acks="all")
                    )
                cluster_admin.create(clusters[name], topic, partitions)
                run = partial(producers[name], topic, records, RECORD_BYTES)
                least = sizes.replicated_warm_ups if is_fresh and name == PEER else STEADY_RUNS
                runs = warm_up(run, least, sizes.replicated_warm_ups_max)
                if is_fresh:
                    yield name, runs[0].findings(f"{row}.first")
                yield name, Findings({f"{row}.warm-up": len(runs) * sizes.replicated_bytes / 1e9})
            for name in turns(names, HEADLINE_ROUNDS):
                work = producers[name](topic, records, RECORD_BYTES)
                print(f"{name}: {row}.warm: {work.mb_per_s:.1f} MB/s", flush=True)
                yield name, work.findings(f"{row}.warm")
            for name in turns(names, SINGLE_RUNS if partitions == 1 else 0):
                yield name, _single_records(clusters[name], topic, sizes)


def _cluster(column: Column, folder: Path) -> AbstractContextManager[list[Node]]:
    ours, settings = (frozenset[int](), {}) if column.name == PEER else (NODES, UNSYNCED)
    own = Path(mkdtemp(dir=folder))
    return cluster_admin.running(own, ours=ours, settings=settings, python=column.python)


def warm_up(run: Callable[[], load.Work], least: int, most: int) -> list[load.Work]:
    """Repeat a run until the brokers have nearly stopped compiling, and return all runs."""
    runs = [run() for _ in range(least)]
    while mean(each.jit_share for each in runs[-STEADY_RUNS:]) > REPLICATED_JIT_SHARE_MAX:
        if len(runs) >= most:
            print(f"the JVMs are still warming up after {len(runs)} runs", file=sys.stderr)
            break
        runs.append(run())
    return runs


def _single_records(cluster: list[Node], topic: str, sizes: Sizes) -> Findings:
    (led,) = cluster_admin.partitions(cluster, topic)
    counts = (0, sizes.single_warm_up // 20, sizes.single_measured // 4)
    _, times = load.single(cluster[led.leader - 1], topic, *counts, acks=-1)
    return Findings({f"replication.p{each}": at(times, each) for each in (50, 99)})


def turns[T](sides: list[T], runs: int) -> list[T]:
    """Return the order of the runs, which is reversed in every other round."""
    return [side for run in range(runs) for side in (sides[::-1] if run % 2 else sides)]
