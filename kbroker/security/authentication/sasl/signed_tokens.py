"""Validates signed bearer tokens with the keys of an identity provider's JWKS (KIP-768).

A login never waits for the provider: a task keeps the keys fresh. Only public-key algorithms are
accepted, so that nobody can sign a token with what the JWKS publishes.
"""

from __future__ import annotations

import json
import logging
from typing import TYPE_CHECKING, Any, Final

import jwt
import trio

from kbroker.config import BrokerConfig as Keys

from .endpoint import Endpoint, EndpointError
from .oauthbearer import InvalidToken, accept_claims, claim_ms
from .unsecured_tokens import decode_part

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.clock import Clock
    from kbroker.security.authentication.settings import SecuritySettings

    from .exchange import Success

# A token with an unknown key id makes the broker read the keys early, but not more often than this.
REFRESH_INTERVAL_S_MIN: Final = 1.0
_ALGORITHMS: Final = {  # by key type
    "RSA": ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    "EC": ("ES256", "ES384", "ES512"),
    "OKP": ("EdDSA",),
}

log = logging.getLogger("kbroker.authentication")


class SignedValidator:
    """Checks the signature, issuer, audience and times of a token. `run` it before use."""

    def __init__(
        self, settings: SecuritySettings, jaas_options: Mapping[str, str], clock: Clock
    ) -> None:
        """Read the configuration.

        Raises ConfigError if the JWKS URL, the issuer or the audience is missing.
        """
        self._endpoint = Endpoint(settings, Keys.sasl_oauthbearer_jwks_endpoint_url, jaas_options)
        issuer, audience = (
            Keys.sasl_oauthbearer_expected_issuer,
            Keys.sasl_oauthbearer_expected_audience,
        )
        self._issuer, self._audience = settings[issuer], settings[audience]
        for value, key, waiver in (
            (self._issuer, issuer, Keys.sasl_oauthbearer_allow_unverified_issuer),
            (self._audience, audience, Keys.sasl_oauthbearer_allow_unverified_audience),
        ):
            if not value and not settings[waiver]:
                raise settings.error(key, f"it must be set, unless {waiver.name} is true")
        self._principal_claim = settings[Keys.sasl_oauthbearer_sub_claim_name]
        self._skew_ms = settings[Keys.sasl_oauthbearer_clock_skew_seconds] * 1000
        self._settings = settings
        self._clock = clock
        self._keys: list[tuple[jwt.PyJWK, tuple[str, ...]]] = []
        self._key_missed = trio.Event()

    def validate(self, token: str) -> Success:
        """Return the token's login. Raises InvalidToken if the token is not acceptable."""
        claims = self._verify(token)
        claim_ms(claims, "iat")  # Kafka requires it
        return accept_claims(claims, self._principal_claim, self._clock.wall_ms(), self._skew_ms)

    def _verify(self, token: str) -> dict[str, Any]:
        header = decode_part(token.partition(".")[0])
        for key, algorithms in self._keys:
            if header.get("alg") not in algorithms or header.get("kid") not in (None, key.key_id):
                continue
            try:
                return jwt.decode(
                    token,
                    key.key,
                    algorithms=list(algorithms),
                    issuer=self._issuer or None,
                    audience=self._audience or None,
                    options={
                        "verify_aud": bool(self._audience),
                        # Times are checked against the broker's clock.
                        "verify_exp": False,
                        "verify_iat": False,
                        "verify_nbf": False,
                    },
                )
            except (jwt.InvalidSignatureError, jwt.InvalidKeyError):
                continue
            except (jwt.PyJWTError, RecursionError) as error:
                raise InvalidToken(f"the token is not valid: {type(error).__name__}") from None
        self._key_missed.set()
        raise InvalidToken("the token is not signed by any key of the JWKS")

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Load the keys, and then keep them fresh. Raises ConfigError if the first load fails."""
        try:
            await self._load()
        except EndpointError as error:
            raise self._settings.error(Keys.sasl_oauthbearer_jwks_endpoint_url, error) from error
        task_status.started()
        interval_s = self._settings[Keys.sasl_oauthbearer_jwks_endpoint_refresh_ms] / 1000
        while True:
            await trio.sleep(REFRESH_INTERVAL_S_MIN)
            with trio.move_on_after(max(interval_s - REFRESH_INTERVAL_S_MIN, 0)):
                await self._key_missed.wait()
            self._key_missed = trio.Event()
            try:
                await self._load()
            except EndpointError as error:
                log.warning("keeping the previous keys of %s: %s", self._endpoint.key_name, error)

    async def _load(self) -> None:
        settings = self._settings
        backoff_ms = max(settings[Keys.sasl_oauthbearer_jwks_endpoint_retry_backoff_ms], 1)
        left_ms = settings[Keys.sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms]
        while True:
            try:
                content = await self._endpoint.read()
                break
            except EndpointError:
                if self._endpoint.is_file or left_ms <= 0:
                    raise
            await trio.sleep(min(backoff_ms, left_ms) / 1000)
            left_ms -= backoff_ms
            backoff_ms *= 2
        self._keys = _signing_keys(content)


def _signing_keys(content: bytes) -> list[tuple[jwt.PyJWK, tuple[str, ...]]]:
    """Return each signing key of a JWKS with its algorithms. Raises EndpointError without any."""
    keys = []
    try:
        for entry in json.loads(content)["keys"]:
            possible = _ALGORITHMS.get(entry["kty"], ())
            algorithms = tuple(each for each in possible if entry.get("alg", each) == each)
            if algorithms and entry.get("use", "sig") == "sig":
                public = {name: value for name, value in entry.items() if name != "d"}
                keys.append((jwt.PyJWK(public), algorithms))
    except (ValueError, TypeError, KeyError, RecursionError, jwt.PyJWTError):
        raise EndpointError("the content is not a valid JWKS") from None
    if not keys:
        raise EndpointError("the JWKS has no public key for signatures")
    return keys
