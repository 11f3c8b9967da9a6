"""Bearer tokens without a signature, for development. Anybody can create one for any user.

The JAAS options are those of Kafka's OAuthBearerUnsecured*CallbackHandler classes. This works
without the extra `security`.
"""

import json
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import TYPE_CHECKING

from .modules import OAUTHBEARER
from .oauthbearer import InvalidToken, accept_claims, claim_ms

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.clock import Clock

    from .exchange import Success
    from .modules import Jaas


class UnsecuredValidator:
    """Checks the times and the scope of an unsigned token."""

    def __init__(self, jaas: Jaas, clock: Clock) -> None:
        """Read the configuration.

        Raises ConfigError if the login module is missing or has an invalid option.
        """
        options = options_after("unsecuredValidator", jaas)
        self._principal_claim = options.get("PrincipalClaimName", "").strip() or "sub"
        self._scope_claim = options.get("ScopeClaimName", "").strip() or "scope"
        self._required_scope = options.get("RequiredScope", "").split()
        self._skew_ms = _whole_number(jaas, "unsecuredValidatorAllowableClockSkewMs", 0)
        self._clock = clock

    def validate(self, token: str) -> Success:
        """Return the token's login. Raises InvalidToken if the token is not acceptable."""
        parts = token.split(".")
        if len(parts) != 3 or parts[2] or decode_part(parts[0]).get("alg") != "none":
            raise InvalidToken("the listener expects an unsigned token")
        claims, now_ms = decode_part(parts[1]), self._clock.wall_ms()
        success = accept_claims(claims, self._principal_claim, now_ms, self._skew_ms)
        if "iat" in claims and claim_ms(claims, "iat") > now_ms + self._skew_ms:
            raise InvalidToken("the token was issued in the future")
        scope = claims.get(self._scope_claim)
        granted = scope if isinstance(scope, list) else [scope]
        if not all(each in granted for each in self._required_scope):
            raise InvalidToken("the token lacks a required scope", self._required_scope)
        return success


class UnsecuredIssuer:
    """Creates tokens from the `unsecuredLogin...` options."""

    def __init__(self, jaas: Jaas, clock: Clock) -> None:
        """Read the configuration.

        Raises ConfigError if the login module is missing or has an invalid option.
        """
        self._clock = clock
        self._lifetime_s = _whole_number(jaas, "unsecuredLoginLifetimeSeconds", 3600)
        self._claims: dict[str, object] = {**options_after("unsecuredLoginStringClaim_", jaas)}
        for name, text in options_after("unsecuredLoginListClaim_", jaas).items():
            # The first character is the delimiter.
            self._claims[name] = text[1:].split(text[0]) if text[1:] else []
        for name, text in options_after("unsecuredLoginNumberClaim_", jaas).items():
            try:
                self._claims[name] = float(text)
            except ValueError:
                raise jaas.error(f"unsecuredLoginNumberClaim_{name} is not a number") from None
        self.extensions = options_after("unsecuredLoginExtension_", jaas)

    def token(self) -> str:
        now_s = self._clock.wall_ms() // 1000
        return unsecured_token({**self._claims, "iat": now_s, "exp": now_s + self._lifetime_s})


def unsecured_token(claims: Mapping[str, object]) -> str:
    """Return an unsigned JWT with these claims."""
    parts = (json.dumps(part).encode() for part in ({"alg": "none"}, claims))
    return "".join(urlsafe_b64encode(part).decode().rstrip("=") + "." for part in parts)


def decode_part(part: str) -> dict[str, object]:
    """Decode the header or the claims of a JWT. Raises InvalidToken if they are malformed."""
    try:
        decoded = json.loads(urlsafe_b64decode(part + "=" * (-len(part) % 4)))
    except ValueError, RecursionError:
        decoded = None
    if not isinstance(decoded, dict):
        raise InvalidToken("the token is not a JWT")
    return decoded


def options_after(prefix: str, jaas: Jaas) -> dict[str, str]:
    """Return the OAUTHBEARER options whose names have the prefix, by the rest of their names."""
    options = jaas.options(OAUTHBEARER).items()
    return {name.removeprefix(prefix): text for name, text in options if name.startswith(prefix)}


def _whole_number(jaas: Jaas, option: str, default: int) -> int:
    text = jaas.options(OAUTHBEARER).get(option, "").strip() or str(default)
    if not text.isdecimal() or len(text) > 18:
        raise jaas.error(f"{option} is not a whole number")
    return int(text)
