"""A broker process with two log directories, and what tests ask about them."""

from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_replica_log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopic,
)
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsResponse
from kbroker.wire.messages.metadata import MetadataResponse

from .topic_requests import produce

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.raw import RawClient


class TwoDirectories:
    """A broker, not yet started, with two log directories. The first has the metadata log."""

    def __init__(self, kind: type[BrokerProcess], folder: Path, **settings: str) -> None:
        self.first, self.second = str(folder / "data"), str(folder / "second")
        self._second = folder / "second"
        self._gone = folder / "gone"
        self.broker = kind(
            folder,
            {
                "node.id": "1",
                "log.dirs": f"{self.first},{self.second}",
                "metadata.log.dir": self.first,
                **settings,
            },
        )

    def other(self, path: str) -> str:
        return self.second if path == self.first else self.first

    def take_second_away(self) -> None:
        """Replace the second directory with a file, so that the broker cannot recreate it."""
        self._second.rename(self._gone)
        self._second.touch()

    def give_second_back(self) -> None:
        self._second.unlink()
        self._gone.rename(self._second)


def alter(raw: RawClient, path: str, topic: str, index: int) -> ErrorCode:
    """Request a partition's move to this directory, and return the error code."""
    wanted = AlterReplicaLogDir(
        path=path, topics=[AlterReplicaLogDirTopic(name=topic, partitions=[index])]
    )
    request = AlterReplicaLogDirsRequest(dirs=[wanted])
    response = raw.ask(request, 2, AlterReplicaLogDirsResponse)
    return ErrorCode(response.results[0].partitions[0].error_code)


def lies(raw: RawClient, topic: str, index: int) -> dict[str, bool]:
    """Return the directories that host a partition, and whether each has a future log."""
    response = raw.ask(request_for.log_dirs(topic, index), 4, DescribeLogDirsResponse)
    return {
        result.log_dir: partition.is_future_key
        for result in response.results
        for each in result.topics
        for partition in each.partitions
    }


def leader_and_offline(raw: RawClient, topic: str, index: int) -> tuple[ErrorCode, int, list[int]]:
    """Return a partition's error code, leader and offline replicas from Metadata."""
    request = request_for.metadata(topic, allow_auto_topic_creation=False)
    response = raw.ask(request, 12, MetadataResponse)
    found = {each.partition_index: each for each in response.topics[0].partitions}[index]
    return ErrorCode(found.error_code), found.leader_id, found.offline_replicas


def produce_one(
    raw: RawClient, topic: str, index: int, value: bytes = b"v"
) -> tuple[ErrorCode, int]:
    """Produce one record and return (error code, offset)."""
    answer = produce(raw, topic, batch(value), partition=index, version=11)
    return ErrorCode(answer.error_code), answer.base_offset
