"""The five APIs that brokers send to a share coordinator (KIP-932).

InitializeShareGroupState (key 83), v0 - ReadShareGroupState (key 84), v0 -
WriteShareGroupState (key 85), v0-1 - DeleteShareGroupState (key 86), v0 -
ReadShareGroupStateSummary (key 87), v0-1

v1 the number of finished records, for the lag (KIP-1226)
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.message import Message


async def handle(request: Message, ctx: RequestContext) -> Message:
    response: Message = await ctx.services.shares.service.coordinator.respond(request)
    return response


def refuse(request: Any, version: int, code: ErrorCode, message: str | None) -> Message:
    from kbroker.broker.coordinators.share.apis import API_OF_REQUEST, entries_of

    api = API_OF_REQUEST[type(request)]
    results = {
        place: api.failure(place[1], code, message) for place, _ in entries_of(request.topics)
    }
    response: Message = api.response(results)
    return response
