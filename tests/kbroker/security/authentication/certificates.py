"""Certificates and trust stores with the verdicts of Java 17, which `compat/` asks Java for."""

import ipaddress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import dsa, ec, ed25519, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID as Purpose

from kbroker.security.authentication.tls import der

HOST = "broker.example.test"
ADDRESS = "127.0.0.1"
PAST, FUTURE = (2001, 2002), (2098, 2099)
PEM = serialization.Encoding.PEM
# `cryptography` no longer signs certificates with these.
OLD_ALGORITHMS = {
    "rsa sha1": "300d06092a864886f70d0101050500",
    "rsa md5": "300d06092a864886f70d0101040500",
    "ec sha1": "300906072a8648ce3d0401",
}
OTHER_DIGESTS = {"sha224": hashes.SHA224(), "sha3": hashes.SHA3_256()}


@cache
def rsa_key(bits, number=0):
    if bits >= 1024:
        return rsa.generate_private_key(65537, bits)
    p, q, e = 2**256 - 189, 2**256 - 357, 65537  # too small for `cryptography` to generate
    d = pow(e, -1, (p - 1) * (q - 1))
    public = rsa.RSAPublicNumbers(e, p * q)
    return rsa.RSAPrivateNumbers(
        p, q, d, d % (p - 1), d % (q - 1), pow(q, -1, p), public
    ).private_key()


def usage(*allowed):
    names = "digital_signature content_commitment key_encipherment data_encipherment key_agreement"
    names += " key_cert_sign crl_sign encipher_only decipher_only"
    return x509.KeyUsage(*(name in allowed for name in names.split()))


def purposes(*allowed):
    return x509.ExtendedKeyUsage(allowed)


def unknown(oid="1.2.3.4", value=b"\x05\x00"):
    return x509.UnrecognizedExtension(x509.ObjectIdentifier(oid), value)


def encode(tag, content):
    size = len(content)
    width = (size.bit_length() + 7) // 8
    length = bytes([size]) if size < 128 else bytes([128 + width]) + size.to_bytes(width)
    return bytes([tag]) + length + content


class Issued:
    """A key and its certificate, which is self-signed unless `by` is given."""

    def __init__(
        self,
        name,
        by=None,
        *,
        key=None,
        years=(2020, 2099),
        extensions=(),
        critical=(),
        algorithm=None,
        v1=False,
        ids=False,
        issuer_name=None,
        respelled=None,
    ):
        self.key = key or ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name.from_rfc4514_string(f"CN={name}")
        by = by or self
        builder = x509.CertificateBuilder(
            issuer_name=x509.Name.from_rfc4514_string(issuer_name) if issuer_name else by.name,
            subject_name=self.name,
            public_key=self.key.public_key(),
            serial_number=x509.random_serial_number(),
            not_valid_before=datetime(years[0], 1, 1, tzinfo=UTC),
            not_valid_after=datetime(years[1], 1, 1, tzinfo=UTC),
        )
        if ids:
            extensions = [
                *extensions,
                x509.SubjectKeyIdentifier.from_public_key(self.key.public_key()),
                x509.AuthorityKeyIdentifier.from_issuer_public_key(by.key.public_key()),
            ]
        for each in (*extensions, *critical):
            builder = builder.add_extension(each, critical=each in critical)
        digest = None if isinstance(by.key, ed25519.Ed25519PrivateKey) else hashes.SHA256()
        digest = OTHER_DIGESTS.get(algorithm, digest)
        pss = padding.PSS(padding.MGF1(digest), 32) if algorithm == "pss" else None
        self.certificate = builder.sign(by.key, digest, rsa_padding=pss)
        if v1 or respelled or algorithm in OLD_ALGORITHMS:
            self._sign_again(by.key, algorithm, v1, respelled or (b"", b""))

    def _sign_again(self, key, algorithm, v1, respelled):
        fields = der.children(self.certificate.tbs_certificate_bytes.replace(*respelled))
        digest = hashes.SHA256()
        if algorithm:
            fields[2] = bytes.fromhex(OLD_ALGORITHMS[algorithm])
            digest = hashes.MD5() if "md5" in algorithm else hashes.SHA1()
        body = encode(0x30, b"".join(fields[1:7] if v1 else fields))
        is_rsa = isinstance(key, rsa.RSAPrivateKey)
        signature = key.sign(
            body, *((padding.PKCS1v15(), digest) if is_rsa else [ec.ECDSA(digest)])
        )
        whole = encode(0x30, body + fields[2] + encode(3, b"\0" + signature))
        self.certificate = x509.load_der_x509_certificate(whole)

    @property
    def key_pem(self):
        form = serialization.PrivateFormat.PKCS8
        return self.key.private_bytes(PEM, form, serialization.NoEncryption()).decode()


def pem(issued):
    return "".join(each.certificate.public_bytes(PEM).decode() for each in issued)


def ca(name="CA", by=None, length=None, critical=(), **options):
    return Issued(name, by, critical=[x509.BasicConstraints(True, length), *critical], **options)


def leaf(by, name=HOST, **options):
    return Issued(name, by, **options)


@dataclass
class Case:
    """One side presents `chain`, and the other has `trusted` in its trust store."""

    chain: list[Issued]
    trusted: list[Issued]
    host: str = HOST


def direct(root=None, **options):
    root = root or ca()
    return Case([leaf(root, **options), root], [root])


def below(*makers, root=None):
    """Return a case with one intermediate for each maker, which takes the issuer."""
    chain = [root or ca()]
    for make in makers:
        chain.insert(0, make(chain[0]))
    return Case([leaf(chain[0]), *chain[:-1]], chain[-1:])


def sub(name="Sub", **options):
    return lambda by: ca(name, by, **options)


def pinned(**options):
    own = leaf(**{"by": None} | options)
    return Case([own], [own])


def reissued():
    trusted = leaf(None, years=PAST)
    return Case([leaf(None, key=trusted.key)], [trusted])


def rotation(signer, **options):
    roots = [ca(**options), ca(**options), ca(**options)]
    return Case([leaf(roots[signer], **options)], roots[:2])


def named(*names, host=HOST, name="other"):
    case = direct(name=name, extensions=[x509.SubjectAlternativeName(names)])
    case.host = host
    return case


def constrained(permitted, *, on_root=False):
    limit = [x509.NameConstraints([x509.DNSName(permitted)], None)]
    root = ca(critical=limit if on_root else ())
    middle = ca("Sub", root, critical=() if on_root else limit)
    names = x509.SubjectAlternativeName([x509.DNSName(HOST)])
    return Case([leaf(middle, extensions=[names]), middle], [root])


def limited(name, permitted=(), excluded=(), host=HOST):
    """Return a case in which a CA with name constraints signs a leaf with only a common name."""
    limit = x509.NameConstraints(permitted or None, excluded or None)
    middle = ca("Sub", root := ca(), critical=[limit])
    return Case([leaf(middle, name), middle], [root], host)


def appended(case, *others):
    return Case([*case.chain, *others], case.trusted)


def unreadable():
    return leaf(None, "Unrelated", extensions=[NOT_DER])


def for_encipherment(*extensions):
    return direct(key=rsa_key(2048), extensions=[usage("key_encipherment"), *extensions])


def namesakes(make_case):
    """Add a CA of the same name on either side of the trusted one."""
    case = make_case()
    name = case.trusted[0].name.rfc4514_string().removeprefix("CN=")
    return Case(case.chain, [ca(name), *case.trusted, ca(name)])


def one_of_two_pinned():
    case = pinned()
    return Case(case.chain, [leaf(None), *case.trusted, leaf(None)])


def shuffled():
    case = below(sub("A"), sub("B"))
    own, second, first = case.chain
    return Case([own, first, ca("Unrelated"), second], case.trusted)


def renewed_root():
    old = ca(years=PAST)
    return Case([leaf(old), old], [ca(key=old.key)])


def trusted_intermediate(**options):
    case = below(sub(**options))
    return Case(case.chain, case.chain[1:])


def without_intermediate():
    case = below(sub())
    return Case(case.chain[:1], case.trusted)


def leaf_alone(root):
    return Case([leaf(root)], [root])


def signed_by_a_trusted_leaf(**options):
    trusted = leaf(None, "peer", extensions=[usage("digital_signature", "key_cert_sign")])
    return Case([leaf(trusted, **options), trusted], [trusted])


def signed_by_a_leaf_with_its_cas_subject(**options):
    """Return a case whose forged leaf names its issuer by serial number, so not the root."""
    root = ca()
    holder = leaf(root, "CA", **options)
    serial = holder.certificate.serial_number
    pointer = x509.AuthorityKeyIdentifier(None, [x509.DirectoryName(root.name)], serial)
    return Case([leaf(holder, extensions=[pointer]), holder], [root])


def policy(*qualifiers):
    identifier = x509.ObjectIdentifier("1.2.3")
    return x509.CertificatePolicies([x509.PolicyInformation(identifier, qualifiers or None)])


def chain_of(length):
    return below(*(sub(f"Sub {number}") for number in range(length - 1)))


def rsa_ca(bits=2048, **options):
    return ca(key=rsa_key(bits, 1), **options)


LOOPBACK = x509.IPAddress(ipaddress.ip_address(ADDRESS))
NETSCAPE_TYPE = "2.16.840.1.113730.1.1"
NETSCAPE_CA = unknown(NETSCAPE_TYPE, b"\x03\x02\x02\x04")
NOT_DER = unknown("2.5.29.19", bytes.fromhex("3003010100"))  # spells out CA:FALSE
EXAMPLE = [x509.DNSName("example.test")]
ELSEWHERE = [x509.DNSName("example.org")]
EXPLICIT_POLICY = x509.PolicyConstraints(0, None)
ANY_POLICY_MAPPED = unknown("2.5.29.33", bytes.fromhex("300c300a0604551d200006022a03"))
ACCEPTED = {
    "an ordinary chain": direct,
    "an intermediate": lambda: below(sub()),
    "RSA-PSS": lambda: direct(rsa_ca(), algorithm="pss"),
    "Ed25519": lambda: direct(ca(key=ed25519.Ed25519PrivateKey.generate())),
    "SHA-1 with RSA": lambda: direct(rsa_ca(), algorithm="rsa sha1"),
    "SHA-1 with ECDSA": lambda: direct(algorithm="ec sha1"),
    "a SHA-1 intermediate": lambda: below(sub(algorithm="ec sha1")),
    "an MD5 root": lambda: direct(rsa_ca(algorithm="rsa md5")),
    "an RSA-1024 leaf": lambda: direct(key=rsa_key(1024)),
    "an RSA-1024 root": lambda: direct(rsa_ca(1024)),
    "an RSA-1024 root that is not sent": lambda: leaf_alone(rsa_ca(1024)),
    "an expired root": lambda: direct(ca(years=PAST)),
    "a root that is not yet valid": lambda: direct(ca(years=FUTURE)),
    "an expired copy of a renewed root": renewed_root,
    "a trusted intermediate": trusted_intermediate,
    "an expired trusted intermediate": lambda: trusted_intermediate(years=PAST),
    "a leaf with its CA's subject": lambda: direct(ca(HOST)),
    "a leaf with its CA's subject and key ids": lambda: direct(ca(HOST, ids=True), ids=True),
    "the first of two CAs of one name": lambda: rotation(0),
    "the second of two CAs of one name": lambda: rotation(1),
    "the second of two CAs with key ids": lambda: rotation(1, ids=True),
    "a v1 root": lambda: direct(ca(v1=True)),
    "a v1 leaf": lambda: direct(v1=True),
    "a trusted self-signed leaf": pinned,
    "a trusted leaf without its CA": lambda: pinned(by=ca()),
    "a trusted leaf for e-mail": lambda: pinned(extensions=[purposes(Purpose.EMAIL_PROTECTION)]),
    "one of several trusted leaves of one name": one_of_two_pinned,
    "a SHA-1 leaf with its expired CA's subject": lambda: direct(
        rsa_ca(1024, name=HOST, years=PAST), key=rsa_key(1024), algorithm="rsa sha1"
    ),
    "an intermediate below one of three CAs of one name": lambda: namesakes(lambda: below(sub())),
    "an expired one of three CAs of one name": lambda: namesakes(lambda: direct(ca(years=PAST))),
    "a common name within constraints": lambda: limited(HOST, EXAMPLE),
    "the most specific of two common names": lambda: direct(name=f"{HOST},CN=other"),
    "a critical policy": lambda: direct(critical=[policy()]),
    "a policy with a qualifier": lambda: direct(extensions=[policy("https://example.test")]),
    "a P-384 root": lambda: direct(ca(key=ec.generate_private_key(ec.SECP384R1()))),
    "a P-521 root": lambda: direct(ca(key=ec.generate_private_key(ec.SECP521R1()))),
    "an expired trusted leaf": lambda: pinned(years=PAST),
    "a trusted MD5 leaf": lambda: pinned(key=rsa_key(2048), algorithm="rsa md5"),
    "an issuer in another case": lambda: direct(issuer_name="CN=ca"),
    "a chain out of order": shuffled,
    "a chain of 10": lambda: chain_of(10),
    "a path as long as allowed": lambda: below(sub("A", length=1), sub("B")),
    "a path longer than the root allows": lambda: below(sub(), root=ca(length=0)),
    "a CA for e-mail": lambda: below(sub(extensions=[purposes(Purpose.EMAIL_PROTECTION)])),
    "any purpose": lambda: direct(extensions=[purposes(Purpose.ANY_EXTENDED_KEY_USAGE)]),
    "a key for signatures": lambda: direct(critical=[usage("digital_signature")]),
    "an unknown extension": lambda: direct(extensions=[unknown()]),
    "a name within constraints": lambda: constrained("example.test"),
    "an alternative name": lambda: named(x509.DNSName(HOST)),
    "a wildcard": lambda: named(x509.DNSName("*.example.test")),
    "a partial wildcard": lambda: named(x509.DNSName("bro*.example.test")),
    "an address": lambda: named(LOOPBACK, host=ADDRESS),
    "a common name beside an address": lambda: named(LOOPBACK, name=HOST),
}
REFUSED = {
    "an unknown CA": lambda: Case(direct(ca("Other")).chain, [ca()]),
    "an unknown self-signed leaf": lambda: Case([leaf(None)], [ca()]),
    "a third CA of the same name": lambda: rotation(2),
    "a forged root that is sent": lambda: Case(direct().chain, [ca()]),
    "a forged RSA root": lambda: Case(direct(rsa_ca()).chain, [ca(key=rsa_key(2048))]),
    "a forged root with another kind of key": lambda: Case(direct().chain, [rsa_ca()]),
    "a trusted key in a new leaf": reissued,
    "a forged trusted leaf": lambda: Case([leaf(None)], [leaf(None)]),
    "a trusted certificate behind another": lambda: Case([leaf(None), own := leaf(None)], [own]),
    "a missing intermediate": without_intermediate,
    "an MD5 leaf": lambda: direct(rsa_ca(), algorithm="rsa md5"),
    "an MD5 intermediate": lambda: below(sub(algorithm="rsa md5"), root=rsa_ca()),
    "a SHA-3 leaf": lambda: direct(algorithm="sha3"),
    "any purpose but a Netscape type for e-mail": lambda: direct(
        extensions=[
            purposes(Purpose.ANY_EXTENDED_KEY_USAGE),
            unknown(NETSCAPE_TYPE, b"\x03\x02\x05\x20"),
        ]
    ),
    "an RSA-512 leaf": lambda: direct(key=rsa_key(512)),
    "an RSA-512 intermediate": lambda: below(sub(key=rsa_key(512))),
    "an RSA-512 root": lambda: direct(rsa_ca(512)),
    "a P-192 root": lambda: direct(ca(key=ec.generate_private_key(ec.SECP192R1()))),
    "an expired leaf": lambda: direct(years=PAST),
    "a leaf that is not yet valid": lambda: direct(years=FUTURE),
    "an expired leaf of an expired root": lambda: direct(ca(years=PAST), years=PAST),
    "an expired intermediate": lambda: below(sub(years=PAST)),
    "a root without basicConstraints": lambda: direct(Issued("CA", ids=True)),
    "a root that is no CA": lambda: direct(
        Issued("CA", extensions=[x509.BasicConstraints(False, None)])
    ),
    "a root that may not sign": lambda: direct(ca(extensions=[usage("digital_signature")])),
    "a trusted leaf as an issuer": signed_by_a_trusted_leaf,
    "a trusted leaf as the issuer of one that is not DER": lambda: signed_by_a_trusted_leaf(
        extensions=[NOT_DER]
    ),
    "a leaf with its CA's subject as an issuer": signed_by_a_leaf_with_its_cas_subject,
    "a Netscape CA with its CA's subject as an issuer": lambda: (
        signed_by_a_leaf_with_its_cas_subject(extensions=[NETSCAPE_CA])
    ),
    "a signing leaf with its CA's subject as an issuer": lambda: (
        signed_by_a_leaf_with_its_cas_subject(extensions=[usage("key_cert_sign")])
    ),
    "a forged intermediate": lambda: Case([leaf(ca("Sub")), ca("Sub", root := ca())], [root]),
    "a secp256k1 root": lambda: direct(ca(key=ec.generate_private_key(ec.SECP256K1()))),
    "a critical policy with a qualifier": lambda: direct(critical=[policy("https://example.test")]),
    "a leaf as an intermediate": lambda: below(lambda by: leaf(by, "Sub", ids=True)),
    "a v1 intermediate": lambda: below(sub(v1=True)),
    "an intermediate that may not sign": lambda: below(sub(extensions=[usage("crl_sign")])),
    "a path that is too long": lambda: below(sub("A", length=0), sub("B")),
    "a chain of 11": lambda: chain_of(11),
    "a key only for encipherment": for_encipherment,
    "a key only for encipherment that is not DER": lambda: for_encipherment(NOT_DER),
    "a key only for encipherment before an unreadable certificate": lambda: appended(
        for_encipherment(), unreadable()
    ),
    "a short chain among 11 certificates": lambda: appended(
        direct(), *(ca(f"Unrelated {number}") for number in range(9))
    ),
    "a forged leaf with its CA's subject": lambda: Case(direct(ca(HOST)).chain, [ca(HOST)]),
    "an expired leaf with its CA's subject": lambda: direct(ca(HOST), years=PAST),
    "a leaf with the subject of a trusted leaf that signed it": lambda: direct(leaf(None)),
    "an expired leaf of one of three CAs": lambda: namesakes(lambda: direct(years=PAST)),
    "a trusted leaf as an issuer among CAs": lambda: namesakes(signed_by_a_trusted_leaf),
    "a forged intermediate below one of three CAs": lambda: namesakes(
        lambda: Case([leaf(ca("Sub")), ca("Sub", root := ca())], [root])
    ),
    "localhost outside constraints": lambda: limited("localhost", ELSEWHERE, host="localhost"),
    "an excluded localhost": lambda: limited(
        "localhost", excluded=[x509.DNSName("localhost")], host="localhost"
    ),
    "a common name outside constraints": lambda: limited(HOST, ELSEWHERE),
    "an address as the common name outside constraints": lambda: limited(
        ADDRESS, [x509.IPAddress(ipaddress.ip_network("10.0.0.0/8"))]
    ),
    "a CA's common name outside constraints": lambda: below(
        sub("A", critical=[x509.NameConstraints(EXAMPLE, None)]), sub("B")
    ),
    "a missing policy that a CA requires": lambda: below(sub(critical=[EXPLICIT_POLICY])),
    "a mapping of any policy": lambda: below(sub(extensions=[policy(), ANY_POLICY_MAPPED])),
    "a critical extension that only OpenSSL knows": lambda: direct(critical=[x509.OCSPNoCheck()]),
    "a key only for agreement": lambda: direct(extensions=[usage("key_agreement")]),
    "a leaf for e-mail": lambda: direct(extensions=[purposes(Purpose.EMAIL_PROTECTION)]),
    "an unknown critical extension": lambda: direct(critical=[unknown()]),
    "an unknown critical extension of a CA": lambda: below(sub(critical=[unknown()])),
    "a name outside constraints": lambda: constrained("other.test"),
}
ONLY_FOR_SERVERS = {
    "a server's purpose": lambda: direct(extensions=[purposes(Purpose.SERVER_AUTH)]),
    "a Netscape server": lambda: direct(extensions=[unknown(NETSCAPE_TYPE, b"\x03\x02\x06\x40")]),
}
ONLY_FOR_CLIENTS = {
    "a client's purpose": lambda: direct(extensions=[purposes(Purpose.CLIENT_AUTH)]),
    "a Netscape client": lambda: direct(extensions=[unknown(NETSCAPE_TYPE, b"\x03\x02\x07\x80")]),
    "another host": lambda: direct(name="other"),
    "a trusted leaf of another host": lambda: pinned(name="other"),
    "a common name beside another name": lambda: named(x509.DNSName("other"), name=HOST),
    "the less specific of two common names": lambda: direct(name=f"other,CN={HOST}"),
    "a wildcard for two labels": lambda: named(x509.DNSName("*.test")),
    "a long wildcard for two labels": lambda: named(
        x509.DNSName("*.example.test"), host=f"deep.{HOST}"
    ),
    "another address": lambda: named(LOOPBACK, host="127.0.0.2"),
    "an address as the common name": lambda: named(x509.DNSName("x"), name=ADDRESS, host=ADDRESS),
}
# Java accepts these, and docs/differences.md says that kbroker does not.
STRICTER = {
    "a name outside the root's constraints": lambda: constrained("x.test", on_root=True),
    "a v1 leaf with its CA's subject as an issuer": lambda: signed_by_a_leaf_with_its_cas_subject(
        v1=True
    ),
    "a leaf that is not DER": lambda: direct(extensions=[NOT_DER]),
    "an unreadable certificate behind the chain": lambda: appended(direct(), unreadable()),
    "a leaf with the subject of its intermediate": lambda: below(sub(HOST)),
    "a leaf with the subject of its constrained root": lambda: direct(
        ca(HOST, critical=[x509.NameConstraints(ELSEWHERE, None)])
    ),
    "a policy that a CA requires": lambda: Case(
        [
            leaf(
                middle := ca("Sub", root := ca(), critical=[EXPLICIT_POLICY, policy()]),
                extensions=[policy()],
            ),
            middle,
        ],
        [root],
    ),
}
ONLY_WITH_TLS_1_2 = {
    "a DSA-1024 root": lambda: direct(ca(key=dsa.generate_private_key(1024))),
    "a SHA-224 intermediate": lambda: below(sub(algorithm="sha224")),
}
CASES = ACCEPTED | ONLY_WITH_TLS_1_2 | REFUSED | ONLY_FOR_SERVERS | ONLY_FOR_CLIENTS | STRICTER


def is_accepted(name, role, version):
    """Return kbroker's verdict on a case whose chain belongs to a "server" or a "client"."""
    if name in ONLY_WITH_TLS_1_2:
        return version == "TLSv1.2"
    return name in ACCEPTED | (ONLY_FOR_SERVERS if role == "server" else ONLY_FOR_CLIENTS)


def settings(chain, trusted, version=None):
    texts = {"ssl.truststore.certificates": pem(trusted)} if trusted else {}
    if chain:
        texts |= {
            "ssl.keystore.key": chain[0].key_pem,
            "ssl.keystore.certificate.chain": pem(chain),
        }
    return texts | ({"ssl.enabled.protocols": version} if version else {})


def sides(case, role):
    """Return the chain and the trusted certificates of the server, and those of the client."""
    if role == "server":
        return (case.chain, []), ([], case.trusted)
    plain = Case([own := leaf(None, case.host, extensions=[_own_name(case.host)])], [own])
    return (plain.chain, case.trusted), (case.chain, plain.trusted)


def _own_name(host):
    is_address = host[0].isdigit()
    name = x509.IPAddress(ipaddress.ip_address(host)) if is_address else x509.DNSName(host)
    return x509.SubjectAlternativeName([name])
