"""The checks that dynamic stores must pass before they replace a listener's (Kafka's SslFactory).

Kafka lets a trust store be removed, tries old stores against new ones only on the listener between
brokers, and only there notices a certificate that has expired.
"""

from typing import TYPE_CHECKING

from cryptography import x509

from kbroker.common.clock import SystemClock
from kbroker.config import BrokerConfig as Keys

from . import der
from .hosts import extension
from .stores import has_trust_store, key_source

if TYPE_CHECKING:
    from kbroker.security.authentication.settings import SecuritySettings

    from .server import TlsServer
    from .session import Context


class Stores:
    """The loaded stores of one listener, which a node serves, connects to, or both."""

    def __init__(
        self, settings: SecuritySettings, server: TlsServer | None, client: Context | None
    ) -> None:
        self.server, self.client = server, client
        self._settings = settings
        context = client if server is None else server.context
        assert context is not None
        self._chains, self._trusted = context.chains, context.trusted
        self._has_trust_store = has_trust_store(settings)
        self._allows_dn_changes = settings[Keys.ssl_allow_dn_changes]
        self._allows_san_changes = settings[Keys.ssl_allow_san_changes]

    def check_replaces(self, old: Stores) -> None:
        """Raise ConfigError unless these stores may follow `old`, after any number of steps."""
        if old._has_trust_store and not self._has_trust_store:
            raise self._settings.error(
                Keys.ssl_truststore_location,
                "a trust store cannot be removed, since the system's CAs would take its place",
            )
        if reason := self._changed_identity(old) or self._invalid_date(old):
            raise self._settings.error(key_source(self._settings), reason)

    def check_step(self, old: Stores) -> None:
        """Raise ConfigError unless a running node can go from `old` straight to these stores."""
        key = Keys.ssl_truststore_location
        if self._has_trust_store and not old._has_trust_store:
            raise self._settings.error(key, "a trust store cannot be added without a restart")
        if not (old.server and old.client and self.server and self.client):
            return
        if old.server.try_handshake(old.client):
            return  # such as after an expiry, which only new stores can end
        if failure := old.server.try_handshake(self.client) or self.server.try_handshake(
            old.client
        ):
            raise self._settings.error(
                key,
                f"nodes with the previous stores and this one cannot connect: {failure}. Add a new "
                "CA to all trust stores first, then replace the keys, and then remove the old CA",
            )
        self.server.check_client(self.client)

    def _changed_identity(self, old: Stores) -> str | None:
        if len(old._chains) != len(self._chains):
            is_waived = self._allows_dn_changes and self._allows_san_changes
            if not (is_waived and old._chains and self._chains):
                return "keys cannot be added or removed"
        for (before, *_), (after, *_) in zip(old._chains, self._chains, strict=False):
            if not self._allows_dn_changes and _subject(before) != _subject(after):
                waiver = Keys.ssl_allow_dn_changes.name
                return f"the new certificate has another subject, and {waiver} is false"
            if not self._allows_san_changes and not _names(before) <= _names(after):
                waiver = Keys.ssl_allow_san_changes.name
                return (
                    f"the new certificate lacks a subject alternative name, and {waiver} is false"
                )
        return None

    def _invalid_date(self, old: Stores) -> str | None:
        # As for OpenSSL, the time is not that of a clock which a test has moved.
        now_s = SystemClock().wall_ms() / 1000
        # Peers ignore the dates of a root and of a certificate that they trust.
        exempt = self._trusted.union(*old._chains)
        for own, *issuers in self._chains:
            for each in (own, *(one for one in issuers if der.subject(one) != der.issuer(one))):
                if each in exempt:
                    continue
                if now_s > each.not_valid_after_utc.timestamp():
                    return f"the certificate {each.subject.rfc4514_string()} has expired"
                if now_s < each.not_valid_before_utc.timestamp():
                    return f"the certificate {each.subject.rfc4514_string()} is not yet valid"
        return None


def _subject(certificate: x509.Certificate) -> list[set[tuple[x509.ObjectIdentifier, str]]]:
    """Return a subject as Java compares it: without case, and without repeated spaces."""
    return [
        {(each.oid, " ".join(str(each.value).lower().split())) for each in part}
        for part in certificate.subject.rdns
    ]


def _names(certificate: x509.Certificate) -> set[x509.GeneralName]:
    return set(extension(certificate, x509.SubjectAlternativeName) or ())
