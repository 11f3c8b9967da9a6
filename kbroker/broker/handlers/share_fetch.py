"""ShareFetch (key 78), v1-2: acknowledges records of a share group and acquires more (KIP-932).

v2 acquire modes (KIP-1206) and the renewal of locks (KIP-1222)
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.leaders import add_share_leaders
from kbroker.broker.requests.refusal import refuse_without_message
from kbroker.wire.messages.share_fetch import NodeEndpoint

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.messages.share_fetch import ShareFetchRequest, ShareFetchResponse

refuse = refuse_without_message


async def handle(request: ShareFetchRequest, ctx: RequestContext) -> ShareFetchResponse:
    from kbroker.broker.share_delivery.exchange import ShareExchange

    services, usage = ctx.services, ctx.usage
    exchange = ShareExchange(request, services.shares, ctx.check_partition)
    bytes_max = min(request.max_bytes, services.config.fetch_max_bytes)
    if usage is not None:
        bytes_max = usage.fetch_bytes_max(bytes_max)
    response = await exchange.fetch(request, ctx.connection, bytes_max, services.stopping)
    add_share_leaders(response, NodeEndpoint, ctx)
    if usage is not None:
        # The records are locked by now. Holding them back would use up one of their deliveries.
        usage.charge_fetched(response)
    return response
