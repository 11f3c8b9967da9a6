"""Reads Java's JKS key stores, for which there is no maintained library.

A file is a list of entries followed by a SHA-1 checksum that covers the store's password. Source:
the JDK's JavaKeyStore and KeyProtector.
"""

import hashlib
import hmac
import io
from dataclasses import dataclass, field
from typing import Final

from . import der

MAGIC: Final = bytes.fromhex("feedfeed")
_VERSION: Final = 2
_PRIVATE_KEY, _TRUSTED_CERTIFICATE = 1, 2
_DIGEST_BYTES: Final = 20
_CHECKSUM_SALT: Final = b"Mighty Aphrodite"


class WrongPassword(Exception):
    """A checksum does not match: the password is wrong, or the file is damaged."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A private key with its certificate chain, or one trusted certificate. All are in DER."""

    certificates: list[bytes]
    protected_key: bytes | None = field(default=None, repr=False)


def read_entries(content: bytes, password: str | None) -> list[Entry]:
    """Return the entries of a store. As in Java, only a password has the checksum verified.

    Raises WrongPassword, or ValueError if the store is malformed.
    """
    body, checksum = content[:-_DIGEST_BYTES], content[-_DIGEST_BYTES:]
    if password is not None:
        _verify(password, _CHECKSUM_SALT + body, checksum)
    file = io.BytesIO(body)
    if _take(file, 4) != MAGIC or _number(file, 4) != _VERSION:
        raise ValueError("the JKS version is unknown")
    return [_entry(file) for _ in range(_number(file, 4))]


def recover_key(protected_key: bytes, password: str) -> bytes:
    """Return a private key in PKCS #8. Raises WrongPassword, or ValueError if it is malformed."""
    _, octets = der.children(protected_key)
    protected = der.content(octets)
    block, masked = protected[:_DIGEST_BYTES], protected[_DIGEST_BYTES:-_DIGEST_BYTES]
    mask = bytearray()
    while len(mask) < len(masked):
        block = _digest(password, block)
        mask += block
    key = bytes(a ^ b for a, b in zip(masked, mask, strict=False))
    _verify(password, key, protected[-_DIGEST_BYTES:])
    return key


def _entry(file: io.BytesIO) -> Entry:
    kind = _number(file, 4)
    _take(file, _number(file, 2) + 8)  # the alias and the creation time
    if kind == _TRUSTED_CERTIFICATE:
        return Entry([_certificate(file)])
    if kind != _PRIVATE_KEY:
        raise ValueError("a JKS entry has an unknown type")
    key = _take(file, _number(file, 4))
    return Entry([_certificate(file) for _ in range(_number(file, 4))], key)


def _certificate(file: io.BytesIO) -> bytes:
    _take(file, _number(file, 2))  # the type, which is always X.509
    return _take(file, _number(file, 4))


def _number(file: io.BytesIO, size: int) -> int:
    return int.from_bytes(_take(file, size))


def _take(file: io.BytesIO, size: int) -> bytes:
    taken = file.read(size)
    if len(taken) < size:
        raise ValueError("the JKS store is truncated")
    return taken


def _digest(password: str, content: bytes) -> bytes:
    return hashlib.sha1(password.encode("utf-16-be", "surrogatepass") + content).digest()


def _verify(password: str, content: bytes, checksum: bytes) -> None:
    if not hmac.compare_digest(_digest(password, content), checksum):
        raise WrongPassword
