"""SASL PLAIN (RFC 4616). The texts of errors are those of Kafka's PlainSaslServer."""

import hmac
from typing import TYPE_CHECKING, Final

from kbroker.common.security.principal import Principal
from kbroker.security.authentication.errors import PublicAuthenticationError

from .exchange import OTHER_AUTHORIZATION_ID, ClientExchange, Success

if TYPE_CHECKING:
    from collections.abc import Mapping

WRONG_PASSWORD: Final = "Authentication failed: Invalid username or password"


class PlainServer:
    """Checks passwords against the `user_NAME` options of a JAAS entry."""

    def __init__(self, options: Mapping[str, str]) -> None:
        self._options = options

    def start(self, token: bytes) -> Success:
        """Check the client's only token. Raises AuthenticationError if it is wrong."""
        parts = token.split(b"\0", 3)
        if len(parts) != 3:
            raise PublicAuthenticationError(
                f"Invalid SASL/PLAIN response: expected 3 tokens, got {len(parts)}"
            )
        authorization_id, user, password = parts
        if not user:
            raise PublicAuthenticationError("Authentication failed: username not specified")
        if not password:
            raise PublicAuthenticationError("Authentication failed: password not specified")
        name = user.decode(errors="replace")
        expected = self._options.get(f"user_{name}", "").encode(errors="surrogateescape")
        if not hmac.compare_digest(expected, password):
            raise PublicAuthenticationError(WRONG_PASSWORD)
        if authorization_id not in (b"", user):
            raise PublicAuthenticationError(OTHER_AUTHORIZATION_ID)
        return Success(Principal(name))


def plain_client(user: str, password: str) -> ClientExchange:
    yield f"\0{user}\0{password}".encode()
