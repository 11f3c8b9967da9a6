"""Builds TLS contexts from Kafka's `ssl.*` keys. Every failure is a ConfigError."""

import logging
import re
import ssl
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding
from OpenSSL import SSL, crypto

from kbroker.config import BrokerConfig as Keys
from kbroker.system.files import scratch_file

from . import der, strength
from .session import Context, describe, verify
from .stores import NothingTrusted, has_trust_store, key_source, load_identities, load_trusted
from .trust import check_strength

if TYPE_CHECKING:
    from kbroker.security.authentication.settings import SecuritySettings

    from .stores import Identity

_VERSIONS: Final = {"TLSv1.2": SSL.TLS1_2_VERSION, "TLSv1.3": SSL.TLS1_3_VERSION}
# Old files still list these. Java accepts the names, and never negotiates them.
_DISABLED_VERSIONS: Final = ("TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello")
# Spelled out, because at a low security level OpenSSL's own default has weak suites.
_TLS_1_2_SUITES: Final = "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES:DHE+AES:!aNULL:!aDSS:!SHA1:!AESCCM"
_CLIENT_AUTH: Final = {
    "none": SSL.VERIFY_NONE,
    "requested": SSL.VERIFY_PEER,
    "required": SSL.VERIFY_PEER | SSL.VERIFY_FAIL_IF_NO_PEER_CERT,
}
_MODE_PARTIAL_WRITE: Final = 1  # SSL_MODE_ENABLE_PARTIAL_WRITE, which stops after each record
# Java's clients refuse a handshake message of over 32 KiB.
AUTHORITY_BYTES_MAX: Final = 30_000
_UNREADABLE: Final = (
    *(ValueError, UnsupportedAlgorithm, x509.InvalidVersion),
    *(x509.DuplicateExtension, x509.UnsupportedGeneralNameType),
)
_DEFAULT_ENGINE: Final = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"

log = logging.getLogger("kbroker.authentication")


def server_context(
    settings: SecuritySettings, identities: list[Identity], client_auth: str
) -> Context:
    """Return the context of a listener. `client_auth` is a value of `ssl.client.auth`."""
    if all(strength.has_dsa_key(each.chain[0]) for each in identities):
        reason = "a listener cannot use a DSA key; create one with RSA-2048 or P-256"
        raise settings.error(key_source(settings), reason)
    if client_auth != "none" and not has_trust_store(settings):
        # An empty value comes from an unset variable, and is no wish to trust the system's CAs.
        for key in (Keys.ssl_truststore_location, Keys.ssl_truststore_certificates):
            if settings[key] is not None:
                raise settings.error(key, "it is empty, so clients cannot be verified")
    try:
        trusted = load_trusted(settings)
    except NothingTrusted as error:  # as in Kafka, clients without a certificate are still served
        trusted = []
        if client_auth != "none":
            log.warning("%s Every client's certificate is refused.", error)
    openssl = SSL.Context(SSL.TLS_SERVER_METHOD)
    _configure(openssl, settings, identities, trusted, _CLIENT_AUTH[client_auth])
    if client_auth != "none":
        _name_authorities(openssl, settings, trusted)
    chains = [each.chain for each in identities]
    return Context(openssl=openssl, trusted=frozenset(trusted), chains=chains)


def client_context(settings: SecuritySettings) -> Context:
    """Return the context of a client, which always verifies the server's certificate."""
    key = Keys.ssl_endpoint_identification_algorithm
    if settings[key].lower() not in ("https", ""):
        raise settings.error(key, "it must be https, or empty to skip the check of host names")
    openssl, identities = SSL.Context(SSL.TLS_CLIENT_METHOD), load_identities(settings)
    trusted = load_trusted(settings)
    _configure(openssl, settings, identities, trusted, SSL.VERIFY_PEER)
    return Context(
        openssl=openssl,
        trusted=frozenset(trusted),
        chains=[each.chain for each in identities],
        check_hostname=bool(settings[key]),
    )


def _configure(
    context: SSL.Context,
    settings: SecuritySettings,
    identities: list[Identity],
    trusted: list[x509.Certificate],
    verify_mode: int,
) -> None:
    settings.class_name(Keys.ssl_engine_factory_class, _DEFAULT_ENGINE)
    context.clear_mode(_MODE_PARTIAL_WRITE)
    # No session is resumed, so each peer is verified. Connections live long, so little is lost.
    context.set_session_cache_mode(SSL.SESS_CACHE_OFF)
    context.set_session_id(b"kbroker")
    context.set_options(
        SSL.OP_NO_TICKET | SSL.OP_NO_RENEGOTIATION | SSL.OP_CIPHER_SERVER_PREFERENCE
    )
    # Messages have sizes, so an end without close_notify hides nothing.
    context.set_options(SSL.OP_IGNORE_UNEXPECTED_EOF)
    # OpenSSL completes a lone certificate from the trust store, so it may send those too.
    sent = [each.chain if each.chain[1:] else each.chain + trusted for each in identities]
    level = min(map(strength.security_level, sent), default=2)
    versions = _set_suites(context, settings, _enabled_versions(settings), level)
    context.set_min_proto_version(min(versions))
    context.set_max_proto_version(max(versions))
    context.set_verify(verify_mode, verify)
    store = context.get_cert_store()
    assert store is not None
    store.set_flags(crypto.X509StoreFlags.PARTIAL_CHAIN)  # Java trusts more than roots
    for each in trusted:
        store.add_cert(crypto.X509.from_cryptography(each))
    if not has_trust_store(settings) and verify_mode != SSL.VERIFY_NONE:
        _trust_the_system(context)
    # OpenSSL keeps the last key of each algorithm, and the first of the store is to win.
    for identity in reversed(identities):
        try:
            leaf = identity.chain[0]
            check_strength(leaf, is_trusted=der.subject(leaf) == der.issuer(leaf))
            strength.warn_if_weak(identity.chain)
            _use_identity(context, identity)
        except (OSError, SSL.Error, TypeError, *_UNREADABLE) as error:
            reason = describe(error) if isinstance(error, SSL.Error) else error
            sentence = f"the key and certificate cannot be used: {reason}"
            raise settings.error(key_source(settings), sentence) from error


def _trust_the_system(context: SSL.Context) -> None:
    paths = ssl.get_default_verify_paths()  # each is None unless it exists
    if paths.cafile or paths.capath:
        with suppress(SSL.Error):  # a file without certificates adds no trust
            context.load_verify_locations(paths.cafile, paths.capath)
    else:  # a Python from another system, as in the standalone archive
        context.set_default_verify_paths()


def _name_authorities(
    context: SSL.Context, settings: SecuritySettings, trusted: list[x509.Certificate]
) -> None:
    named = {der.subject(each): each for each in trusted}
    if sum(len(name) + 2 for name in named) <= AUTHORITY_BYTES_MAX:
        for each in named.values():
            context.add_client_ca(each)
    else:
        log.warning(
            "%s has too many CAs to name them, so a client with several keys may pick a wrong one.",
            settings.name(Keys.ssl_truststore_location),
        )


def _enabled_versions(settings: SecuritySettings) -> list[int]:
    names = settings[Keys.ssl_enabled_protocols] or tuple(_VERSIONS)
    names = tuple(name for name in names if name not in _DISABLED_VERSIONS)
    if not names or any(name not in _VERSIONS for name in names):
        raise settings.error(Keys.ssl_enabled_protocols, "only TLSv1.2 and TLSv1.3 are supported")
    return [_VERSIONS[name] for name in names]


def _set_suites(
    context: SSL.Context, settings: SecuritySettings, versions: list[int], level: int
) -> list[int]:
    """Apply `ssl.cipher.suites`, and return those of `versions` for which it lists a suite."""
    key = Keys.ssl_cipher_suites
    listed = settings[key] or ()
    if listed:
        probe = SSL.Context(SSL.TLS_METHOD)
        probe.set_cipher_list(b"DEFAULT")
        available = SSL.Connection(probe).get_cipher_list()
        for name in listed:
            if name not in available and _openssl_name(name) not in available:
                raise settings.error(key, f"the cipher suite {name} is not supported")
    newer = [name for name in listed if name.startswith(("TLS_AES_", "TLS_CHACHA20_"))]
    older = [name for name in listed if name not in newer]
    # Below level 1 nothing would limit the size of a server's group for DHE.
    suites = ":".join(map(_openssl_name, older)) or _TLS_1_2_SUITES + ("" if level else ":!DHE")
    context.set_cipher_list(f"{suites}:@SECLEVEL={level}".encode())
    if newer:
        context.set_tls13_ciphersuites(":".join(newer).encode())
    if listed:
        versions = [each for each in versions if (newer if each == SSL.TLS1_3_VERSION else older)]
    if not versions:
        raise settings.error(key, "no suite belongs to a protocol in ssl.enabled.protocols")
    return versions


def _openssl_name(suite: str) -> str:
    """Translate a name such as TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA to ECDHE-RSA-AES128-SHA."""
    shortened = re.sub(r"^TLS_(RSA_)?|WITH_|CBC_|(?<=AES)_|(?<=POLY1305)_SHA256", "", suite)
    return shortened.replace("_", "-")


def _use_identity(context: SSL.Context, identity: Identity) -> None:
    # Only from a file does pyOpenSSL load a chain that belongs to one key of several.
    with scratch_file() as path:
        with open(path, "wb") as file:
            file.writelines(each.public_bytes(Encoding.PEM) for each in identity.chain)
        context.use_certificate_chain_file(path)
    context.use_privatekey(identity.key)  # type: ignore[arg-type]
    context.check_privatekey()
