"""A trust store admits only the peers that Java would admit with it."""

import pytest

from kbroker.config import ConfigError
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.tls.stores import load_trusted

from . import certificates as matrix
from .java_stores import ALICE, BOB, CASES, MARKED, PASSWORD, ROOT, TWO_KEYS, exported
from .sessions import client, server, shake

OWN = matrix.leaf(ROOT)


@pytest.fixture
def keys(tmp_path):
    """Return a function that writes a trust store and returns its settings."""

    def write(content, password=None):
        (tmp_path / "store").write_bytes(content)
        found = {"ssl.truststore.location": str(tmp_path / "store")}
        return found if password is None else found | {"ssl.truststore.password": password}

    return write


def listener(texts):
    return server([OWN], [ROOT], **texts, **{"ssl.truststore.certificates": ""})


@pytest.mark.parametrize("name", CASES)
def test_a_pkcs12_store_trusts_the_certificates_that_java_trusts(keys, name):
    content, password, expected = CASES[name]
    settings = SecuritySettings(keys(content, password))
    if expected:
        assert set(load_trusted(settings)) == {each.certificate for each in expected}
    else:
        with pytest.raises(ConfigError, match="trusts no certificate"):
            load_trusted(settings)


def test_a_stranger_from_the_ca_of_two_key_entries_is_refused(keys):
    context = listener(keys(TWO_KEYS, PASSWORD))
    for each in (ALICE, BOB):
        assert shake(context, client([each, ROOT], [ROOT])) is None
    assert "CA is unknown" in shake(context, client([matrix.leaf(ROOT, "eve"), ROOT], [ROOT]))


@pytest.mark.parametrize(
    ("content", "password", "advice"),
    [
        (exported(ALICE, [ROOT]), None, "ssl.truststore.password"),
        (exported(None, [ROOT]), PASSWORD, "keytool -importcert"),
    ],
    ids=["no password", "no mark"],
)
def test_a_listener_whose_store_trusts_nothing_starts_and_refuses_every_certificate(
    keys, monkeypatch, tmp_path, caplog, content, password, advice
):
    (tmp_path / "system.pem").write_text(matrix.pem([ROOT]), "utf-8")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    context = listener(keys(content, password))
    assert advice in caplog.text
    for chain in ([ALICE], [ALICE, ROOT], [ROOT]):
        assert "not trusted" in shake(context, client(chain, [ROOT]))
    with pytest.raises(ConfigError, match=advice):
        client([], [], **keys(content, password))


def test_a_listener_that_asks_for_no_certificate_needs_no_trust_store_password(keys, caplog):
    context = server([OWN], **keys(exported(OWN, [ROOT])))
    assert shake(context, client([], [ROOT])) is None
    assert not caplog.records


@pytest.mark.parametrize("password", ["", "wrong sesame"])
def test_a_wrong_trust_store_password_is_refused_by_a_listener(keys, password):
    with pytest.raises(ConfigError, match=r"ssl\.truststore\.password: the password is wrong"):
        listener(keys(MARKED, password))


def test_a_store_with_an_unknown_cipher_is_refused_and_the_error_says_so(keys):
    unchecked = matrix.encode(0x30, b"".join(matrix.der.children(MARKED)[:2]))
    aes, camellia = bytes.fromhex("60864801650304012a"), bytes.fromhex("60864801650304017f")
    with pytest.raises(ConfigError, match=r"location: .* algorithm that is not supported"):
        listener(keys(unchecked.replace(aes, camellia), PASSWORD))


# The keys are random, so the damage may hit a serial number. Outside tests, that is only a warning.
@pytest.mark.filterwarnings("ignore::cryptography.utils.CryptographyDeprecationWarning")
def test_a_damaged_store_is_refused_or_trusts_no_more_than_before(keys):
    for at in range(0, len(TWO_KEYS), 5):
        flipped = TWO_KEYS[:at] + bytes([TWO_KEYS[at] ^ 0x81]) + TWO_KEYS[at + 1 :]
        for content in (TWO_KEYS[:at], flipped):
            try:
                found = load_trusted(SecuritySettings(keys(content)))
            except ConfigError:
                continue
            assert ROOT.certificate not in found
