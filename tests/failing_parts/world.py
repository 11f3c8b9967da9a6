"""A broker, the setup for requests with several parts, and the error code of each part."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

import trio

from kbroker.broker.coordinators.runtime.finder import partition_for
from kbroker.compat.kit import group_requests
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.producers import TransactionalState
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import Struct
from kbroker.wire.messages import (
    consumer_group_heartbeat,
    create_topics,
    find_coordinator,
    join_group,
    offset_commit,
)
from tests.sim.simulator.broker import DATA, Machine

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.wire.message import Message
    from tests.failing_parts.seams import Part
    from tests.sim.simulator.broker import Client


UNKNOWN = ErrorCode.UNKNOWN_SERVER_ERROR
DIRS = (DATA, "/other", "/third")
MANY = "many"  # a topic with partitions to take parts from
INDEXES = (36, 37, 38)  # numbers that mean nothing else in these requests
GROUP = "group"
OFFSETS_PARTITIONS = INDEXES[-1] + 1  # used when each group has its own partition
# The response fields that identify a part.
IDENTITIES = (
    "name",
    "topic",
    "topic_name",
    "topic_id",
    "index",
    "partition",
    "partition_index",
    "partition_id",
    "group_id",
    "key",
    "member_id",
    "transactional_id",
    "resource_name",
    "log_dir",
)


@dataclass
class Parts:
    """Three parts of one request; the one in the middle is to fail."""

    names: tuple[Part, Part, Part]
    known_as: dict[object, Part] = field(default_factory=dict)
    topic: str = MANY  # used if the parts are partitions
    producers: dict[str, int] = field(default_factory=dict)  # ids, by transactional id

    @property
    def bad(self) -> Part:
        return self.names[1]

    @property
    def good(self) -> tuple[Part, Part]:
        return self.names[0], self.names[2]

    def all_names(self) -> dict[object, Part]:
        return {**{name: name for name in self.names}, **self.known_as}


class World:
    """A running broker and a client, with a counter for unique names."""

    def __init__(self, machine: Machine, client: Client) -> None:
        self.machine = machine
        self.client = client
        self._count = 0

    async def ask(self, request: Message, version: int) -> Any:
        assert request.API_KEY is not None
        response = API_TABLE[ApiKey(request.API_KEY)].response
        return await self.client.call(request, response, version)

    def new_names(self, kind: str) -> tuple[str, str, str]:
        self._count += 1
        return (
            f"{kind}{self._count}-before",
            f"{kind}{self._count}-bad",
            f"{kind}{self._count}-behind",
        )

    async def connect(self) -> Client:
        address = self.client.stream.transport.peer_address
        return type(self.client)(await self.machine.network.connect(*address))


# Functions that prepare the broker for a request and return its parts.


async def absent_topics(world: World) -> Parts:
    return Parts(world.new_names("t"))


async def create(
    world: World, names: Sequence[str], count: int, configs: dict[str, str] | None = None
) -> list[create_topics.CreatableTopicResult]:
    """Create topics with `count` partitions each."""
    response = await world.ask(
        create_topics.CreateTopicsRequest(
            timeout_ms=10_000,
            topics=[
                create_topics.CreatableTopic(
                    name=name,
                    num_partitions=count,
                    replication_factor=1,
                    configs=[
                        create_topics.CreatableTopicConfig(name=key, value=value)
                        for key, value in (configs or {}).items()
                    ],
                )
                for name in names
            ],
        ),
        7,
    )
    made: list[create_topics.CreatableTopicResult] = response.topics
    assert [topic.error_code for topic in made] == [ErrorCode.NONE] * len(names)
    return made


async def topics(world: World, configs: dict[str, str] | None = None) -> Parts:
    """Create three topics, each with one partition and one record."""
    names = world.new_names("t")
    known_as: dict[object, Part] = {}
    for topic in await create(world, names, 1, configs):
        known_as[topic.topic_id] = topic.name
        known_as[f"{topic.name}-0"] = topic.name
    for name in names:
        assert (await world.client.produce(name, batch(b"value", key=b"key")))[0] is ErrorCode.NONE
    return Parts(names, known_as)


async def partitions(world: World) -> Parts:
    return await _with_a_record(world, MANY)


async def new_partitions(world: World) -> Parts:
    """Create a new topic for the parts, for cases in which a log goes offline."""
    (topic, *_) = world.new_names("many")
    await create(world, [topic], INDEXES[-1] + 1)
    return await _with_a_record(world, topic)


async def _with_a_record(world: World, topic: str) -> Parts:
    for index in INDEXES:
        assert (await world.client.produce(topic, batch(b"value", key=b"key"), index=index))[
            0
        ] is ErrorCode.NONE
    return Parts(INDEXES, {f"{topic}-{index}": index for index in INDEXES}, topic)


async def commit(world: World, group: str, places: Sequence[tuple[str, int]]) -> Any:
    return await world.ask(
        offset_commit.OffsetCommitRequest(
            group_id=group,
            generation_id_or_member_epoch=-1,
            topics=[
                offset_commit.OffsetCommitRequestTopic(
                    name=name,
                    partitions=[
                        offset_commit.OffsetCommitRequestPartition(
                            partition_index=index, committed_offset=5
                        )
                    ],
                )
                for name, index in places
            ],
        ),
        9,
    )


async def topics_with_offsets(world: World) -> Parts:
    parts = await topics(world)
    await world.ask(find_coordinator.FindCoordinatorRequest(coordinator_keys=[GROUP]), 4)
    answer = await commit(world, GROUP, [(str(name), 0) for name in parts.names])
    assert set(codes(answer, parts).values()) == {ErrorCode.NONE}
    return parts


async def partitions_with_offsets(world: World) -> Parts:
    await world.ask(find_coordinator.FindCoordinatorRequest(coordinator_keys=[GROUP]), 4)
    answer = await commit(world, GROUP, [(MANY, index) for index in INDEXES])
    parts = Parts(INDEXES)
    assert set(codes(answer, parts).values()) == {ErrorCode.NONE}
    return parts


async def groups(world: World) -> Parts:
    """Create three groups with offsets and without members."""
    names = world.new_names("g")
    await world.ask(find_coordinator.FindCoordinatorRequest(coordinator_keys=list(names)), 4)
    for name in names:
        answer = await commit(world, name, [(MANY, 0)])
        assert answer.topics[0].partitions[0].error_code == ErrorCode.NONE
    return Parts(names)


async def consumer_groups(world: World) -> Parts:
    """Create three consumer groups with a member each."""
    parts = await groups(world)
    for name in parts.names:
        join = consumer_group_heartbeat.ConsumerGroupHeartbeatRequest(
            group_id=str(name),
            rebalance_timeout_ms=1000,
            subscribed_topic_names=[],
            topic_partitions=[],
        )
        assert (await world.ask(join, 0)).error_code == ErrorCode.NONE
    return parts


async def groups_apart(world: World) -> Parts:
    """Create three groups, each in its own offsets partition, whose index identifies it."""
    stem, *_ = world.new_names("g")
    by_partition = {
        partition_for(name, OFFSETS_PARTITIONS): name
        for name in (f"{stem}-{i}" for i in range(100 * OFFSETS_PARTITIONS))
    }
    names = tuple(by_partition[index] for index in INDEXES)
    await world.ask(find_coordinator.FindCoordinatorRequest(coordinator_keys=list(names)), 4)
    for name in names:
        answer = await commit(world, name, [(MANY, 0)])
        assert answer.topics[0].partitions[0].error_code == ErrorCode.NONE
    known_as: dict[object, Part] = dict(zip(INDEXES, names, strict=True))
    return Parts(cast("tuple[str, str, str]", names), known_as)


async def group_names(world: World) -> Parts:
    return Parts(world.new_names("g"))


async def members(world: World) -> Parts:
    """Create a group with three members."""
    (group, *_) = world.new_names("members")
    await world.ask(find_coordinator.FindCoordinatorRequest(coordinator_keys=[group]), 4)
    ids: list[str] = []

    async def join() -> None:
        client = await world.connect()
        request = group_requests.join(
            group, protocols={"range": bytes(8)}, session_ms=30_000, rebalance_ms=30_000
        )
        answer = await client.call(request, join_group.JoinGroupResponse, 3)
        assert answer.error_code == ErrorCode.NONE
        ids.append(answer.member_id)

    async with trio.open_nursery() as nursery:
        for _ in range(3):
            nursery.start_soon(join)
    return Parts(cast("tuple[str, str, str]", tuple(ids)), {"group": group})


async def pending_members(world: World) -> Parts:
    """Create three pending members, which got MEMBER_ID_REQUIRED and have not rejoined."""
    (group, *_) = world.new_names("members")
    await world.ask(find_coordinator.FindCoordinatorRequest(coordinator_keys=[group]), 4)
    ids: list[str] = []
    for _ in range(3):
        answer = await world.ask(
            group_requests.join(
                group, protocols={"range": bytes(8)}, session_ms=30_000, rebalance_ms=30_000
            ),
            4,
        )
        assert answer.error_code == ErrorCode.MEMBER_ID_REQUIRED
        ids.append(answer.member_id)
    return Parts(cast("tuple[str, str, str]", tuple(ids)), {"group": group})


async def init_producers(world: World, names: Sequence[str]) -> dict[str, int]:
    """Initialize the producers and return their ids. Each has epoch 0."""
    found = await world.ask(
        find_coordinator.FindCoordinatorRequest(key_type=1, coordinator_keys=list(names)), 4
    )
    assert not any(each.error_code for each in found.coordinators)
    producers = {}
    for name in names:
        answer = await world.ask(TransactionalState(name).init_request(), 4)
        assert (answer.error_code, answer.producer_epoch) == (ErrorCode.NONE, 0)
        producers[name] = answer.producer_id
    return producers


async def transactions(world: World) -> Parts:
    """Initialize three transactional producers that have no open transaction."""
    names = world.new_names("tx")
    return Parts(names, producers=await init_producers(world, names))


async def topics_and_a_producer(world: World) -> Parts:
    parts = await topics_with_offsets(world)
    (name, *_) = world.new_names("tx")
    parts.producers = await init_producers(world, [name])
    return parts


async def directories(world: World) -> Parts:
    return Parts(DIRS)


# The partitions of the parts: partition 0 of each topic, or three partitions of one topic.


def places(parts: Parts) -> list[tuple[str, list[int]]]:
    if isinstance(parts.bad, int):
        return [(parts.topic, [cast("int", each) for each in parts.names])]
    return [(str(name), [0]) for name in parts.names]


def ids(parts: Parts) -> dict[str, bytes]:
    return {str(name): key for key, name in parts.known_as.items() if isinstance(key, bytes)}


def codes(response: Message, parts: Parts) -> dict[Part, int]:
    """Return the first nonzero error code of each part, or 0."""
    found: dict[Part, int] = {}
    _collect(response, parts.all_names(), None, found)
    return found


def _collect(
    value: object, names: dict[object, Part], part: Part | None, found: dict[Part, int]
) -> None:
    if isinstance(value, list):
        for each in value:
            _collect(each, names, part, found)
    elif isinstance(value, Struct):
        for name in IDENTITIES:
            identity = getattr(value, name, None)
            if identity in names:
                part = names[identity]
        if part is not None:
            for name in ("error_code", "partition_error_code"):
                if hasattr(value, name):
                    found[part] = found.get(part) or getattr(value, name)
        for name in value.__slots__:
            _collect(getattr(value, name), names, part, found)


def new_machine() -> Machine:
    machine = Machine()
    for path in DIRS[1:]:
        machine.disk.make_dir(path)
    machine.disk.fsync_dir("/")
    return machine


SETTINGS = {
    "log.dirs": ",".join(DIRS),
    "metadata.log.dir": DATA,
    "group.initial.rebalance.delay.ms": "100",
    "offsets.topic.num.partitions": "1",  # all groups are in one
    "transaction.state.log.num.partitions": "1",
}
