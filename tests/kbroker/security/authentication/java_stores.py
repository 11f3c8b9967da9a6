"""PKCS12 stores, and the certificates that Java 17 trusts in each.

`tests/interop/authentication/test_trust_stores.py` asks Java for the same verdicts, and tries
keytool's stores with every cipher.
"""

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12

from kbroker.security.authentication.tls import der

from .certificates import ca, encode, leaf

PASSWORD = "sesame"
ROOT, OTHER_ROOT = ca("Root"), ca("Other")
ALICE, BOB = leaf(ROOT, "alice"), leaf(ROOT, "bob")
ENCRYPTION = serialization.BestAvailableEncryption(PASSWORD.encode())
_PKCS = "2a864886f70d01"


def sequence(*elements):
    return encode(0x30, b"".join(elements))


def oid(hexadecimal):
    return encode(6, bytes.fromhex(hexadecimal))


def bag(kind, value, alias=None, key_id=None, is_trusted=False):
    attributes = {
        f"{_PKCS}0914": alias and encode(0x1E, alias.encode("utf-16-be")),
        f"{_PKCS}0915": key_id and encode(4, key_id),
        "6086480186f966adca7b0101": is_trusted and oid("551d2500"),
    }
    found = [sequence(oid(name), encode(0x31, each)) for name, each in attributes.items() if each]
    listed = encode(0x31, b"".join(found)) if found else b""
    return sequence(oid(f"{_PKCS}0c0a010{kind}"), encode(0xA0, value), listed)


def key(issued, *names, encryption=ENCRYPTION):
    form = serialization.PrivateFormat.PKCS8
    encoded = issued.key.private_bytes(serialization.Encoding.DER, form, encryption)
    return bag(2 if encryption is ENCRYPTION else 1, encoded, *names)


def certificate(issued, *names, **more):
    encoded = encode(4, issued.certificate.public_bytes(serialization.Encoding.DER))
    return bag(3, sequence(oid(f"{_PKCS}091601"), encode(0xA0, encoded)), *names, **more)


def trusted(issued, alias=None):
    return certificate(issued, alias, is_trusted=True)


def store(*bags):
    """Return a store without a checksum, whose certificates are not encrypted."""

    def plain(content):
        return sequence(oid(f"{_PKCS}0701"), encode(0xA0, encode(4, content)))

    return sequence(encode(2, b"\3"), plain(sequence(plain(sequence(*bags)))))


def streamed(element):
    """Return the element in BER with indefinite lengths, as Bouncy Castle writes it."""
    if element[0] == 4:
        content = der.content(element)
        return b"\x24\x80" + encode(4, content[:9]) + encode(4, content[9:]) + b"\0\0"
    if element[0] & 0x20:
        return element[:1] + b"\x80" + b"".join(map(streamed, der.children(element))) + b"\0\0"
    return element


def exported(issued, others, encryption=ENCRYPTION):
    """Return a store as `openssl pkcs12 -export` writes it."""
    own = (issued.key, issued.certificate) if issued else (None, None)
    more = [each.certificate for each in others]
    return pkcs12.serialize_key_and_certificates(b"own", *own, more, encryption)


TWO_KEYS = store(
    *(key(ALICE, "a", b"1"), key(BOB, "b", b"2")),
    *(certificate(ALICE, "a", b"1"), certificate(ROOT, "CN=Root")),
    *(certificate(BOB, "b", b"2"), certificate(ROOT, "CN=Root")),
)
MARKED = pkcs12.serialize_java_truststore(
    [pkcs12.PKCS12Certificate(ROOT.certificate, b"root")], ENCRYPTION
)
# Name: (store, password, what is trusted).
CASES = {
    "two keys from one CA": (TWO_KEYS, PASSWORD, [ALICE, BOB]),
    "a key and its CA": (exported(ALICE, [ROOT]), PASSWORD, [ALICE]),
    "a key and an unrelated CA": (exported(ALICE, [ROOT, OTHER_ROOT]), PASSWORD, [ALICE]),
    "a key whose CA is also an entry": (
        store(key(ALICE, "a", b"1"), certificate(ALICE, "a", b"1"), trusted(ROOT, "root")),
        PASSWORD,
        [ALICE, ROOT],
    ),
    "a marked CA": (MARKED, PASSWORD, [ROOT]),
    "a CA without the mark": (exported(None, [ROOT]), PASSWORD, []),
    "a named CA without the mark": (store(certificate(ROOT, "root")), PASSWORD, []),
    "marked CAs without aliases": (
        store(trusted(ROOT), trusted(OTHER_ROOT)),
        None,
        [ROOT, OTHER_ROOT],
    ),
    "two entries of one alias": (
        store(trusted(ROOT, "ca"), trusted(OTHER_ROOT, "CA")),
        None,
        [OTHER_ROOT],
    ),
    "an encrypted CA and no password": (MARKED, None, []),
    "an encrypted key and no password": (exported(ALICE, [ROOT]), None, []),
    "readable certificates and no password": (TWO_KEYS, None, [ALICE, BOB]),
    "an empty password": (
        pkcs12.serialize_java_truststore(
            [pkcs12.PKCS12Certificate(ROOT.certificate, b"root")], serialization.NoEncryption()
        ),
        "",
        [ROOT],
    ),
    "a key that is not encrypted": (
        store(
            key(ALICE, "a", b"1", encryption=serialization.NoEncryption()),
            certificate(ALICE, "a", b"1"),
        ),
        None,
        [],
    ),
    "a key without attributes": (
        store(key(ALICE), key(BOB), certificate(ROOT), certificate(ALICE)),
        None,
        [],
    ),
    "a key id before an alias": (
        store(key(ALICE, "a", b"1"), certificate(ALICE, "b", b"1"), certificate(ROOT, "a")),
        None,
        [ALICE],
    ),
    "a key that only an alias matches": (
        store(key(ALICE, "a", b"1"), certificate(ALICE, "A", b"2"), certificate(ROOT)),
        None,
        [ALICE],
    ),
    "a key id that two certificates have": (
        store(key(ALICE, "a", b"1"), certificate(ALICE, "a", b"1"), certificate(ROOT, "b", b"1")),
        None,
        [ALICE],
    ),
    "indefinite lengths": (streamed(TWO_KEYS), PASSWORD, [ALICE, BOB]),
    "PEM in an alias": (store(trusted(ROOT, "\u2d2d\u2d2d\u2d42\u4547\u494e\u2020")), None, [ROOT]),
}
