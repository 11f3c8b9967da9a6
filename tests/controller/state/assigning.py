"""Assigns replicas to log directories, as a broker does."""

from typing import TYPE_CHECKING

from kbroker.controller.state.directories import decide_assign_replicas_to_dirs
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsRequestDirectoryData,
    AssignReplicasToDirsRequestPartitionData,
    AssignReplicasToDirsRequestTopicData,
)

if TYPE_CHECKING:
    from tests.controller.parts import Cluster


def assign(
    cluster: Cluster,
    directory: bytes,
    *indexes: int,
    topic_id: bytes | None = None,
    broker: int = 1,
) -> list[ErrorCode]:
    """Commit an AssignReplicasToDirs request and return the partitions' errors."""
    request = AssignReplicasToDirsRequest(
        broker_id=broker,
        broker_epoch=cluster.image.brokers[broker].epoch,
        directories=[
            AssignReplicasToDirsRequestDirectoryData(
                id=directory,
                topics=[
                    AssignReplicasToDirsRequestTopicData(
                        topic_id=topic_id or cluster.image.topics["t"].topic_id,
                        partitions=[
                            AssignReplicasToDirsRequestPartitionData(partition_index=index)
                            for index in indexes
                        ],
                    )
                ],
            )
        ],
    )
    result = decide_assign_replicas_to_dirs(cluster.context(), request)
    cluster.commit(result.records)
    (answered,) = result.response.directories
    assert answered.id == directory
    return [ErrorCode(each.error_code) for each in answered.topics[0].partitions]
