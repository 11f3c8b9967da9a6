"""ShareAcknowledge (key 79), v1-2: accepts, releases or rejects acquired records (KIP-932).

v2 the renewal of locks (KIP-1222)
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.requests.share_checks import refuse_without_message

if TYPE_CHECKING:
    from kbroker.requests.services import RequestContext
    from kbroker.wire.messages.share_acknowledge import (
        ShareAcknowledgeRequest,
        ShareAcknowledgeResponse,
    )

refuse = refuse_without_message


async def handle(request: ShareAcknowledgeRequest, ctx: RequestContext) -> ShareAcknowledgeResponse:
    from kbroker.requests.share_exchange import ShareExchange

    return await ShareExchange(request, ctx).acknowledge()
