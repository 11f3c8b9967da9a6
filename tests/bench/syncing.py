"""What it costs to sync each acks=all write, on kbroker and on Apache Kafka."""

from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from tests.bench import admin, load
from tests.bench.clusters import STEADY_RUNS, turns, warm_up
from tests.bench.findings import Findings
from tests.bench.rows import PEER
from tests.bench.sizes import HEADLINE_ROUNDS, UNSYNCED_TIMES

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.columns import Column
    from tests.bench.findings import Results
    from tests.bench.sizes import Sizes

RECORD_BYTES = 1000
PARTITIONS = {"bench-1": 1, "bench-12": 12}


def sync_settings(column: Column) -> dict[str, str]:
    """Return the settings with which a column's broker syncs each acks=all write."""
    if column.name == PEER:
        return {"log.flush.interval.messages": "1"}
    return {"kbroker.log.sync": "true"}  # its default


def compare(columns: list[Column], folder: Path, sizes: Sizes) -> Results:
    """Let a synced and an unsynced broker of each column take turns."""
    with ExitStack() as stack:
        sides = []
        for column in columns:
            for way, settings, times, warm_ups_max in (
                ("off", {}, UNSYNCED_TIMES, sizes.replicated_warm_ups_max),
                ("on", sync_settings(column), 1, sizes.synced_warm_ups_max),
            ):
                broker = column.new(folder / f"{column.name}-{way}".replace(" ", "-"))
                broker.settings |= settings
                broker.start()
                stack.callback(broker.kill)
                admin.create_topics(broker, PARTITIONS, a_request=1)
                admin.await_leaders(broker, PARTITIONS)
                produce = stack.enter_context(load.producer(broker, acks="all"))
                records = times * sizes.synced_bytes // RECORD_BYTES
                write = partial(produce, records=records, record_bytes=RECORD_BYTES)
                for topic in PARTITIONS:
                    warm_up(partial(write, topic), STEADY_RUNS, warm_ups_max)
                singles = sizes.single_warm_up if column.name == PEER else sizes.synced_records
                load.single(broker, "bench-1", 0, singles, 1, acks=-1)
                sides.append((column.name, f"syncing.{way}", broker, write, times))
        for name, *side in turns(sides, HEADLINE_ROUNDS):
            yield name, _round(*side, sizes)


def _round(
    row: str, broker: BrokerProcess, write: Callable[[str], load.Work], times: int, sizes: Sizes
) -> Findings:
    values = {f"{row}.{count}": write(topic).mb_per_s for topic, count in PARTITIONS.items()}
    singles = times * sizes.synced_records
    total_ms, _ = load.single(broker, "bench-1", singles, 0, 1, acks=-1)
    values[f"{row}.single"] = singles / total_ms * 1000
    limit_s = sizes.pipelined_ms_max / 1000
    pipelined = load.pipeline(broker, "single", "bench-1", times * sizes.pipelined, limit_s)
    values[f"{row}.pipelined"] = pipelined.per_s
    return Findings(values)
