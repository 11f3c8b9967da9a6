"""The shape that all mechanisms have. They turn tokens into tokens, and do no I/O.

A server's step takes the client's token. A client is a generator that yields its tokens and is sent
the server's. Both raise AuthenticationError when the login fails.
"""

from collections.abc import Callable, Generator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from kbroker.common.security.principal import Principal

# A user name in SCRAM and OAUTHBEARER. Kafka allows only ASCII.
SASL_NAME: Final = r"(?:[\x01-\x2b\x2d-\x3c\x3e-\x7f]|=2C|=3D)+"
# Far above any real token. Matching a token against a pattern costs time and memory by its size.
TOKEN_BYTES_MAX: Final = 64 * 1024
OTHER_AUTHORIZATION_ID: Final = (
    "Authentication failed: Client requested an authorization id that is different from username"
)


@dataclass(frozen=True, slots=True)
class Challenge:
    """A token for the client, and the step that takes the client's reply."""

    token: bytes = field(repr=False)
    next_step: ServerStep


@dataclass(frozen=True, slots=True)
class Success:
    """The end of a login. `expires_ms` is the wall time at which the credential expires."""

    principal: Principal
    token: bytes = field(default=b"", repr=False)
    expires_ms: int | None = None


type ServerStep = Callable[[bytes], Challenge | Success]
type ClientExchange = Generator[bytes, bytes]


def escape_name(name: str) -> str:
    return name.replace("=", "=3D").replace(",", "=2C")


def unescape_name(name: str) -> str:
    return name.replace("=2C", ",").replace("=3D", "=")
