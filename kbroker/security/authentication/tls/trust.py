"""Decides whether a peer's certificate is trusted, by the default rules of Java 17.

They differ from OpenSSL's in both directions. Java accepts SHA-1 and RSA-1024, does not look at the
dates of a trusted certificate, and finds an issuer by its signature rather than by its name alone.
It refuses some key usages that OpenSSL accepts. Host names are checked in `openssl`.

Source: RFC 5280, and the JDK's PKIXValidator and EndEntityChecker.
"""

from __future__ import annotations

from collections import defaultdict
from enum import IntEnum
from typing import TYPE_CHECKING, Final, TypeVar

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, ExtensionOID

from . import der
from .strength import has_broken_key, has_broken_signature, has_dsa_key

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    Name = tuple[frozenset[tuple[x509.ObjectIdentifier, str | bytes]], ...]

E = TypeVar("E", bound=x509.ExtensionType)

CHAIN_MAX: Final = 10  # certificates from a peer, as jdk.tls.maxCertificateChainLength
SIGNATURES_MAX: Final = 32  # verified for one peer
_NETSCAPE_TYPE: Final = x509.ObjectIdentifier("2.16.840.1.113730.1.1")
_NETSCAPE_CLIENT, _NETSCAPE_SERVER = 0x80, 0x40
_CONSTRAINTS: Final = (ExtensionOID.NAME_CONSTRAINTS, ExtensionOID.POLICY_CONSTRAINTS)
_MAY_BE_CRITICAL: Final = (
    *_CONSTRAINTS,
    *(ExtensionOID.BASIC_CONSTRAINTS, ExtensionOID.KEY_USAGE, ExtensionOID.EXTENDED_KEY_USAGE),
    *(ExtensionOID.SUBJECT_ALTERNATIVE_NAME, ExtensionOID.CERTIFICATE_POLICIES),
    *(ExtensionOID.POLICY_MAPPINGS, ExtensionOID.INHIBIT_ANY_POLICY),
)


class Reason(IntEnum):
    """Why a certificate is refused, as OpenSSL's X509_V_ERR. It decides the alert and the text."""

    UNSPECIFIED = 1
    BAD_SIGNATURE = 7
    NOT_YET_VALID = 9
    EXPIRED = 10
    UNKNOWN_ISSUER = 20
    CHAIN_TOO_LONG = 22
    PATH_LENGTH_EXCEEDED = 25
    WRONG_PURPOSE = 26
    NO_CERTIFICATE_SIGNING = 32
    UNKNOWN_CRITICAL_EXTENSION = 34
    HOST_MISMATCH = 62
    ADDRESS_MISMATCH = 64
    KEY_TOO_SMALL = 66
    CA_KEY_TOO_SMALL = 67
    DIGEST_TOO_WEAK = 68
    UNSUPPORTED_SIGNATURE = 76
    NOT_A_CA = 79


class Untrusted(Exception):
    """A peer's certificate is refused."""

    def __init__(self, reason: Reason) -> None:
        super().__init__(reason.name)
        self.reason = reason


class TrustStore:
    """The certificates that one side of a connection trusts."""

    def __init__(self, certificates: Iterable[x509.Certificate]) -> None:
        self._by_subject: dict[Name, list[x509.Certificate]] = defaultdict(list)
        for each in certificates:
            self._by_subject[_canonical(each.subject)].append(each)

    def find_path(self, chain: Sequence[x509.Certificate], now_s: float) -> list[x509.Certificate]:
        """Return a valid path from `chain[0]` to a trusted certificate. Raises Untrusted.

        The rest of `chain` may be in any order. The caller must still check the purpose, and the
        constraints if the path `has_constraints`.
        """
        if len(chain) > CHAIN_MAX:
            raise Untrusted(Reason.CHAIN_TOO_LONG)
        leaf = chain[0]
        if has_broken_key(leaf):
            raise Untrusted(Reason.KEY_TOO_SMALL)
        if leaf in self._by_subject.get(_canonical(leaf.subject), ()):
            return [leaf]
        return self._extend([leaf], chain[1:], now_s, list(range(SIGNATURES_MAX)))

    def _extend(
        self,
        path: list[x509.Certificate],
        offered: Sequence[x509.Certificate],
        now_s: float,
        budget: list[int],
    ) -> list[x509.Certificate]:
        last, name = path[-1], _canonical(path[-1].issuer)
        _check_issued(last, now_s)
        anchors = self._by_subject.get(name, [])
        others = [each for each in offered if each not in path and _canonical(each.subject) == name]
        refusal = None
        for position, issuer in enumerate(anchors + others):
            if not budget:
                raise Untrusted(Reason.CHAIN_TOO_LONG)
            budget.pop()
            try:
                if position >= len(anchors):
                    # From the top down: a stranger could send keys that are very slow to use.
                    found = self._extend([*path, issuer], offered, now_s, budget)
                    _check_intermediate(issuer, path)
                    if _is_signed_by(last, issuer):
                        return found
                elif _is_signed_by(last, issuer):
                    _check_anchor(issuer)
                    return [*path, issuer]
            except Untrusted as error:
                refusal = refusal or error
        raise refusal or Untrusted(Reason.BAD_SIGNATURE if anchors else Reason.UNKNOWN_ISSUER)


def check_purpose(leaf: x509.Certificate, *, is_server: bool, may_encipher: bool) -> None:
    """Raise Untrusted unless a server, or else a client, may use this certificate.

    `may_encipher` says that a suite is enabled in which the server's key decrypts and never signs.
    """
    usage = _extension(leaf, x509.KeyUsage)
    if usage and not (usage.digital_signature or (may_encipher and usage.key_encipherment)):
        raise Untrusted(Reason.WRONG_PURPOSE)
    purposes = _extension(leaf, x509.ExtendedKeyUsage)
    needed = ExtendedKeyUsageOID.SERVER_AUTH if is_server else ExtendedKeyUsageOID.CLIENT_AUTH
    enough = {needed, ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE}
    if purposes is not None and enough.isdisjoint(purposes):
        raise Untrusted(Reason.WRONG_PURPOSE)
    for each in leaf.extensions:
        if each.oid == _NETSCAPE_TYPE:
            bits = int.from_bytes(der.content(each.value.public_bytes())[1:2])
            if not bits & (_NETSCAPE_SERVER if is_server else _NETSCAPE_CLIENT):
                raise Untrusted(Reason.WRONG_PURPOSE)


def has_constraints(path: Sequence[x509.Certificate]) -> bool:
    """Return whether a CA of the path restricts the names or policies below it."""
    return any(each.oid in _CONSTRAINTS for issuer in path[1:] for each in issuer.extensions)


def _check_issued(certificate: x509.Certificate, now_s: float) -> None:
    """Check a certificate that is not itself trusted."""
    if now_s < certificate.not_valid_before_utc.timestamp():
        raise Untrusted(Reason.NOT_YET_VALID)
    if now_s > certificate.not_valid_after_utc.timestamp():
        raise Untrusted(Reason.EXPIRED)
    if has_broken_signature(certificate):
        raise Untrusted(Reason.DIGEST_TOO_WEAK)
    if any(each.critical and each.oid not in _MAY_BE_CRITICAL for each in certificate.extensions):
        raise Untrusted(Reason.UNKNOWN_CRITICAL_EXTENSION)
    for each in certificate.extensions:
        is_binding = each.critical and isinstance(each.value, x509.CertificatePolicies)
        if is_binding and any(policy.policy_qualifiers for policy in each.value):
            raise Untrusted(Reason.UNKNOWN_CRITICAL_EXTENSION)


def _check_anchor(anchor: x509.Certificate) -> None:
    if has_broken_key(anchor):
        raise Untrusted(Reason.CA_KEY_TOO_SMALL)
    if anchor.version is not x509.Version.v1:  # which has no extensions
        _check_authority(anchor)


def _check_intermediate(issuer: x509.Certificate, path: Sequence[x509.Certificate]) -> None:
    if has_broken_key(issuer):
        raise Untrusted(Reason.CA_KEY_TOO_SMALL)
    length_max = _check_authority(issuer).path_length
    below = sum(_canonical(each.subject) != _canonical(each.issuer) for each in path[1:])
    if length_max is not None and below > length_max:
        raise Untrusted(Reason.PATH_LENGTH_EXCEEDED)


def _check_authority(issuer: x509.Certificate) -> x509.BasicConstraints:
    constraints = _extension(issuer, x509.BasicConstraints)
    if constraints is None or not constraints.ca:
        raise Untrusted(Reason.NOT_A_CA)
    usage = _extension(issuer, x509.KeyUsage)
    if usage and not usage.key_cert_sign:
        raise Untrusted(Reason.NO_CERTIFICATE_SIGNING)
    return constraints


def _is_signed_by(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    """Verify a signature. `Certificate.verify_directly_issued_by` does not support SHA-1."""
    key, digest = issuer.public_key(), certificate.signature_hash_algorithm
    scheme = certificate.signature_algorithm_parameters
    signed = certificate.signature, certificate.tbs_certificate_bytes
    try:
        if isinstance(key, rsa.RSAPublicKey) and digest:
            is_pss = isinstance(scheme, padding.PSS)
            key.verify(*signed, scheme if is_pss else padding.PKCS1v15(), digest)  # type: ignore[arg-type]
        elif isinstance(key, ec.EllipticCurvePublicKey) and digest:
            key.verify(*signed, ec.ECDSA(digest))
        elif has_dsa_key(issuer) and digest:
            key.verify(*signed, digest)  # type: ignore[call-arg, union-attr, arg-type]
        elif isinstance(key, ed25519.Ed25519PublicKey | ed448.Ed448PublicKey):
            key.verify(*signed)
        else:
            return False
    except InvalidSignature:
        return False
    return True


def _extension(certificate: x509.Certificate, kind: type[E]) -> E | None:
    return next((e.value for e in certificate.extensions if isinstance(e.value, kind)), None)


def _canonical(name: x509.Name) -> Name:
    """Return a form in which names are equal if they differ only in case and spacing."""
    return tuple(frozenset((each.oid, _folded(each.value)) for each in part) for part in name.rdns)


def _folded(value: str | bytes) -> str | bytes:
    return " ".join(value.lower().split()) if isinstance(value, str) else value
