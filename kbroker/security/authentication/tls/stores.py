"""Loads key stores and trust stores in PEM, PKCS12 and JKS.

A store is recognised by its content, because Kafka also reads PKCS12 under the default type JKS.
Every failure is a ConfigError that names the key to fix and quotes nothing of the store.
"""

import re
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12

from kbroker.common.extras import needs_extra
from kbroker.config import BrokerConfig as Keys
from kbroker.config import ConfigError

from . import jks
from .pkcs12_ciphers import UnknownAlgorithm
from .pkcs12_trust import read_trust

if TYPE_CHECKING:
    from collections.abc import Iterator

    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes

    from kbroker.config.definition.key import Key
    from kbroker.security.authentication.settings import SecuritySettings

    TextKey = Key[str | None]

_TYPES: Final = ("JKS", "PKCS12", "PEM")
_PEM_BLOCK: Final = re.compile(rb"-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s]*)-----END \1-----")
_PEM_BEGIN: Final = b"-----BEGIN "
_DER_SEQUENCE: Final = b"\x30"
_WRONG_PASSWORD: Final = "the password is wrong or missing, or the store is damaged"


class NothingTrusted(ConfigError):
    """A trust store is valid, but Java would trust no certificate in it."""


@dataclass(frozen=True, slots=True)
class Identity:
    """A private key and its certificate chain, which begins with the key's own certificate."""

    key: PrivateKeyTypes = field(repr=False)
    chain: list[x509.Certificate]


def load_identities(settings: SecuritySettings) -> list[Identity]:
    """Return the keys of the key store, or none if no key store is configured."""
    location = Keys.ssl_keystore_location
    key, chain = Keys.ssl_keystore_key, Keys.ssl_keystore_certificate_chain
    _check_source(settings, Keys.ssl_keystore_type, location, key)
    if settings[key] or settings[chain]:
        private = _pem_key(settings, key, (settings[key] or "").encode())
        certificates = _pem_certificates(settings, chain, (settings[chain] or "").encode())
        return [Identity(private, certificates)]
    if not settings[location]:
        return []
    content = settings.read(location)
    with _blaming(settings, location, "the store is damaged"):
        if content.startswith(jks.MAGIC):
            found = _jks_identities(settings, content)
        elif _is_pem(content):
            private = _pem_key(settings, location, content)
            found = [Identity(private, _pem_certificates(settings, location, content))]
        else:
            found = _pkcs12_identities(settings, content)
    if not found:
        raise settings.error(location, "the store has no private key with a certificate")
    return found


def load_trusted(settings: SecuritySettings) -> list[x509.Certificate]:
    """Return the certificates of the trust store, or none if no trust store is configured.

    As in Java, an entry with a private key contributes its own certificate but not its issuers.
    Raises NothingTrusted if a configured store has no trusted certificate.
    """
    location, inline = Keys.ssl_truststore_location, Keys.ssl_truststore_certificates
    password = Keys.ssl_truststore_password
    _check_source(settings, Keys.ssl_truststore_type, location, inline)
    if text := settings[inline]:
        return _pem_certificates(settings, inline, text.encode())
    if not settings[location]:
        return []
    content = settings.read(location)
    with _blaming(settings, location, "the store is damaged"):
        if content.startswith(jks.MAGIC):
            entries = _jks_entries(settings, password, content)
            firsts = (first for each in entries for first in each.certificates[:1])
            found = list(map(x509.load_der_x509_certificate, firsts))
        elif _is_pem(content):
            found = _pem_certificates(settings, location, content)
        else:
            found = _pkcs12_trusted(settings, content)
    if not found:
        raise _nothing_trusted(settings, "it has no entry that `keytool -importcert` has added")
    return found


def has_trust_store(settings: SecuritySettings) -> bool:
    """Return True if a trust store is configured, even one that trusts nothing."""
    return bool(
        settings[Keys.ssl_truststore_location] or settings[Keys.ssl_truststore_certificates]
    )


def key_source(settings: SecuritySettings) -> TextKey:
    """Return the config key to name in an error about the key store."""
    inline = Keys.ssl_keystore_key
    return inline if settings[inline] else Keys.ssl_keystore_location


def _nothing_trusted(settings: SecuritySettings, reason: str) -> NothingTrusted:
    name = settings.name(Keys.ssl_truststore_location)
    return NothingTrusted(f"The store in {name} trusts no certificate, as in Java: {reason}.")


def _is_pem(content: bytes) -> bool:
    # A PKCS12 store may have any text in it, but starts with a sequence that has a long length.
    is_binary = content.startswith(_DER_SEQUENCE) and not content[:2].isascii()
    return _PEM_BEGIN in content and not is_binary


def _check_source(
    settings: SecuritySettings, kind: Key[str], location: TextKey, inline: TextKey
) -> None:
    if settings[kind].upper() not in _TYPES:
        raise settings.error(kind, f"the supported types are {', '.join(_TYPES)}")
    if settings[location] and settings[inline]:
        raise settings.error(inline, f"it cannot be set together with {settings.name(location)}")


def _jks_entries(settings: SecuritySettings, password: TextKey, content: bytes) -> list[jks.Entry]:
    try:
        return jks.read_entries(content, settings[password])
    except jks.WrongPassword:
        raise settings.error(password, _WRONG_PASSWORD) from None


def _jks_identities(settings: SecuritySettings, content: bytes) -> list[Identity]:
    password = settings[Keys.ssl_key_password] or settings[Keys.ssl_keystore_password]
    if password is None:
        raise settings.error(Keys.ssl_keystore_password, "a JKS key store needs a password")
    found = []
    for entry in _jks_entries(settings, Keys.ssl_keystore_password, content):
        if entry.protected_key is None or not entry.certificates:
            continue
        try:
            encoded = jks.recover_key(entry.protected_key, password)
        except jks.WrongPassword:
            raise settings.error(Keys.ssl_key_password, _WRONG_PASSWORD) from None
        chain = list(map(x509.load_der_x509_certificate, entry.certificates))
        found.append(Identity(serialization.load_der_private_key(encoded, None), chain))
    return found


def _check_pkcs12(settings: SecuritySettings, location: TextKey, content: bytes) -> None:
    if not content.startswith(_DER_SEQUENCE):
        raise settings.error(location, "the file is not a PEM, PKCS12 or JKS store")


def _pkcs12_trusted(settings: SecuritySettings, content: bytes) -> list[x509.Certificate]:
    location, password = Keys.ssl_truststore_location, Keys.ssl_truststore_password
    _check_pkcs12(settings, location, content)
    try:
        trust = read_trust(content, settings[password])
    except jks.WrongPassword:
        raise settings.error(password, _WRONG_PASSWORD) from None
    except ModuleNotFoundError as error:  # the library for RC2 is imported only when needed
        raise ConfigError(needs_extra("A trust store with RC2", "security")) from error
    except UnknownAlgorithm as error:
        reason = f"the store is protected by an algorithm that is not supported, {error}"
        raise settings.error(location, f"{reason}; give its certificates in PEM") from None
    if trust.is_partial and not trust.certificates:
        reason = f"its certificates are encrypted, and {settings.name(password)} is not set"
        raise _nothing_trusted(settings, reason)
    return list(map(x509.load_der_x509_certificate, trust.certificates))


def _pkcs12_identities(settings: SecuritySettings, content: bytes) -> list[Identity]:
    """Return the store's first key, if it has one."""
    password = Keys.ssl_keystore_password
    _check_pkcs12(settings, Keys.ssl_keystore_location, content)
    with _blaming(settings, password, _WRONG_PASSWORD):
        secret = (settings[password] or "").encode() or None
        key, certificate, others = pkcs12.load_key_and_certificates(content, secret)
    if key is None or certificate is None:
        return []
    chain = [certificate]
    while chain[-1].issuer != chain[-1].subject:
        issuer = next((each for each in others if each.subject == chain[-1].issuer), None)
        if issuer is None:
            break
        others.remove(issuer)
        chain.append(issuer)
    return [Identity(key, chain)]


def _pem_key(settings: SecuritySettings, source: TextKey, content: bytes) -> PrivateKeyTypes:
    blocks = _pem_blocks(content, b"PRIVATE KEY")
    if len(blocks) != 1:
        raise settings.error(source, f"expected one private key in PEM, found {len(blocks)}")
    if blocks[0].startswith(_PEM_BEGIN + b"ENCRYPTED"):
        with _blaming(settings, Keys.ssl_key_password, _WRONG_PASSWORD):
            password = (settings[Keys.ssl_key_password] or "").encode()
            return serialization.load_pem_private_key(blocks[0], password)
    with _blaming(settings, source, "the private key is damaged"):
        return serialization.load_pem_private_key(blocks[0], None)


def _pem_certificates(
    settings: SecuritySettings, source: TextKey, content: bytes
) -> list[x509.Certificate]:
    with _blaming(settings, source, "expected valid certificates in PEM"):
        return x509.load_pem_x509_certificates(b"".join(_pem_blocks(content, b"CERTIFICATE")))


def _pem_blocks(content: bytes, label_end: bytes) -> list[bytes]:
    """Return the blocks of one kind in lines. In a properties file they come on a single line."""
    blocks = []
    for label, body in _PEM_BLOCK.findall(content):
        if label.endswith(label_end):
            lines = b"\n".join(re.findall(rb".{1,64}", b"".join(body.split())))
            blocks.append(b"-----BEGIN %b-----\n%b\n-----END %b-----\n" % (label, lines, label))
    return blocks


@contextmanager
def _blaming(settings: SecuritySettings, key: TextKey, reason: str) -> Iterator[None]:
    """Turn a parser's error, which may quote the store, into a ConfigError for `key`."""
    try:
        yield
    except ConfigError:
        raise
    except ValueError, TypeError, UnsupportedAlgorithm, x509.InvalidVersion:
        raise settings.error(key, reason) from None
