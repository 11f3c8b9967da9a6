"""Rates the key and the signature of a certificate.

Broken is what Java 17 refuses (`jdk.certpath.disabledAlgorithms`). Weak is what only OpenSSL does.
"""

from __future__ import annotations

import logging
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import PublicKeyAlgorithmOID

from .names import distinguished_name

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cryptography import x509

WARNED_MAX: Final = 1024  # certificates that are remembered, so as not to warn of them again
_MODULUS_BITS_MIN: Final = 1024
_MODULUS_BITS_STRONG: Final = 2048
_CURVES: Final = (ec.SECP256R1, ec.SECP384R1, ec.SECP521R1)  # Java 17 has no others

log = logging.getLogger("kbroker.authentication")


def has_broken_key(certificate: x509.Certificate) -> bool:
    key = certificate.public_key()
    if isinstance(key, ec.EllipticCurvePublicKey):
        return not isinstance(key.curve, _CURVES)
    return 0 < _modulus_bits(certificate) < _MODULUS_BITS_MIN


def has_dsa_key(certificate: x509.Certificate) -> bool:
    # Not by the key's class, because `cryptography` warns of each use of that.
    return certificate.public_key_algorithm_oid == PublicKeyAlgorithmOID.DSA


def has_broken_signature(certificate: x509.Certificate) -> bool:
    return _digest_name(certificate) in ("md5", "unknown")


def is_weak(certificate: x509.Certificate) -> bool:
    """Return whether OpenSSL might refuse to send this certificate."""
    try:
        if has_broken_key(certificate) or _weak_key(certificate):
            return True
    except (ValueError, UnsupportedAlgorithm):
        return False  # left to OpenSSL
    return _digest_name(certificate) in ("md5", "sha1")


def warn_if_weak(chain: Sequence[x509.Certificate]) -> None:
    """Log one warning for each weak certificate. The signature of a root protects nothing."""
    for each in chain:
        flaws = [_weak_key(each)]
        is_root = each is chain[-1] and each.subject == each.issuer
        if _digest_name(each) == "sha1" and not is_root:
            flaws.append("a SHA-1 signature")
        if _digest_name(each) == "md5" and each is chain[0]:
            flaws.append("an MD5 signature")
        if any(flaws):
            warn_once(each, "has " + " and ".join(filter(None, flaws)))


@lru_cache(maxsize=WARNED_MAX)
def warn_once(certificate: x509.Certificate, flaw: str) -> None:
    log.warning(
        "The certificate %r %s. Java accepts it, but many clients do not: replace it.",
        *(distinguished_name(certificate.subject), flaw),
    )


def _weak_key(certificate: x509.Certificate) -> str | None:
    bits = _modulus_bits(certificate)
    return f"a key of only {bits} bits" if 0 < bits < _MODULUS_BITS_STRONG else None


def _modulus_bits(certificate: x509.Certificate) -> int:
    """Return the size of an RSA or DSA key, and 0 for any other."""
    key = certificate.public_key()
    has_modulus = isinstance(key, rsa.RSAPublicKey) or has_dsa_key(certificate)
    return int(getattr(key, "key_size", 0)) if has_modulus else 0


def _digest_name(certificate: x509.Certificate) -> str | None:
    try:
        digest = certificate.signature_hash_algorithm
    except UnsupportedAlgorithm:  # such as MD2
        return "unknown"
    return digest.name if digest else None
