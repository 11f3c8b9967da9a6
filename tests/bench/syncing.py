"""What it costs to sync each acks=all write, on kbroker and on Apache Kafka."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from tests.bench import admin, load
from tests.bench.clusters import STEADY_RUNS, turns, warm_up
from tests.bench.findings import Findings
from tests.bench.rows import PEER
from tests.bench.sizes import HEADLINE_ROUNDS

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.columns import Column
    from tests.bench.findings import Results
    from tests.bench.sizes import Sizes

RECORD_BYTES = 1000
PARTITIONS = {"bench-1": 1, "bench-12": 12}


def compare(columns: list[Column], folder: Path, sizes: Sizes) -> Results:
    """Let a synced and an unsynced broker of each column take turns."""
    with ExitStack() as stack:
        sides = []
        for column in columns:
            for way in ("off", "on"):
                broker = column.new(folder / f"{column.name}-{way}".replace(" ", "-"))
                if way == "on" and column.name == PEER:
                    broker.settings["log.flush.interval.messages"] = "1"
                elif way == "on":
                    broker.settings["kbroker.log.sync"] = "true"
                broker.start()
                stack.callback(broker.kill)
                admin.create_topics(broker, PARTITIONS, a_request=1)
                admin.await_leaders(broker, PARTITIONS)
                produce = stack.enter_context(load.producer(broker, acks="all"))
                for topic in PARTITIONS:
                    run = partial(produce, topic, sizes.synced_bytes // RECORD_BYTES, RECORD_BYTES)
                    warm_up(run, STEADY_RUNS, sizes.replicated_warm_ups_max)
                load.single(broker, "bench-1", 0, sizes.single_warm_up, 1, acks=-1)
                sides.append((column.name, f"syncing.{way}", broker, produce))
        for name, *side in turns(sides, HEADLINE_ROUNDS):
            yield name, _round(*side, sizes)


def _round(
    row: str, broker: BrokerProcess, produce: Callable[[str, int, int], load.Work], sizes: Sizes
) -> Findings:
    records = sizes.synced_bytes // RECORD_BYTES
    values = {
        f"{row}.{count}": produce(topic, records, RECORD_BYTES).mb_per_s
        for topic, count in PARTITIONS.items()
    }
    total_ms, _ = load.single(broker, "bench-1", sizes.synced_records, 0, 1, acks=-1)
    values[f"{row}.single"] = sizes.synced_records / total_ms * 1000
    return Findings(values)
