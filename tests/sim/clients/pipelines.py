"""Clients that send bursts of requests without waiting for a response, as librdkafka does.

Their batches have no producer id, so a broker that syncs by default lets them overlap. They retry
nothing, and therefore no record may be stored twice.
"""

from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING

import trio

from kbroker.client.admin.groups import committed_offsets
from kbroker.compat.kit import request_for
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode
from tests.sim.checks.audit import expected
from tests.sim.checks.model import Violation
from tests.sim.simulator.cluster import BEGAN_MS

from .common import AGAIN_S, ANSWER_S, MAY_PASS, TryAgain, read

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any

    from kbroker.wire.message import Message
    from tests.sim.simulator.broker import Caller

    from .common import Context

TOPIC = "pipelined"
WHERES = ((TOPIC, 0), (TOPIC, 1))  # their syncs end in any order
PRODUCE, COMMIT = 12, 8
BURST_MAX = 12
GAP_S_MAX = 0.01  # within a burst, so that requests also arrive during a sync
PAUSE_S_MAX = 1.0

IN_ORDER = "pipelined batches are stored in order"
LAST_COMMIT_STAYS = "the last pipelined commit is stored"
COMPARISONS = expected(IN_ORDER, LAST_COMMIT_STAYS)


class Pipelines:
    """A producer that writes to two partitions over one connection, and a lone consumer."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._rng = context.cluster.world.rng(TOPIC)
        self._values = (b"pipelined:%d" % number for number in count())
        self._committed: dict[str, int] = {}  # by group

    def start(self, clients: trio.Nursery) -> None:
        for work in (self._produce, self._commit):
            clients.start_soon(self._repeat, work)

    async def _repeat(self, work: Any) -> None:
        for attempt in count():
            if self._context.finish.is_set():
                return
            with suppress(*MAY_PASS):
                await work(attempt)
            await self._context.pause(AGAIN_S)

    async def _produce(self, attempt: int) -> None:
        context, rng = self._context, self._rng
        async with context.leader(WHERES[attempt % 2]) as leader:
            last_offsets = dict.fromkeys(WHERES, -1)
            while not context.finish.is_set():
                sent = [(rng.choice(WHERES), next(self._values)) for _ in self._burst()]
                requests = [
                    request_for.produce(
                        TOPIC, build_batch([NewRecord(BEGAN_MS, None, value)]), partition=where[1]
                    )
                    for where, value in sent
                ]
                await self._send(leader, requests, PRODUCE)
                stored = 0
                for (where, value), request in zip(sent, requests, strict=True):
                    response = await _receive(leader, request, PRODUCE)
                    (result,) = response.responses[0].partition_responses
                    if _has_failed(result.error_code):
                        continue
                    stored += 1
                    context.model.acknowledged_at(where, result.base_offset, [value])
                    context.model.count(IN_ORDER, times=last_offsets[where] >= 0)
                    if result.base_offset <= last_offsets[where]:
                        raise Violation(f"{value!r} has overtaken an earlier batch")
                    last_offsets[where] = result.base_offset
                if not stored:
                    raise TryAgain
                await context.pause(rng.uniform(0, PAUSE_S_MAX))

    async def _commit(self, attempt: int) -> None:
        # A new group for each connection: requests that an earlier one left may still take effect.
        context, group, offsets = self._context, f"{TOPIC}-{attempt}", count(1)
        async with context.coordinator(group) as coordinator:
            while not context.finish.is_set():
                sent = [next(offsets) for _ in self._burst()]
                requests = [request_for.commit(group, TOPIC, {0: offset}) for offset in sent]
                await self._send(coordinator, requests, COMMIT)
                for offset, request in zip(sent, requests, strict=True):
                    response = await _receive(coordinator, request, COMMIT)
                    if _has_failed(response.topics[0].partitions[0].error_code):
                        raise TryAgain
                    self._committed[group] = offset
                await context.pause(self._rng.uniform(0, PAUSE_S_MAX))

    def _burst(self) -> range:
        return range(self._rng.randint(1, BURST_MAX))

    async def _send(self, caller: Caller, requests: Sequence[Message], version: int) -> None:
        with trio.fail_after(ANSWER_S):
            for request in requests:
                await caller.send(request, version)
                if self._rng.random() < 0.3:
                    await trio.sleep(self._rng.uniform(0, GAP_S_MAX))

    async def check(self) -> None:
        """Check that all acknowledged records and offsets are there."""
        context = self._context
        for where in WHERES:
            await read(context, where, self._rng, to_end=True)
        async with context.client() as client:
            for group, offset in self._committed.items():
                found = (await committed_offsets(client, group)).get(WHERES[0], -1)
                context.model.count(LAST_COMMIT_STAYS)
                if found < offset:
                    raise Violation(f"{group}: {found} is stored, and {offset} was committed")


async def _receive(caller: Caller, request: Message, version: int) -> Any:
    """Read the next response, which must have the correlation id of the oldest request."""
    with trio.fail_after(ANSWER_S):
        return await caller.receive(request.API_KEY, API_TABLE[request.API_KEY].response, version)


def _has_failed(code: int) -> bool:
    if code and not ErrorCode(code).retriable:
        raise Violation(f"a pipelined request is refused with {ErrorCode(code).name}")
    return code != ErrorCode.NONE
