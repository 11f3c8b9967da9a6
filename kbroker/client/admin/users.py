"""Lists, sets and deletes the SCRAM credentials of users."""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.errors import check
from kbroker.wire.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from kbroker.wire.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
)

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster


class Credential(NamedTuple):
    """The public part of a credential. `mechanism` is its code in the protocol."""

    user: str
    mechanism: int
    iterations: int


async def list_credentials(cluster: Cluster) -> list[Credential]:
    """Return all credentials, sorted by user. Raises ClientError if that fails."""
    request = DescribeUserScramCredentialsRequest(users=None)
    response = await cluster.ask_any(request, DescribeUserScramCredentialsResponse)
    check(response.error_code, "Cannot list the users")
    return sorted(
        Credential(result.user, each.mechanism, each.iterations)
        for result in response.results
        for each in result.credential_infos
    )


async def set_credential(cluster: Cluster, upsertion: ScramCredentialUpsertion) -> None:
    """Create or replace a credential. Raises ClientError if that fails."""
    await _alter(cluster, AlterUserScramCredentialsRequest(upsertions=[upsertion]))


async def delete_credential(cluster: Cluster, user: str, mechanism: int) -> None:
    """Delete a credential. Raises ClientError if that fails."""
    deletion = ScramCredentialDeletion(name=user, mechanism=mechanism)
    await _alter(cluster, AlterUserScramCredentialsRequest(deletions=[deletion]))


async def _alter(cluster: Cluster, request: AlterUserScramCredentialsRequest) -> None:
    for result in (await cluster.ask_any(request, AlterUserScramCredentialsResponse)).results:
        check(result.error_code, f"Cannot change user {result.user!r}", result.error_message)
