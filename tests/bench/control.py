"""The fixture's start and stop, resets and snapshots. Apache Kafka has nothing to compare with."""

import time
from functools import partial
from statistics import median
from typing import TYPE_CHECKING

from kbroker import testing
from tests.bench.findings import Findings

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

REPEATS = 15
TOPICS = [f"topic-{number}" for number in range(10)]
RECORDS = [bytes(100)] * 1000  # of each topic


def operations(_broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    values = _state()
    values["fixture"] = median(_ms(_start_and_stop) for _ in range(REPEATS))
    values["secure"] = median(_ms(partial(_start_and_stop, secure=True)) for _ in range(REPEATS))
    return Findings({f"control.{name}": value for name, value in values.items()})


def _start_and_stop(*, secure: bool = False) -> None:
    with testing.broker(secure=secure) as kafka:
        kafka.client_settings()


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


def _ms(step: Callable[[], object]) -> float:
    began_s = time.perf_counter()
    step()
    return (time.perf_counter() - began_s) * 1000
