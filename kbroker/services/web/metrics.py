"""Serves /metrics, /health and /ready for all nodes of a hub."""

from collections import Counter
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import trio
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from kbroker.broker.metrics import families
from kbroker.broker.metrics.pages import page_of, pages_of
from kbroker.client.admin.groups import DESCRIBED_TYPES, describe_group, list_groups
from kbroker.client.errors import ClientError
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError

from .exposition import Exposition

if TYPE_CHECKING:
    from starlette.requests import Request

    from kbroker.broker.metrics.families import Family
    from kbroker.broker.metrics.pages import Bundles
    from kbroker.client.admin.groups import GroupDescription
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.node import Node

TIMEOUT_S: Final = 5.0  # half of Prometheus's default scrape timeout
CONTENT_TYPE: Final = "text/plain; version=0.0.4"


def metrics_app(hub: Hub, started: trio.Event) -> Starlette:
    """Create the application. It may run before the brokers, until `started` is set."""
    one_scrape = trio.Lock()  # bounds the memory and the CPU that scrapes take from a broker

    async def metrics(request: Request) -> Response:
        async with one_scrape:
            text = await scrape(hub)
        return Response(text, media_type=CONTENT_TYPE)

    async def ready(request: Request) -> Response:
        problems = await _problems(hub) if started.is_set() else ["starting"]
        status = HTTPStatus.SERVICE_UNAVAILABLE if problems else HTTPStatus.OK
        return PlainTextResponse("\n".join(problems or ["ready"]) + "\n", status)

    health = PlainTextResponse("ok\n")
    routes = [Route("/metrics", metrics), Route("/health", health), Route("/ready", ready)]
    return Starlette(routes=routes)


async def scrape(hub: Hub) -> bytes:
    """Return the text of all metrics. A source that fails is reported by its `up` metric."""
    sources: list[tuple[list[bytes], dict[str, str]]] = []  # pages, with their common labels

    async def read_node(node: Node) -> None:
        sources.append((await _node_pages(node), {"node": str(node.id)}))

    async with trio.open_nursery() as nursery:
        for node in hub.select(None):
            nursery.start_soon(read_node, node)
        sources.append((await _group_pages(hub), {}))
    # Only now, so that rendering takes no time from sources that have a limit.
    exposition = Exposition()
    for pages, common in sources:
        await exposition.add(pages, common)
    return exposition.text()


async def _node_pages(node: Node) -> list[bytes]:
    pages: list[bytes] = []
    with trio.move_on_after(TIMEOUT_S), suppress(ControlError):
        pages = await node.ask(Calls.metrics)
    return [*pages, page_of([families.NODE_UP.sample(bool(pages))])]


async def _group_pages(hub: Hub) -> list[bytes]:
    pages: list[bytes] = []
    is_complete = False
    with trio.move_on_after(TIMEOUT_S), suppress(ClientError, ControlError):
        async with hub.client() as cluster:
            is_broker = not hub.nodes.keys().isdisjoint(cluster.node_ids)
            for listing in await list_groups(cluster) if is_broker else ():
                # Nodes that were started separately each report the groups they coordinate.
                is_own = await cluster.coordinator(listing.group_id) in hub.nodes
                if is_own and listing.type in DESCRIBED_TYPES:
                    pages += await pages_of(_group_bundles(await describe_group(cluster, listing)))
        is_complete = True
    return [*pages, page_of([families.GROUPS_UP.sample(is_complete)])]


def _group_bundles(group: GroupDescription) -> Bundles:
    name = {"consumergroup": group.group_id}
    yield [families.MEMBERS.sample(len(group.members), **name)]
    sums: Counter[tuple[Family, str]] = Counter()
    for each in group.partitions:
        labels = {**name, "topic": each.topic, "partition": str(each.partition)}
        if each.committed is not None:
            yield [families.COMMITTED.sample(each.committed, **labels)]
            sums[families.COMMITTED_SUM, each.topic] += each.committed
        if each.lag is not None:
            yield [families.LAG.sample(each.lag, **labels)]
            sums[families.LAG_SUM, each.topic] += each.lag
    for (family, topic), total in sums.items():
        yield [family.sample(total, **name, topic=topic)]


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
