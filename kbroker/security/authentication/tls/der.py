"""Splits DER into its elements, for the structures that `cryptography` does not expose.

It also takes BER's indefinite lengths and split strings, which some programs write into stores.
"""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from cryptography import x509

SEQUENCE: Final = 0x30
_CONSTRUCTED: Final = 0x20
_INDEFINITE: Final = 0x80
_END: Final = b"\0\0"  # of an element of indefinite length
_DEPTH_MAX: Final = 32


def subject(certificate: x509.Certificate) -> bytes:
    """Return the encoded subject, even one that `cryptography` cannot decode."""
    return _fields(certificate)[4]


def issuer(certificate: x509.Certificate) -> bytes:
    return _fields(certificate)[2]


def children(element: bytes) -> list[bytes]:
    """Return the encoded elements of a SEQUENCE or SET. Raises ValueError if it is truncated."""
    rest, found, at = content(element), [], 0
    while at < len(rest):
        _, _, end = _bounds(rest, at)
        found.append(rest[at:end])
        at = end
    return found


def content(element: bytes) -> bytes:
    """Return an element without its tag and length. Raises ValueError if it is truncated."""
    start, end, _ = _bounds(element, 0)
    return element[start:end]


def octets(element: bytes) -> bytes:
    """Return the bytes of a string, which may be in pieces. Raises ValueError if truncated."""
    pieces = children(element) if element[0] & _CONSTRUCTED else [element]
    return b"".join(map(content, pieces))


def integer(element: bytes) -> int:
    return int.from_bytes(content(element), signed=True)


def oid(element: bytes) -> str:
    """Return an object identifier in its dotted form. Raises ValueError if it is malformed."""
    numbers, number = [], 0
    for byte in content(element):
        number = number << 7 | byte & 0x7F
        if number >> 128:  # the largest in use is a UUID
            raise ValueError("a number of an object identifier is too large")
        if not byte & 0x80:
            numbers.append(number)
            number = 0
    first, *rest = numbers
    root = min(first // 40, 2)
    return ".".join(map(str, (root, first - 40 * root, *rest)))


def _fields(certificate: x509.Certificate) -> list[bytes]:
    fields = children(certificate.tbs_certificate_bytes)
    return fields[1:] if fields[0][0] == 0xA0 else fields  # without the optional version


def _bounds(encoded: bytes, at: int, depth: int = 0) -> tuple[int, int, int]:
    """Return the start and end of the content of the element at `at`, and the element's end."""
    start, size = at + 2, int.from_bytes(encoded[at + 1 : at + 2])
    if size == _INDEFINITE:
        if depth == _DEPTH_MAX:
            raise ValueError("BER elements are nested too deeply")
        end = start
        while not encoded.startswith(_END, end):
            _, _, end = _bounds(encoded, end, depth + 1)
        return start, end, end + len(_END)
    if size & 0x80:
        start += size & 0x7F
        size = int.from_bytes(encoded[at + 2 : start])
    if start + size > len(encoded):
        raise ValueError("a DER element is truncated")
    return start, start + size, start + size
