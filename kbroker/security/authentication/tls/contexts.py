"""Builds `ssl` contexts from Kafka's `ssl.*` keys. Every failure is a ConfigError.

With a trust store, peers are verified by Java's rules (`trust`). Without one, or where `openssl`
cannot extend a context, OpenSSL's rules hold, though not the strict ones of Python's defaults.
"""

from __future__ import annotations

import logging
import os
import re
import secrets
import ssl
import tempfile
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
)

from kbroker.clock import SystemClock
from kbroker.config import BrokerConfig as Keys
from kbroker.network.tls import describe_tls_error

from . import strength
from .openssl import Context
from .stores import load_identities, load_trusted
from .trust import Reason, TrustStore, Untrusted, check_purpose, has_constraints

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.config.key import Key
    from kbroker.security.authentication.settings import SecuritySettings

    from .stores import Identity

_VERSIONS: Final = {"TLSv1.2": ssl.TLSVersion.TLSv1_2, "TLSv1.3": ssl.TLSVersion.TLSv1_3}
# Old files still list these. Java accepts the names, and never negotiates them.
_DISABLED_VERSIONS: Final = ("TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello")
_TLS_1_3_SUITES: Final = (
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
)
_CLIENT_AUTH: Final = {
    "none": ssl.CERT_NONE,
    "requested": ssl.CERT_OPTIONAL,
    "required": ssl.CERT_REQUIRED,
}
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
) -> ssl.SSLContext:
    """Return the context of a listener. `client_auth` is a value of `ssl.client.auth`."""
    if all(strength.has_dsa_key(each.chain[0]) for each in identities):
        reason = "a listener cannot use a DSA key; create one with RSA-2048 or P-256"
        raise settings.error(_key_source(settings), reason)
    context = Context(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = _CLIENT_AUTH[client_auth]
    context.num_tickets = 0  # connections live long, so tickets cost more than they save
    _configure(context, settings, identities)
    return context


def client_context(settings: SecuritySettings) -> ssl.SSLContext:
    """Return the context of a client, which always verifies the server's certificate."""
    key = Keys.ssl_endpoint_identification_algorithm
    if settings[key].lower() not in ("https", ""):
        raise settings.error(key, "it must be https, or empty to skip the check of host names")
    context = Context(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = bool(settings[key])
    _configure(context, settings, load_identities(settings))
    return context


def _configure(context: Context, settings: SecuritySettings, identities: list[Identity]) -> None:
    settings.class_name(Keys.ssl_engine_factory_class, _DEFAULT_ENGINE)
    context.options |= ssl.OP_NO_RENEGOTIATION
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # Java trusts more than roots
    versions = _set_suites(context, settings, _enabled_versions(settings))
    context.minimum_version, context.maximum_version = min(versions), max(versions)
    if trusted := load_trusted(settings):
        _trust(context, settings, trusted)
    elif context.verify_mode != ssl.CERT_NONE:
        context.set_default_verify_paths()
    # OpenSSL completes a chain from the trust store, so it may send those certificates too.
    sent = (each for identity in identities for each in (*identity.chain, *trusted))
    if context.is_extended and any(map(strength.is_weak, sent)):
        context.allow_weak_own_certificates()
    # OpenSSL keeps the last key of each algorithm, and the first of the store is to win.
    for identity in reversed(identities):
        try:
            _check_strength(identity.chain)
            _use_identity(context, identity)
        except (OSError, *_UNREADABLE) as error:
            reason = describe_tls_error(error) if isinstance(error, OSError) else error
            sentence = f"the key and certificate cannot be used: {reason}"
            raise settings.error(_key_source(settings), sentence) from error


def _key_source(settings: SecuritySettings) -> Key[str | None]:
    inline = Keys.ssl_keystore_key
    return inline if settings[inline] else Keys.ssl_keystore_location


def _trust(context: Context, settings: SecuritySettings, trusted: list[x509.Certificate]) -> None:
    encoded = [each.public_bytes(Encoding.DER) for each in trusted]
    context.load_verify_locations(cadata=b"".join(encoded))
    if not context.is_extended or context.verify_mode == ssl.CERT_NONE:
        return
    is_server = context.protocol == ssl.PROTOCOL_TLS_CLIENT  # the peer is
    may_encipher = is_server and any(each["kea"] == "kx-rsa" for each in context.get_ciphers())
    try:
        store = TrustStore(trusted)
    except _UNREADABLE:
        log.warning("A trusted certificate has a malformed name, so OpenSSL's rules apply.")
        return
    context.verify_with(partial(_verify, store, is_server=is_server, may_encipher=may_encipher))
    if is_server:
        return
    named = {each.subject.public_bytes(): der for each, der in zip(trusted, encoded, strict=True)}
    if sum(len(name) + 2 for name in named) <= AUTHORITY_BYTES_MAX:
        context.name_authorities(named.values())
    else:
        log.warning(
            "%s has too many CAs to name them, so a client with several keys may pick a wrong one.",
            settings.name(Keys.ssl_truststore_location),
        )


def _verify(
    store: TrustStore, encoded: list[bytes], version: int, *, is_server: bool, may_encipher: bool
) -> bool:
    """Return True if a peer's chain is trusted, or False if OpenSSL must decide.

    Raises Untrusted if Java would refuse it.
    """
    now_s = SystemClock().wall_ms() / 1000  # as for OpenSSL, not a clock that a test has moved
    try:
        chain = list(map(x509.load_der_x509_certificate, encoded))
        path = store.find_path(chain, now_s)
        if len(path) > 1:  # Java takes a certificate of the trust store for any purpose
            check_purpose(chain[0], is_server=is_server, may_encipher=may_encipher)
        if version != ssl.TLSVersion.TLSv1_2 and any(map(strength.has_dsa_key, path[1:])):
            raise Untrusted(Reason.UNSUPPORTED_SIGNATURE)
        if has_constraints(path):
            return False
        strength.warn_if_weak(path)
        if now_s > path[-1].not_valid_after_utc.timestamp():
            strength.warn_once(path[-1], "is in the trust store and has expired")
    except _UNREADABLE:  # `cryptography` is stricter about encodings than Java and OpenSSL
        return False
    return True


def _check_strength(chain: list[x509.Certificate]) -> None:
    """Raise ValueError for a chain of our own that no peer should accept. Warn of a weak one."""
    leaf = chain[0]
    if strength.has_broken_key(leaf):
        raise ValueError("the key is unusual or too small; create one with RSA-2048 or P-256")
    if strength.has_broken_signature(leaf) and leaf.subject != leaf.issuer:
        raise ValueError("the signature's digest is too weak or unknown; sign it with SHA-256")
    strength.warn_if_weak(chain)


def _enabled_versions(settings: SecuritySettings) -> list[ssl.TLSVersion]:
    names = settings[Keys.ssl_enabled_protocols] or tuple(_VERSIONS)
    names = tuple(name for name in names if name not in _DISABLED_VERSIONS)
    if not names or any(name not in _VERSIONS for name in names):
        raise settings.error(Keys.ssl_enabled_protocols, "only TLSv1.2 and TLSv1.3 are supported")
    return [_VERSIONS[name] for name in names]


def _set_suites(
    context: ssl.SSLContext, settings: SecuritySettings, versions: list[ssl.TLSVersion]
) -> list[ssl.TLSVersion]:
    """Apply `ssl.cipher.suites`, and return those of `versions` for which it lists a suite."""
    key = Keys.ssl_cipher_suites
    if not settings[key]:
        return versions
    newer = [name for name in settings[key] if name in _TLS_1_3_SUITES]
    older = [name for name in settings[key] if name not in _TLS_1_3_SUITES]
    if older:
        context.set_ciphers("DEFAULT")
        available = {each["name"] for each in context.get_ciphers()}
        for name in older:
            if _openssl_name(name) not in available:
                raise settings.error(key, f"the cipher suite {name} is not supported")
        context.set_ciphers(":".join(map(_openssl_name, older)))
    versions = [each for each in versions if (newer if each is ssl.TLSVersion.TLSv1_3 else older)]
    if not versions:
        raise settings.error(key, "no suite belongs to a protocol in ssl.enabled.protocols")
    if ssl.TLSVersion.TLSv1_3 in versions and len(newer) < len(_TLS_1_3_SUITES):
        log.warning(
            "%s: Python cannot restrict the suites of TLS 1.3, so these are all enabled: %s",
            *(settings.name(key), ", ".join(_TLS_1_3_SUITES)),
        )
    return versions


def _openssl_name(suite: str) -> str:
    """Translate a name such as TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA to ECDHE-RSA-AES128-SHA."""
    shortened = re.sub(r"^TLS_(RSA_)?|WITH_|CBC_|(?<=AES)_|(?<=POLY1305)_SHA256", "", suite)
    return shortened.replace("_", "-")


def _use_identity(context: ssl.SSLContext, identity: Identity) -> None:
    """Load a key, which `ssl` does only from a path. The file's password never leaves memory."""
    password = secrets.token_hex(32).encode()
    encryption = BestAvailableEncryption(password)
    content = identity.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, encryption)
    content += b"".join(each.public_bytes(Encoding.PEM) for each in identity.chain)
    with _temporary_path() as path:
        with open(path, "wb") as file:
            file.write(content)
        context.load_cert_chain(path, password=password)


@contextmanager
def _temporary_path() -> Iterator[str]:
    # A file in memory also works in a container whose file systems are read-only.
    if hasattr(os, "memfd_create") and os.path.isdir("/proc/self/fd"):
        with open(os.memfd_create("kbroker-key"), "rb") as memory:
            yield f"/proc/self/fd/{memory.fileno()}"
    else:
        with tempfile.NamedTemporaryFile(prefix="kbroker-key-") as file:
            yield file.name
