"""Which certificates are trusted, in handshakes between two of kbroker's contexts."""

from __future__ import annotations

import gc
import shutil
import socket
import ssl
import subprocess
from contextlib import nullcontext, suppress

import pytest

from kbroker.config import ConfigError
from kbroker.network.tls import describe_tls_error
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.tls import contexts, openssl, trust
from kbroker.security.authentication.tls.server import TlsServer

from . import certificates as matrix
from .certificates import CASES, HOST, Case, ca, direct, leaf, rsa_key

pytestmark = [
    pytest.mark.filterwarnings("ignore:DSA is deprecated"),
    pytest.mark.skipif(
        not openssl.Context(ssl.PROTOCOL_TLS_CLIENT).is_extended,
        reason="this Python is not linked dynamically with OpenSSL 3",
    ),
]


def server(chain, trusted=(), version=None, **more):
    texts = matrix.settings(chain, trusted, version) | more
    texts["ssl.client.auth"] = "required" if trusted else "none"
    return TlsServer(SecuritySettings(texts), "SSL").context


def client(chain, trusted, version=None, **more):
    return contexts.client_context(
        SecuritySettings(matrix.settings(chain, trusted, version) | more)
    )


def shake(server_context, client_context, host=HOST):
    """Return None, or the error of the side that refuses first."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (
        client_context.wrap_bio(down, up, server_hostname=host),
        server_context.wrap_bio(up, down, server_side=True),
    )
    try:
        for end in ends * 4:
            with suppress(ssl.SSLWantReadError):
                end.do_handshake()
    except ssl.SSLError as error:
        return describe_tls_error(error)
    assert all(end.cipher() for end in ends)
    return None


def refusal(case, role="server", version=None):
    serving, dialling = matrix.sides(case, role)
    return shake(server(*serving, version), client(*dialling, version), case.host)


@pytest.fixture
def sending_anything(monkeypatch):
    """Let the presenting side load what kbroker refuses at a start, so that its peer must judge."""
    monkeypatch.setattr(contexts, "_check_strength", lambda chain: None)


@pytest.mark.slow
@pytest.mark.parametrize("role", ["server", "client"])
@pytest.mark.parametrize("name", CASES)
def test_a_chain_gets_the_verdict_of_java(sending_anything, name, role):
    problem = refusal(CASES[name](), role, "TLSv1.2")
    assert (problem is None) == matrix.is_accepted(name, role, "TLSv1.2"), problem
    assert problem is None or "unspecified" not in problem


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("an unknown CA", "add its CA to the trust store"),
        ("a third CA of the same name", "signature failure); add the CA that signed it"),
        ("an expired intermediate", "has expired); renew it"),
        ("a root without basicConstraints", "needs basicConstraints"),
        ("a client's purpose", "extended key usage"),
        ("an RSA-512 root", "CA certificate key too weak); create a key"),
        ("another host", f"not valid for '{HOST}'"),
        ("another address", "not valid for '127.0.0.2'"),
    ],
)
def test_a_refusal_names_its_cause(name, expected):
    assert expected in refusal(CASES[name]())


def test_a_chain_that_is_signed_with_dsa_is_refused_with_tls_1_3():
    assert "TLS 1.3 has no DSA" in refusal(CASES["a DSA-1024 root"]())


def test_a_host_name_is_not_verified_if_the_algorithm_is_empty_but_the_chain_is():
    case, unnamed = direct(name="other"), {"ssl.endpoint.identification.algorithm": ""}
    assert shake(server(case.chain), client([], case.trusted, **unnamed)) is None
    assert "not trusted" in shake(server(case.chain), client([], [ca()], **unnamed))


def test_a_host_name_is_verified_where_openssl_judges_the_constraints():
    case = CASES["a name within constraints"]()
    case.host = "other.example.test"
    assert "not valid for" in refusal(case)


@pytest.mark.parametrize(
    ("make", "expected"),
    [
        (lambda: direct(key=rsa_key(512)), "too small; create one with RSA-2048"),
        (lambda: direct(matrix.rsa_ca(1024), algorithm="rsa md5"), "sign it with SHA-256"),
        (lambda: direct(key=matrix.dsa.generate_private_key(1024)), "cannot use a DSA key"),
    ],
)
def test_an_own_certificate_that_no_client_accepts_ends_the_start(make, expected):
    with pytest.raises(ConfigError, match=f"ssl.keystore.key: .*{expected}"):
        server(make().chain)


@pytest.mark.parametrize(
    ("make", "expected"),
    [
        (direct, []),
        (lambda: direct(ca(algorithm="ec sha1")), []),
        (lambda: direct(algorithm="ec sha1"), [f"'CN={HOST}' has a SHA-1 signature."]),
        (lambda: direct(key=rsa_key(1024), algorithm="ec sha1"), ["1024 bits and a SHA-1"]),
        (CASES["an RSA-1024 root that is not sent"], ["'CN=CA' has a key of only 1024 bits."]),
        (CASES["an expired root"], ["'CN=CA' is in the trust store and has expired."]),
    ],
)
def test_a_weak_certificate_is_warned_of_once(caplog, make, expected):
    case = make()
    assert [refusal(case), refusal(case, "client")] == [None, None]
    assert len(caplog.messages) == len(expected)
    assert all(map(str.__contains__, caplog.messages, expected))


def test_an_own_weak_certificate_is_warned_of_at_the_start(caplog):
    server(direct(algorithm="ec sha1").chain)
    assert "SHA-1" in caplog.text


@pytest.mark.filterwarnings("ignore:ssl.TLSVersion.TLSv1")
def test_a_weak_certificate_enables_no_weak_protocol_or_suite():
    weak = server(direct(key=rsa_key(1024)).chain)
    assert weak.security_level == ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).security_level
    assert weak.get_ciphers() == server(direct().chain).get_ciphers()
    for version, suites, is_accepted in [
        (ssl.TLSVersion.TLSv1_2, "ALL", True),
        (ssl.TLSVersion.TLSv1_1, "ALL", False),
        (ssl.TLSVersion.TLSv1_2, "eNULL:aNULL:kRSA:SHA1", False),
    ]:
        old = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        old.check_hostname, old.verify_mode = False, ssl.CERT_NONE
        old.set_ciphers(f"{suites}:@SECLEVEL=0")
        old.minimum_version = old.maximum_version = version
        assert (shake(weak, old) is None) == is_accepted


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is not installed")
@pytest.mark.parametrize("digest", ["SHA256", "SHA1"])
def test_a_weak_certificate_enables_no_sha_1_signature_in_the_handshake(digest):
    weak = server(direct(key=rsa_key(1024)).chain)
    refused = pytest.raises(ssl.SSLError, match="NO_SHARED_SIGNATURE_ALGORITHMS")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        command = f"openssl s_client -tls1_2 -cipher ALL:@SECLEVEL=0 -sigalgs RSA+{digest}"
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        with (
            subprocess.Popen([*command.split(), "-connect", address], stdin=subprocess.DEVNULL),
            refused if digest == "SHA1" else nullcontext(),
            weak.wrap_socket(listener.accept()[0], server_side=True) as secured,
        ):
            assert secured.version() == "TLSv1.2"


def test_a_weak_own_certificate_does_not_weaken_what_openssl_accepts_of_a_peer():
    own, peer = direct(key=rsa_key(1024)), direct(algorithm="ec sha1")
    context = client(own.chain, [])
    context.load_verify_locations(cadata=matrix.pem(peer.trusted))  # as if the system trusted it
    assert "digest algorithm too weak" in shake(server(peer.chain), context)


def test_a_key_for_encipherment_is_accepted_if_a_suite_uses_it():
    case = CASES["a key only for encipherment"]()
    suite = {"ssl.cipher.suites": "TLS_RSA_WITH_AES_128_GCM_SHA256"}
    assert shake(server(case.chain, **suite), client([], case.trusted, **suite)) is None


def certificate_request(context):
    """Return what a TLS 1.2 listener sends first, which is not encrypted."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    for end in (
        client([], [ca()]).wrap_bio(down, up, server_hostname=HOST),
        context.wrap_bio(up, down, server_side=True),
    ):
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    return down.read()


def test_a_listener_names_each_trusted_subject_once():
    trusted = [ca("First"), ca("Second"), ca("Second")]
    sent = certificate_request(server([leaf(None)], trusted, "TLSv1.2"))
    assert (sent.count(b"First"), sent.count(b"Second")) == (1, 1)


def test_a_listener_names_no_subject_if_they_are_too_many(monkeypatch, caplog):
    monkeypatch.setattr(contexts, "AUTHORITY_BYTES_MAX", 30)
    sent = certificate_request(server([leaf(None)], [ca("First"), ca("Second")], "TLSv1.2"))
    assert b"First" not in sent
    assert "too many CAs" in caplog.text


def test_the_search_for_a_path_is_bounded():
    roots = [ca() for _ in range(trust.SIGNATURES_MAX + 1)]
    assert refusal(Case([leaf(roots[-2])], roots)) is None
    assert "chain too long" in refusal(Case([leaf(roots[-1])], roots))


def test_a_key_that_no_trusted_ca_has_certified_verifies_no_signature(monkeypatch):
    used, verify = [], trust._is_signed_by
    monkeypatch.setattr(
        trust, "_is_signed_by", lambda own, issuer: used.append(issuer) or verify(own, issuer)
    )
    root = ca()
    assert "not trusted" in refusal(Case(matrix.chain_of(4).chain, [root]), "client")
    assert used == [root.certificate]


def test_a_certificate_that_cryptography_cannot_read_is_judged_by_openssl():
    odd = [matrix.NOT_DER]
    assert refusal(direct(extensions=odd)) is None
    assert "not trusted" in refusal(Case(direct(extensions=odd).chain, [ca()]))


def test_a_failure_of_the_verification_itself_refuses_the_peer(caplog):
    case, context = direct(), openssl.Context(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=matrix.pem(case.trusted))
    context.verify_with(lambda chain, version: 1 / 0)
    gc.collect(0)
    assert "not trusted" in shake(server(case.chain), context)
    assert "ZeroDivisionError" in caplog.text


def test_without_access_to_openssl_its_rules_apply_and_errors_name_the_fix(monkeypatch):
    weak = server(direct(root := ca(), algorithm="ec sha1").chain)
    monkeypatch.setattr(openssl, "_library", lambda: None)
    assert refusal(direct(), "client") is None
    assert "not trusted" in refusal(CASES["an unknown CA"](), "client")
    assert "another subject than its CA" in refusal(direct(ca(HOST)))
    assert "sign the certificate with SHA-256" in shake(weak, client([], [root]))
    with pytest.raises(ConfigError, match="key too small; create a key with RSA-2048"):
        server(direct(key=rsa_key(1024)).chain)
