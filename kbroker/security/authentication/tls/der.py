"""Splits DER into its elements, for the structures that `cryptography` does not expose."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from cryptography import x509


def subject(certificate: x509.Certificate) -> bytes:
    """Return the encoded subject, even one that `cryptography` cannot decode."""
    return _fields(certificate)[4]


def issuer(certificate: x509.Certificate) -> bytes:
    return _fields(certificate)[2]


def children(element: bytes) -> list[bytes]:
    """Return the encoded elements of a SEQUENCE or SET. Raises ValueError if it is truncated."""
    rest, found = content(element), []
    while rest:
        _, end = _bounds(rest)
        found.append(rest[:end])
        rest = rest[end:]
    return found


def content(element: bytes) -> bytes:
    """Return an element without its tag and length. Raises ValueError if it is truncated."""
    start, end = _bounds(element)
    return element[start:end]


def _fields(certificate: x509.Certificate) -> list[bytes]:
    fields = children(certificate.tbs_certificate_bytes)
    return fields[1:] if fields[0][0] == 0xA0 else fields  # without the optional version


def _bounds(element: bytes) -> tuple[int, int]:
    start, size = 2, int.from_bytes(element[1:2])
    if size & 0x80:
        start += size & 0x7F
        size = int.from_bytes(element[2:start])
    if start + size > len(element):
        raise ValueError("a DER element is truncated")
    return start, start + size
