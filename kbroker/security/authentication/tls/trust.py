"""Adjusts OpenSSL's verdict on a peer's certificate to that of Java 17.

OpenSSL builds and verifies the path. `Verification` waives a fixed list of its complaints, which
Java does not make of stores that are in common use, and then adds the checks that only Java makes.
Every other complaint, and every exception, refuses the peer.

Source: the JDK's PKIXValidator, EndEntityChecker and NameConstraintsExtension.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, ExtensionOID
from OpenSSL.SSL import X509VerificationCodes as Code

from kbroker.common.clock import SystemClock

from . import der, hosts, strength

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

CHAIN_MAX: Final = 10  # certificates from a peer, as jdk.tls.maxCertificateChainLength
_NETSCAPE_TYPE: Final = x509.ObjectIdentifier("2.16.840.1.113730.1.1")
_DIGESTS: Final = (None, "sha1", "sha224", "sha256", "sha384", "sha512")  # EdDSA has none
_ANY_POLICY: Final = bytes.fromhex("0604551d2000")
_MAY_BE_CRITICAL: Final = (
    *(ExtensionOID.NAME_CONSTRAINTS, ExtensionOID.POLICY_CONSTRAINTS),
    *(ExtensionOID.BASIC_CONSTRAINTS, ExtensionOID.KEY_USAGE, ExtensionOID.EXTENDED_KEY_USAGE),
    *(ExtensionOID.SUBJECT_ALTERNATIVE_NAME, ExtensionOID.CERTIFICATE_POLICIES),
    *(ExtensionOID.POLICY_MAPPINGS, ExtensionOID.INHIBIT_ANY_POLICY),
)
# Without key identifiers, OpenSSL picks the first certificate that has the issuer's name.
_WRONG_ISSUER: Final = (
    Code.ERR_CERT_SIGNATURE_FAILURE,
    Code.ERR_DEPTH_ZERO_SELF_SIGNED_CERT,
    Code.ERR_SELF_SIGNED_CERT_IN_CHAIN,
)
_WAIVED_IF_TRUSTED: Final = (
    *(Code.ERR_CERT_HAS_EXPIRED, Code.ERR_CERT_NOT_YET_VALID, Code.ERR_INVALID_PURPOSE),
    *(Code.ERR_PATH_LENGTH_EXCEEDED, *_WRONG_ISSUER),
)
_WEAK: Final = (66, 67, 68)  # X509_V_ERR_EE_KEY_TOO_SMALL, CA_KEY_TOO_SMALL and CA_MD_TOO_WEAK
_UNKNOWN_CA: Final = "its CA is unknown; add it to the trust store"
_NOT_A_CA: Final = "its issuer needs basicConstraints with CA:TRUE, and the key usage keyCertSign"
_PURPOSE: Final = "its key usage must allow signatures, and its extended key usage this side of TLS"
_OUTSIDE: Final = "a name is outside the name constraints of a CA"
_CAUSES: Final = {
    Code.ERR_CERT_SIGNATURE_FAILURE: "its CA did not sign it; add the CA that signed it to the "
    "trust store, with key identifiers if two share a name",
    Code.ERR_CERT_NOT_YET_VALID: "it or a CA is not yet valid; check the clocks",
    Code.ERR_CERT_HAS_EXPIRED: "it or a CA has expired; renew it",
    Code.ERR_DEPTH_ZERO_SELF_SIGNED_CERT: "it is its own issuer; add it to the trust store, or "
    "give it another subject than its CA has",
    Code.ERR_SELF_SIGNED_CERT_IN_CHAIN: _UNKNOWN_CA,
    Code.ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY: _UNKNOWN_CA,
    Code.ERR_PERMITTED_VIOLATION: _OUTSIDE,
    Code.ERR_EXCLUDED_VIOLATION: _OUTSIDE,
    Code.ERR_INVALID_CA: _NOT_A_CA,
    Code.ERR_KEYUSAGE_NO_CERTSIGN: _NOT_A_CA,
}


class Untrusted(ValueError):
    """A peer's certificate is refused. The message gives the cause."""


@dataclass(slots=True)
class Verification:
    """The verification of one peer. Certificates are numbered by depth, and its own has 0."""

    trusted: Collection[x509.Certificate]  # empty if the system's CAs are trusted, or none
    is_server: bool = False  # the peer
    host: str | None = None  # which the certificate must name
    refusal: Exception | None = None
    _is_confirmed: bool = False
    _path: dict[int, x509.Certificate] = field(default_factory=dict)
    _namesakes: dict[int, x509.Certificate] = field(default_factory=dict)  # see _WRONG_ISSUER

    def waive(self, certificate: x509.Certificate, code: int, depth: int) -> None:
        """Return if Java would not make this complaint of OpenSSL. Raises Untrusted otherwise."""
        if code in _WEAK or (code in _WAIVED_IF_TRUSTED and certificate in self.trusted):
            return  # `confirm` judges the strength
        if code == Code.ERR_INVALID_PURPOSE:  # Java ignores the extended key usage of a CA
            if not (self.trusted if depth else _is_for_any_purpose(certificate)):
                raise Untrusted(_PURPOSE)
        elif code in _WRONG_ISSUER and (issuer := self._signer(certificate)):
            self._namesakes[depth + 1] = issuer
        else:
            names = (name for name, value in vars(Code).items() if value == code)
            raise Untrusted(_CAUSES.get(code) or f"OpenSSL reports {next(names, code)}")

    def confirm(self, certificate: x509.Certificate, depth: int, version: str) -> None:
        """Take a certificate that OpenSSL has passed; the peer's own is last. Raises Untrusted."""
        self._path[depth] = certificate
        if depth:
            return
        path = []
        for _, each in sorted((self._path | self._namesakes).items()):
            path.append(each)
            if each in self.trusted:
                break
        if self.trusted and path[-1] not in self.trusted:
            raise Untrusted(_UNKNOWN_CA)
        _check_path(path, version)
        if not self.trusted and any(map(strength.flaws, path)):
            raise Untrusted("only a CA of a trust store may use SHA-1 or a key under 2,048 bits")
        if self.host is not None and not hosts.is_named(certificate, self.host):
            raise Untrusted(f"host name mismatch: it is not valid for {self.host!r}")
        strength.warn_if_weak(path)
        # As for OpenSSL, the time is not that of a clock which a test has moved.
        if SystemClock().wall_ms() / 1000 > path[-1].not_valid_after_utc.timestamp():
            strength.warn_once(path[-1], "is in the trust store and has expired")
        self._is_confirmed = True

    def finish(self, sent: Sequence[x509.Certificate], suite: str) -> None:
        """Judge all that the peer sent, used or not, after the handshake. Raises ValueError."""
        if not self._is_confirmed:
            raise Untrusted("it was not verified")
        own = self._path[0]
        use = None if own in self.trusted else hosts.extension(own, x509.KeyUsage)
        only_decrypts = self.is_server and suite.startswith("AES")  # RSA key exchange
        if use and not (use.key_encipherment if only_decrypts else use.digital_signature):
            raise Untrusted(_PURPOSE)
        if len(sent) + (not self.is_server) > CHAIN_MAX:  # OpenSSL omits a client's own
            raise Untrusted(f"the chain has more than {CHAIN_MAX} certificates")
        for each in sent:
            list(each.extensions)  # raises for one that Java might not read

    def _signer(self, certificate: x509.Certificate) -> x509.Certificate | None:
        """Return the trusted signer, unless it has name constraints: nothing would apply them."""
        name = der.issuer(certificate)
        for each in self.trusted:
            if der.subject(each) == name and _is_signed_by(certificate, each):
                return None if hosts.extension(each, x509.NameConstraints) else each
        return None


def _check_path(path: Sequence[x509.Certificate], version: str) -> None:
    """Make the checks that OpenSSL lacks, on a path that ends with a trusted certificate."""
    *issued, anchor = path
    check_strength(anchor, is_trusted=True)
    # OpenSSL lets the last certificate of its own path sign without CA:TRUE. That one may come
    # from the peer, if it has the subject of the trusted CA that signed it.
    for each in path[1:]:
        basic = hosts.extension(each, x509.BasicConstraints)
        usage = hosts.extension(each, x509.KeyUsage)
        is_ca = basic.ca if basic else each is anchor and each.version is x509.Version.v1
        if not is_ca or (usage and not usage.key_cert_sign):
            raise Untrusted(_NOT_A_CA)
    for depth, each in enumerate(issued):
        check_strength(each, is_trusted=False)
        digest = strength.digest_name(each)
        is_old = digest == "sha224" or strength.has_dsa_key(path[depth + 1])
        if digest not in _DIGESTS or (is_old and version != "TLSv1.2"):
            raise Untrusted(f"{version} does not allow its signature; use RSA or EC with SHA-256")
        for extension in each.extensions:
            _check_extension(extension)
        limits = hosts.extension(each, x509.NameConstraints)
        if limits and not all(hosts.is_common_name_within(one, limits) for one in issued[:depth]):
            raise Untrusted(_OUTSIDE)


def check_strength(certificate: x509.Certificate, *, is_trusted: bool) -> None:
    """Raise Untrusted for a key that Java refuses, or such a signature unless `is_trusted`."""
    if strength.has_broken_key(certificate):
        raise Untrusted("a key is unusual or too small; create one with RSA-2048 or P-256")
    if not is_trusted and strength.digest_name(certificate) in ("md5", "unknown"):
        raise Untrusted("a signature's digest is too weak or unknown; sign it with SHA-256")


def _is_for_any_purpose(leaf: x509.Certificate) -> bool:
    purposes = hosts.extension(leaf, x509.ExtendedKeyUsage) or ()
    has_type = any(each.oid == _NETSCAPE_TYPE for each in leaf.extensions)
    return ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE in purposes and not has_type


def _check_extension(extension: x509.Extension[x509.ExtensionType]) -> None:
    value = extension.value
    if extension.critical and extension.oid not in _MAY_BE_CRITICAL:
        raise Untrusted(f"the critical extension {extension.oid.dotted_string} is not supported")
    # OpenSSL is not asked to check policies, so a chain whose validity depends on them is refused.
    if isinstance(value, x509.CertificatePolicies):
        if extension.critical and any(policy.policy_qualifiers for policy in value):
            raise Untrusted("a critical policy has qualifiers")
    elif isinstance(value, x509.PolicyConstraints):
        if value.require_explicit_policy is not None:
            raise Untrusted("a CA requires an explicit policy; add that CA to the trust store")
    elif extension.oid == ExtensionOID.POLICY_MAPPINGS and _ANY_POLICY in value.public_bytes():
        raise Untrusted("a CA maps anyPolicy")


def _is_signed_by(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    """Verify a signature. `Certificate.verify_directly_issued_by` does not support SHA-1."""
    key, digest = issuer.public_key(), certificate.signature_hash_algorithm
    scheme = certificate.signature_algorithm_parameters
    arguments: tuple[object, ...] = (digest,) if digest else ()  # DSA, or else EdDSA
    if isinstance(key, rsa.RSAPublicKey):
        arguments = (scheme if isinstance(scheme, padding.PSS) else padding.PKCS1v15(), digest)
    elif isinstance(key, ec.EllipticCurvePublicKey) and digest:
        arguments = (ec.ECDSA(digest),)
    try:
        key.verify(certificate.signature, certificate.tbs_certificate_bytes, *arguments)  # type: ignore[union-attr, arg-type]
    except InvalidSignature, TypeError:  # the latter if the signature is for another kind of key
        return False
    return True
