"""TxnOffsetCommit (key 28), v0-6: a group's positions become part of a producer's transaction
(KIP-98). They count when it is committed.

v2 leader epoch, COORDINATOR_LOAD_IN_PROGRESS - v3 member and generation (KIP-447) - v4
TRANSACTION_ABORTABLE - v5 adds the group to the transaction (KIP-890) - v6 topic ids (KIP-1319)
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.errors import commit_error
from kbroker.broker.coordinators.runtime.result import Writer
from kbroker.broker.coordinators.transaction.gate import Entry
from kbroker.broker.coordinators.transaction.rules import ProducerAndEpoch
from kbroker.broker.errors import refusal
from kbroker.broker.requests.committed_topics import merge, take_out_unknown
from kbroker.broker.requests.transactional import ADDING_COMMIT_VERSION
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.storage.producer.transaction_verification import HAS_BEGUN
from kbroker.storage.record.batch import NO_SEQUENCE
from kbroker.turns.driver import Turns
from kbroker.turns.steps import LARGE_ENTRIES
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from kbroker.wire.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.storage.producer.transaction_verification import Verification

LOADING_VERSION: Final = 2
ABORTABLE_VERSION: Final = 4
TOPIC_IDS_VERSION: Final = 6

# Errors as translated for a coordinator's clients (CoordinatorOperationExceptionHelper).
_TOLD: Final = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_LEADER_OR_FOLLOWER: ErrorCode.NOT_COORDINATOR,
    ErrorCode.KAFKA_STORAGE_ERROR: ErrorCode.NOT_COORDINATOR,
    ErrorCode.NETWORK_EXCEPTION: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
}


async def handle(request: TxnOffsetCommitRequest, ctx: RequestContext) -> TxnOffsetCommitResponse:
    commit = _plain(request)
    unknown = take_out_unknown(commit, ctx, by_id=ctx.api_version >= TOPIC_IDS_VERSION)
    answer = OffsetCommitResponse()
    if commit.topics:
        try:
            answer = await _commit(request, commit, ctx)
        except Exception as error:
            what = f"TxnOffsetCommit of group {request.group_id!r}"
            answer = ctx.services.groups.refuse_commit(commit, refusal(error, what).code)
    if len(request.topics) > LARGE_ENTRIES:
        await Turns().pause()  # the atomic write has taken a long turn already
    return _answer(merge(unknown, answer), ctx.api_version)


def refuse(
    request: TxnOffsetCommitRequest, version: int, code: ErrorCode, message: str | None
) -> TxnOffsetCommitResponse:
    return _answer(commit_error(_plain(request), code), version)


async def _commit(
    request: TxnOffsetCommitRequest, commit: OffsetCommitRequest, ctx: RequestContext
) -> OffsetCommitResponse:
    """Commit the offsets in the transaction. Raises RequestError if the whole commit fails."""
    if not request.group_id:
        raise RequestError(ErrorCode.INVALID_GROUP_ID)
    producer = ProducerAndEpoch(request.producer_id, request.producer_epoch)
    ctx.services.groups.expect_transactional_commit(request.group_id)
    verification = await _verified(request, producer, ctx)
    answer = ctx.services.groups.commit_offsets(
        commit, ctx.api_version, Writer(*producer, verification)
    )
    return answer if isinstance(answer, OffsetCommitResponse) else await answer


async def _verified(
    request: TxnOffsetCommitRequest, producer: ProducerAndEpoch, ctx: RequestContext
) -> Verification | None:
    """Verify that the group's partition is in the transaction. Raises RequestError if not."""
    services = ctx.services
    adds = ctx.api_version >= ADDING_COMMIT_VERSION
    if not adds and not services.config.transaction_partition_verification_enable:
        return None
    key = (CONSUMER_OFFSETS, services.groups.partition_for(request.group_id))
    try:
        verification = services.partitions.leader(*key).begin_verification(
            *producer, NO_SEQUENCE, bumps_epoch=adds, now_ms=services.clock.wall_ms()
        )
    except RequestError as error:
        raise _refusal(error.code) from error
    if verification is HAS_BEGUN:
        return verification
    found = services.transaction_gate.enter(Entry(request.transactional_id, producer, [key], adds))
    codes = found if isinstance(found, dict) else await found  # type: ignore[misc]
    code = codes.get(key, ErrorCode.NONE)
    if code is ErrorCode.TRANSACTION_ABORTABLE and ctx.api_version < ABORTABLE_VERSION:
        code = ErrorCode.INVALID_TXN_STATE
    if code is not ErrorCode.NONE:
        raise _refusal(code)
    return verification


def _refusal(code: ErrorCode) -> RequestError:
    return RequestError(_TOLD.get(code, code))


def _plain(request: TxnOffsetCommitRequest) -> OffsetCommitRequest:
    """Convert the request to an OffsetCommit request without the transaction."""
    return OffsetCommitRequest(
        group_id=request.group_id,
        member_id=request.member_id,
        generation_id_or_member_epoch=request.generation_id_or_member_epoch,
        group_instance_id=request.group_instance_id,
        topics=[
            OffsetCommitRequestTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                partitions=[
                    OffsetCommitRequestPartition(
                        partition_index=each.partition_index,
                        committed_offset=each.committed_offset,
                        committed_leader_epoch=each.committed_leader_epoch,
                        committed_metadata=each.committed_metadata,
                    )
                    for each in topic.partitions
                ],
            )
            for topic in request.topics
        ],
    )


def _answer(response: OffsetCommitResponse, version: int) -> TxnOffsetCommitResponse:
    return TxnOffsetCommitResponse(
        topics=[
            TxnOffsetCommitResponseTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                partitions=[
                    TxnOffsetCommitResponsePartition(
                        partition_index=each.partition_index,
                        error_code=_told(each.error_code, version),
                    )
                    for each in topic.partitions
                ],
            )
            for topic in response.topics
        ]
    )


def _told(code: int, version: int) -> int:
    if code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS and version < LOADING_VERSION:
        return ErrorCode.COORDINATOR_NOT_AVAILABLE
    return code
