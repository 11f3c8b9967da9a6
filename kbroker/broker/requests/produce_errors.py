"""Reports the failure of one partition of a Produce, with the fields that Kafka sets for it."""

from typing import TYPE_CHECKING

from kbroker.broker.errors import code_of, refusal
from kbroker.storage.errors import (
    CorruptBatch,
    DecompressedBatchTooLarge,
    DiskError,
    InvalidRecord,
    RecordBatchTooLarge,
    RecordTooLarge,
    StorageError,
)
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.produce import (
    BatchIndexAndErrorMessage,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionProduceResponse,
    ProduceResponse,
)

from .leaders import Leader, leader_endpoints
from .produce_checks import NothingToAppend
from .refused_batches import RefusedBatch
from .services import CloseConnection
from .transactional import (
    VerificationFailed,
)

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.wire.messages.produce import TopicProduceData

    from .services import RequestContext


LEADER_HINTS_VERSION = 10


def set_error_code(result: PartitionProduceResponse, code: ErrorCode) -> None:
    """Set the error code, and clear the offsets and the time of the append."""
    result.error_code = code
    result.base_offset = result.log_append_time_ms = result.log_start_offset = -1


def set_error(
    result: PartitionProduceResponse,
    error: Exception,
    topic: TopicProduceData,
    partition: Partition | None,
) -> None:
    """Describe the error of an append in `result`. An unexpected error is also logged."""
    if isinstance(error, RequestError):
        set_error_code(result, error.code)
        if error.code == ErrorCode.CORRUPT_MESSAGE or isinstance(error, VerificationFailed):
            result.error_message = error.message
    elif isinstance(error, NothingToAppend):
        set_error_code(result, ErrorCode.NONE)
    elif isinstance(error, StorageError) and partition is not None:
        _set_storage_error(result, error, partition)
    else:
        where = f"{topic.name or topic.topic_id.hex()}-{result.index}"
        set_error_code(result, refusal(error, f"Produce to {where}").code)


def _set_storage_error(
    result: PartitionProduceResponse, error: StorageError, partition: Partition
) -> None:
    set_error_code(result, code_of(error))
    if not isinstance(error, (DiskError, RecordTooLarge, RecordBatchTooLarge, CorruptBatch)):
        # Kafka reports the log start offset only for errors found inside the batch.
        result.log_start_offset = partition.log_start_offset
    if isinstance(error, DecompressedBatchTooLarge):
        # Java's producer then splits the batch and sends the parts.
        set_error_code(result, ErrorCode.MESSAGE_TOO_LARGE)
        result.error_message = str(error)  # Kafka has no such limit, so nobody would guess it
    elif isinstance(error, InvalidRecord) and error.record_errors:
        # Kafka gives a message for invalid records, but not for an invalid batch.
        result.error_message = str(error)
        result.record_errors = [
            BatchIndexAndErrorMessage(
                batch_index=e.batch_index, batch_index_error_message=e.message
            )
            for e in error.record_errors
        ]


def report_refusal(
    code: ErrorCode, error: Exception, partition: Partition, ctx: RequestContext
) -> None:
    """Report a failed append if the batch or its producer is at fault, and not the cluster."""
    is_transient = code.retriable and code is not ErrorCode.CORRUPT_MESSAGE
    if is_transient or code in (ErrorCode.NONE, ErrorCode.UNKNOWN_SERVER_ERROR):
        return
    client_id, host = ctx.client_id or "", ctx.connection.peer_host
    refused = RefusedBatch(client_id, host, partition.topic, partition.index, code, str(error))
    ctx.services.refused_batches.report(refused, ctx.services.clock.wall_ms())


def add_leader_hint(
    leader: Leader,
    result: PartitionProduceResponse,
    response: ProduceResponse,
    ctx: RequestContext,
) -> None:
    """Add the current leader and its endpoint to the response (KIP-951)."""
    if ctx.api_version < LEADER_HINTS_VERSION:
        return
    result.current_leader = LeaderIdAndEpoch(
        leader_id=leader.leader_id, leader_epoch=leader.leader_epoch
    )
    leader_ids = [each.node_id for each in response.node_endpoints]
    if leader.leader_id not in leader_ids:
        leader_ids.append(leader.leader_id)
        response.node_endpoints = leader_endpoints(leader_ids, NodeEndpoint, ctx)


def close_if_failed(response: ProduceResponse) -> None:
    """Raise CloseConnection if a partition has failed. This is how acks=0 reports errors."""
    for topic in response.responses:
        for result in topic.partition_responses:
            if result.error_code:
                name = ErrorCode(result.error_code).name
                raise CloseConnection(f"a Produce with acks=0 failed: {name}")
