"""DescribeUserScramCredentials (key 50), v0 (KIP-554): each user's mechanisms and iterations.

A request without users asks for all. Source: ScramImage.describe.
"""

from collections import Counter
from operator import attrgetter
from typing import TYPE_CHECKING

from kbroker.common.java_order import hash_map_key, string_hash
from kbroker.turns.steps import converted, in_order
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_user_scram_credentials import (
    CredentialInfo,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext
    from kbroker.wire.records.user_scram_credential_record import UserScramCredentialRecord


async def handle(
    request: DescribeUserScramCredentialsRequest, ctx: NodeContext
) -> DescribeUserScramCredentialsResponse:
    credentials: dict[str, list[CredentialInfo]] = {}

    def add(record: UserScramCredentialRecord) -> None:
        described = CredentialInfo(mechanism=record.mechanism, iterations=record.iterations)
        credentials.setdefault(record.name, []).append(described)

    def describe(user: str) -> DescribeUserScramCredentialsResult:
        result = DescribeUserScramCredentialsResult(user=user)
        shown = user[:1000]  # a longer message might not fit into the response
        if mentions[user] > 1:
            result.error_code = ErrorCode.DUPLICATE_RESOURCE
            result.error_message = (
                "Cannot describe SCRAM credentials for the same user twice in a single request: "
                + shown
            )
        elif user not in credentials:
            result.error_code = ErrorCode.RESOURCE_NOT_FOUND
            result.error_message = (
                f"Attempt to describe a user credential that does not exist: {shown}"
            )
        else:
            result.credential_infos = credentials[user]
        return result

    records = ctx.services.image.kept.scram.values()
    ordered = await ctx.turns.run(in_order(records, attrgetter("name", "mechanism")))
    await ctx.turns.run(converted(ordered, add))
    mentions = Counter([each.name for each in request.users or ()] or list(credentials))
    hashes = dict(zip(mentions, await ctx.turns.run(converted(mentions, string_hash)), strict=True))
    users = await ctx.turns.run(in_order(mentions, hash_map_key(len(mentions), hashes.__getitem__)))
    results = await ctx.turns.run(converted(users, describe))
    return DescribeUserScramCredentialsResponse(results=results)


def refuse(
    request: DescribeUserScramCredentialsRequest, version: int, code: ErrorCode, message: str | None
) -> DescribeUserScramCredentialsResponse:
    return DescribeUserScramCredentialsResponse(
        error_code=code,
        error_message=message,
        results=[
            DescribeUserScramCredentialsResult(error_code=code, error_message=message)
            for _ in request.users or ()
        ],
    )
