"""SASL OAUTHBEARER (RFC 7628, KIP-255): carries a bearer token to a validator."""

import json
import re
from functools import partial
from typing import TYPE_CHECKING, Final, NoReturn

from kbroker.common.security.principal import Principal
from kbroker.config.definition.values import JAVA_BLANKS
from kbroker.security.authentication.errors import AuthenticationError, PublicAuthenticationError

from .exchange import SASL_NAME, Challenge, ClientExchange, Success, unescape_name

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_FIRST: Final = re.compile(
    rf"n,(?:a=(?P<authorization_id>{SASL_NAME}))?,"
    r"\x01(?P<pairs>(?:[A-Za-z]+=[\x20-\x7e\t\r\n]+\x01)*)\x01"
)
_BEARER: Final = re.compile(r"(?:^|\x01)auth=(?i:bearer) +([-_~+/.a-zA-Z0-9]+=*)\x01")
_ACKNOWLEDGEMENT: Final = b"\x01"
_SECONDS_MAX: Final = 2**63 // 1000


class InvalidToken(AuthenticationError):
    """A validator refuses a token. The client is sent only `status`, a JSON object."""

    def __init__(self, reason: str, required_scope: list[str] | None = None) -> None:
        super().__init__(reason)
        self.status = '{"status":"invalid_token"}'
        if required_scope is not None:
            scope = json.dumps(f"[{', '.join(required_scope)}]")
            self.status = f'{{"status":"insufficient_scope", "scope":{scope}}}'


def serve_oauthbearer(validate: Callable[[str], Success], token: bytes) -> Challenge | Success:
    """Take the client's first message. Raises AuthenticationError if it is malformed.

    An invalid bearer token fails in a second round, after the client has acknowledged the status.
    """
    first = _FIRST.fullmatch(token.decode("latin-1"))
    bearer = None if first is None else _BEARER.search(first["pairs"])
    if first is None or bearer is None:
        raise AuthenticationError("the client's first message is malformed")
    try:
        success = validate(bearer[1])
    except InvalidToken as error:
        return refuse_token(error)
    name, asked = success.principal.name, first["authorization_id"]
    if asked is not None and unescape_name(asked) != name:
        raise PublicAuthenticationError(
            f"Authentication failed: Client requested an authorization id ({asked[:200]}) that is "
            f"different from the token's principal name ({name[:200]})"
        )
    return success


def refuse_token(error: InvalidToken) -> Challenge:
    return Challenge(error.status.encode(), partial(_fail, error))


def _fail(error: InvalidToken, acknowledgement: bytes) -> NoReturn:
    raise PublicAuthenticationError(error.status) from error


def oauthbearer_client(token: str, extensions: Mapping[str, str]) -> ClientExchange:
    pairs = "".join(f"{name}={value}\x01" for name, value in extensions.items())
    if (yield f"n,,\x01auth=Bearer {token}\x01{pairs}\x01".encode()):
        yield _ACKNOWLEDGEMENT
        raise AuthenticationError("the broker refused the token")


def accept_claims(
    claims: Mapping[str, object], principal_claim: str, now_ms: int, skew_ms: int
) -> Success:
    """Return the login that a token's claims stand for.

    Raises InvalidToken if they name no principal or are not valid at this time.
    """
    name = claims.get(principal_claim)
    if isinstance(name, str):
        name = name.strip(JAVA_BLANKS)  # or a blank would make a principal that no Deny names
    # JSON can hold half a surrogate pair, which no Kafka string can.
    if not isinstance(name, str) or not name.strip() or re.search("[\ud800-\udfff]", name):
        raise InvalidToken(f"the token has no valid claim {principal_claim!r}")
    expires_ms = claim_ms(claims, "exp")
    if expires_ms <= now_ms - skew_ms:
        raise InvalidToken("the token has expired")
    if "nbf" in claims and claim_ms(claims, "nbf") > now_ms + skew_ms:
        raise InvalidToken("the token is not valid yet")
    return Success(Principal(name), expires_ms=expires_ms)


def claim_ms(claims: Mapping[str, object], name: str) -> int:
    """Return a time claim in milliseconds. Raises InvalidToken if it is missing or no time."""
    seconds = claims.get(name)
    if not isinstance(seconds, int | float) or not 0 <= seconds < _SECONDS_MAX:
        raise InvalidToken(f"the token has no valid claim {name!r}")
    return round(seconds * 1000)
