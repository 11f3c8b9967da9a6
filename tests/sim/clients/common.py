"""Clients of a simulated cluster, which report every response to the model.

Each retries through all faults until it is told to finish, and then completes its pending work.
"""

from contextlib import aclosing, asynccontextmanager, suppress
from itertools import count, permutations
from math import inf
from typing import TYPE_CHECKING, Any

import trio

from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import committed_offsets
from kbroker.client.errors import ClientError
from kbroker.client.group_member import joined
from kbroker.client.records.reading import BEGINNING, Isolation, Reader
from kbroker.common.releases.release import DEFAULT, RELEASES
from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.storage.record import any_format
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.list_offsets import (
    ListOffsetsResponse,
)
from kbroker.wire.messages.metadata import MetadataResponse
from tests.sim.checks.model import Violation
from tests.sim.simulator.broker import Caller, ConnectionEnded
from tests.sim.simulator.cluster import BEGAN_MS, PORT

from .lulls import Lulls

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable
    from contextlib import AbstractAsyncContextManager
    from random import Random

    from kbroker.client.cluster import Cluster
    from kbroker.client.group_member import GroupConsumer
    from tests.sim.checks.model import Model, Where
    from tests.sim.faults.mistakes import Mistakes
    from tests.sim.simulator.cluster import SimCluster

ANSWER_S = 10.0  # the request timeout
AGAIN_S = 0.1
WHOLE_S = 60.0  # in which every replica is in sync after the last fault
ASKING_S = 1.0  # between two requests of `ask_for_offset`
FETCH = 12
GROUP_KEY, TRANSACTION_KEY = 0, 1


class TryAgain(Exception):
    """A response had a retriable error."""


class OutOfRange(Violation):
    """The fetch offset is outside the log."""


class Context:
    """The cluster, the model and the leader epochs that all clients share."""

    def __init__(
        self, cluster: SimCluster, model: Model, finish: trio.Event, features: tuple[str, ...] = ()
    ) -> None:
        self.cluster = cluster
        self.features = features
        self.release = RELEASES[cluster.node(1).settings.get("kbroker.release", DEFAULT.name)]
        self.model = model
        self.finish = finish
        self.lulls = Lulls(())
        self.mistakes: Mistakes | None = None
        self._asked = 0
        self._epochs: dict[Where, int] = {}  # the latest leader epochs that clients know

    async def pause(self, seconds: float) -> None:
        """Wait before the next request; longer in a lull."""
        until_s = trio.current_time() + seconds
        await trio.sleep_until(until_s + self.lulls.rest_s(until_s))

    def _node_ids(self) -> list[int]:
        """Return the node ids, rotated by one on each call."""
        self._asked += 1
        nodes = self.cluster.nodes
        return [nodes[(self._asked + i) % len(nodes)].id for i in range(len(nodes))]

    @property
    def has_others(self) -> bool:
        """Return whether partitions have more than one replica."""
        return len(self.cluster.nodes) > 1

    def epoch_of(self, where: Where) -> int:
        """Return the latest leader epoch that any client has seen for a partition."""
        return self._epochs[where]

    @property
    def has_deposed_coordinator(self) -> bool:
        """Return whether a node still acts as a coordinator after another has taken over."""
        replicas = [
            each
            for node in self.cluster.nodes
            for each in node.partitions
            if each.topic == CONSUMER_OFFSETS
        ]
        return any(
            one.is_leader and one.index == other.index and one.leader_epoch < other.leader_epoch
            for one, other in permutations(replicas, 2)
        )

    def client(self) -> AbstractAsyncContextManager[Cluster]:
        """Connect the client that kbroker's commands use. Raises ClientError."""
        return self.cluster.client(*self._node_ids())

    @asynccontextmanager
    async def leader(
        self, where: Where, follower: Random | None = None, *, timeout_s: float = inf
    ) -> AsyncIterator[Caller]:
        """Connect to the replica that `address_of` finds in time. Raises one of MAY_PASS."""
        with trio.fail_after(timeout_s):
            address = await self.address_of(where, follower)
        async with self.caller(*address) as caller:
            yield caller

    async def address_of(self, where: Where, follower: Random | None = None) -> tuple[str, int]:
        """Look up a partition's leader, or a replica chosen with `follower`.

        Leaders older than one already seen are not used (KIP-320). Raises TryAgain or
        ConnectionEnded.
        """
        async with self.any_node() as caller:
            with trio.fail_after(ANSWER_S):
                response = await caller.call(
                    request_for.metadata(where[0]),
                    MetadataResponse,
                    12,
                )
        if not response.brokers:
            raise Violation("Metadata lists no broker")
        partitions = {each.partition_index: each for each in response.topics[0].partitions}
        partition = partitions.get(where[1])
        addresses = {each.node_id: (each.host, each.port) for each in response.brokers}
        if partition is None:
            raise TryAgain
        asked = (
            partition.leader_id if follower is None else follower.choice(partition.replica_nodes)
        )
        if asked not in addresses or partition.leader_epoch < self._epochs.get(where, 0):
            raise TryAgain
        self._epochs[where] = partition.leader_epoch
        return addresses[asked]

    @asynccontextmanager
    async def coordinator(self, key: str, key_type: int = GROUP_KEY) -> AsyncIterator[Caller]:
        """Connect to the coordinator of a group or a transactional id. Raises one of MAY_PASS."""
        request = FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key])
        async with self.any_node() as caller:
            (found,) = (await call(caller, request, 4)).coordinators
        if found.error_code:
            raise TryAgain
        async with self.caller(found.host, found.port or PORT) as caller:
            yield caller

    def any_node(self) -> AbstractAsyncContextManager[Caller]:
        """Connect to one of the nodes. Raises ConnectionEnded."""
        return self.caller(self.cluster.node(self._node_ids()[0]).name, PORT)

    @asynccontextmanager
    async def caller(self, host: str, port: int) -> AsyncIterator[Caller]:
        """Connect to a node by its address. Raises ConnectionEnded."""
        try:
            with trio.fail_after(ANSWER_S):
                stream = await self.cluster.here.open_stream(host, port)
        except OSError as error:
            raise ConnectionEnded from error
        async with aclosing(stream):
            yield Caller(stream, self.release, host)


MAY_PASS = (TryAgain, ConnectionEnded, trio.TooSlowError)


async def call(node: Caller, request: Any, version: int | None = None) -> Any:
    """Return the response to a request. Raises one of MAY_PASS."""
    with trio.fail_after(ANSWER_S):
        return await node.call(request, API_TABLE[request.API_KEY].response, version)


async def until_none(missing: Callable[[], str]) -> None:
    """Wait until `missing` returns nothing. Raises Violation with its result after `WHOLE_S`."""
    deadline_s = trio.current_time() + WHOLE_S
    while what := missing():
        if trio.current_time() > deadline_s:
            raise Violation(f"{WHOLE_S:g} s after the last fault, {what}")
        await trio.sleep(AGAIN_S)


async def new_producer(broker: Caller) -> tuple[int, int]:
    """Get the id and epoch of a new idempotent producer. Raises one of MAY_PASS."""
    with trio.fail_after(ANSWER_S):
        given = await broker.call(
            InitProducerIdRequest(transactional_id=None), InitProducerIdResponse, 4
        )
    if given.error_code:
        raise TryAgain
    return given.producer_id, given.producer_epoch


async def write_carelessly(context: Context, where: Where, name: str, rng: Random) -> None:
    """Produce with acks=1 and without retries. The records may be lost, so results are ignored."""
    for number in count():
        if context.finish.is_set():
            return
        value = b"%s:%d" % (name.encode(), number)
        try:
            async with context.leader(where) as leader:
                with trio.fail_after(ANSWER_S):
                    batch = build_batch([NewRecord(BEGAN_MS, None, value)])
                    await leader.produce(where[0], batch, index=where[1], acks=1)
        except MAY_PASS:
            pass
        await context.pause(rng.uniform(0, 1))


async def read(context: Context, where: Where, rng: Random, *, to_end: bool = False) -> None:
    """Read a partition from its beginning. With `to_end`, stop at the latest offset."""
    model = context.model
    offset = latest = 0
    while to_end or not context.finish.is_set():
        isolation = rng.choice(tuple(Isolation))
        try:
            async with context.leader(where) as leader:
                told, epoch = 0, context.epoch_of(where)
                while to_end or not context.finish.is_set():
                    with trio.fail_after(ANSWER_S):
                        if to_end or rng.random() < 0.2:
                            # A deposed leader may not know it yet, so other clients may have seen
                            # more.
                            least = latest if context.has_others and not to_end else None
                            end = latest = await _latest(model, leader, where, isolation, least)
                            if to_end and offset >= end:
                                model.read_whole(where, offset)
                                return
                        # A new leader may learn the high watermark late. A single replica always
                        # knows it.
                        least = told if context.has_others else model.end_of(where)
                        offset, told = await _fetch(
                            model,
                            leader,
                            where,
                            offset,
                            rng,
                            least=least,
                            isolation=isolation,
                            epoch=epoch,
                        )
        except MAY_PASS:
            await context.pause(AGAIN_S)


async def read_followers(context: Context, where: Where, rng: Random) -> None:
    """Read a partition from random replicas, which may lag but must never differ."""
    offset = 0
    while not context.finish.is_set():
        try:
            async with context.leader(where, rng) as replica:
                for _ in range(rng.randint(1, 5)):
                    with trio.fail_after(ANSWER_S):
                        offset, _ = await _fetch(context.model, replica, where, offset, rng)
        except MAY_PASS:
            pass
        except OutOfRange:  # from a replica that has just started
            pass
        await context.pause(AGAIN_S)


async def _latest(
    model: Model, leader: Caller, where: Where, isolation: Isolation, least: int | None
) -> int:
    """Get and check the latest offset. It must reach `least`, or else what any reader has seen."""
    if least is None:
        least = model.end_of(where)
    request = request_for.list_offset(where[0], -1, partition=where[1], isolation_level=isolation)
    response = await leader.call(request, ListOffsetsResponse, 7)
    answer = response.topics[0].partitions[0]
    _check(answer.error_code, where)
    model.told_end(where, answer.offset, least, "latest")
    return answer.offset


async def _fetch(
    model: Model,
    leader: Caller,
    where: Where,
    offset: int,
    rng: Random,
    *,
    least: int = 0,
    isolation: Isolation = Isolation.READ_UNCOMMITTED,
    epoch: int = -1,
) -> tuple[int, int]:
    """Fetch and check records. Return the next offset and the high watermark.

    The high watermark must not be below `least`.
    """
    request = request_for.fetch(
        where[0],
        offset,
        partition=where[1],
        partition_max_bytes=rng.choice((100, 1 << 20, 1 << 20, 1 << 20)),
        leader_epoch=epoch,
        max_wait_ms=rng.choice((0, 500, 500, 500)),
        min_bytes=1,
        max_bytes=1 << 20,
        isolation_level=isolation,
    )
    response = await leader.call(request, FetchResponse, FETCH)
    answer = response.responses[0].partitions[0]
    _check(answer.error_code, where)
    model.told_end(where, answer.high_watermark, least, "high watermark")
    fetched = answer.records or memoryview(b"")
    assert isinstance(fetched, memoryview)
    found = [
        (record.offset, record.value or b"")
        for header, batch in any_format.batches(fetched, check_crc=True, partial_tail=True)
        for record in any_format.records(batch, header, check_crc=True)
        if record.offset >= offset
    ]
    return model.read_from(where, offset, found, answer.high_watermark), answer.high_watermark


def _check(code: int, where: Where) -> None:
    if code == ErrorCode.OFFSET_OUT_OF_RANGE:
        raise OutOfRange(f"{where[0]}-{where[1]}")
    if code and not ErrorCode(code).retriable:
        raise Violation(f"{where[0]}-{where[1]} cannot be read: {ErrorCode(code).name}")
    if code:
        raise TryAgain


async def consume(context: Context, group: str, topic: str, name: str, rng: Random) -> None:
    """Run one group member after another, each of which reads and commits."""
    life = 0
    while not context.finish.is_set():
        life += 1
        failed = False
        try:
            async with context.client() as client:
                with trio.move_on_after(rng.uniform(1, 20)):
                    async with joined(client, group, topic, BEGINNING) as member:
                        await _consume(context, group, member, client, f"{name}.{life}")
        except* ClientError:
            failed = True
        if failed:
            await context.pause(AGAIN_S)


async def _consume(
    context: Context, group: str, member: GroupConsumer, client: Cluster, name: str
) -> None:
    model = context.model
    while not context.finish.is_set():
        least = model.commits_of(group)
        positions = await member.join()
        model.joined(group, member._generation, name, positions, least)
        reader = Reader(client, positions)
        while not (member.must_rejoin or context.finish.is_set()):
            for _ in await reader.read(0.5):
                pass
            await member.commit(reader.positions)
            if not member.must_rejoin:
                model.committed(group, reader.positions)


async def commit_alone(context: Context, group: str, where: Where) -> None:
    """Commit rising offsets without joining the group, and check that each is stored."""
    model = context.model
    offset = 0
    while not context.finish.is_set():
        try:
            async with context.client() as client:
                while not context.finish.is_set():
                    offset += 1
                    await client.refresh([where[0]])
                    await commit_offsets(client, group, {where: offset})
                    model.committed(group, {where: offset})
                    if offset % 3:
                        # Another coordinator may load it meanwhile.
                        await context.pause(2 * AGAIN_S)
                    found = await committed_offsets(client, group)
                    model.count("a committed offset is stored")
                    if found.get(where) != offset:
                        raise Violation(f"{group}: {found.get(where)} is committed, not {offset}")
        except ClientError:
            await context.pause(AGAIN_S)


async def ask_for_offset(context: Context, group: str, host: str) -> None:
    """Keep asking one node for a group's offsets, as a consumer does that has missed a move.

    The node may refuse. Otherwise its highest offset must reach any that was committed before.
    """
    request = request_for.committed_offsets(group)
    while not context.finish.is_set():
        least = max(context.model.commits_of(group).values(), default=-1)
        next_s = trio.current_time() + ASKING_S
        with suppress(*MAY_PASS), trio.move_on_at(next_s):
            async with context.caller(host, PORT) as node:
                (result,) = (await call(node, request, 8)).groups
            if not result.error_code:
                offsets = (x.committed_offset for topic in result.topics for x in topic.partitions)
                context.model.count("no node returns a stale offset", times=least > 0)
                if (found := max(offsets, default=-1)) < least:
                    raise Violation(f"{group}: {host} returns {found}, and {least} was committed")
        await trio.sleep_until(next_s)
