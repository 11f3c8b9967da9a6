"""The replicas of new partitions, as the request or the placer assigns them, and their records.

Source: ReplicationControlManager.createTopic, createPartitions, validateManualPartitionAssignment.
"""

from typing import TYPE_CHECKING, Final

from kbroker.controller.image.parts import PartitionImage
from kbroker.controller.image.to_records import partition_record
from kbroker.wire.errors import ErrorCode, RequestError

from .placement import PlacementError, default_directory, place_replicas

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.records.partition_record import PartitionRecord

# More new partitions than this in one request are refused at once (MAX_PARTITIONS_PER_BATCH).
PARTITIONS_A_REQUEST_MAX: Final = 10_000
# And so are requests whose records would not fit one batch (MAX_RECORDS_PER_USER_OP).
RECORDS_A_REQUEST_MAX: Final = 10_000

TOO_MANY_PARTITIONS: Final = "Excessively large number of partitions per request."
TOO_MANY_RECORDS: Final = "Unable to perform excessively large batch operation."


def check_assignment(
    context: DecisionContext, replicas: list[int], replication_factor: int | None
) -> None:
    """Raise RequestError unless `replicas` is a valid manual assignment.

    It needs the right number of distinct, registered brokers that accept new replicas.
    """
    code = ErrorCode.INVALID_REPLICA_ASSIGNMENT
    brokers = context.image.brokers
    if not replicas:
        raise RequestError(code, "The manual partition assignment includes an empty replica list.")
    previous: int | None = None
    for broker_id in sorted(replicas):
        if broker_id not in brokers:
            raise RequestError(
                code,
                f"The manual partition assignment includes broker {broker_id}, but no such broker "
                "is registered.",
            )
        if (
            brokers[broker_id].is_cordoned
            and context.settings.release.behaviour.refuses_cordoned_brokers
        ):
            raise RequestError(
                code,
                f"The manual partition assignment includes broker {broker_id}, but all its log "
                "directories are cordoned.",
            )
        if broker_id == previous:
            raise RequestError(
                code,
                f"The manual partition assignment includes the broker {broker_id} more than once.",
            )
        previous = broker_id
    if replication_factor is not None and len(replicas) != replication_factor:
        raise RequestError(
            code,
            f"The manual partition assignment includes a partition with {len(replicas)} "
            "replica(s), but this is not consistent with previous partitions, which have "
            f"{replication_factor} replica(s).",
        )


def check_alive(image: MetadataImage, partition_id: int, replicas: list[int]) -> None:
    """Raise RequestError if no broker in a manual assignment is active."""
    if not any(image.is_active(broker_id) for broker_id in replicas):
        raise RequestError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "All brokers specified in the manual partition assignment for partition "
            f"{partition_id} are fenced or in controlled shutdown.",
        )


def placed(context: DecisionContext, partitions: int, replication_factor: int) -> list[list[int]]:
    """Choose replicas for new partitions. Raises RequestError if placement is impossible."""
    try:
        brokers = context.image.brokers.values()
        return place_replicas(brokers, partitions, replication_factor, context.rng)
    except PlacementError as error:
        reason = error.message(context.settings.release)
        raise RequestError(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"Unable to replicate the partition {replication_factor} time(s): {reason}",
        ) from error


def new_partition(
    image: MetadataImage, topic_id: bytes, partition_id: int, replicas: list[int]
) -> PartitionRecord:
    """Build a new partition's record. Raises RequestError if no replica is active."""
    isr = [broker_id for broker_id in replicas if image.is_active(broker_id)]
    if not isr:
        raise RequestError(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"Unable to replicate the partition {len(replicas)} time(s): All brokers are currently "
            "fenced or in controlled shutdown.",
        )
    return partition_record(
        image,
        topic_id,
        partition_id,
        PartitionImage(
            replicas=replicas,
            isr=isr,
            leader=isr[0],
            leader_epoch=0,
            partition_epoch=0,
            directories=[default_directory(image, broker_id) for broker_id in replicas],
        ),
    )
