"""DescribeTransactions (key 65), v0 (KIP-664): what the coordinator knows of transactional ids."""

from typing import TYPE_CHECKING

from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    TransactionState,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.errors import ErrorCode


async def handle(
    request: DescribeTransactionsRequest, ctx: RequestContext
) -> DescribeTransactionsResponse:
    return DescribeTransactionsResponse(
        transaction_states=await ctx.services.transactions.describe(
            request.transactional_ids, ctx.turns
        )
    )


def refuse(
    request: DescribeTransactionsRequest, version: int, code: ErrorCode, message: str | None
) -> DescribeTransactionsResponse:
    return DescribeTransactionsResponse(
        transaction_states=[
            TransactionState(transactional_id=each, error_code=code)
            for each in request.transactional_ids
        ]
    )
