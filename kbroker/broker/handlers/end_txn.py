"""EndTxn (key 26), v0-5: commits or aborts a producer's transaction (KIP-98).

The response is sent once the decision is committed. The markers are written next, possibly after
the response.

v2 PRODUCER_FENCED - v5 the producer id and epoch of the next transaction (KIP-890)
"""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.transaction.rules import ProducerAndEpoch
from kbroker.broker.coordinators.transaction.state import BUMPS_EPOCH_SINCE, Transaction
from kbroker.broker.requests.fencing import code_for
from kbroker.wire.errors import RequestError
from kbroker.wire.messages.end_txn import EndTxnRequest, EndTxnResponse

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.broker.requests.services import RequestContext

FENCED_VERSION: Final = 2
BUMPING_VERSION: Final = 5


def handle(
    request: EndTxnRequest, ctx: RequestContext
) -> EndTxnResponse | Coroutine[Any, Any, EndTxnResponse]:
    version = ctx.api_version
    try:
        found = ctx.services.transactions.end(
            request.transactional_id,
            ProducerAndEpoch(request.producer_id, request.producer_epoch),
            BUMPS_EPOCH_SINCE if version >= BUMPING_VERSION else 0,
            is_commit=request.committed,
        )
    except RequestError as error:
        return _failed(error, version)
    return _ended(found, version) if isinstance(found, Transaction) else _later(found, version)


async def _later(found: Coroutine[Any, Any, Transaction], version: int) -> EndTxnResponse:
    try:
        return _ended(await found, version)
    except RequestError as error:
        return _failed(error, version)


def _ended(found: Transaction, version: int) -> EndTxnResponse:
    if version < BUMPING_VERSION:
        return EndTxnResponse()
    following = found.completed(found.updated_ms)
    return EndTxnResponse(
        producer_id=following.producer_id, producer_epoch=following.producer_epoch
    )


def _failed(error: RequestError, version: int) -> EndTxnResponse:
    return EndTxnResponse(error_code=code_for(error.code, version, FENCED_VERSION))
