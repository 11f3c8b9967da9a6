"""Clients that come once and never return, so that what they leave behind expires."""

from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING

import trio

from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import committed_offsets, list_groups
from kbroker.client.admin.transactions import list_transactions
from kbroker.client.errors import ClientError
from kbroker.client.group_member import joined
from kbroker.client.records.reading import BEGINNING
from kbroker.compat.kit import request_for
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tests.sim.checks.model import Violation
from tests.sim.simulator.cluster import BEGAN_MS, DAY_MS

from .common import ANSWER_S, MAY_PASS, TRANSACTION_KEY, call, new_producer

if TYPE_CHECKING:
    from .common import Context

TOPIC = "idle"
WHERE = (TOPIC, 0)
PREFIX = "idler"  # of their groups and transactional ids
LIVE_GROUP = "staying"  # has a member while the week passes
EXPIRY_S = 3.0  # in which every coordinator looks for expired offsets
PAUSE_S = 4.0  # at most
COMMIT = 4  # the last version in which a commit says when it expires
EXPIRED_S = 30.0  # within which all has expired once it is due


async def come_and_go(context: Context) -> None:
    """Leave offsets and transactional ids that expire within seconds, and producers."""
    rng = context.cluster.world.rng(PREFIX)
    for number in count():
        await trio.sleep(rng.uniform(0, PAUSE_S))
        if context.finish.is_set():
            return
        with suppress(*MAY_PASS), trio.move_on_after(ANSWER_S):
            await rng.choice((_commit, _produce, _initialize))(context, f"{PREFIX}{number}")


async def _commit(context: Context, group: str) -> None:
    async with context.coordinator(group) as coordinator:
        request = request_for.commit(group, TOPIC, {0: 1}, retention_time_ms=1000)
        await call(coordinator, request, COMMIT)


async def _produce(context: Context, name: str) -> None:
    async with context.leader(WHERE) as leader:
        producer_id, epoch = await new_producer(leader)
        record = NewRecord(BEGAN_MS, None, name.encode())
        batch = build_batch(
            [record], producer_id=producer_id, producer_epoch=epoch, base_sequence=0
        )
        await leader.produce(TOPIC, batch)


async def _initialize(context: Context, name: str) -> None:
    request = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=1000)
    async with context.coordinator(name, TRANSACTION_KEY) as coordinator:
        await coordinator.call(request, InitProducerIdResponse, 4)


async def let_a_week_pass(context: Context) -> None:
    """Set all clocks eight days ahead, and check what expires. Call it after all other clients.

    What has expired must stay away when a node loads it again. A live group keeps its offset.
    """
    cluster = context.cluster
    async with context.client() as client:
        await client.topic(TOPIC)
        await client.retry(lambda: commit_offsets(client, PREFIX, {WHERE: 1}))
        await client.retry(lambda: commit_offsets(client, LIVE_GROUP, {WHERE: 1}))
        async with joined(client, LIVE_GROUP, TOPIC, BEGINNING) as member:
            await member.join()
            for node in cluster.nodes:
                node.clock.skew_ms += 8 * DAY_MS
            await trio.sleep(EXPIRY_S)
            await _check_live_group(context)
    await _until_expired(context)
    node = cluster.world.rng("a week later").choice(cluster.nodes)
    node.stop()
    await node.ended()
    node.start()
    await cluster.ready()
    await _until_expired(context)
    context.model.count("idle offsets, producers and transactional ids expire")


async def _check_live_group(context: Context) -> None:
    async with context.client() as client:
        await client.refresh([TOPIC])
        offsets = await committed_offsets(client, LIVE_GROUP)
    context.model.count("a live group keeps its offsets")
    if offsets != {WHERE: 1}:
        raise Violation(f"after a week, the live group {LIVE_GROUP} has the offsets {offsets}")


async def _until_expired(context: Context) -> None:
    deadline_s = trio.current_time() + EXPIRED_S
    while what := await _remains(context):
        if trio.current_time() > deadline_s:
            raise Violation(f"after a week, {what}")
        await trio.sleep(1)


async def _remains(context: Context) -> str:
    """Describe something that has not expired, or return ""."""
    for node in context.cluster.nodes:
        for partition in node.partitions:
            if partition.topic == TOPIC and partition.log.producers.producers:
                return f"{node.name} knows producers of {partition}"
    try:
        async with context.client() as client:
            await client.refresh([TOPIC])
            if offsets := await committed_offsets(client, PREFIX):
                return f"{PREFIX} has the offsets {offsets}"
            names = [each.group_id for each in await list_groups(client)]
            names += [each.transactional_id for each in await list_transactions(client)]
    except ClientError as error:
        return str(error)
    return next((f"{name} is listed" for name in names if name.startswith(PREFIX)), "")
