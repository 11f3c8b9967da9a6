"""What ordinary clients get from brokers that sync each write to a laptop's disk."""

from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from tests.bench import admin, load
from tests.bench.clusters import NODES
from tests.bench.findings import Findings
from tests.bench.pipelining import PACED_PER_S
from tests.bench.rows import PEER
from tests.bench.syncing import RECORD_BYTES, sync_settings
from tests.interop.replication import cluster_admin
from tests.kit.slow_disk import slow_disk_environment

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.columns import Column
    from tests.bench.findings import Results
    from tests.bench.sizes import Sizes

PACED, PACED_PARTITIONS = "bench-paced", 12
COMMITTED = "bench-committed"
LATE_S = 0.5  # how long a paced run waits after its last record
FIRST_JAVA_RECORDS = 500


def compare(columns: list[Column], folder: Path, sizes: Sizes) -> Results:
    """Measure one broker after the other. They need no turns, since the disk sets their pace."""
    slow = slow_disk_environment(folder)
    for number, column in enumerate(columns):
        for measure in (_one_node, _three_nodes):
            own = folder / f"{number}{measure.__name__}"
            for found in measure(column, own, {**slow, **column.environment}, sizes):
                yield column.name, found


def _one_node(
    column: Column, folder: Path, environment: dict[str, str], sizes: Sizes
) -> Iterator[Findings]:
    broker = column.new(folder)
    broker.settings |= sync_settings(column) | {"group.initial.rebalance.delay.ms": "0"}
    broker.environment |= environment
    with ExitStack() as stack:
        broker.start()
        stack.callback(broker.kill)
        _create(broker, {PACED: PACED_PARTITIONS, COMMITTED: 1})
        load.pipeline_all(broker, "each-partition", PACED, PACED_PARTITIONS)
        load.pipeline_all(broker, "batched", COMMITTED, sizes.pipelined)
        for number in range(sizes.slow_rounds):
            wide = f"bench-wide-{number}"
            _create(broker, {wide: sizes.slow_partitions})
            first = load.pipeline_all(broker, "each-partition", wide, sizes.slow_partitions)
            yield Findings({"slow-disk.first": first.seconds})
            yield _paced(broker, "slow-disk.paced", sizes)
            limit_s = sizes.slow_run_ms / 1000
            commits = load.pipeline(broker, "commit", COMMITTED, sizes.pipelined, limit_s)
            yield Findings({"slow-disk.commits": commits.per_s})
        produce = stack.enter_context(load.producer(broker, acks="all"))
        run = partial(produce, wide, record_bytes=RECORD_BYTES)
        records = _records_for_a_run(run, sizes)
        for _ in range(sizes.slow_rounds):
            yield Findings({"slow-disk.java": run(records).mb_per_s})


def _three_nodes(
    column: Column, folder: Path, environment: dict[str, str], sizes: Sizes
) -> Iterator[Findings]:
    ours = frozenset[int]() if column.name == PEER else NODES
    settings = sync_settings(column)
    with cluster_admin.running(
        folder, ours=ours, settings=settings, python=column.python, environment=environment
    ) as cluster:
        cluster_admin.create(cluster, PACED, PACED_PARTITIONS)
        load.pipeline_all(cluster[0], "each-partition", PACED, PACED_PARTITIONS)
        for _ in range(sizes.slow_rounds):
            yield _paced(cluster[0], "slow-disk.cluster", sizes)


def _create(broker: BrokerProcess, topics: admin.Topics) -> None:
    """Create topics, and wait until their logs exist, so that no run pays for that."""
    admin.create_topics(broker, topics, a_request=1)
    admin.await_logs(broker, topics)


def _paced(broker: BrokerProcess, row: str, sizes: Sizes) -> Findings:
    sending_s = sizes.slow_run_ms / 1000
    run = load.pipeline(broker, "paced", PACED, round(PACED_PER_S * sending_s), sending_s + LATE_S)
    return Findings({f"{row}.rate": run.per_s, f"{row}.delay": run.delay_ms})


def _records_for_a_run(run: Callable[[int], load.Work], sizes: Sizes) -> int:
    """Warm up with growing runs, until one is half as long as a run should be."""
    records = FIRST_JAVA_RECORDS
    run(records)  # its time is that of a cold JVM
    while run(records).elapsed_s < sizes.slow_run_ms / 2000:
        records *= 2
    return records
