"""SASL SCRAM (RFC 5802), for users and for delegation tokens (KIP-84, KIP-48)."""

import hmac
import re
import secrets
from base64 import b64decode, b64encode
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from kbroker.common.security.credentials import (
    ITERATIONS_MAX,
    ITERATIONS_MIN,
    SALT_BYTES,
    token_hmac,
)
from kbroker.common.security.principal import USER, Principal
from kbroker.security.authentication.errors import AuthenticationError, PublicAuthenticationError

from .exchange import (
    OTHER_AUTHORIZATION_ID,
    SASL_NAME,
    Challenge,
    ClientExchange,
    Success,
    escape_name,
    unescape_name,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.common.clock import Clock
    from kbroker.common.security.credentials import ScramMechanism
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.records.user_scram_credential_record import UserScramCredentialRecord

# Deriving a token's credential takes milliseconds, so those of the latest tokens are kept.
CACHED_TOKENS_MAX: Final = 1024

_NONCE: Final = r"[\x21-\x2b\x2d-\x7e]+"
_BASE64: Final = r"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{2}==)?"
_EXTENSIONS: Final = r"(?:,[A-Za-z]+=[\x01-\x2b\x2d-\x7f]+)*"
_CLIENT_FIRST: Final = re.compile(
    rf"n,(?:a=(?P<authorization_id>{SASL_NAME}))?,"
    rf"(?P<bare>n=(?P<name>{SASL_NAME}),r=(?P<nonce>{_NONCE})(?P<extensions>{_EXTENSIONS}))"
)
_SERVER_FIRST: Final = re.compile(
    rf"r=(?P<nonce>{_NONCE}),s=(?P<salt>{_BASE64}),i=(?P<iterations>[0-9]{{1,9}}){_EXTENSIONS}"
)
_CLIENT_FINAL: Final = re.compile(
    rf"(?P<signed>c={_BASE64},r=(?P<nonce>{_NONCE}){_EXTENSIONS}),p=(?P<proof>{_BASE64})"
)
_TOKEN_EXTENSION: Final = "tokenauth=true"


@dataclass(frozen=True, slots=True)
class _Account:
    credential: UserScramCredentialRecord
    principal: Principal
    expires_ms: int | None = None


class ScramServer:
    """Checks proofs against the users and delegation tokens in the metadata."""

    def __init__(
        self,
        mechanism: ScramMechanism,
        image: Callable[[], MetadataImage],
        token_secret_key: str | None,
        clock: Clock,
        *,
        accepts_repeated_nonce: bool = False,
    ) -> None:
        self._accepts_repeated_nonce = accepts_repeated_nonce
        self._mechanism = mechanism
        self._image = image
        self._token_secret_key = token_secret_key
        self._clock = clock
        self._token_credential = lru_cache(CACHED_TOKENS_MAX)(self._derive_token_credential)

    def start(self, token: bytes) -> Challenge:
        """Take the client's first message. Raises AuthenticationError for an unknown user."""
        first = _parse(_CLIENT_FIRST, token, "the client's first message")
        credential = self._account(first).credential
        if first["authorization_id"] not in (None, first["name"]):
            raise PublicAuthenticationError(OTHER_AUTHORIZATION_ID)
        nonce = first["nonce"] + secrets.token_hex(16)
        challenge = f"r={nonce},s={b64encode(credential.salt).decode()},i={credential.iterations}"
        return Challenge(
            challenge.encode(), lambda reply: self._finish(first, challenge, nonce, reply)
        )

    def _finish(self, first: re.Match[str], challenge: str, nonce: str, token: bytes) -> Success:
        final = _parse(_CLIENT_FINAL, token, "the client's final message")
        is_repeated = final["nonce"] == first["nonce"] + nonce
        if is_repeated and not self._accepts_repeated_nonce:
            raise AuthenticationError(
                "the client repeated its nonce, as librdkafka before 2.6.1 does; upgrade the client"
            )
        if not is_repeated and final["nonce"] != nonce:
            raise AuthenticationError("the client's final message has a different nonce")
        # Looked up again, because the password may have been revoked since the first message.
        account, mechanism = self._account(first), self._mechanism
        stored_key = bytes(account.credential.stored_key)
        transcript = f"{first['bare']},{challenge},{final['signed']}".encode()
        proof, signature = b64decode(final["proof"]), mechanism.sign(stored_key, transcript)
        if len(proof) != len(signature) or not hmac.compare_digest(
            mechanism.stored_key(_xor(proof, signature)), stored_key
        ):
            raise AuthenticationError(f"wrong password for {account.principal.name!r}")
        verifier = mechanism.sign(bytes(account.credential.server_key), transcript)
        return Success(account.principal, b"v=" + b64encode(verifier), account.expires_ms)

    def _account(self, first: re.Match[str]) -> _Account:
        # An unknown name is not logged: it may be a password that was typed in the wrong place.
        name, kept = unescape_name(first["name"]), self._image().kept
        if _TOKEN_EXTENSION not in first["extensions"].lower().split(","):
            credential = kept.scram.get((name, self._mechanism.code))
            if credential is None:
                raise AuthenticationError(f"the user has no {self._mechanism.name} credential")
            return _Account(credential, Principal(name))
        token = kept.tokens.get(name)
        if token is None or not self._token_secret_key:
            raise AuthenticationError("the delegation token does not exist")
        if token.expiration_timestamp < self._clock.wall_ms():
            raise AuthenticationError("the delegation token has expired")
        owner = Principal.parse(token.owner)
        if owner.type != USER:
            raise AuthenticationError("the owner of the delegation token is not a user")
        return _Account(
            self._token_credential(self._token_secret_key, name),
            replace(owner, is_token_authenticated=True),
            token.expiration_timestamp,
        )

    def _derive_token_credential(self, secret_key: str, token_id: str) -> UserScramCredentialRecord:
        password = b64encode(token_hmac(secret_key, token_id)).decode()
        salt = secrets.token_bytes(SALT_BYTES)
        salted = self._mechanism.salt_password(password, salt, ITERATIONS_MIN)
        return self._mechanism.credential(token_id, salted, salt, ITERATIONS_MIN)


class ScramClient:
    """Proves that it knows a password, and has the server prove that it knows the credential."""

    def __init__(
        self, mechanism: ScramMechanism, user: str, password: str, *, is_token: bool = False
    ) -> None:
        self._mechanism = mechanism
        self._user = user
        self._password = password
        self._extensions = f",{_TOKEN_EXTENSION}" if is_token else ""
        self._salt_password = lru_cache(1)(mechanism.salt_password)

    def exchange(self) -> ClientExchange:
        mechanism, nonce = self._mechanism, secrets.token_hex(16)
        bare = f"n={escape_name(self._user)},r={nonce}{self._extensions}"
        challenge = _parse(_SERVER_FIRST, (yield f"n,,{bare}".encode()), "the broker's challenge")
        iterations = int(challenge["iterations"])
        if not challenge["nonce"].startswith(nonce):
            raise AuthenticationError("the broker's challenge has a different nonce")
        if not ITERATIONS_MIN <= iterations <= ITERATIONS_MAX:
            raise AuthenticationError(f"the broker asks for {iterations} iterations")
        salted = self._salt_password(self._password, b64decode(challenge["salt"]), iterations)
        signed = f"c=biws,r={challenge['nonce']}"  # biws is "n,," in base64
        transcript = f"{bare},{challenge[0]},{signed}".encode()
        client_key = mechanism.client_key(salted)
        proof = _xor(client_key, mechanism.sign(mechanism.stored_key(client_key), transcript))
        final = yield f"{signed},p=".encode() + b64encode(proof)
        expected = b"v=" + b64encode(mechanism.sign(mechanism.server_key(salted), transcript))
        if not hmac.compare_digest(final.partition(b",")[0], expected):
            raise AuthenticationError("the broker did not prove that it knows the credential")


def _parse(pattern: re.Pattern[str], token: bytes, what: str) -> re.Match[str]:
    match = pattern.fullmatch(token.decode("latin-1"))
    if match is None:
        raise AuthenticationError(f"{what} is malformed")
    return match


def _xor(left: bytes, right: bytes) -> bytes:
    return bytes(a ^ b for a, b in zip(left, right, strict=True))
