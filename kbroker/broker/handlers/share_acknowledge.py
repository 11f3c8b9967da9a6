"""ShareAcknowledge (key 79), v1-2: accepts, releases or rejects acquired records (KIP-932).

v2 the renewal of locks (KIP-1222)
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.leaders import add_share_leaders
from kbroker.broker.requests.refusal import refuse_without_message
from kbroker.wire.messages.share_acknowledge import NodeEndpoint

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.messages.share_acknowledge import (
        ShareAcknowledgeRequest,
        ShareAcknowledgeResponse,
    )

refuse = refuse_without_message


async def handle(request: ShareAcknowledgeRequest, ctx: RequestContext) -> ShareAcknowledgeResponse:
    from kbroker.broker.share_delivery.exchange import ShareExchange

    response = await ShareExchange(request, ctx.services.shares, ctx.check_partition).acknowledge()
    add_share_leaders(response, NodeEndpoint, ctx)
    return response
