"""InitProducerId (key 22), v0-5: a producer id and an epoch (KIP-98, KIP-360).

Without a transactional id, every request gets a new id with epoch 0. With one, that id's
coordinator responds. It aborts any open transaction, and the new epoch fences the previous
producer.

v3 the producer sends its current id and epoch - v4 PRODUCER_FENCED
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.transaction.rules import ProducerAndEpoch
from kbroker.broker.requests.fencing import code_for
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext

NONE: Final = -1
FENCED_VERSION: Final = 4


async def handle(request: InitProducerIdRequest, ctx: RequestContext) -> InitProducerIdResponse:
    # Only -1 means none. Kafka does not check for other negative numbers either.
    expected = ProducerAndEpoch(request.producer_id, request.producer_epoch)
    if (expected.producer_id == NONE) != (expected.epoch == NONE):
        return _failed(ErrorCode.INVALID_REQUEST)
    try:
        if request.transactional_id is None:
            producer_id = await ctx.services.producer_ids.next_id()
            return InitProducerIdResponse(producer_id=producer_id, producer_epoch=0)
        found = await ctx.services.transactions.init_producer(
            request.transactional_id,
            request.transaction_timeout_ms,
            None if expected.producer_id == NONE else expected,
        )
    except RequestError as error:
        return _failed(code_for(error.code, ctx.api_version, FENCED_VERSION))
    return InitProducerIdResponse(
        producer_id=found.producer_id, producer_epoch=found.producer_epoch
    )


def refuse(
    request: InitProducerIdRequest, version: int, code: ErrorCode, message: str | None
) -> InitProducerIdResponse:
    return _failed(code)


def _failed(code: ErrorCode) -> InitProducerIdResponse:
    return InitProducerIdResponse(error_code=code, producer_id=-1, producer_epoch=-1)
