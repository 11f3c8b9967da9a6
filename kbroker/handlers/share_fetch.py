"""ShareFetch (key 78), v1-2: acknowledges records of a share group and acquires more (KIP-932).

v2 acquire modes (KIP-1206) and the renewal of locks (KIP-1222)
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.requests.share_checks import refuse_without_message

if TYPE_CHECKING:
    from kbroker.requests.services import RequestContext
    from kbroker.wire.messages.share_fetch import ShareFetchRequest, ShareFetchResponse

refuse = refuse_without_message


async def handle(request: ShareFetchRequest, ctx: RequestContext) -> ShareFetchResponse:
    from kbroker.requests.share_exchange import ShareExchange

    return await ShareExchange(request, ctx).fetch(request)
