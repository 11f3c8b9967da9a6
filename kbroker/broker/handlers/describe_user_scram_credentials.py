"""DescribeUserScramCredentials (key 50), v0 (KIP-554): each user's mechanisms and iterations.

A request without users asks for all. Source: ScramImage.describe.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_user_scram_credentials import (
    CredentialInfo,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext


def handle(
    request: DescribeUserScramCredentialsRequest, ctx: NodeContext
) -> DescribeUserScramCredentialsResponse:
    credentials: dict[str, list[CredentialInfo]] = {}
    for (user, mechanism), record in sorted(ctx.services.image.kept.scram.items()):
        described = CredentialInfo(mechanism=mechanism, iterations=record.iterations)
        credentials.setdefault(user, []).append(described)
    mentions = Counter([each.name for each in request.users or ()] or list(credentials))
    response = DescribeUserScramCredentialsResponse()
    for user in hash_map_order(mentions, string_hash):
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
        response.results.append(result)
    return response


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
