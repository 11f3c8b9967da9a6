"""Verifies the checksum of a PKCS12 store and decrypts its parts (RFC 7292, 8018 and 9579).

`cryptography` does both only while it loads a whole store. A malformed element raises ValueError.
"""

import hashlib
import hmac
from typing import Final

from cryptography.hazmat.decrepit.ciphers.algorithms import ARC4, TripleDES
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.padding import PKCS7

from . import der

ITERATIONS_MAX: Final = 5_000_000  # as in Java
_KEY, _IV, _MAC_KEY = 1, 2, 3  # the purposes of RFC 7292's key derivation
_PBKDF2: Final = "1.2.840.113549.1.5.12"
_PBES2: Final = "1.2.840.113549.1.5.13"
_PBMAC1: Final = "1.2.840.113549.1.5.14"
_DIGESTS: Final = {
    "1.3.14.3.2.26": "sha1",
    "2.16.840.1.101.3.4.2.1": "sha256",
    "2.16.840.1.101.3.4.2.2": "sha384",
    "2.16.840.1.101.3.4.2.3": "sha512",
    "2.16.840.1.101.3.4.2.4": "sha224",
    "2.16.840.1.101.3.4.2.5": "sha512_224",
    "2.16.840.1.101.3.4.2.6": "sha512_256",
}
_HMACS: Final = {
    "1.2.840.113549.2.7": "sha1",
    "1.2.840.113549.2.8": "sha224",
    "1.2.840.113549.2.9": "sha256",
    "1.2.840.113549.2.10": "sha384",
    "1.2.840.113549.2.11": "sha512",
    "1.2.840.113549.2.12": "sha512_224",
    "1.2.840.113549.2.13": "sha512_256",
}
# Each cipher has its name and the bytes of its key.
_PBES2_CIPHERS: Final = {
    "2.16.840.1.101.3.4.1.2": ("AES", 16),
    "2.16.840.1.101.3.4.1.22": ("AES", 24),
    "2.16.840.1.101.3.4.1.42": ("AES", 32),
    "1.2.840.113549.3.7": ("3DES", 24),
}
_LEGACY_CIPHERS: Final = {
    "1.2.840.113549.1.12.1.1": ("RC4", 16),
    "1.2.840.113549.1.12.1.2": ("RC4", 5),
    "1.2.840.113549.1.12.1.3": ("3DES", 24),
    "1.2.840.113549.1.12.1.5": ("RC2", 16),
    "1.2.840.113549.1.12.1.6": ("RC2", 5),  # the default of Java 8 and OpenSSL 1
}
_LEGACY_BLOCK_BYTES: Final = 8
_MAC_KEY_BYTES_MAX: Final = 128


class UnknownAlgorithm(Exception):
    """The store is protected in a way that cannot be read. The message is the algorithm's OID."""


def is_intact(mac_data: bytes, content: bytes, password: str | None) -> bool:
    """Return True if the checksum matches. None is the empty password without its terminator."""
    digest_info, salt, *iterations = der.children(mac_data)
    algorithm, expected = der.children(digest_info)
    name, *parameters = der.children(algorithm)
    if der.oid(name) == _PBMAC1:
        (pair,) = parameters
        derivation, scheme = der.children(pair)
        key, digest = _pbkdf2(derivation, password, None), _hmac_digest(scheme)
    else:
        digest = _DIGESTS[_known(name, *_DIGESTS)]
        count = _iterations(iterations[0]) if iterations else 1
        size = hashlib.new(digest).digest_size
        key = _derive(digest, password, der.octets(salt), count, _MAC_KEY, size)
    return hmac.compare_digest(hmac.digest(key, content, digest), der.octets(expected))


def decrypt(algorithm: bytes, ciphertext: bytes, password: str | None) -> bytes:
    """Return the plaintext. A wrong password raises ValueError, or gives arbitrary bytes."""
    name, parameters = der.children(algorithm)
    if der.oid(name) == _PBES2:
        derivation, scheme = der.children(parameters)
        name, iv = der.children(scheme)
        cipher, size = _PBES2_CIPHERS[_known(name, *_PBES2_CIPHERS)]
        return _decrypt(cipher, _pbkdf2(derivation, password, size), der.octets(iv), ciphertext)
    cipher, size = _LEGACY_CIPHERS[_known(name, *_LEGACY_CIPHERS)]
    salt, iterations = der.children(parameters)
    seed = "sha1", password, der.octets(salt), _iterations(iterations)
    key, iv = _derive(*seed, _KEY, size), _derive(*seed, _IV, _LEGACY_BLOCK_BYTES)
    return _decrypt(cipher, key, iv, ciphertext)


def _decrypt(cipher: str, key: bytes, iv: bytes, ciphertext: bytes) -> bytes:
    if cipher == "RC4":
        return Cipher(ARC4(key), None).decryptor().update(ciphertext)
    if cipher == "RC2":  # `cryptography` lacks it with 40 bits
        from Cryptodome.Cipher import ARC2

        # The library's type stubs lack effective_keylen.
        rc2 = ARC2.new(key, ARC2.MODE_CBC, iv=iv, effective_keylen=8 * len(key))  # type: ignore[call-arg]
        padded = rc2.decrypt(ciphertext)
    else:
        algorithm = algorithms.AES(key) if cipher == "AES" else TripleDES(key)
        decryptor = Cipher(algorithm, modes.CBC(iv)).decryptor()
        padded = decryptor.update(ciphertext) + decryptor.finalize()
    unpadder = PKCS7(8 * len(iv)).unpadder()
    return unpadder.update(padded) + unpadder.finalize()


def _pbkdf2(derivation: bytes, password: str | None, size: int | None) -> bytes:
    """Derive a key of `size` bytes, or of the size that the parameters give."""
    name, parameters = der.children(derivation)
    _known(name, _PBKDF2)
    salt, iterations, *optional = der.children(parameters)
    digest = "sha1"
    for each in optional:
        if each[0] == der.SEQUENCE:
            digest = _hmac_digest(each)
        elif size is None:
            size = min(der.integer(each), _MAC_KEY_BYTES_MAX)
    secret = (password or "").encode()
    return hashlib.pbkdf2_hmac(digest, secret, der.octets(salt), _iterations(iterations), size)


def _derive(
    digest: str, password: str | None, salt: bytes, iterations: int, purpose: int, size: int
) -> bytes:
    """Derive `size` bytes as in appendix B.2 of RFC 7292."""
    width = hashlib.new(digest).block_size

    def repeated(part: bytes) -> bytes:
        return (part * width)[: -(-len(part) // width) * width]

    secret = b"" if password is None else f"{password}\0".encode("utf-16-be")
    source, derived = repeated(salt) + repeated(secret), b""
    while len(derived) < size:
        block = bytes([purpose]) * width + source
        for _ in range(iterations):
            block = hashlib.new(digest, block).digest()
        derived += block
        step = int.from_bytes(repeated(block)) + 1
        sums = (
            int.from_bytes(source[at : at + width]) + step for at in range(0, len(source), width)
        )
        source = b"".join((each % 256**width).to_bytes(width) for each in sums)
    return derived[:size]


def _hmac_digest(algorithm: bytes) -> str:
    name, *_ = der.children(algorithm)
    return _HMACS[_known(name, *_HMACS)]


def _known(name: bytes, *known: str) -> str:
    if (found := der.oid(name)) not in known:
        raise UnknownAlgorithm(found)
    return found


def _iterations(element: bytes) -> int:
    if not 0 < (count := der.integer(element)) <= ITERATIONS_MAX:
        raise ValueError("the number of iterations is out of range")
    return count
