"""Builds the enabled mechanisms of a listener from the configuration."""

import logging
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.common.network.local_hosts import is_loopback
from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.config import BrokerConfig as Keys
from kbroker.security.authentication.errors import AuthenticationError, PublicAuthenticationError
from kbroker.security.authentication.settings import require_extra

from .modules import JAVA_PACKAGE, OAUTHBEARER, PLAIN, check_mechanism, find_jaas, server_sections
from .oauthbearer import InvalidToken, refuse_token, serve_oauthbearer
from .plain import WRONG_PASSWORD, PlainServer
from .scram import ScramServer
from .unsecured_tokens import UnsecuredValidator, options_after

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.common.clock import Clock
    from kbroker.config.parsers.listeners import Endpoint
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.security.authentication.settings import SecuritySettings

    from .exchange import Challenge, ServerStep, Success
    from .modules import Jaas
    from .signed_tokens import SignedValidator

_HANDLER: Final = Keys.sasl_server_callback_handler_class
_PLAIN_HANDLER: Final = f"{JAVA_PACKAGE}.plain.internals.PlainServerCallbackHandler"
_SIGNED_HANDLER: Final = f"{JAVA_PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler"
_UNSECURED_HANDLER: Final = (
    f"{JAVA_PACKAGE}.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
)

log = logging.getLogger("kbroker.authentication")


@dataclass(frozen=True, slots=True)
class EnabledMechanism:
    """The first step of a login, and `connections.max.reauth.ms` for its sessions."""

    start: ServerStep
    session_ms_max: int


class SaslServer:
    """The SASL settings of one listener."""

    def __init__(
        self,
        listener: Endpoint,
        settings: SecuritySettings,
        image: Callable[[], MetadataImage],
        clock: Clock,
    ) -> None:
        """`image` is called at each SCRAM login. Raises ConfigError for invalid settings."""
        self.clock = clock
        self.receive_bytes_max = settings[Keys.sasl_server_max_receive_size]
        self.failure_delay_s = settings[Keys.connection_failed_authentication_delay_ms] / 1000
        self.signed_validator: SignedValidator | None = None  # for the node to run
        self.mechanisms: dict[str, EnabledMechanism] = {}
        # Set in tests. It is given the client id of each valid login, and may make that fail.
        self.refuses: Callable[[str | None], bool] | None = None
        self._listener = listener.name
        self._is_local = is_loopback(listener.host)
        self._image = image
        for name in settings[Keys.sasl_enabled_mechanisms]:
            check_mechanism(settings, Keys.sasl_enabled_mechanisms, name)
            own = settings.of_mechanism(name)
            self.mechanisms[name] = EnabledMechanism(
                self._first_step(name, own), own[Keys.connections_max_reauth_ms]
            )
        if not self.mechanisms:
            raise settings.error(Keys.sasl_enabled_mechanisms, "no SASL mechanisms are enabled")

    def _first_step(self, name: str, settings: SecuritySettings) -> ServerStep:
        jaas = find_jaas(settings, server_sections(self._listener))
        handler = settings.class_name(_HANDLER, _PLAIN_HANDLER, _SIGNED_HANDLER, _UNSECURED_HANDLER)
        if name == PLAIN:
            return PlainServer(jaas.options(PLAIN)).start
        if name == OAUTHBEARER:
            return partial(serve_oauthbearer, self._validator(settings, jaas, handler))
        return ScramServer(
            SCRAM_BY_NAME[name],
            self._image,
            settings[Keys.delegation_token_secret_key],
            self.clock,
            accepts_repeated_nonce=settings.behaviour.accepts_repeated_scram_nonce,
        ).start

    def _validator(
        self, settings: SecuritySettings, jaas: Jaas, handler: str | None
    ) -> Callable[[str], Success]:
        settings.class_name(
            Keys.sasl_oauthbearer_jwt_validator_class,
            f"{JAVA_PACKAGE}.oauthbearer.BrokerJwtValidator",
        )
        # Kafka ignores a JWKS URL unless the handler is named too, and then lets anybody in.
        has_keys = settings[Keys.sasl_oauthbearer_jwks_endpoint_url] is not None
        if handler == _UNSECURED_HANDLER or (handler is None and not has_keys):
            validator = UnsecuredValidator(jaas, self.clock)
            if not (handler or self._is_local or options_after("unsecured", jaas)):
                raise settings.error(
                    Keys.sasl_oauthbearer_jwks_endpoint_url,
                    f"without it, anybody who reaches listener {self._listener} could log in as "
                    "any user with an unsigned token. To allow that, set listener.name."
                    f"{self._listener.lower()}.oauthbearer.{_HANDLER.name}={_UNSECURED_HANDLER}",
                )
            log.warning(
                "listener %s accepts unsigned OAUTHBEARER tokens: anybody can log in as any user",
                self._listener,
            )
            return validator.validate
        require_extra("OAUTHBEARER with signed tokens", "jwt", "cryptography")
        from .signed_tokens import SignedValidator

        self.signed_validator = SignedValidator(settings, jaas.options(OAUTHBEARER), self.clock)
        return self.signed_validator.validate


def refusal(mechanism: str) -> Challenge:
    """End a login as if its credential were wrong. Raises AuthenticationError if it ends now."""
    reason = "a fault rule refuses the login"
    if mechanism == OAUTHBEARER:
        return refuse_token(InvalidToken(reason))
    if mechanism == PLAIN:
        raise PublicAuthenticationError(WRONG_PASSWORD) from AuthenticationError(reason)
    raise AuthenticationError(reason)
