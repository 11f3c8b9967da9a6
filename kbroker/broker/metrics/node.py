"""Turns the counters and the state of one running broker into samples."""

import os
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.partitions.counts import BrokerCounts, TopicCounts
from kbroker.wire.errors import ErrorCode

from . import families
from .cluster import metadata_bundles, offset_samples
from .controller import ControllerMetrics
from .pages import pages_of
from .process import process_bundles
from .requests import RequestMeter, meter_for

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.broker.node.assembly import Parts
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.api import Api, Handle

    from .families import Sample
    from .pages import Bundles

QUANTILES: Final = ("0.50", "0.75", "0.95", "0.98", "0.99", "0.999")  # as the JMX exporter spells
_STARTING, _RECOVERY, _RUNNING, _PENDING_CONTROLLED_SHUTDOWN, _SHUTTING_DOWN = 1, 2, 3, 6, 7


class NodeMetrics:
    """Counts from its creation, which must precede the broker's first request."""

    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        self._meters: dict[tuple[str, int], RequestMeter] = {}
        self._counts = BrokerCounts()
        self._controller = ControllerMetrics(parts.controller)
        # A hub that gives up on a node in another process cannot cancel its call.
        self._one_scrape = trio.Lock()
        parts.table.count_in(self._counts)
        parts.dispatcher.add_metrics = self._add_meter

    def _add_meter(self, api: Api, version: int, handle: Handle) -> Handle:
        meter = self._meters.setdefault((api.name, version), meter_for(api, self._counts.topics))
        return meter.around(handle)

    async def pages(self) -> list[bytes]:
        """Read all samples, in turns. Those of different partitions are of different moments."""
        async with self._one_scrape:
            return await pages_of(self.bundles())

    def bundles(self) -> Bundles:
        parts = self._parts
        yield from self._topic_bundles()
        yield from self._request_bundles()
        yield from _replica_bundles(parts)
        yield [*_server_samples(parts)]
        yield from self._controller.bundles()
        yield from metadata_bundles(parts.controller.image, parts.services.node_id)
        yield from process_bundles()

    def _topic_bundles(self) -> Bundles:
        # Both are read at one moment, so a topic that is deleted meanwhile is counted once.
        total, topics = TopicCounts(), self._counts.topics.copy()
        total.add(self._counts.removed)
        for topic, counts in topics.items():
            if isinstance(topic, str):
                total.add(counts)
                yield [*_traffic_samples(counts, topic=topic)]
        yield (
            *_traffic_samples(total),
            families.REPLICATED.sample(total.replication_bytes_out),
            families.ISR_SHRINKS.sample(total.isr_shrinks),
            families.ISR_EXPANDS.sample(total.isr_expands),
        )

    def _request_bundles(self) -> Bundles:
        counts: Counter[str] = Counter()
        times_s: dict[str, list[float]] = defaultdict(list)
        errors: dict[str, Counter[int]] = defaultdict(Counter)
        for (api, version), meter in list(self._meters.items()):
            errors[api] += meter.errors
            for request, (count, sampled_s) in meter.by_label(api).items():
                if count:
                    counts[request] += count
                    times_s[request] += sampled_s
                    yield [families.REQUESTS.sample(count, request=request, version=str(version))]
        for request, count in counts.items():
            yield (
                *_quantile_samples(request, sorted(times_s[request])),
                families.TIMES.sample(count, "_count", request=request),
            )
        for api, codes in errors.items():
            for code, count in codes.items():
                yield [families.ERRORS.sample(count, request=api, error=ErrorCode(code).name)]


def why_not_ready(parts: Parts) -> str | None:
    """Return what keeps a started node from serving clients, or None."""
    if parts.stopping.is_set():
        return "is stopping"
    if not parts.controller.has_quorum:
        return "has no contact with an active controller"
    broker = parts.controller.image.brokers.get(parts.services.node_id)
    return None if broker is None or broker.is_active else "is fenced or shutting down"


def _server_samples(parts: Parts) -> Iterator[Sample]:
    yield families.BROKER_STATE.sample(_broker_state(parts))
    yield families.OFFLINE_DIRECTORIES.sample(len(parts.store.offline_paths))
    for listener, count in parts.server.connection_counts().items():
        yield families.CONNECTIONS.sample(count, listener=listener)


def _broker_state(parts: Parts) -> int:
    image = parts.controller.image
    own = image.brokers[parts.services.node_id] if parts.registration.is_in(image) else None
    if own is not None and own.in_controlled_shutdown and not own.fenced:
        return _PENDING_CONTROLLED_SHUTDOWN
    if parts.stopping.is_set():
        return _SHUTTING_DOWN
    if own is None:
        return _STARTING
    return _RECOVERY if own.fenced else _RUNNING


def _traffic_samples(counts: TopicCounts, **labels: str) -> Iterator[Sample]:
    yield families.BYTES_IN.sample(counts.bytes_in, **labels)
    yield families.RECORDS_IN.sample(counts.records_in, **labels)
    yield families.BYTES_OUT.sample(counts.bytes_out, **labels)


def _quantile_samples(request: str, sorted_s: Sequence[float]) -> Iterator[Sample]:
    for quantile in QUANTILES if sorted_s else ():
        time_s = sorted_s[int(float(quantile) * len(sorted_s))]
        yield families.TIMES.sample(1000 * time_s, request=request, quantile=quantile)


def _replica_bundles(parts: Parts) -> Bundles:
    """Yield the samples of each replica, and then the counts of those that were reported."""
    replicas = leaders = behind = under_min_isr = 0
    uncleanable: Counter[str] = Counter()
    for each in parts.table:
        if parts.table.get(each.topic, each.index) is not each:
            yield ()  # removed during the scrape
            continue
        log = each.log
        replicas += 1
        leaders += each.is_leader
        if each.is_leader and len(each.isr) < len(each.replicas):
            behind += 1
            under_min_isr += len(each.isr) < log.config.min_insync_replicas
        if not each.offline:
            is_uncleanable = parts.replicas.cleaner.is_uncleanable(log)
            uncleanable[os.path.dirname(log.directory.path)] += is_uncleanable
        yield [*_replica_samples(each)]
    yield (
        families.REPLICAS.sample(replicas),
        families.LEADERS.sample(leaders),
        families.UNDER_REPLICATED.sample(behind),
        families.UNDER_MIN_ISR.sample(under_min_isr),
    )
    for path, count in uncleanable.items():
        printable = path.encode(errors="backslashreplace").decode()
        yield [families.UNCLEANABLE.sample(count, logDirectory=printable)]


def _replica_samples(each: Partition) -> Iterator[Sample]:
    log = each.log
    labels = {"topic": each.topic, "partition": str(each.index)}
    replicas = len(each.replicas) if each.is_leader else 0
    spare = len(each.isr) - min(log.config.min_insync_replicas, replicas)
    yield families.LED_REPLICAS.sample(replicas, **labels)
    yield families.LED_UNDER_MIN_ISR.sample(each.is_leader and spare < 0, **labels)
    yield families.LED_AT_MIN_ISR.sample(each.is_leader and spare == 0, **labels)
    if not each.offline:
        yield families.LOG_SIZE.sample(log.size, **labels)
        yield families.LOG_START.sample(log.log_start_offset, **labels)
        yield families.LOG_END.sample(log.log_end_offset, **labels)
    yield from offset_samples(each, labels)
