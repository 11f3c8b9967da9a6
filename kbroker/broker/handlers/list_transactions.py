"""ListTransactions (key 66), v0-2 (KIP-664): the transactional ids that this broker coordinates.

v1 by how long they have been open (KIP-994) - v2 by a regular expression (KIP-1152)
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.messages.list_transactions import (
        ListTransactionsRequest,
        ListTransactionsResponse,
    )


async def handle(request: ListTransactionsRequest, ctx: RequestContext) -> ListTransactionsResponse:
    return await ctx.services.transactions.list_transactions(request, ctx.turns)
