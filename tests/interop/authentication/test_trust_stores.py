"""Holds the certificates that kbroker trusts in a store to those that Java trusts."""

import subprocess
from base64 import b64decode
from pathlib import Path

import pytest
from cryptography import x509

from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.tls.stores import NothingTrusted, load_trusted
from tests.kbroker.security.authentication.certificates import pem
from tests.kbroker.security.authentication.java_stores import (
    ALICE,
    BOB,
    CASES,
    OTHER_ROOT,
    PASSWORD,
    TWO_KEYS,
)

# The store's type, and for PKCS12 the algorithms of its certificates and its checksum.
FORMATS = [
    ("JKS", None, None),
    ("PKCS12", None, None),
    ("PKCS12", "PBEWithSHA1AndRC2_40", "HmacPBESHA1"),
    *(
        pytest.param("PKCS12", *each, marks=pytest.mark.full)
        for each in (
            ("PBEWithSHA1AndRC2_128", "HmacPBESHA224"),
            ("PBEWithSHA1AndDESede", "HmacPBESHA384"),
            ("PBEWithSHA1AndRC4_40", "HmacPBESHA512"),
            ("PBEWithSHA1AndRC4_128", "HmacPBESHA512/224"),
            ("PBEWithHmacSHA1AndAES_128", "HmacPBESHA512/256"),
            ("PBEWithHmacSHA512AndAES_256", "NONE"),
            ("NONE", "NONE"),
        )
    ),
]


@pytest.fixture(scope="module")
def java():
    """Return a function from a store's path and password to the certificates that Java trusts."""

    def trusted(path, password):
        print(path, *([] if password is None else [password]), sep="\t", file=process.stdin)
        line = process.stdout.readline()
        assert line, "Java cannot load the store"
        return {x509.load_der_x509_certificate(b64decode(each)) for each in line.split()}

    command = ["java", "-XX:TieredStopAtLevel=1", Path(__file__).with_name("Trusted.java")]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, text=True, bufsize=1, **pipes) as process:
        yield trusted


def ours(path, password):
    texts = {"ssl.truststore.location": str(path)}
    if password is not None:
        texts["ssl.truststore.password"] = password
    try:
        return set(load_trusted(SecuritySettings(texts)))
    except NothingTrusted:
        return set()


@pytest.mark.parametrize("name", CASES)
def test_java_gives_the_recorded_verdict_on_a_store(java, tmp_path, name):
    content, password, expected = CASES[name]
    (tmp_path / "store").write_bytes(content)
    assert java(tmp_path / "store", password) == {each.certificate for each in expected}


@pytest.mark.parametrize(("kind", "cipher", "checksum"), FORMATS)
def test_keytools_store_with_two_keys_and_a_ca_is_read_as_in_java(
    java, tmp_path, kind, cipher, checksum
):
    def keytool(words):
        chosen = {"certProtectionAlgorithm": cipher, "macAlgorithm": checksum}
        options = [f"-J-Dkeystore.pkcs12.{name}={each}" for name, each in chosen.items() if each]
        command = ["keytool", "-J-XX:TieredStopAtLevel=1", *options, *words.split(), "-noprompt"]
        subprocess.run([*command, "-storepass", PASSWORD], cwd=tmp_path, check=True)

    (tmp_path / "keys").write_bytes(TWO_KEYS)
    (tmp_path / "other.pem").write_text(pem([OTHER_ROOT]))
    keytool(
        f"-importkeystore -srckeystore keys -srcstorepass {PASSWORD} -destkeystore store "
        f"-deststoretype {kind}"
    )
    keytool("-importcert -file other.pem -keystore store")
    store = tmp_path / "store"
    expected = {each.certificate for each in (ALICE, BOB, OTHER_ROOT)}
    assert ours(store, PASSWORD) == java(store, PASSWORD) == expected
    assert ours(store, None) == java(store, None)
