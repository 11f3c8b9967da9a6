"""Builds the client's side of a mechanism from the configuration."""

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final, NoReturn

from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.config import BrokerConfig as Keys
from kbroker.security.authentication.errors import AuthenticationError

from .modules import JAVA_PACKAGE, LOGIN_MODULES, OAUTHBEARER, PLAIN, find_jaas
from .oauthbearer import oauthbearer_client
from .plain import plain_client
from .scram import ScramClient
from .unsecured_tokens import UnsecuredIssuer

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.common.clock import Clock
    from kbroker.security.authentication.settings import SecuritySettings

    from .exchange import ClientExchange
    from .modules import Jaas

_RETRIEVING_HANDLER: Final = f"{JAVA_PACKAGE}.oauthbearer.OAuthBearerLoginCallbackHandler"
_UNSECURED_HANDLER: Final = (
    f"{JAVA_PACKAGE}.oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler"
)


@dataclass(frozen=True, slots=True)
class SaslClient:
    """A mechanism with credentials. `begin` starts a login, or raises AuthenticationError."""

    mechanism: str
    begin: Callable[[], Awaitable[ClientExchange]]


def sasl_client(
    mechanism: str, settings: SecuritySettings, sections: tuple[str, ...], clock: Clock
) -> SaslClient:
    """Return a client with the credentials from the JAAS configuration.

    `sections` are those to look for in a JAAS file. Raises ConfigError for invalid settings.
    """
    settings.class_name(Keys.sasl_login_class)
    settings.class_name(Keys.sasl_client_callback_handler_class)
    handler = settings.class_name(
        Keys.sasl_login_callback_handler_class, _RETRIEVING_HANDLER, _UNSECURED_HANDLER
    )
    jaas = find_jaas(settings, sections)
    if mechanism == OAUTHBEARER and handler == _RETRIEVING_HANDLER:
        from .token_retriever import TokenRetriever

        return SaslClient(mechanism, TokenRetriever(settings, jaas, clock).exchange)
    exchange = _local_exchange(mechanism, jaas, clock)

    async def begin() -> ClientExchange:
        return exchange()

    return SaslClient(mechanism, begin)


def _local_exchange(mechanism: str, jaas: Jaas, clock: Clock) -> Callable[[], ClientExchange]:
    if mechanism == OAUTHBEARER:
        issuer = UnsecuredIssuer(jaas, clock)
        return lambda: oauthbearer_client(issuer.token(), issuer.extensions)
    # In Java, the modules of PLAIN and SCRAM supply a name and a password to either mechanism.
    for module in sorted(jaas.modules, key=lambda each: each.name != LOGIN_MODULES[mechanism]):
        user, password = module.options.get("username"), module.options.get("password")
        if user is None or password is None:
            continue
        if mechanism == PLAIN:
            return partial(plain_client, user, password)
        is_token = module.options.get("tokenauth", "").lower() == "true"
        return ScramClient(SCRAM_BY_NAME[mechanism], user, password, is_token=is_token).exchange

    # Not an error at the start: the only node of a cluster never logs in anywhere.
    def fail() -> NoReturn:
        raise AuthenticationError(f"{jaas.source} has no username and password")

    return fail
