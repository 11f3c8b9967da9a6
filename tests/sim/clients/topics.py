"""Clients that change topics: they create and delete them, and move their replicas."""

from itertools import count
from typing import TYPE_CHECKING

import trio

from kbroker.client.admin.topics import TIMEOUT_MS, delete_topic
from kbroker.client.errors import ClientError, check, error_code, is_retriable
from kbroker.client.records.producer import Producer
from kbroker.client.records.reading import END, list_offsets
from kbroker.compat.kit import request_for
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsResponse,
)
from kbroker.wire.messages.create_topics import (
    CreatableReplicaAssignment,
    CreateTopicsResponse,
)
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from tests.sim.checks.model import Violation

from .common import AGAIN_S

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from contextlib import AbstractAsyncContextManager
    from random import Random

    from kbroker.client.cluster import Cluster
    from tests.sim.checks.model import Model, Where
    from tests.sim.simulator.cluster import SimCluster

    from .common import Context

    ClientOf = Callable[[], AbstractAsyncContextManager[Cluster]]


async def change_topics(context: Context, name: str, rng: Random) -> None:
    """Create and delete a topic, again and again. A new one is empty."""
    model = context.model
    is_wanted = False
    while not context.finish.is_set():
        is_wanted = not is_wanted
        model.topic_is(name, None)
        await _change(context, name, is_wanted)
        model.topic_is(name, is_wanted)
        await trio.sleep(rng.uniform(0, 2))
        await look_at_topics(context)


async def renew_topics(context: Context, name: str, rng: Random) -> None:
    """Create topics with new names, and delete some of them.

    A lagging node still lists a deleted topic, so the topic list is not checked here.
    """
    model = context.model
    for number in count():
        if context.finish.is_set():
            return
        each = f"{name}{number}"
        model.topic_is(each, None)
        began_s = trio.current_time()
        is_certain = await _change(context, each, True)
        is_certain &= not context.cluster.had_empty_controller(began_s)
        is_kept = not is_certain or rng.random() < 0.5
        if not is_kept:
            await trio.sleep(rng.uniform(0, 1))
            await delete_for_good(context.cluster, context.client, each)
        model.topic_is(each, is_kept)
        await trio.sleep(rng.uniform(0, 2))


async def _change(context: Context, name: str, is_wanted: bool) -> bool:
    async def change(client: Cluster) -> None:
        if is_wanted:
            await _make(client, context.model, name, context.cluster.world.rng(name))
        else:
            await delete_topic(client, name)

    return await see_to(context.client, name, is_wanted, change)


async def see_to(
    client_of: ClientOf, name: str, is_wanted: bool, change: Callable[[Cluster], Awaitable[None]]
) -> bool:
    """Retry `change` until the topic exists or not, as wanted. Return whether one attempt sufficed.

    Otherwise an earlier attempt may take effect later: a broker forwards a request even after its
    client has disconnected.
    """
    is_first = True
    while True:
        try:
            async with client_of() as client:
                await client.refresh(None)
                if (name in client.topics) is not is_wanted:
                    await change(client)
                return is_first
        except ClientError:
            is_first = False
            await trio.sleep(AGAIN_S)


async def create_at_once(client: Cluster, name: str, rng: Random) -> None:
    """Create a topic with a single request to any broker. Raises ClientError."""
    if not client.node_ids:
        raise ClientError("No broker is in the cluster now.")
    response = await client.ask(
        rng.choice(client.node_ids),
        request_for.create_topic(name, 1, -1, timeout_ms=TIMEOUT_MS),
        CreateTopicsResponse,
    )
    (made,) = response.topics
    check(made.error_code, f"{name} cannot be created", made.error_message)


async def _make(client: Cluster, model: Model, name: str, rng: Random) -> None:
    await create_at_once(client, name, rng)
    await client.topic(name)
    ends = await list_offsets(client, {(name, 0): END})
    model.count("a new topic is empty")
    if ends[name, 0].offset != 0:
        raise Violation(f"{name} is new, and ends at {ends[name, 0].offset}")
    producer = Producer(client, name, rng, idempotent=False)
    await producer.start()
    producer.send(0, None, b"something")
    await producer.flush()


async def delete_for_good(cluster: SimCluster, client_of: ClientOf, name: str) -> None:
    """Delete a topic, and retry until the controller reports it as unknown.

    As in Apache Kafka, a replaced controller may say so of a topic that its successor has created.
    A controller on an empty volume says so of every topic.
    """
    request = DeleteTopicsRequest(topic_names=[name], timeout_ms=1000)
    while True:
        began_s, may_be_stale = trio.current_time(), cluster.has_deposed_controller
        try:
            async with client_of() as client:
                (result,) = (await client.ask_any(request, DeleteTopicsResponse)).responses
            may_be_stale |= cluster.had_empty_controller(began_s)
            if result.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and not may_be_stale:
                return
        except ClientError:
            pass
        await trio.sleep(AGAIN_S)


# Expected results of a reassignment, whose predecessor may be finished or not yet cancellable.
MOVES = (
    *(ErrorCode.NONE, ErrorCode.NO_REASSIGNMENT_IN_PROGRESS),
    ErrorCode.INVALID_REPLICA_ASSIGNMENT,
)


async def move_replicas(
    context: Context, where: Where, count: int, rng: Random, pause_s_max: float = 3.0
) -> None:
    """Reassign a partition to `count` random replicas repeatedly, and sometimes cancel."""
    nodes = [node.id for node in context.cluster.nodes]
    while not context.finish.is_set():
        replicas = None if rng.random() < 0.2 else rng.sample(nodes, count)
        request = request_for.reassign(where[0], {where[1]: replicas})
        try:
            async with context.client() as client:
                response = await client.ask_any(request, AlterPartitionReassignmentsResponse)
            codes = [response.error_code]
            codes += [each.error_code for topic in response.responses for each in topic.partitions]
            for code in map(error_code, codes):
                if not (code in MOVES or code.retriable):
                    raise Violation(f"{where} cannot be moved: {code.name}")
        except ClientError as error:
            if not is_retriable(error):
                raise
        await trio.sleep(rng.uniform(0, pause_s_max))


async def look_at_topics(context: Context) -> None:
    """Check that a broker lists exactly the topics that should exist."""
    asked = context.model.topics
    try:
        async with context.client() as client:
            response = await client.refresh(None)
            context.model.listed([topic.name or "" for topic in response.topics], asked)
    except ClientError:
        pass


async def create_on(
    context: Context, topic: str, assignments: list[list[int]], configs: dict[str, str]
) -> None:
    """Create a topic with these brokers for each partition, and tell the model."""
    request = request_for.create_topic(topic, -1, -1, configs=configs, timeout_ms=5000)
    request.topics[0].assignments = [
        CreatableReplicaAssignment(partition_index=index, broker_ids=brokers)
        for index, brokers in enumerate(assignments)
    ]
    context.model.configs.request(topic, configs)
    async with context.client() as client:
        (created,) = (await client.ask_any(request, CreateTopicsResponse)).topics
    assert not created.error_code, created
    context.model.topic_is(topic, True)
