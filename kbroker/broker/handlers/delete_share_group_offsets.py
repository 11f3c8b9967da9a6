"""DeleteShareGroupOffsets (key 92), v0: deletes an empty share group's state for some topics."""

from typing import TYPE_CHECKING

from kbroker.broker.requests.group_leadership import require_leadership
from kbroker.broker.requests.refusal import refuse_with_message
from kbroker.broker.share_delivery.checks import check_enabled
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext

refuse = refuse_with_message


async def handle(
    request: DeleteShareGroupOffsetsRequest, ctx: RequestContext
) -> DeleteShareGroupOffsetsResponse:
    check_enabled(ctx.services.image)
    if not request.group_id:
        raise RequestError(ErrorCode.INVALID_GROUP_ID)
    await require_leadership([request.group_id], ctx)
    known = ctx.services.image.topics
    names = [each.topic_name for each in request.topics]
    name_of = {known[name].topic_id: name for name in names if name in known}
    outcomes = await ctx.services.shares.service.group_state.delete(request.group_id, name_of)
    if outcomes is None:
        return DeleteShareGroupOffsetsResponse()
    results = [
        DeleteShareGroupOffsetsResponseTopic(
            topic_name=name_of[topic_id],
            topic_id=topic_id,
            error_code=code,
            error_message=code.message if code else None,
        )
        for topic_id, code in outcomes.items()
    ]
    with_state = {each.topic_name for each in results}
    code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    for name in names:
        if name not in with_state:
            message = "There is no offset information to delete." if name in known else code.message
            results.append(
                DeleteShareGroupOffsetsResponseTopic(
                    topic_name=name, error_code=code, error_message=message
                )
            )
    return DeleteShareGroupOffsetsResponse(responses=results)
