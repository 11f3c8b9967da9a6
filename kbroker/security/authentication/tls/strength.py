"""Rates the key and the signature of a certificate.

Broken is what Java 17 refuses (`jdk.certpath.disabledAlgorithms`). Weak is what only OpenSSL does.
"""

import logging
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa
from cryptography.x509.oid import PublicKeyAlgorithmOID

from . import der
from .names import distinguished_name

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cryptography import x509

WARNED_MAX: Final = 1024  # certificates that are remembered, so as not to warn of them again
_MODULUS_BITS_MIN: Final = 1024
_MODULUS_BITS_STRONG: Final = 2048
_WEAK_DIGESTS: Final = {"sha1": "a SHA-1 signature", "md5": "an MD5 signature"}
_CURVES: Final = (ec.SECP256R1, ec.SECP384R1, ec.SECP521R1)  # Java 17 has no others

log = logging.getLogger("kbroker.authentication")


def has_broken_key(certificate: x509.Certificate) -> bool:
    key = certificate.public_key()
    if isinstance(key, ec.EllipticCurvePublicKey):
        return not isinstance(key.curve, _CURVES)
    is_edwards = isinstance(key, ed25519.Ed25519PublicKey | ed448.Ed448PublicKey)
    return not is_edwards and _modulus_bits(certificate) < _MODULUS_BITS_MIN


def has_dsa_key(certificate: x509.Certificate) -> bool:
    # Not by the key's class, because `cryptography` warns of each use of that.
    return certificate.public_key_algorithm_oid == PublicKeyAlgorithmOID.DSA


def flaws(certificate: x509.Certificate, *, is_leaf: bool = False) -> list[str]:
    """Describe what is weak in a certificate. The signature of a root protects nothing."""
    bits, digest = _modulus_bits(certificate), digest_name(certificate)
    found = [f"a key of only {bits} bits"] if 0 < bits < _MODULUS_BITS_STRONG else []
    if digest in _WEAK_DIGESTS and (is_leaf or der.subject(certificate) != der.issuer(certificate)):
        found.append(_WEAK_DIGESTS[digest])
    return found


def security_level(sent: Sequence[x509.Certificate]) -> int:
    """Return the highest of OpenSSL's levels, up to 2, at which it sends these certificates."""
    level = 2
    for each in sent:
        with suppress(ValueError, UnsupportedAlgorithm):  # an unknown key is left to OpenSSL
            if has_broken_key(each):
                return 0
            for flaw in flaws(each, is_leaf=each is sent[0]):
                level = min(level, 0 if flaw in _WEAK_DIGESTS.values() else 1)
    return level


def warn_if_weak(chain: Sequence[x509.Certificate]) -> None:
    """Log one warning for each weak certificate."""
    for each in chain:
        if found := flaws(each, is_leaf=each is chain[0]):
            warn_once(each, "has " + " and ".join(found))


@lru_cache(maxsize=WARNED_MAX)
def warn_once(certificate: x509.Certificate, flaw: str) -> None:
    log.warning(
        "The certificate %r %s. Java accepts it, but many clients do not: replace it.",
        *(distinguished_name(certificate.subject), flaw),
    )


def _modulus_bits(certificate: x509.Certificate) -> int:
    """Return the size of an RSA or DSA key, and 0 for any other."""
    key = certificate.public_key()
    has_modulus = isinstance(key, rsa.RSAPublicKey) or has_dsa_key(certificate)
    return int(getattr(key, "key_size", 0)) if has_modulus else 0


def digest_name(certificate: x509.Certificate) -> str | None:
    try:
        digest = certificate.signature_hash_algorithm
    except UnsupportedAlgorithm:  # such as MD2
        return "unknown"
    return digest.name if digest else None
