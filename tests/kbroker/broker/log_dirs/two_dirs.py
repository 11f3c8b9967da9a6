"""A broker with two log directories on separate disks, and requests for testing it."""

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.storage.file_names import parse_partition_dir
from kbroker.storage.record.batch import batches, records
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_replica_log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopic,
)
from kbroker.wire.messages.create_topics import (
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from kbroker.wire.messages.delete_records import (
    DeleteRecordsResponse,
)
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from kbroker.wire.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from kbroker.wire.messages.list_offsets import (
    ListOffsetsResponse,
)
from kbroker.wire.messages.metadata import (
    MetadataResponse,
    MetadataResponsePartition,
)
from tests.kbroker.broker.broker_requests import one
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.broker import DATA, Machine
from tests.sim.simulator.disk import reported_path, simulated_path

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping

    from kbroker.common.clock import Clock
    from kbroker.config.parsers.topic_spec import TopicSpec
    from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsPartition
    from tests.sim.simulator.broker import Client

RATE = "replica.alter.log.dirs.io.max.bytes.per.second"
OTHER = "/other"
BOTH = {"log.dirs": f"{DATA},{OTHER}", "metadata.log.dir": DATA}


class TwoDirs(Machine):
    """`machine.two()` runs a broker on both."""

    def __init__(self, seed: int = 1) -> None:
        super().__init__(seed)
        self.disk.make_dir(OTHER)
        self.disk.fsync_dir("/")

    @asynccontextmanager
    async def two(
        self,
        *topics: TopicSpec,
        settings: Mapping[str, str] | None = None,
        clock: Clock | None = None,
    ) -> AsyncIterator[Admin]:
        settings = {**BOTH, **(settings or {})}
        async with self.broker(*topics, settings=settings, clock=clock) as client:
            yield Admin(client)

    def holders(self, topic: str, index: int = 0, mark: str = "") -> list[str]:
        """Return the log directories that hold the partition, with the name suffix `mark`."""
        found = []
        for directory in (DATA, OTHER):
            for name in self.disk.list_dir(directory):
                parsed = parse_partition_dir(name)
                if parsed is not None and parsed == (topic, index, mark):
                    found.append(directory)
        return found


class Admin:
    """Shorthands for the requests of one client."""

    def __init__(self, client: Client) -> None:
        self.client = client

    async def produce(self, topic: str, value: bytes, index: int = 0) -> ErrorCode:
        code, _ = await self.client.produce(topic, one(value), index=index)
        return code

    async def values(self, topic: str, start: int = 0, index: int = 0) -> list[bytes | None]:
        """Return the values of all records from the offset `start` on."""
        found: list[bytes | None] = []
        offset = start
        while view := await self.client.fetch(topic, offset, index=index):
            for header, batch in batches(view):
                found += [r.value for r in records(batch) if r.offset >= start]
                offset = header.next_offset
        return found

    async def move(self, path: str, topic: str, index: int = 0) -> ErrorCode:
        request = AlterReplicaLogDirsRequest(
            dirs=[
                AlterReplicaLogDir(
                    path=reported_path(path),
                    topics=[AlterReplicaLogDirTopic(name=topic, partitions=[index])],
                )
            ]
        )
        response = await self.client.call(request, AlterReplicaLogDirsResponse)
        return ErrorCode(response.results[0].partitions[0].error_code)

    async def lies(self, topic: str, index: int = 0) -> dict[str, DescribeLogDirsPartition]:
        """Return the partition's DescribeLogDirs entry for each directory."""
        response = await self.client.call(
            DescribeLogDirsRequest(topics=None), DescribeLogDirsResponse
        )
        return {
            simulated_path(result.log_dir): partition
            for result in response.results
            for each in result.topics
            if each.name == topic
            for partition in each.partitions
            if partition.partition_index == index
        }

    async def dir_errors(self) -> dict[str, ErrorCode]:
        response = await self.client.call(
            DescribeLogDirsRequest(topics=None), DescribeLogDirsResponse
        )
        return {
            simulated_path(result.log_dir): ErrorCode(result.error_code)
            for result in response.results
        }

    async def moved(self, path: str, topic: str, index: int = 0) -> None:
        """Wait until the partition is only in that directory."""
        await until_async(lambda: self._is_only_in(path, topic, index))

    async def _is_only_in(self, path: str, topic: str, index: int) -> bool:
        found = await self.lies(topic, index)
        return list(found) == [path] and not found[path].is_future_key

    async def partition(self, topic: str, index: int = 0) -> MetadataResponsePartition:
        response = await self.client.call(request_for.metadata(topic), MetadataResponse, 11)
        found = {each.partition_index: each for each in response.topics[0].partitions}
        return found[index]

    async def leader(self, topic: str, index: int = 0) -> int:
        return (await self.partition(topic, index)).leader_id

    async def start_offset(self, topic: str) -> int:
        request = request_for.list_offset(topic, -2, replica_id=0)
        response = await self.client.call(request, ListOffsetsResponse, 7)
        return response.topics[0].partitions[0].offset

    async def delete(self, topic: str) -> ErrorCode:
        request = DeleteTopicsRequest(topics=[DeleteTopicState(name=topic)], timeout_ms=5000)
        response = await self.client.call(request, DeleteTopicsResponse)
        return ErrorCode(response.responses[0].error_code)


def create(topic: str, partitions: int) -> tuple[CreateTopicsRequest, type[CreateTopicsResponse]]:
    """Return the arguments of `Client.call` that create a topic."""
    return request_for.create_topic(topic, partitions, timeout_ms=5000), CreateTopicsResponse


async def delete_before(admin: Admin, offset: int, code: int = 0) -> None:
    """Delete the records of t-0 before `offset`, and expect this error code."""
    request = request_for.delete_records("t", offset, timeout_ms=5000)
    response = await admin.client.call(request, DeleteRecordsResponse)
    assert response.topics[0].partitions[0].error_code == code


def elsewhere(machine: TwoDirs, topic: str, index: int = 0) -> str:
    """Return the directory that does not hold the partition."""
    return OTHER if machine.holders(topic, index) == [DATA] else DATA


async def set_rate(admin: Admin, bytes_a_second: int | None) -> None:
    operation = 0 if bytes_a_second is not None else 1
    value = None if bytes_a_second is None else str(bytes_a_second)
    config = AlterableConfig(name=RATE, config_operation=operation, value=value)
    request = IncrementalAlterConfigsRequest(
        resources=[AlterConfigsResource(resource_type=4, resource_name="1", configs=[config])]
    )
    response = await admin.client.call(request, IncrementalAlterConfigsResponse)
    assert response.responses[0].error_code == 0, response.responses[0].error_message


async def has_begun(admin: Admin, target: str) -> bool:
    return await has_copied(admin, target, 1)


async def has_copied(admin: Admin, target: str, size: int) -> bool:
    found = (await admin.lies("t")).get(target)
    return found is not None and found.partition_size >= size


async def is_leaderless(admin: Admin, indexes: list[int]) -> bool:
    return all([await admin.leader("t", index) == -1 for index in indexes])


async def has_no_room(machine: TwoDirs, path: str) -> bool:
    """Return True if a write under `path` has failed for lack of space."""
    return any(each.startswith(path) for each in machine.disk.refused)
