"""SCRAM users. Logins and delegation tokens are compared in `tests/interop/authentication`."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.marks import Sees, Unsent
from kbroker.wire.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from kbroker.wire.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    UserName,
)
from kbroker.wire.messages.sasl_authenticate import SaslAuthenticateRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer


@scenario(AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest, alone=True)
def scram_users(peer: Peer) -> None:
    name = peer.name("user")
    describe = DescribeUserScramCredentialsRequest(users=[UserName(name=name)])
    described = DescribeUserScramCredentialsResponse

    def alter(step: str, *credentials: tuple[int, int], deleted: tuple[int, ...] = ()) -> None:
        """`credentials` are pairs of mechanism and iterations, and `deleted` are mechanisms."""
        request = AlterUserScramCredentialsRequest(
            upsertions=[
                ScramCredentialUpsertion(
                    name=name,
                    mechanism=mechanism,
                    iterations=iterations,
                    salt=b"salt",
                    salted_password=b"password",
                )
                for mechanism, iterations in credentials
            ],
            deletions=[ScramCredentialDeletion(name=name, mechanism=each) for each in deleted],
        )
        peer.probe(step, request, 0)

    def await_credentials(count: int) -> None:
        peer.until(
            describe,
            0,
            described,
            lambda response: len(response.results[0].credential_infos) == count,
        )
        peer.probe(f"{count} credentials", describe, 0)

    alter("too few iterations", (1, 4095))
    alter("too many iterations", (2, 16385))
    alter("both mechanisms at once", (1, 4096), (2, 4096))
    alter("delete a missing credential", deleted=(1,))
    alter("boundary: the fewest iterations", (1, 4096))
    await_credentials(1)
    alter("boundary: the most iterations", (2, 16384))
    await_credentials(2)
    peer.ask_own(
        "all users",
        DescribeUserScramCredentialsRequest(users=None),
        0,
        described,
        "results",
        "user",
    )
    alter("delete and set", (2, 4096), deleted=(1,))
    alter("delete both at once", deleted=(1, 2))
    alter("delete one", deleted=(1,))
    alter("delete the other", deleted=(2,))
    await_credentials(0)


@scenario(SaslAuthenticateRequest, marks=[Sees.LOGIN, Unsent.NO_HANDSHAKE])
def without_sasl(peer: Peer) -> None:
    for version in peer.shared(SaslAuthenticateRequest):
        peer.probe(f"v{version} a token", SaslAuthenticateRequest(auth_bytes=b"\0a\0b"), version)
        peer.probe(f"boundary: v{version} no token", SaslAuthenticateRequest(), version)
