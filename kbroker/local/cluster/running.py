"""Runs a cluster on this machine: its files, its processes, and a task while all nodes serve."""

import json
import os
import random
import signal
from contextlib import AbstractAsyncContextManager, nullcontext
from itertools import starmap
from typing import TYPE_CHECKING

import trio

from kbroker.broker.node.broker import leaves
from kbroker.broker.node.stored_topics import cleanup_configs
from kbroker.common.inputs import address_text
from kbroker.local.failure_file import FAILURES_FILE, report_saved_failures
from kbroker.local.interpreter import TEMPORARY_VARIABLE, TOPICS_VARIABLE
from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.local.syncing import UNSYNCED
from kbroker.local.temporary import make_temporary_directory
from kbroker.local.variables.environment import CLUSTER_ID
from kbroker.system.children import release_signals
from kbroker.system.processes import SIGKILL
from kbroker.wire.uuids import random_uuid, uuid_text

from .files import NodeFiles, cluster_id_of, write_nodes
from .layout import node_ids
from .processes import become, launch
from .spreading import wait_until_spread
from .topics import create_topics
from .watch import Watch

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence

    from kbroker.common.inputs import TopicArgument

    from .layout import Ports
    from .processes import NodeProcess

    # Takes the nodes, the bootstrap servers and incoming signals. Returns the exit status.
    Task = Callable[[Sequence[NodeProcess], str, AsyncIterator[int]], Awaitable[int]]


def run_cluster(
    ports: Sequence[Ports],
    settings: Mapping[str, str],
    task: Task,
    *,
    serve: Callable[[str], int],
    signals: Sequence[signal.Signals],
    directory: str | None = None,
    new_cluster_id: str | None = None,
    variables: Mapping[str, str] | None = None,
    hidden_variables: Collection[str] = (),
    racks: Sequence[str] = (),
    topics: Sequence[TopicArgument] = (),
    later_topics: Sequence[TopicArgument] = (),
    around: Callable[[], AbstractAsyncContextManager[None]] = nullcontext,
) -> int | None:
    """Start a cluster, run `task` and return its exit status.

    Returns None if a signal arrives before all nodes serve clients. Also returns in each node's
    fork, with that node's exit status. Without `directory`, the data is temporary and the nodes
    are killed at the end. Raises UserError if the cluster cannot start.
    The status is not 0 if a node had to be killed because it did not stop in time.
    The launcher enters `around` before it waits for the nodes, and leaves it after their end.
    The nodes get `variables`, and do not inherit `hidden_variables`. `later_topics` are those that
    `task` creates.
    """
    temporary = None
    if (path := directory) is None:
        temporary = make_temporary_directory()
        path, settings = temporary.path, {**UNSYNCED, **settings}
        variables = {**(variables or {}), TEMPORARY_VARIABLE: os.path.abspath(path)}
    elif named := {n: c for n, c in cleanup_configs([*topics, *later_topics]).items() if c}:
        # Each node checks them itself, since its retention does not wait for the other nodes.
        variables = {**(variables or {}), TOPICS_VARIABLE: json.dumps(named)}
    try:
        cluster_id = cluster_id_of(path, node_ids(ports)) or new_cluster_id
        cluster_id = cluster_id or uuid_text(random_uuid(random.SystemRandom()))
        nodes = write_nodes(path, ports, settings, racks)
        launched = launch(nodes, {**(variables or {}), CLUSTER_ID: cluster_id}, hidden_variables)
    except BaseException:
        if temporary is not None:
            temporary.remove()
        raise
    if isinstance(launched, NodeFiles):
        return become(launched, serve)
    try:
        last = SIGKILL if directory is None else signal.SIGTERM
        return trio.run(_run, launched, task, signals, topics, last, around)
    except BaseExceptionGroup as group:
        raise next(leaves(group)) from None
    finally:
        if temporary is not None:
            report_saved_failures(f"{path}/{FAILURES_FILE}")
            temporary.remove()


async def _run(
    nodes: Sequence[NodeProcess],
    task: Task,
    numbers: Sequence[signal.Signals],
    topics: Sequence[TopicArgument],
    last: signal.Signals,
    around: Callable[[], AbstractAsyncContextManager[None]],
) -> int | None:
    watch, login = Watch(nodes), nodes[0].files.command_config
    addresses = [node.files.ports.client_address for node in nodes]
    bootstrap = ",".join(starmap(address_text, addresses))
    with receiving_stop_signals(*numbers) as signals:
        release_signals()
        async with around(), trio.open_nursery() as ends:
            try:
                is_started = await _start(watch, ends, signals, addresses, topics, login)
                status = await task(nodes, bootstrap, signals) if is_started else None
            finally:
                with trio.CancelScope(shield=True):
                    has_stopped = await watch.stop(last)
                ends.cancel_scope.cancel()
    return status if has_stopped else status or 1


async def _start(
    watch: Watch,
    ends: trio.Nursery,
    signals: AsyncIterator[int],
    addresses: Sequence[tuple[str, int]],
    topics: Sequence[TopicArgument],
    command_config: str | None,
) -> bool:
    """Wait for all nodes, create the topics, and wait until every node knows both.

    Returns False if a signal arrives first. Raises UserError if a node or a topic fails.
    """
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_give_up, signals, nursery.cancel_scope)
        await watch.start(ends)
        await create_topics(addresses, topics, command_config)
        await wait_until_spread(addresses, [each.name for each in topics], command_config)
        nursery.cancel_scope.cancel()
        return True
    return False


async def _give_up(signals: AsyncIterator[int], start: trio.CancelScope) -> None:
    await anext(signals)
    start.cancel()
