"""Decides AssignReplicasToDirs: a broker reports which of its log directories hold its replicas
(KIP-858).

Source: ReplicationControlManager.handleAssignReplicasToDirs.
"""

from typing import TYPE_CHECKING

from kbroker.common.containment import refusal
from kbroker.controller.features import DIRECTORY_ASSIGNMENT_SINCE
from kbroker.controller.image.parts import (
    DAMAGED_DIRECTORY,
    LOST_DIRECTORY,
    MIGRATING_DIRECTORY,
    UNASSIGNED_DIRECTORY,
)
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsResponse,
    AssignReplicasToDirsResponseDirectoryData,
    AssignReplicasToDirsResponsePartitionData,
    AssignReplicasToDirsResponseTopicData,
)

from .brokers import broker_with_epoch
from .elections import Change, change_partition, leader_acceptor
from .emptied_replicas import without_emptied
from .leadership_changes import when_replicas_are_lost
from .result import Result
from .topic_settings import topic_min_isr

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.metadata_image import BrokerImage, MetadataImage
    from kbroker.wire.message import Message
    from kbroker.wire.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest
    from kbroker.wire.records.partition_change_record import PartitionChangeRecord

    from .config_schema import ConfigSchema


def decide_assign_replicas_to_dirs(
    context: DecisionContext, request: AssignReplicasToDirsRequest
) -> Result[AssignReplicasToDirsResponse]:
    """Record each replica's directory. A replica in an offline directory is treated as lost.

    Partitions succeed or fail independently. Raises RequestError if the broker epoch is stale, or
    if metadata.version does not support directories.
    """
    image, schema = context.image, context.schema
    if image.metadata_version < DIRECTORY_ASSIGNMENT_SINCE:
        raise RequestError(
            ErrorCode.UNSUPPORTED_VERSION, "Directory assignment is not supported yet."
        )
    broker = broker_with_epoch(image, request.broker_id, request.broker_epoch)
    records: list[Message] = []
    lost: list[tuple[bytes, int]] = []
    response = AssignReplicasToDirsResponse()
    for directory in request.directories:
        online = _is_online(broker, directory.id)
        answered = AssignReplicasToDirsResponseDirectoryData(id=directory.id)
        response.directories.append(answered)
        for topic in directory.topics:
            partitions: list[AssignReplicasToDirsResponsePartitionData] = []
            answered.topics.append(
                AssignReplicasToDirsResponseTopicData(
                    topic_id=topic.topic_id, partitions=partitions
                )
            )
            for index in (each.partition_index for each in topic.partitions):
                answer = AssignReplicasToDirsResponsePartitionData(partition_index=index)
                partitions.append(answer)
                replica = (topic.topic_id, index, broker.broker_id)
                try:
                    record = _assign(image, *replica, directory.id, schema, is_online=online)
                except Exception as error:
                    what = f"the directory of {topic.topic_id.hex()}-{index}"
                    answer.error_code = refusal(error, what).code
                    continue
                if record is not None:
                    records.append(record)
                if not online:
                    lost.append((topic.topic_id, index))
    records += when_replicas_are_lost(image, schema, broker.broker_id, lost)
    return Result(tuple(records), response)


def _is_online(broker: BrokerImage, directory: bytes) -> bool:
    if directory in (UNASSIGNED_DIRECTORY, MIGRATING_DIRECTORY):
        return True
    # The broker may not have registered again since metadata.version gained directory support.
    has_told = bool(broker.log_dirs)
    return directory != LOST_DIRECTORY and (directory in broker.log_dirs or not has_told)


def _assign(
    image: MetadataImage,
    topic_id: bytes,
    index: int,
    broker_id: int,
    directory: bytes,
    schema: ConfigSchema,
    *,
    is_online: bool,
) -> PartitionChangeRecord | None:
    """Return the record for one replica, or None if nothing changes.

    A partition without a leader may get one when a lost or emptied replica is assigned to an online
    directory. After any other assignment it waits for the next election, as on Apache Kafka.
    Raises RequestError if the broker has no such replica.
    """
    topic = image.topics_by_id.get(topic_id)
    if topic is None:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_ID)
    partition = topic.partitions.get(index)
    if partition is None:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    if broker_id not in partition.replicas:
        raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    change = Change(
        directories={broker_id: directory},
        min_isr=topic_min_isr(image, schema, topic.name, len(partition.replicas)),
        elr_enabled=image.elr_enabled,
    )
    was_lost = partition.directory_of(broker_id) in (LOST_DIRECTORY, DAMAGED_DIRECTORY)
    broker, former = image.brokers[broker_id], partition.last_directory_of(broker_id)
    if len(partition.replicas) > 1 and broker.is_replacement(former, directory):
        change = without_emptied(image, f"{topic.name}-{index}", partition, broker_id, change)
        was_lost = True
    accepts = leader_acceptor(
        image, partition, directories=change.directories if is_online and was_lost else None
    )
    return change_partition(image, topic_id, index, change, accepts)
