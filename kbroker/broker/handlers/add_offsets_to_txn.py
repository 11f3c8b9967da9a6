"""AddOffsetsToTxn (key 25), v0-4: the offsets that a producer commits for a group become part of
its transaction (KIP-98).

v2 PRODUCER_FENCED
"""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.transaction.rules import ProducerAndEpoch
from kbroker.broker.requests.fencing import code_for
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import (
    AddOffsetsToTxnRequest,
    AddOffsetsToTxnResponse,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.broker.requests.services import RequestContext

FENCED_VERSION: Final = 2


def handle(
    request: AddOffsetsToTxnRequest, ctx: RequestContext
) -> AddOffsetsToTxnResponse | Coroutine[Any, Any, AddOffsetsToTxnResponse]:
    index = ctx.services.groups.partition_for(request.group_id)
    code = ctx.services.transactions.join(
        request.transactional_id,
        ProducerAndEpoch(request.producer_id, request.producer_epoch),
        [(CONSUMER_OFFSETS, index)],
        client_version=0,
    )
    if isinstance(code, ErrorCode):
        return _answer(code, ctx.api_version)
    return _later(code, ctx.api_version)


async def _later(code: Coroutine[Any, Any, ErrorCode], version: int) -> AddOffsetsToTxnResponse:
    return _answer(await code, version)


def _answer(code: ErrorCode, version: int) -> AddOffsetsToTxnResponse:
    return AddOffsetsToTxnResponse(error_code=code_for(code, version, FENCED_VERSION))
