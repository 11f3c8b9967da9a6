"""Each rule of the verification by itself. In a handshake, OpenSSL's own checks hide many."""

from contextlib import nullcontext

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519
from cryptography.x509.oid import ExtendedKeyUsageOID as Purpose
from OpenSSL.SSL import X509VerificationCodes as Code

from kbroker.security.authentication.tls import der, strength
from kbroker.security.authentication.tls.trust import Untrusted, Verification

from . import certificates as matrix
from .certificates import ca, leaf, purposes, rsa_ca, rsa_key, usage

pytestmark = pytest.mark.filterwarnings("ignore:DSA is deprecated")
WEAK = {66, 67, 68}
WRONG_ISSUER = {
    Code.ERR_CERT_SIGNATURE_FAILURE,
    Code.ERR_DEPTH_ZERO_SELF_SIGNED_CERT,
    Code.ERR_SELF_SIGNED_CERT_IN_CHAIN,
}
PURPOSE = {Code.ERR_INVALID_PURPOSE}
OF_AN_ANCHOR = {
    Code.ERR_CERT_HAS_EXPIRED,
    Code.ERR_CERT_NOT_YET_VALID,
    Code.ERR_PATH_LENGTH_EXCEEDED,
}
ANY_PURPOSE = purposes(Purpose.ANY_EXTENDED_KEY_USAGE)
SHA1 = {"algorithm": "ec sha1"}


def certificates(issued):
    return [each.certificate for each in issued]


def waived(issued, depth, trusted):
    """Return all of OpenSSL's codes that are waived for a certificate."""
    found = set()
    for code in range(1, 120):
        try:
            Verification(certificates(trusted)).waive(issued.certificate, code, depth)
            found.add(code)
        except Untrusted:
            continue
    return found


def confirmed(path, trusted, version="TLSv1.3", **options):
    """Pass a path as OpenSSL does, which begins with the CA."""
    verification = Verification(certificates(trusted), **options)
    for depth in reversed(range(len(path))):
        verification.confirm(path[depth].certificate, depth, version)
    return verification


def refused(cause):
    return pytest.raises(Untrusted, match=cause) if cause else nullcontext()


def test_only_the_listed_complaints_of_openssl_are_waived():
    root, stranger = ca(), leaf(ca("Other"))
    assert waived(root, 1, [root]) == WEAK | WRONG_ISSUER | PURPOSE | OF_AN_ANCHOR
    assert waived(stranger, 0, [stranger]) == WEAK | WRONG_ISSUER | PURPOSE | OF_AN_ANCHOR
    assert waived(leaf(root), 0, [ca(), root]) == WEAK | WRONG_ISSUER
    assert waived(leaf(root, issuer_name="CN=Other"), 0, [root]) == WEAK
    assert waived(stranger, 0, [root]) == waived(stranger, 1, []) == WEAK
    assert waived(stranger, 1, [root]) == WEAK | PURPOSE
    assert waived(leaf(None, extensions=[ANY_PURPOSE]), 0, []) == WEAK | PURPOSE
    assert waived(leaf(None, extensions=[ANY_PURPOSE, matrix.NETSCAPE_CA]), 0, []) == WEAK
    limited = ca(critical=[x509.NameConstraints(matrix.EXAMPLE, None)])
    assert waived(leaf(limited), 0, [limited]) == WEAK


def test_a_wrong_issuer_is_waived_only_for_the_key_that_signed():
    edwards = [ca(key=ed25519.Ed25519PrivateKey.generate()) for _ in range(2)]
    roots = [ca(), ca(), rsa_ca(1024), ca(key=rsa_key(1024)), *edwards]
    for signer, algorithm in (0, None), (0, "ec sha1"), (2, None), (2, "pss"), (4, None):
        issued = leaf(roots[signer], algorithm=algorithm).certificate
        for root in roots:
            with refused(root is not roots[signer] and "did not sign"):
                Verification([root.certificate]).waive(issued, Code.ERR_CERT_SIGNATURE_FAILURE, 0)


def test_the_real_signer_takes_the_place_of_the_ca_that_openssl_chose():
    chosen, signer = ca(), leaf(None, "CA")
    own = leaf(signer).certificate
    verification = Verification(certificates([chosen, signer]))
    verification.confirm(chosen.certificate, 1, "TLSv1.3")
    verification.waive(own, Code.ERR_CERT_SIGNATURE_FAILURE, 0)
    with refused("CA:TRUE"):
        verification.confirm(own, 0, "TLSv1.3")


def test_a_path_ends_at_its_first_trusted_certificate():
    middle = ca("Sub", root := rsa_ca(512))
    own = leaf(middle)
    confirmed([own, middle, root], [root, middle]).finish([], "")
    with refused("too small"):
        confirmed([own, middle, root], [root])


@pytest.mark.parametrize(
    ("extension", "cause"),
    [
        (x509.NameConstraints(matrix.EXAMPLE, None), None),
        (x509.PolicyConstraints(None, 0), None),
        (x509.PolicyConstraints(3, None), "explicit policy"),
        (x509.InhibitAnyPolicy(0), None),
        (x509.SubjectAlternativeName(matrix.EXAMPLE), None),
        (purposes(Purpose.SERVER_AUTH), None),
        (usage("key_cert_sign"), None),
        (usage("digital_signature"), "keyCertSign"),
        (matrix.policy(), None),
        (matrix.policy("https://example.test"), "qualifiers"),
        (matrix.unknown("2.5.29.33", bytes.fromhex("300a300806022a0406022a03")), None),
        (matrix.ANY_POLICY_MAPPED, "maps anyPolicy"),
        (matrix.unknown(), "1.2.3.4 is not supported"),
    ],
)
def test_a_critical_extension_of_an_intermediate_must_be_supported(extension, cause):
    middle = ca("Sub", root := ca(), critical=[extension])
    with refused(cause):
        confirmed([leaf(middle), middle, root], [root]).finish([], "")


def test_only_policy_mappings_are_searched_for_any_policy():
    other = matrix.unknown(value=matrix.ANY_POLICY_MAPPED.value)
    confirmed([leaf(root := ca(), extensions=[other]), root], [root]).finish([], "")


@pytest.mark.parametrize(
    ("is_server", "suite", "needed"),
    [
        (True, "AES128-GCM-SHA256", "key_encipherment"),
        (True, "ECDHE-RSA-AES128-GCM-SHA256", "digital_signature"),
        (True, "TLS_AES_128_GCM_SHA256", "digital_signature"),
        (False, "AES128-GCM-SHA256", "digital_signature"),
    ],
)
@pytest.mark.parametrize("use", ["key_encipherment", "digital_signature"])
def test_a_key_usage_must_suit_the_side_and_the_suite_unless_the_leaf_is_trusted(
    is_server, suite, needed, use
):
    own = leaf(root := ca(), extensions=[usage(use)])
    confirmed([own], [own], is_server=is_server).finish([], suite)
    with refused(use != needed and "key usage"):
        confirmed([own, root], [root], is_server=is_server).finish([], suite)


@pytest.mark.parametrize(("is_server", "count"), [(True, 10), (False, 9)])
def test_a_peer_may_send_ten_certificates_with_its_own(is_server, count):
    verification = confirmed([own := leaf(None)], [own], is_server=is_server)
    verification.finish([own.certificate] * count, "")
    with refused("more than 10"):
        verification.finish([own.certificate] * (count + 1), "")


def test_a_peer_is_refused_if_openssl_never_reached_its_own_certificate():
    root = ca().certificate
    verification = Verification([root])
    verification.confirm(root, 1, "TLSv1.3")
    with refused("not verified"):
        verification.finish([], "")


def test_without_a_trust_store_no_certificate_of_the_path_may_be_weak():
    root, small = ca(**SHA1), rsa_ca(1024)
    confirmed([leaf(root), root], []).finish([], "")
    for path in [leaf(root, **SHA1), root], [leaf(small), small]:
        with refused("only a CA of a trust store"):
            confirmed(path, [])


@pytest.mark.parametrize(
    ("make", "level"),
    [
        (lambda: [leaf(root := ca(**SHA1)), root], 2),
        (lambda: [leaf(None, key=rsa_key(2048))], 2),
        (lambda: [leaf(ca(), key=ed448.Ed448PrivateKey.generate())], 2),
        (lambda: [leaf(root := rsa_ca(1024)), root], 1),
        (lambda: [leaf(None, **SHA1)], 0),
        (lambda: [leaf(root := rsa_ca(1024), algorithm="rsa md5"), root], 0),
        (lambda: [leaf(middle := ca("Sub", ca(), **SHA1)), middle], 0),
        (lambda: [leaf(None), ca(key=ec.generate_private_key(ec.SECP192R1()))], 0),
    ],
)
def test_the_security_level_is_only_as_low_as_the_own_chain_needs(make, level):
    assert strength.security_level(certificates(make())) == level


def test_a_self_signed_leaf_with_sha_1_is_warned_of(caplog):
    strength.warn_if_weak([leaf(None, **SHA1).certificate])
    assert "SHA-1" in caplog.text


@pytest.mark.parametrize("v1", [False, True])
def test_the_subject_and_the_issuer_are_found_in_each_version(v1):
    own = leaf(root := ca(), v1=v1)
    assert der.subject(own.certificate) == own.name.public_bytes()
    assert der.issuer(own.certificate) == root.name.public_bytes()


def test_a_truncated_der_element_is_refused():
    with pytest.raises(ValueError, match="truncated"):
        der.children(b"\x30\x03\x04\x02a")
