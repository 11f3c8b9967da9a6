"""AddPartitionsToTxn (key 24), v0-5: adds partitions to a transaction (KIP-98, KIP-890).

Up to v3, a producer sends it for its own transaction. From v4, brokers send it for several
transactions, either to add partitions on a producer's behalf or to verify that they were added.

v2 PRODUCER_FENCED - v4 several transactions, verification - v5 TRANSACTION_ABORTABLE
"""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.transaction.rules import ProducerAndEpoch
from kbroker.broker.coordinators.transaction.state import BUMPS_EPOCH_SINCE
from kbroker.broker.errors import refusal
from kbroker.broker.requests.fencing import code_for
from kbroker.broker.requests.transactional import ADD_PARTITIONS_BROKERS_VERSION
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.broker.requests.services import RequestContext

    # One code for all partitions, or one for each.
    Errors = ErrorCode | dict[tuple[str, int], ErrorCode]

FENCED_VERSION: Final = 2


def handle(
    request: AddPartitionsToTxnRequest, ctx: RequestContext
) -> AddPartitionsToTxnResponse | Coroutine[Any, Any, AddPartitionsToTxnResponse]:
    version = ctx.api_version
    decided = [(each, _decide(each, ctx)) for each in _transactions(request, version)]
    results = []
    for transaction, outcome in decided:
        if not isinstance(outcome, dict | ErrorCode):
            return _later(decided, version)
        results.append(_transaction_result(transaction, outcome, version))
    return _response(results, version)


def refuse(
    request: AddPartitionsToTxnRequest, version: int, code: ErrorCode, message: str | None
) -> AddPartitionsToTxnResponse:
    if version >= ADD_PARTITIONS_BROKERS_VERSION:
        return AddPartitionsToTxnResponse(error_code=code)
    (transaction,) = _transactions(request, version)
    return _response([_transaction_result(transaction, code, version)], version)


def _transactions(
    request: AddPartitionsToTxnRequest, version: int
) -> list[AddPartitionsToTxnTransaction]:
    if version >= ADD_PARTITIONS_BROKERS_VERSION:
        return request.transactions
    return [
        AddPartitionsToTxnTransaction(
            transactional_id=request.v3_and_below_transactional_id,
            producer_id=request.v3_and_below_producer_id,
            producer_epoch=request.v3_and_below_producer_epoch,
            topics=request.v3_and_below_topics,
        )
    ]


def _decide(
    transaction: AddPartitionsToTxnTransaction, ctx: RequestContext
) -> Errors | Coroutine[Any, Any, Errors]:
    try:
        topics = ctx.services.image.topics
        partitions = [
            (topic.name, index) for topic in transaction.topics for index in topic.partitions
        ]
        unknown = {
            (name, index): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            for name, index in partitions
            if name not in topics or index not in topics[name].partitions
        }
        if unknown:
            return {**dict.fromkeys(partitions, ErrorCode.OPERATION_NOT_ATTEMPTED), **unknown}
        producer = ProducerAndEpoch(transaction.producer_id, transaction.producer_epoch)
        coordinator = ctx.services.transactions
        if transaction.verify_only:
            return coordinator.verify(transaction.transactional_id, producer, partitions)
        client_version = (
            BUMPS_EPOCH_SINCE if ctx.api_version >= ADD_PARTITIONS_BROKERS_VERSION else 0
        )
        return coordinator.join(transaction.transactional_id, producer, partitions, client_version)
    except Exception as error:
        return _refused(error, transaction)


def _refused(error: Exception, transaction: AddPartitionsToTxnTransaction) -> ErrorCode:
    return refusal(error, f"AddPartitionsToTxn of {transaction.transactional_id!r}").code


async def _later(
    decided: list[
        tuple[
            AddPartitionsToTxnTransaction,
            Errors | Coroutine[Any, Any, Errors],
        ]
    ],
    version: int,
) -> AddPartitionsToTxnResponse:
    results = []
    for transaction, outcome in decided:
        if not isinstance(outcome, dict | ErrorCode):
            try:
                outcome = await outcome
            except Exception as error:
                outcome = _refused(error, transaction)
        results.append(_transaction_result(transaction, outcome, version))
    return _response(results, version)


# No fault injection: it only builds the result.
def _transaction_result(
    transaction: AddPartitionsToTxnTransaction, outcome: Errors, version: int
) -> AddPartitionsToTxnResult:
    topics: list[tuple[str, list[tuple[int, ErrorCode]]]]
    if isinstance(outcome, ErrorCode):
        code = code_for(outcome, version, FENCED_VERSION)
        topics = [
            (topic.name, [(index, code) for index in topic.partitions])
            for topic in transaction.topics
        ]
    else:
        grouped: dict[str, list[tuple[int, ErrorCode]]] = {}
        for (name, index), code in outcome.items():
            grouped.setdefault(name, []).append((index, code))
        topics = list(grouped.items())
    return AddPartitionsToTxnResult(
        transactional_id=transaction.transactional_id,
        topic_results=[
            AddPartitionsToTxnTopicResult(
                name=name,
                results_by_partition=[
                    AddPartitionsToTxnPartitionResult(
                        partition_index=index, partition_error_code=code
                    )
                    for index, code in codes
                ],
            )
            for name, codes in topics
        ],
    )


def _response(results: list[AddPartitionsToTxnResult], version: int) -> AddPartitionsToTxnResponse:
    if version >= ADD_PARTITIONS_BROKERS_VERSION:
        return AddPartitionsToTxnResponse(results_by_transaction=results)
    return AddPartitionsToTxnResponse(results_by_topic_v3_and_below=results[0].topic_results)
