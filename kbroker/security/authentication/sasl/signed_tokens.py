"""Validates signed bearer tokens with the keys of an identity provider's JWKS (KIP-768).

A login never waits for the provider: a task keeps the keys fresh. A file is read at each login.
Only public-key algorithms are accepted, so that nobody can sign a token with what the JWKS
publishes.
"""

import logging
from typing import TYPE_CHECKING, Any, Final

import jwt
import trio

from kbroker.common.containment import contain
from kbroker.config import BrokerConfig as Keys

from .endpoint import Endpoint, EndpointError
from .jwks import SigningKey, signing_keys
from .oauthbearer import InvalidToken, accept_claims, claim_ms
from .unsecured_tokens import decode_part

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.clock import Clock
    from kbroker.security.authentication.settings import SecuritySettings

    from .exchange import Success

# A token with an unknown key id makes the broker read the keys early, but not more often than this.
REFRESH_INTERVAL_S_MIN: Final = 1.0

log = logging.getLogger("kbroker.authentication")


class SignedValidator:
    """Checks the signature, issuer, audience and times of a token. `run` it before use."""

    def __init__(
        self, settings: SecuritySettings, jaas_options: Mapping[str, str], clock: Clock
    ) -> None:
        """Read the configuration.

        Raises ConfigError if the JWKS URL is missing, or an issuer or audience that is required.
        """
        self._endpoint = Endpoint(settings, Keys.sasl_oauthbearer_jwks_endpoint_url, jaas_options)
        issuer, audience = (
            Keys.sasl_oauthbearer_expected_issuer,
            Keys.sasl_oauthbearer_expected_audience,
        )
        self._issuer, self._audience = settings[issuer], settings[audience]
        is_required = settings.behaviour.requires_token_issuer_and_audience
        for value, key, waiver in (
            (self._issuer, issuer, Keys.sasl_oauthbearer_allow_unverified_issuer),
            (self._audience, audience, Keys.sasl_oauthbearer_allow_unverified_audience),
        ):
            if is_required and not value and not settings[waiver]:
                raise settings.error(key, f"it must be set, unless {waiver.name} is true")
        is_waived = settings[Keys.sasl_oauthbearer_allow_unverified_audience]
        self._refuses_audiences = not self._audience and not is_waived
        self._principal_claim = settings[Keys.sasl_oauthbearer_sub_claim_name]
        self._skew_ms = settings[Keys.sasl_oauthbearer_clock_skew_seconds] * 1000
        self._interval_s = settings[Keys.sasl_oauthbearer_jwks_endpoint_refresh_ms] / 1000
        self._backoff_ms = max(settings[Keys.sasl_oauthbearer_jwks_endpoint_retry_backoff_ms], 1)
        self._retry_ms = settings[Keys.sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms]
        self._settings = settings
        self._clock = clock
        self._keys: list[SigningKey] = []
        self._content: bytes | None = None  # the JWKS that was parsed last, valid or not
        self._problem: str | None = None  # why the keys could not be refreshed since then
        self._key_missed = trio.Event()

    def validate(self, token: str) -> Success:
        """Return the token's login. Raises InvalidToken if the token is not acceptable."""
        if self._endpoint.is_file:
            try:
                self._use(self._endpoint.read_blocking())
            except EndpointError as error:
                self._complain(error)
        claims = self._verify(token)
        if self._refuses_audiences and claims.get("aud") is not None:
            raise InvalidToken("the token names an audience, but none is expected")
        claim_ms(claims, "iat")  # Kafka requires it
        return accept_claims(claims, self._principal_claim, self._clock.wall_ms(), self._skew_ms)

    def _verify(self, token: str) -> dict[str, Any]:
        header = decode_part(token.partition(".")[0])
        algorithm, key_id = header.get("alg"), header.get("kid")
        for members, algorithms in self._keys:
            if algorithm not in algorithms or key_id not in (None, members.get("kid")):
                continue
            try:
                key = jwt.PyJWK(members, algorithm)  # which is bound to one algorithm
                return jwt.decode(
                    token,
                    key,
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
            except jwt.InvalidSignatureError, jwt.InvalidKeyError:
                continue
            except (jwt.PyJWTError, RecursionError) as error:
                raise InvalidToken(f"the token is not valid: {type(error).__name__}") from None
        self._key_missed.set()
        raise InvalidToken("the token is not signed by any key of the JWKS")

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Load the keys, and then keep them fresh. Raises ConfigError if it starts without any."""
        try:
            await self._load()
            if not self._keys:
                raise EndpointError("the JWKS has no public key for signatures")
        except EndpointError as error:
            raise self._settings.error(Keys.sasl_oauthbearer_jwks_endpoint_url, error) from error
        task_status.started()
        while not self._endpoint.is_file:
            await trio.sleep(REFRESH_INTERVAL_S_MIN)
            with trio.move_on_after(max(self._interval_s - REFRESH_INTERVAL_S_MIN, 0)):
                await self._key_missed.wait()
            self._key_missed = trio.Event()
            try:
                await self._load()
            except EndpointError as error:
                self._complain(error)
            except Exception as error:
                contain(error, "refreshing the JWKS")

    async def _load(self) -> None:
        backoff_ms, left_ms = self._backoff_ms, self._retry_ms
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
        self._use(content)

    def _use(self, content: bytes) -> None:
        """Replace the keys with the usable ones of a JWKS. Raises EndpointError if it is none."""
        if content != self._content:
            self._content = content
            self._keys = signing_keys(content, self._endpoint.key_name)
            if not self._keys:
                log.warning("the JWKS of %s has no usable key", self._endpoint.key_name)
        self._problem = None

    def _complain(self, error: EndpointError) -> None:
        if str(error) != self._problem:
            self._problem = str(error)
            log.warning("keeping the previous keys of %s: %s", self._endpoint.key_name, error)
