"""A shard without Trio, and a coordinator over partitions in memory."""

import random
import struct
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import trio

from kbroker.broker.coordinators.group.choice import coordinator_class
from kbroker.broker.coordinators.group.classic.group import GroupState
from kbroker.broker.coordinators.group.classic.join_rules import Client
from kbroker.broker.coordinators.group.deadlines import (
    CleanupDue,
    GroupEvent,
    JoinDue,
    SessionDue,
    SyncDue,
)
from kbroker.broker.coordinators.group.encoding import decode, encode
from kbroker.broker.coordinators.group.records import GroupStored, Record
from kbroker.broker.coordinators.runtime.deadlines import Deadlines
from kbroker.broker.coordinators.runtime.internal_topics import internal_topic
from kbroker.broker.coordinators.runtime.result import Now, Parked, Result
from kbroker.broker.partitions.commit_queue import CommitFuture, CommitQueue
from kbroker.compat.kit import group_requests, request_for
from kbroker.config import BrokerConfig
from kbroker.controller.image.metadata_image import MetadataImage, TopicImage
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.record import batch as record_batch
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity
from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup, OffsetFetchRequestTopics
from kbroker.wire.records.partition_record import PartitionRecord
from kbroker.wire.records.topic_record import TopicRecord
from tests.kbroker.broker.context import NOW_MS, TrioClock
from tests.sim.simulator.disk import SimDisk

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.broker.coordinators.group.classic.result import GroupResult, OnCommit
    from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.broker.coordinators.group.shard import GroupShard
    from kbroker.storage.errors import StorageError
    from kbroker.storage.producer.transaction_verification import Verification
    from kbroker.wire.messages.join_group import (
        JoinGroupRequest,
        JoinGroupResponse,
    )
    from kbroker.wire.messages.offset_commit import (
        OffsetCommitRequest,
    )
    from kbroker.wire.messages.sync_group import (
        SyncGroupRequest,
        SyncGroupResponse,
    )

GROUP = "orders"
TOPIC_ID = b"t" * 16
LOG_PATH = "/log"
WALL_MS = NOW_MS


def subscription(*topics: str, version: int = 0) -> bytes:
    """Encode a consumer's subscription."""
    out = struct.pack(">hi", version, len(topics))
    for topic in topics:
        out += struct.pack(">h", len(topic)) + topic.encode()
    return out + struct.pack(">i", -1)


def config(**settings: object) -> BrokerConfig:
    """Build a broker config from keys with underscores for dots."""
    named = {name.replace("_", "."): str(value) for name, value in settings.items()}
    return BrokerConfig(named)


def join_request(
    member_id: str = "",
    *,
    group_id: str = GROUP,
    instance_id: str | None = None,
    protocols: Mapping[str, bytes] | None = None,
    protocol_type: str = "consumer",
    session_timeout_ms: int = 10_000,
    rebalance_timeout_ms: int = 60_000,
) -> JoinGroupRequest:
    if protocols is None:
        protocols = {"range": subscription("t")}
    return group_requests.join(
        group_id,
        protocols=protocols,
        protocol_type=protocol_type,
        member_id=member_id,
        instance=instance_id,
        session_ms=session_timeout_ms,
        rebalance_ms=rebalance_timeout_ms,
    )


def sync_request(
    member_id: str,
    generation_id: int,
    assignments: Mapping[str, bytes] | None = None,
    *,
    group_id: str = GROUP,
    instance_id: str | None = None,
    protocol_type: str | None = None,
    protocol_name: str | None = None,
) -> SyncGroupRequest:
    return group_requests.sync(
        group_id,
        member_id,
        generation_id,
        assignments,
        instance=instance_id,
        protocol_type=protocol_type,
        protocol=protocol_name,
    )


def commit_request(
    offsets: Mapping[int, int],
    *,
    group_id: str = GROUP,
    topic: str = "t",
    topic_id: bytes = TOPIC_ID,
    member_id: str = "",
    generation_id: int = -1,
    instance_id: str | None = None,
    metadata: str | None = "",
    leader_epoch: int = -1,
    retention_ms: int = -1,
) -> OffsetCommitRequest:
    return request_for.commit(
        group_id,
        topic,
        offsets,
        topic_id=topic_id,
        generation=generation_id,
        metadata=metadata,
        leader_epoch=leader_epoch,
        member_id=member_id,
        group_instance_id=instance_id,
        retention_time_ms=retention_ms,
    )


def fetch_request(
    *indexes: int, topic: str = "t", group_id: str = GROUP
) -> OffsetFetchRequestGroup:
    return OffsetFetchRequestGroup(
        group_id=group_id,
        topics=[OffsetFetchRequestTopics(name=topic, partition_indexes=list(indexes))],
    )


@dataclass
class Stored:
    """A record in the log of a ShardRig, as bytes."""

    key: bytes
    value: bytes | None
    producer_id: int = -1


class ShardRig:
    """One shard that is driven by hand.

    Time passes with `advance`. Records are committed at once unless `hold` is set.
    """

    def __init__(self, **settings: object) -> None:
        self.config = config(**{"group_initial_rebalance_delay_ms": 0, **settings})
        self.deadlines: Deadlines[GroupEvent] = Deadlines()
        self.image = MetadataImage()
        self.shard = coordinator_class(self.config).shard_class(
            0, self.config, self.deadlines, self.image
        )
        self.time_ms = 0
        self.log: list[Stored] = []
        self.hold = False
        self.held: list[OnCommit] = []
        self.append_error = ErrorCode.NONE  # the result of all further appends
        self.is_behind = False  # the log lacks the group's latest record
        self.uuids = 0
        self.answers: list[JoinGroupResponse | SyncGroupResponse] = []
        self.apply(self.shard.on_loaded(self.now))

    @property
    def now(self) -> Now:
        return Now(self.time_ms, WALL_MS + self.time_ms)

    def add_topic(self, name: str, topic_id: bytes) -> None:
        self.image.topics[name] = self.image.topics_by_id[topic_id] = TopicImage(name, topic_id)

    @property
    def state(self) -> str:
        return self.shard.describe(GROUP, 0).group_state

    def apply(self, result: GroupResult[Any]) -> ErrorCode:
        error = self.append_error if result.records else ErrorCode.NONE
        if error is ErrorCode.NONE:
            for record in result.records:
                self.store(record)
        if any(isinstance(record, GroupStored) for record in result.records):
            self.is_behind = error is not ErrorCode.NONE
        for parked, response in result.answers:
            parked.answer(response)
            self.answers.append(response)
        if result.on_commit is not None and error is not ErrorCode.NONE:
            self.apply(self.shard.failed(result.on_commit, error, self.now, is_appended=False))
        elif result.on_commit is not None:
            self.held.append(result.on_commit)
            if not self.hold:
                self.commit()
        for records in result.rest or ():
            self.apply(Result(result.now, records=[*records]))
        return error

    def store(self, record: Record, producer_id: int = -1) -> None:
        key, value = encode(record)
        self.log.append(Stored(key, value, producer_id))
        if not isinstance(record, GroupStored):
            self.shard.replay(record, len(self.log) - 1, producer_id)

    def commit(self) -> None:
        """Advance the high watermark to the end of the log."""
        held, self.held = self.held, []
        for on_commit in held:
            self.apply(self.shard.committed(on_commit, self.now))

    def time_out(self, error: ErrorCode) -> None:
        """Fail the held writes as if they had timed out."""
        held, self.held = self.held, []
        for on_commit in held:
            self.apply(self.shard.failed(on_commit, error, self.now, is_appended=True))

    def advance(self, by_ms: int) -> None:
        """Let time pass, deadline by deadline."""
        end_ms = self.time_ms + by_ms
        while self.deadlines.next_ms() <= end_ms:
            self.time_ms = max(self.time_ms, self.deadlines.next_ms())
            for deadline in self.deadlines.expired(self.time_ms):
                assert self.is_awaited(deadline.event), f"{deadline.event} was not cancelled"
                self.apply(self.shard.on_deadline(deadline.event, self.now))
        self.time_ms = end_ms

    def is_awaited(self, event: GroupEvent) -> bool:
        """Return True if the event of a deadline is still expected."""
        if isinstance(event, CleanupDue):
            return True
        group = self.shard.groups.get(event.group_id)
        match event:
            case _ if group is None:
                return False
            case SessionDue(_, member_id):
                return member_id in group.members or member_id in group.pending_joins
            case JoinDue():
                return group.state is GroupState.PREPARING_REBALANCE
            case SyncDue(_, generation_id):
                return generation_id == group.generation_id and bool(group.pending_syncs)

    def reload(self, other: ShardRig | None = None) -> GroupShard:
        """Replay the log into a new shard, with the config and deadlines of `other`."""
        source = self if other is None else other
        deadlines: Deadlines[GroupEvent] = Deadlines() if other is None else other.deadlines
        shard = type(source.shard)(0, source.config, deadlines, self.image)
        for offset, stored in enumerate(self.log):
            shard.replay(decode(stored.key, stored.value), offset, stored.producer_id)
        return shard

    # --- requests

    def join(
        self, request: JoinGroupRequest, api_version: int = 9, client_id: str = "app"
    ) -> Parked[JoinGroupResponse]:
        """Send a JoinGroup. The result also holds a response that is returned at once."""
        parked: Parked[JoinGroupResponse] = Parked()
        self.uuids += 1
        client = Client(client_id, "/127.0.0.1", api_version)
        result = self.shard.decide_join(request, client, parked, f"uuid{self.uuids}", self.now)
        self.apply(result)
        if result.response is not None:
            parked.answer(result.response)
        return parked

    def join_dynamic(self, request: JoinGroupRequest | None = None) -> Parked[JoinGroupResponse]:
        """Do both steps of a new dynamic member's join (KIP-394)."""
        request = request or join_request()
        first = self.join(request).response
        assert first is not None
        assert first.error_code == ErrorCode.MEMBER_ID_REQUIRED
        request.member_id = first.member_id
        return self.join(request)

    def sync(self, request: SyncGroupRequest) -> Parked[SyncGroupResponse]:
        parked: Parked[SyncGroupResponse] = Parked()
        result = self.shard.decide_sync(request, parked, self.now)
        self.apply(result)
        if result.response is not None:
            parked.answer(result.response)
        return parked

    def heartbeat(
        self, member_id: str, generation_id: int, *, instance_id: str | None = None
    ) -> ErrorCode:
        request = HeartbeatRequest(
            group_id=GROUP,
            member_id=member_id,
            generation_id=generation_id,
            group_instance_id=instance_id,
        )
        return self.shard.decide_heartbeat(request, self.now)

    def leave(self, *identities: MemberIdentity) -> LeaveGroupResponse:
        request = LeaveGroupRequest(group_id=GROUP, members=list(identities))
        result = self.shard.decide_leave(request, list(identities), self.now)
        self.apply(result)
        assert result.response is not None
        return result.response

    def commit_offsets(self, request: OffsetCommitRequest, api_version: int = 9) -> ErrorCode:
        """Commit offsets, and return the error of the group or of the only partition."""
        result = self.shard.decide_commit(request, api_version, self.now)
        if isinstance(result, ErrorCode):
            return result
        error = self.apply(result)
        if error is not ErrorCode.NONE:
            return error
        assert result.response is not None
        return ErrorCode(result.response.topics[0].partitions[0].error_code)

    def committed(self, index: int, topic: str = "t") -> int | None:
        value = self.shard.offsets.get(GROUP, topic, index)
        return None if value is None else value.offset

    def stable(self, count: int = 1) -> list[str]:
        """Create a stable group of dynamic members, and return their ids with the leader first.

        Each member's assignment is its own id.
        """
        first = self.join_dynamic()
        self.advance(0)
        assert first.response is not None, self.state
        ids = [first.response.member_id]
        for _ in range(count - 1):
            joining = self.join_dynamic()
            for member_id in ids:
                self.join(join_request(member_id))
            assert joining.response is not None
            ids.append(joining.response.member_id)
        group = self.shard.groups[GROUP]
        assert group.leader_id == ids[0]
        for member_id in reversed(ids):
            assignment = {name: name.encode() for name in ids} if member_id == ids[0] else {}
            self.sync(sync_request(member_id, group.generation_id, assignment))
        assert self.state == "Stable"
        return ids


class MemoryPartition:
    """A log on a simulated disk.

    Without `auto_commit`, only `commit` advances the high watermark.
    """

    def __init__(self) -> None:
        self.disk = SimDisk(random.Random(1))
        self.file = self.disk.open(LOG_PATH, create=True)
        self.stored: list[bytes] = []
        self.log_once: list[StorageError] = []
        self.reads = 0
        self.log_start_offset = 0
        self.log_end_offset = 0
        self.commits = CommitQueue(0)
        self.auto_commit = True
        self.is_replicated = False
        self.append_error: Exception | None = None

    def append_marker(
        self, marker: bytearray, now_ms: int, transaction_version: int
    ) -> CommitFuture:
        return self.append_local(marker, now_ms)

    def append_local(
        self,
        batch: bytearray | memoryview,
        now_ms: int,
        verification: Verification | None = None,
    ) -> CommitFuture:
        if self.append_error is not None:
            raise self.append_error
        record_batch.set_base_offset(memoryview(batch), self.log_end_offset)
        header = record_batch.BatchHeader(memoryview(batch))
        self.stored.append(bytes(batch))
        self.file.append(batch)
        self.log_end_offset = header.next_offset
        if self.auto_commit:
            self.commit()
        return self.log_end_future()

    @property
    def log_size(self) -> int:
        return self.file.size

    def read_local(self, offset: int, bytes_max: int) -> FileRange | None:
        self.reads += 1
        position = 0
        for batch in self.stored:
            if record_batch.BatchHeader(batch).last_offset >= offset:
                size = min(max(bytes_max, len(batch)), self.file.size - position)
                return FileRange(self.file, position, size)
            position += len(batch)
        return None

    def note_unreadable(self, error: StorageError) -> None:
        self.log_once.append(error)

    def check_min_isr(self) -> None:
        """Do nothing, because there are no other replicas."""

    @property
    def high_watermark(self) -> int:
        return self.commits.watermark

    def log_end_future(self) -> CommitFuture:
        return CommitFuture(self.commits, self.log_end_offset - 1)

    def sync_future(self) -> None:
        """Return None, because this log is never synced."""

    def commit(self) -> None:
        self.commits.release(self.log_end_offset)

    def records(self) -> list[record_batch.Record]:
        return [r for batch in self.stored for r in record_batch.records(memoryview(batch))]


@dataclass
class CoordinatorRig:
    """A coordinator with in-memory partitions and its own metadata image."""

    config: BrokerConfig
    image: MetadataImage = field(default_factory=MetadataImage)
    partitions: dict[int, MemoryPartition] = field(default_factory=dict)
    creation_error: RequestError | None = None
    coordinator: GroupCoordinator = field(init=False)

    def __post_init__(self) -> None:
        self.coordinator = coordinator_class(self.config)(
            node_id=1,
            config=self.config,
            clock=TrioClock(),
            rng=random.Random(1),
            image=self.image,
            ensure_topic=self.ensure_topic,
            has_session=lambda: True,
        )

    async def ensure_topic(self, name: str) -> None:
        await trio.lowlevel.checkpoint()
        assert name == CONSUMER_OFFSETS
        if self.creation_error is not None:
            raise self.creation_error
        if name in self.image.topics:
            return
        topic = internal_topic(name, self.config)
        self.add_topic(name, b"offsets".ljust(16), topic.num_partitions)
        for index in range(topic.num_partitions):
            self.partitions[index] = MemoryPartition()
            self.coordinator.on_elected(index, self.partitions[index], 0)

    def add_topic(self, name: str, topic_id: bytes, partition_count: int) -> None:
        self.image.replay(TopicRecord(name=name, topic_id=topic_id), 0)
        self.add_partitions(topic_id, range(partition_count))

    def add_partitions(self, topic_id: bytes, indexes: range) -> None:
        for index in indexes:
            self.image.replay(
                PartitionRecord(
                    partition_id=index,
                    topic_id=topic_id,
                    replicas=[1],
                    isr=[1],
                    leader=1,
                    directories=[b"d" * 16],
                ),
                0,
            )

    def partition_of(self, group_id: str = GROUP) -> MemoryPartition:
        return self.partitions[self.coordinator.partition_for(group_id)]

    async def restart(self, nursery: trio.Nursery) -> GroupCoordinator:
        """Start a new coordinator on the same logs."""
        self.__post_init__()
        await nursery.start(self.run)
        for index, partition in self.partitions.items():
            self.coordinator.on_elected(index, partition, 1)
        await self.coordinator.wait_loaded()
        return self.coordinator

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        self.coordinator.begin_large_loads()
        await self.coordinator.run(task_status=task_status)
