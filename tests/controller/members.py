"""Quorum nodes, each with its real driver, log and simulated disk, on one virtual clock.

Messages travel in Kafka's wire format. Only those of a stopped node are lost.
"""

import random
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, NamedTuple, cast

import trio

from kbroker.broker.metadata_log.format import format_log_dir
from kbroker.broker.metadata_log.log import MetadataLogConfig, open_metadata_log
from kbroker.common.releases.release import DEFAULT
from kbroker.controller.driver import Driver
from kbroker.controller.loader import load
from kbroker.controller.raft.control import quorum_records
from kbroker.controller.raft.effects import Answered, Asked, Unanswered
from kbroker.controller.raft.log import SnapshotId
from kbroker.controller.raft.messages import FetchReply
from kbroker.controller.raft.node import RaftNode
from kbroker.controller.raft.roles import NEVER
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import Endpoint, ReplicaKey, Voter, VoterSet
from kbroker.controller.records import encode_records
from kbroker.controller.rpcs.table import BY_QUESTION, question_of
from kbroker.controller.snapshot import snapshot_batches, snapshot_records
from kbroker.storage.log_dir.startup import open_log_dir
from kbroker.wire.codec import decode, encode
from tests.sim.simulator.disk import SimDisk

from .parts import CLUSTER, DATA, LEVELS

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

    from kbroker.controller.applier import Listener
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.controller.raft.effects import Answer, Ask
    from kbroker.controller.rpcs.table import Rpc
    from kbroker.wire.message import Message

DELAY_S = 0.001
LISTENER = "CONTROLLER"
LEVEL = 30  # metadata.version


class _Sender(NamedTuple):
    """The node and the request that a response goes back to."""

    member: Member
    token: int
    rpc: Rpc


class Member:
    """One quorum node. Its disk survives restarts."""

    def __init__(
        self,
        node_id: int,
        others: dict[Endpoint, Member],
        voters: VoterSet,
        turns: trio.lowlevel.ParkingLot,
    ) -> None:
        """Tasks parked in `turns` are woken whenever any member makes progress."""
        self.id = node_id
        self.disk = SimDisk(random.Random(node_id))
        self.driver: Driver | None = None
        self.listeners: list[Listener] = []
        self.damages_records = False
        self.turns = turns
        self._others = others
        self._voters = voters
        self._rng = random.Random(node_id)
        self._nursery: trio.Nursery | None = None

    @property
    def image(self) -> MetadataImage:
        assert self.driver is not None
        return self.driver.applier.image

    @property
    def leads(self) -> bool:
        return self.driver is not None and self.driver.has_caught_up and self.driver.can_append

    @asynccontextmanager
    async def running(self, *, loses_power: bool = False) -> AsyncIterator[Driver]:
        directory = open_log_dir(self.disk, DATA, rng=self._rng, now_ms=0)
        if directory.meta is None:
            format_log_dir(
                self.disk,
                directory,
                node_id=self.id,
                cluster_id=CLUSTER,
                release=DEFAULT,
                rng=self._rng,
                now_ms=0,
            )
        self.log = open_metadata_log(
            self.disk, directory, MetadataLogConfig(retention_bytes=0), now_ms=0
        )
        loaded = load(self.log, self._voters, LEVELS)
        node = RaftNode(
            local=ReplicaKey(self.id),
            history=loaded.history,
            log=loaded.epochs,
            stored=self.log.read_election_state(),
            config=RaftConfig(fetch_snapshot_max_bytes=100),
            rng=self._rng,
        )
        driver = Driver(
            self.log,
            node,
            loaded.image,
            loaded.delta,
            lambda: 0,
            on_applied=self._on_applied,
            on_turn=self._on_turn,
            transport=self,
        )
        for listener in self.listeners:
            driver.applier.add_listener(listener)
        async with trio.open_nursery() as nursery:
            self._nursery, self.driver = nursery, driver
            await nursery.start(driver.run)
            try:
                yield driver
            finally:
                self.driver = None
                nursery.cancel_scope.cancel()
        if loses_power:
            directory.abandon()
            self.disk.power_loss(self._rng)
        else:
            directory.close()

    def _on_applied(self) -> None:
        self.turns.unpark_all()

    def _on_turn(self, now_ms: int) -> int:
        self.turns.unpark_all()
        return NEVER

    # The transport

    def ask(self, ask: Ask) -> None:
        rpc = BY_QUESTION[type(ask.message)]
        version = rpc.request.MAX_VERSION
        sent = encode(rpc.request_of(ask.message, CLUSTER), version)
        self._start(self._ask, self._others[ask.to], _Sender(self, ask.token, rpc), sent)

    async def _ask(self, to: Member, sender: _Sender, sent: bytes) -> None:
        await trio.sleep(DELAY_S)
        if to.driver is not None:
            request = decode(sender.rpc.request, sender.rpc.request.MAX_VERSION, sent)
            await to.driver.receive(Asked(sender, question_of(request, CLUSTER, to.id)))
        elif self.driver is not None:
            await self.driver.receive(Unanswered(sender.token))

    def answer(self, answer: Answer) -> None:
        sender, message = cast("_Sender", answer.to), answer.message
        if self.damages_records and isinstance(message, FetchReply) and message.records:
            message = message._replace(records=message.records[:-1] + b"?")
        version = sender.rpc.request.MAX_VERSION
        response = sender.rpc.response_of(message, LISTENER, version)
        self._start(self._answer, sender, type(response), encode(response, version))

    async def _answer(self, sender: _Sender, kind: type[Message], sent: bytes) -> None:
        await trio.sleep(DELAY_S)
        if sender.member.driver is not None:
            response = decode(kind, sender.rpc.request.MAX_VERSION, sent)
            reply = sender.rpc.reply_of(response, LISTENER)
            await sender.member.driver.receive(Answered(sender.token, reply))

    def _start(self, deliver: Callable[..., Awaitable[None]], *what: object) -> None:
        assert self._nursery is not None
        self._nursery.start_soon(deliver, *what)

    # Controller operations

    async def write(self, *records: Message) -> None:
        """Append records as the leader, and wait until they are committed and applied."""
        assert self.driver is not None
        self.driver.append(records, encode_records(records, LEVEL))
        await self.driver.applier.wait_applied(self.driver.end_offset - 1)

    async def condense(self) -> None:
        """Write a snapshot and delete the log before it."""
        assert self.driver is not None
        image, history = self.image, self.driver.node.history
        writer = self.log.create_snapshot(SnapshotId(image.offset + 1, image.epoch), 0)
        for batch in snapshot_batches(
            snapshot_records(image),
            metadata_version=LEVEL,
            epoch=image.epoch,
            last_contained_timestamp_ms=0,
            control=quorum_records(history.at(image.offset + 1)),
        ):
            writer.append(batch)
        writer.freeze()
        for blocking in self.log.clean(0):
            blocking()
        await self.driver.note_condensed()


def members(count: int) -> list[Member]:
    """Create static voters with the ids 1 to `count`."""
    where = {i: Endpoint(f"node{i}", 9093) for i in range(1, count + 1)}
    voters = VoterSet({i: Voter(ReplicaKey(i), ((LISTENER, where[i]),)) for i in where})
    found: dict[Endpoint, Member] = {}
    turns = trio.lowlevel.ParkingLot()
    for node_id, endpoint in where.items():
        found[endpoint] = Member(node_id, found, voters, turns)
    return list(found.values())


async def leader_of(running: Sequence[Member]) -> Member:
    """Wait until one of the members is the active leader, and return it."""
    while True:
        for member in running:
            if member.leads:
                return member
        await running[0].turns.park()


async def agree(running: Sequence[Member]) -> None:
    """Wait until all members have applied the leader's log, and assert that their images match."""
    leader = await leader_of(running)
    assert leader.driver is not None
    end_offset = leader.driver.end_offset
    while any(
        each.driver is not None and each.driver.applier.applied_end < end_offset for each in running
    ):
        await leader.turns.park()
    assert all(each.image == leader.image for each in running)
