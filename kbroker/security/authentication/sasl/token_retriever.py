"""Gets a client's bearer token from a file, or from a provider by the client credentials grant."""

import json
from base64 import b64encode
from typing import TYPE_CHECKING
from urllib.parse import urlencode

from kbroker.common.text import decode_text
from kbroker.config import BrokerConfig as Keys
from kbroker.security.authentication.errors import AuthenticationError

from .endpoint import Endpoint, EndpointError
from .modules import JAVA_PACKAGE, OAUTHBEARER
from .oauthbearer import claim_ms, oauthbearer_client
from .unsecured_tokens import decode_part, options_after

if TYPE_CHECKING:
    from kbroker.common.clock import Clock
    from kbroker.security.authentication.settings import SecuritySettings

    from .exchange import ClientExchange
    from .modules import Jaas

# The share of a token's lifetime for which it is used for new logins.
REUSED_SHARE = 0.5


class TokenRetriever:
    """The counterpart of Kafka's OAuthBearerLoginCallbackHandler."""

    def __init__(self, settings: SecuritySettings, jaas: Jaas, clock: Clock) -> None:
        """Read the configuration.

        Raises ConfigError if the URL or the client's credentials are missing.
        """
        settings.class_name(
            Keys.sasl_oauthbearer_jwt_retriever_class,
            f"{JAVA_PACKAGE}.oauthbearer.ClientCredentialsJwtRetriever",
            f"{JAVA_PACKAGE}.oauthbearer.FileJwtRetriever",
        )
        options = jaas.options(OAUTHBEARER)
        self._endpoint = Endpoint(settings, Keys.sasl_oauthbearer_token_endpoint_url, options)
        credentials = []
        for key, option in (
            (Keys.sasl_oauthbearer_client_credentials_client_id, "clientId"),
            (Keys.sasl_oauthbearer_client_credentials_client_secret, "clientSecret"),
        ):
            credentials.append(settings[key] or options.get(option, ""))
            if not credentials[-1] and not self._endpoint.is_file:
                raise settings.error(key, f"it or the JAAS option {option} must be set")
        self._headers = {
            "Accept": "application/json",
            "Authorization": f"Basic {b64encode(':'.join(credentials).encode()).decode()}",
            "Content-Type": "application/x-www-form-urlencoded",
        }
        self._form = {"grant_type": "client_credentials"}
        if scope := settings[Keys.sasl_oauthbearer_scope] or options.get("scope"):
            self._form["scope"] = scope
        self._extensions = options_after("extension_", jaas)
        self._clock = clock
        self._token = ""
        self._refresh_ms = 0.0

    async def exchange(self) -> ClientExchange:
        """Begin a login. Raises AuthenticationError if no token can be retrieved."""
        now_ms = self._clock.wall_ms()
        if now_ms >= self._refresh_ms:
            try:
                token = await self._retrieve()
            except (EndpointError, UnicodeError) as error:
                raise AuthenticationError(f"{self._endpoint.key_name}: {error}") from error
            # This also keeps a file that holds no token from being sent to the broker.
            claims = decode_part(token.partition(".")[2].partition(".")[0])
            expires_ms = claim_ms(claims, "exp")
            # Never after the expiry, even if the clock is ahead now and is corrected later.
            self._refresh_ms = min(now_ms + (expires_ms - now_ms) * REUSED_SHARE, expires_ms)
            self._token = token
        return oauthbearer_client(self._token, self._extensions)

    async def _retrieve(self) -> str:
        if self._endpoint.is_file:
            return decode_text(await self._endpoint.read()).strip()
        content = await self._endpoint.read(urlencode(self._form), self._headers)
        try:
            return str(json.loads(content)["access_token"])
        except ValueError, TypeError, KeyError, RecursionError:
            raise EndpointError("the response has no access_token") from None
