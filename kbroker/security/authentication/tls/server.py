"""The TLS settings of one listener."""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.common.security.principal import ANONYMOUS, Principal
from kbroker.config import BrokerConfig as Keys
from kbroker.security.authentication.errors import AuthenticationError, TlsError
from kbroker.security.authentication.settings import SecuritySettings

from .contexts import server_context
from .names import PrincipalRules, distinguished_name
from .stores import load_identities

if TYPE_CHECKING:
    from cryptography import x509

    from .session import Context

_HANDSHAKE_ROUNDS: Final = 4  # enough for TLS 1.2 and 1.3


class TlsServer:
    """A listener's context and principal rules. New stores make a new TlsServer."""

    def __init__(self, settings: SecuritySettings, protocol: str) -> None:
        """Read the configuration.

        Raises ConfigError for an invalid store, password or rule.
        """
        identities = load_identities(settings)
        if not identities:
            raise settings.error(
                Keys.ssl_keystore_location, f"{protocol} listeners need it or ssl.keystore.key"
            )
        # Only a key with the listener's prefix asks SASL clients for certificates (KIP-684).
        own = settings if protocol == "SSL" else settings.only_prefixed()
        self._client_auth = own[Keys.ssl_client_auth]
        self.context = server_context(settings, identities, self._client_auth)
        self._settings = settings
        try:
            self._rules = PrincipalRules(settings[Keys.ssl_principal_mapping_rules])
        except ValueError as error:
            raise settings.error(Keys.ssl_principal_mapping_rules, error) from error

    def context_with(self, identity: str) -> Context:
        """Return a context like the listener's, with the key and certificate of a PEM text."""
        keys = (Keys.ssl_keystore_key.name, Keys.ssl_keystore_certificate_chain.name)
        store = {Keys.ssl_keystore_type.name: "PEM", **dict.fromkeys(keys, identity)}
        identities = load_identities(SecuritySettings(store))
        return server_context(self._settings, identities, self._client_auth)

    def principal(self, certificate: x509.Certificate | None) -> Principal:
        """Return the principal of a client's verified certificate.

        Raises AuthenticationError if its subject is malformed or matches no rule.
        """
        if certificate is None:
            return ANONYMOUS
        try:
            name = distinguished_name(certificate.subject)
        except (ValueError, TypeError, KeyError) as error:
            raise AuthenticationError(
                "the subject of the client's certificate cannot be read, such as a T61String "
                "that is not ASCII; issue it with UTF8String"
            ) from error
        return Principal(self._rules.apply(name))

    def check_client(self, client: Context) -> None:
        """Raise ConfigError unless a client with this context can complete a handshake."""
        if failure := self.try_handshake(client):
            raise self._settings.error(
                Keys.ssl_truststore_location,
                f"brokers with these key and trust stores cannot connect to each other: {failure}",
            )

    def try_handshake(self, client: Context) -> TlsError | None:
        """Return why a client with this context cannot complete a handshake, or None if it can."""
        # Only the chain can be verified here, since other brokers have other host names.
        ends = replace(client, check_hostname=False).connect(""), self.context.accept()
        try:
            for end, other in (ends, ends[::-1]) * _HANDSHAKE_ROUNDS:
                end.shake_hands()
                if output := end.take_output():
                    other.feed(output)
        except TlsError as error:
            return error
        return None
