"""Compaction of a 1 GB log: how long it takes, and how it affects other clients."""

import time
from contextlib import suppress
from itertools import cycle, islice
from typing import TYPE_CHECKING

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsResponse,
)
from tests.bench import admin
from tests.bench.findings import Findings, percentile
from tests.bench.frames import batch, produce_frame
from tests.bench.load import create_topic
from tests.bench.probe import Probe, send_all
from tests.bench.process_stats import cpu_s
from tests.kit.messages import set_configs
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC, OTHER = "bench-compacted", "bench-beside"
TOPIC_RESOURCE, BROKER = 2, 4
ALTER = 1  # version
KEYS_A_BATCH = 64
RECORD_BYTES = 1000
SEGMENTS = 10
WARM_UP_S = 5.0
SLICE_S = 0.1
SILENCE_S = 5.0
TIMEOUT_S = 900
CONFIGS = {
    "cleanup.policy": "compact",
    "min.cleanable.dirty.ratio": "0.01",
    "min.compaction.lag.ms": "1000000000",  # until it is full
}


def clean(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Compact one log on an idle broker, and another while a client produces and fetches."""
    alone, beside = (f"{TOPIC}-{name}" for name in ("alone", "beside"))
    _fill(broker, alone, sizes)
    took_s, used_s = compact(broker, alone, lambda: time.sleep(SLICE_S))
    found = Findings({"cleaning.time": took_s, "cleaning.cpu": used_s})

    _fill(broker, beside, sizes)
    create_topic(broker, OTHER)
    with Probe(broker, OTHER, records=1, record_bytes=100) as probe:
        probe.pairs(WARM_UP_S)
        slices: list[tuple[list[float], list[float]]] = []
        took_s, _ = compact(broker, beside, lambda: slices.append(probe.pairs(SLICE_S)))
    busy = slices[: int(took_s / SLICE_S)]
    for number, what in enumerate(("append", "fetch")):
        during = percentile([each for times in busy for each in times[number]], 99)
        found.values[f"cleaning.{what}"] = during
    return found


def compact(
    broker: BrokerProcess, topic: str, meanwhile: Callable[[], object]
) -> tuple[float, float]:
    """Enable a topic's compaction and wait until its files stop changing.

    Return the elapsed seconds and the CPU seconds.
    """
    _alter(broker, BROKER, "", "log.cleaner.backoff.ms", "10")
    _alter(broker, TOPIC_RESOURCE, topic, "min.compaction.lag.ms", "0")
    began_s, before_s = time.monotonic(), cpu_s(broker.pid)
    first = files = _files(broker, topic)
    changed_s, used_s = began_s, before_s
    while files == first or time.monotonic() < changed_s + SILENCE_S:
        if time.monotonic() > began_s + TIMEOUT_S:
            raise TimeoutError(f"{topic} is not cleaned")
        meanwhile()
        if files != (files := _files(broker, topic)):
            changed_s, used_s = time.monotonic(), cpu_s(broker.pid)
    return changed_s - began_s, used_s - before_s


def _files(broker: BrokerProcess, topic: str) -> dict[str, int]:
    """Return the sizes of the live segments and of those that the cleaner is writing."""
    found = {}
    for path in broker.data.glob(f"{topic}-0/*.log*"):
        if path.suffix != ".deleted":
            with suppress(FileNotFoundError):  # it was renamed meanwhile
                found[path.name] = path.stat().st_size
    return found


def _fill(broker: BrokerProcess, name: str, sizes: Sizes) -> None:
    """Create a compacted topic, and write the same keys to it repeatedly."""
    configs = {**CONFIGS, "segment.bytes": str(max(sizes.gb // SEGMENTS, 1 << 20))}
    admin.create_topics(broker, {name: 1}, a_request=1, configs=configs)
    admin.await_leaders(broker, {name: 1})
    frames = [
        produce_frame(name, 0, batch(KEYS_A_BATCH, RECORD_BYTES, first_key=key))
        for key in range(0, sizes.keys, KEYS_A_BATCH)
    ]
    count = sizes.gb // (KEYS_A_BATCH * RECORD_BYTES)
    with connect_unguarded(broker.host, broker.port, TIMEOUT_S) as client:
        send_all(client, name, islice(cycle(frames), count))


def _alter(broker: BrokerProcess, kind: int, name: str, key: str, value: str) -> None:
    """Set a configuration key of a resource."""
    request = set_configs(kind, name, {key: value})
    with connect_unguarded(broker.host, broker.port, TIMEOUT_S) as client:
        (changed,) = client.ask(request, ALTER, IncrementalAlterConfigsResponse).responses
    if changed.error_code:
        raise ValueError(f"{name or 'the cluster'}: {ErrorCode(changed.error_code).name}")
