"""Decides AlterPartition, by which a partition's leader changes its ISR (KIP-497, KIP-841).

Nothing changes unless the leader has the latest leader and partition epochs, and each new ISR
member is active at the broker epoch that the leader saw. Source: ReplicationControlManager.
"""

from typing import TYPE_CHECKING

from kbroker.controller.image.parts import NO_LEADER, LeaderRecovery
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.alter_partition import (
    AlterPartitionResponse,
    AlterPartitionResponsePartitionData,
    AlterPartitionResponseTopicData,
    BrokerState,
)

from .brokers import broker_with_epoch
from .elections import NO_LEADER_CHANGE, Change, Election, change_partition
from .result import Result
from .topic_settings import allows_unclean_election, topic_min_isr

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.metadata_image import MetadataImage, PartitionImage
    from kbroker.wire.message import Message
    from kbroker.wire.messages.alter_partition import (
        AlterPartitionRequest,
        AlterPartitionRequestPartitionData,
    )

ANY_EPOCH = -1
TOPIC_IDS_SINCE = 2
# Earlier versions name topics, and their senders do not know the errors of KIP-841.
OLDER_ERRORS = {
    ErrorCode.UNKNOWN_TOPIC_ID: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.INELIGIBLE_REPLICA: ErrorCode.OPERATION_NOT_ATTEMPTED,
    ErrorCode.NEW_LEADER_ELECTED: ErrorCode.FENCED_LEADER_EPOCH,
}


def decide_alter_partition(
    context: DecisionContext, request: AlterPartitionRequest
) -> Result[AlterPartitionResponse]:
    """Decide each partition's ISR change independently.

    Raises RequestError (STALE_BROKER_EPOCH) if the sender's epoch is not current.
    """
    broker_with_epoch(context.image, request.broker_id, request.broker_epoch)
    records: list[Message] = []
    response = AlterPartitionResponse()
    version = context.caller.version if context.caller else None
    has_names = version is not None and version < TOPIC_IDS_SINCE
    for topic in request.topics:
        named = context.image.topics.get(topic.topic_name) if has_names else None
        topic_id = topic.topic_id if named is None else named.topic_id
        partitions = []
        for asked in topic.partitions:
            try:
                answer = _alter(context, request.broker_id, topic_id, asked, records)
            except RequestError as error:
                code = OLDER_ERRORS.get(error.code, error.code) if has_names else error.code
                answer = AlterPartitionResponsePartitionData(
                    partition_index=asked.partition_index, error_code=code
                )
            partitions.append(answer)
        response.topics.append(
            AlterPartitionResponseTopicData(
                topic_id=topic.topic_id, partitions=partitions, topic_name=topic.topic_name
            )
        )
    return Result(tuple(records), response)


def _alter(
    context: DecisionContext,
    leader_id: int,
    topic_id: bytes,
    asked: AlterPartitionRequestPartitionData,
    records: list[Message],
) -> AlterPartitionResponsePartitionData:
    """Add a partition's change, if any, to `records` and return its resulting state.

    Raises RequestError to fail the partition.
    """
    image, schema = context.image, context.schema
    topic = image.topics_by_id.get(topic_id)
    if topic is None:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_ID)
    partition = topic.partitions.get(asked.partition_index)
    if partition is None:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    _check_leader(partition, leader_id, asked)
    # Before v3, the request has no broker epochs for the ISR members.
    members = asked.new_isr_with_epochs or [BrokerState(broker_id=each) for each in asked.new_isr]
    _check_isr(image, partition, members, asked.leader_recovery_state)
    is_unclean = allows_unclean_election(image, schema, topic.name)
    record = change_partition(
        image,
        topic_id,
        asked.partition_index,
        Change(
            election=Election.UNCLEAN if is_unclean else Election.ONLINE,
            isr=[each.broker_id for each in members],
            leader_recovery_state=asked.leader_recovery_state,
            min_isr=topic_min_isr(image, schema, topic.name, len(partition.replicas)),
            elr_enabled=image.elr_enabled,
        ),
    )
    answer = AlterPartitionResponsePartitionData(
        partition_index=asked.partition_index,
        leader_id=partition.leader,
        leader_epoch=partition.leader_epoch,
        isr=list(partition.isr),
        leader_recovery_state=partition.leader_recovery_state,
        partition_epoch=partition.partition_epoch,
    )
    if record is None:
        return answer
    records.append(record)
    if record.leader not in (NO_LEADER_CHANGE, leader_id):
        # A reassignment is complete, and its old leader not among the new replicas.
        raise RequestError(ErrorCode.NEW_LEADER_ELECTED)
    answer.partition_epoch += 1
    if record.leader != NO_LEADER_CHANGE:
        answer.leader_epoch += 1
    if record.isr is not None:
        answer.isr = record.isr
    if record.leader_recovery_state != LeaderRecovery.NO_CHANGE:
        answer.leader_recovery_state = record.leader_recovery_state
    return answer


def _check_leader(
    partition: PartitionImage, leader_id: int, asked: AlterPartitionRequestPartitionData
) -> None:
    """Raise RequestError unless the sender is the leader and has the current epochs."""
    if (
        asked.leader_epoch > partition.leader_epoch
        or asked.partition_epoch > partition.partition_epoch
    ):
        raise RequestError(ErrorCode.NOT_CONTROLLER)  # another controller has newer state
    if asked.leader_epoch < partition.leader_epoch:
        raise RequestError(ErrorCode.FENCED_LEADER_EPOCH)
    if leader_id != partition.leader or leader_id == NO_LEADER:
        raise RequestError(ErrorCode.INVALID_REQUEST)
    if asked.partition_epoch < partition.partition_epoch:
        raise RequestError(ErrorCode.INVALID_UPDATE_VERSION)


def _check_isr(
    image: MetadataImage,
    partition: PartitionImage,
    members: list[BrokerState],
    leader_recovery_state: int,
) -> None:
    """Raise RequestError if the proposed ISR is invalid or has an ineligible member."""
    isr = [each.broker_id for each in members]
    is_recovering = leader_recovery_state == LeaderRecovery.RECOVERING
    if (
        len(set(isr)) < len(isr)
        or not set(isr) <= set(partition.replicas)
        or partition.leader not in isr
        or (is_recovering and len(isr) > 1)
        or (is_recovering and partition.leader_recovery_state == LeaderRecovery.RECOVERED)
    ):
        raise RequestError(ErrorCode.INVALID_REQUEST)
    if not all(_is_eligible(image, each) for each in members):
        raise RequestError(ErrorCode.INELIGIBLE_REPLICA)


def _is_eligible(image: MetadataImage, replica: BrokerState) -> bool:
    broker = image.brokers.get(replica.broker_id)
    return (
        broker is not None
        and broker.is_active
        and replica.broker_epoch in (ANY_EPOCH, broker.epoch)
    )
