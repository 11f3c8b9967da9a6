"""Serves /metrics, /health and /ready for all nodes of a hub."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import trio
from prometheus_client import Metric, generate_latest
from prometheus_client.registry import Collector
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from kbroker.broker.metrics import families
from kbroker.client.errors import ClientError
from kbroker.client.groups import DESCRIBED_TYPES, describe_group, list_groups
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from starlette.requests import Request

    from kbroker.broker.metrics.families import Family, Sample
    from kbroker.client.groups import GroupDescription
    from kbroker.harness.control.hub import Hub, Node

TIMEOUT_S: Final = 5.0  # half of Prometheus's default scrape timeout
CONTENT_TYPE: Final = "text/plain; version=0.0.4"


def metrics_app(hub: Hub, started: trio.Event) -> Starlette:
    """Create the application. It may run before the brokers, until `started` is set."""
    one_scrape = trio.Lock()  # bounds the memory and the CPU that scrapes take from a broker

    async def metrics(request: Request) -> Response:
        async with one_scrape:
            scrape = _Scrape()
            async with trio.open_nursery() as nursery:
                nursery.start_soon(scrape.read_groups, hub)
                for node in hub.select(None):
                    nursery.start_soon(scrape.read_node, node)
            text = await trio.to_thread.run_sync(generate_latest, scrape)
        return Response(text, media_type=CONTENT_TYPE)

    async def ready(request: Request) -> Response:
        problems = await _problems(hub) if started.is_set() else ["starting"]
        status = HTTPStatus.SERVICE_UNAVAILABLE if problems else HTTPStatus.OK
        return PlainTextResponse("\n".join(problems or ["ready"]) + "\n", status)

    health = PlainTextResponse("ok\n")
    routes = [Route("/metrics", metrics), Route("/health", health), Route("/ready", ready)]
    return Starlette(routes=routes)


class _Scrape(Collector):
    """The samples of one scrape. A source that fails is reported by its `up` metric."""

    def __init__(self) -> None:
        self._samples: list[tuple[list[Sample], dict[str, str]]] = []  # with their common labels

    async def read_node(self, node: Node) -> None:
        samples: list[Sample] = []
        with trio.move_on_after(TIMEOUT_S), suppress(ControlError):
            samples = await node.ask(Calls.metrics)
        samples.append(families.NODE_UP.sample(bool(samples)))
        self._samples.append((samples, {"node": str(node.id)}))

    async def read_groups(self, hub: Hub) -> None:
        samples: list[Sample] = []
        is_complete = False
        with trio.move_on_after(TIMEOUT_S), suppress(ClientError, ControlError):
            async with hub.client() as cluster:
                is_broker = not hub.nodes.keys().isdisjoint(cluster.node_ids)
                for listing in await list_groups(cluster) if is_broker else ():
                    # Nodes that were started separately each report the groups they coordinate.
                    is_own = await cluster.coordinator(listing.group_id) in hub.nodes
                    if is_own and listing.type in DESCRIBED_TYPES:
                        samples += _group_samples(await describe_group(cluster, listing))
            is_complete = True
        self._samples.append(([*samples, families.GROUPS_UP.sample(is_complete)], {}))

    def collect(self) -> Iterable[Metric]:
        metrics = {each.name: Metric(each.name, each.help, each.type) for each in families.FAMILIES}
        # Two nodes can report one of these during a change, and a scrape must not repeat a series.
        seen: dict[str, set[tuple[str, ...]]] = {
            each.name: set() for each in families.FAMILIES if not each.is_of_node
        }
        for samples, common in self._samples:
            for name, suffix, labels, value in samples:
                if name not in seen:
                    metrics[name].add_sample(name + suffix, labels | common, value)
                elif (series := tuple(labels.values())) not in seen[name]:
                    seen[name].add(series)
                    metrics[name].add_sample(name, labels, value)
        aliases = [
            _alias(metrics[each.name], each.alias) for each in families.FAMILIES if each.alias
        ]
        return [*metrics.values(), *aliases]


def _alias(metric: Metric, name: str) -> Metric:
    # Without a type, since the name of a counter would have to end in _total.
    alias = Metric(name, metric.documentation, "unknown")
    alias.samples = [each._replace(name=name) for each in metric.samples]
    return alias


def _group_samples(group: GroupDescription) -> Iterator[Sample]:
    name = {"consumergroup": group.group_id}
    yield families.MEMBERS.sample(len(group.members), **name)
    sums: Counter[tuple[Family, str]] = Counter()
    for each in group.partitions:
        labels = {**name, "topic": each.topic, "partition": str(each.partition)}
        if each.committed is not None:
            yield families.COMMITTED.sample(each.committed, **labels)
            sums[families.COMMITTED_SUM, each.topic] += each.committed
        if each.lag is not None:
            yield families.LAG.sample(each.lag, **labels)
            sums[families.LAG_SUM, each.topic] += each.lag
    for (family, topic), total in sums.items():
        yield family.sample(total, **name, topic=topic)


async def _problems(hub: Hub) -> list[str]:
    found = [(node.id, await _problem(node)) for node in hub.select(None)]
    return [f"node {node_id} {problem}" for node_id, problem in found if problem is not None]


async def _problem(node: Node) -> str | None:
    if node.is_paused:
        return "is paused"
    problem: str | None = "does not respond"
    with trio.move_on_after(TIMEOUT_S):
        try:
            problem = await node.ask(Calls.why_not_ready)
        except ControlError:
            problem = "is not running"
    return problem
