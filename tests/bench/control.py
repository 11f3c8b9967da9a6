"""The fixture's start and stop, resets and snapshots. Apache Kafka has nothing to compare with."""

from __future__ import annotations

import os
import time
from statistics import median
from typing import TYPE_CHECKING

from kbroker import testing
from kbroker.compat.brokers import Kbroker
from tests.bench.findings import Findings
from tests.bench.process_stats import rss_bytes

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

REPEATS = 15
RESETS = 500
WARM_UP_RESETS = 100
TOPICS = [f"topic-{number}" for number in range(10)]
RECORDS = [bytes(100)] * 1000  # of each topic


def operations(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    if not isinstance(broker, Kbroker):
        return Findings()
    values = {"fixture": median(_ms(_start_and_stop) for _ in range(REPEATS))}
    values |= _state() | _growth(broker.folder / "fixture.pid")
    return Findings({f"control.{name}": value for name, value in values.items()})


def _start_and_stop() -> None:
    with testing.broker():
        pass


def _state() -> dict[str, float]:
    """Restore after a reset, so that every file has to be written."""
    with testing.broker() as kafka:
        kafka.create_topics(TOPICS)
        for topic in TOPICS:
            kafka.produce(topic, RECORDS)
        steps: dict[str, Callable[[], object]] = {
            "snapshot": lambda: kafka.snapshot("full"),
            "reset": kafka.reset,
            "restore": lambda: kafka.restore("full"),
        }
        rounds = [{name: _ms(step) for name, step in steps.items()} for _ in range(REPEATS)]
        assert len(kafka.records(TOPICS[-1])) == len(RECORDS)
    return {name: median(each[name] for each in rounds) for name in steps}


def _growth(pid_file: Path) -> dict[str, float]:
    with testing.broker(["t"], {"kbroker.pid.file": pid_file}) as kafka:
        pid = int(pid_file.read_text())
        usage = []
        for resets in (WARM_UP_RESETS, RESETS):
            for _ in range(resets):
                kafka.produce("t", RECORDS[:10])
                kafka.reset()
            usage.append((rss_bytes(pid) / 1e6, len(os.listdir(f"/proc/{pid}/fd"))))
    before, after = usage
    return {"memory": after[0] - before[0], "descriptors": after[1] - before[1]}


def _ms(step: Callable[[], object]) -> float:
    began_s = time.perf_counter()
    step()
    return (time.perf_counter() - began_s) * 1000
