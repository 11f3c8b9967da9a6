"""Which certificates are trusted, in handshakes between two of kbroker's contexts."""

# needs: openssl

import _ssl
import shutil
import socket
import ssl
import subprocess
import sys
from contextlib import nullcontext, suppress

import pytest
from OpenSSL import SSL

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config import ConfigError
from kbroker.security.authentication.errors import AuthenticationError, TlsError
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.tls import contexts, hosts, session, trust
from kbroker.security.authentication.tls.server import TlsServer

from . import certificates as matrix
from .certificates import CASES, HOST, Case, ca, direct, leaf, rsa_key
from .sessions import client, connected, server, shake

pytestmark = pytest.mark.filterwarnings("ignore:DSA is deprecated")
T61_NAME = (b"\x0c\x06Muller", b"\x14\x06M\xfcller")


def is_served(context, stock_client):
    """Return whether a client of Python's `ssl` completes a handshake."""
    up, down, listener = ssl.MemoryBIO(), ssl.MemoryBIO(), context.accept()
    dialler = stock_client.wrap_bio(down, up)
    with suppress(TlsError):
        for _ in range(3):
            with suppress(ssl.SSLWantReadError):
                dialler.do_handshake()
            listener.feed(up.read())
            if listener.shake_hands():
                return True
            down.write(listener.take_output())
    return False


def refusal(case, role="server", version=None):
    serving, dialling = matrix.sides(case, role)
    return shake(server(*serving, version), client(*dialling, version), case.host)


@pytest.fixture
def sending_anything(monkeypatch):
    """Let the presenting side load what kbroker refuses at a start, so that its peer must judge."""
    monkeypatch.setattr(contexts, "check_strength", lambda *_, **__: None)


@pytest.mark.parametrize("role", ["server", "client"])
@pytest.mark.parametrize("name", CASES)
def test_a_chain_gets_the_verdict_of_java(sending_anything, name, role):
    problem = refusal(CASES[name](), role, "TLSv1.2")
    assert (problem is None) == matrix.is_accepted(name, role, "TLSv1.2"), problem
    assert (
        problem is None
        or "cannot be checked" not in problem
        or "DER" in name
        or "unreadable" in name
    )


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("an unknown CA", "its CA is unknown; add it to the trust store"),
        ("a third CA of the same name", "add the CA that signed it"),
        ("an expired intermediate", "has expired; renew it"),
        ("a root without basicConstraints", "needs basicConstraints"),
        ("a client's purpose", "extended key usage"),
        ("an RSA-512 root", "too small; create one with RSA-2048"),
        ("a path that is too long", "PATH_LENGTH_EXCEEDED"),
        ("a policy that a CA requires", "requires an explicit policy"),
        ("a leaf with the subject of its intermediate", "another subject than its CA"),
        ("a leaf that is not DER", "cannot be checked: ValueError"),
        ("a key only for encipherment before an unreadable certificate", "key usage"),
        ("a signing leaf with its CA's subject as an issuer", "CA:TRUE"),
        ("localhost outside constraints", "outside the name constraints"),
        ("the less specific of two common names", f"not valid for '{HOST}'"),
        ("another host", f"not valid for '{HOST}'"),
        ("another address", "not valid for '127.0.0.2'"),
    ],
)
def test_a_refusal_names_its_cause(name, expected):
    assert expected in refusal(CASES[name]())


@pytest.mark.parametrize("name", matrix.ONLY_WITH_TLS_1_2)
def test_a_signature_that_only_tls_1_2_has_is_refused_with_tls_1_3(name):
    assert "TLSv1.3 does not allow" in refusal(CASES[name]())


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


def test_a_dsa_key_ends_the_start_without_a_warning_from_cryptography():
    texts = matrix.settings(direct(key=matrix.dsa.generate_private_key(1024)).chain, [])
    # In a process of its own, because pytest replaces the filters of warnings.
    program = (
        "from kbroker.security.authentication.settings import SecuritySettings\n"
        "from kbroker.security.authentication.tls.server import TlsServer\n"
        f"TlsServer(SecuritySettings({texts!r}), 'SSL')"
    )
    ended = subprocess.run(
        [sys.executable, "-"], input=program, capture_output=True, text=True, check=False
    )
    assert "cannot use a DSA key" in ended.stderr
    assert "deprecated" not in ended.stderr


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
    assert all(map(str.__contains__, caplog.messages, expected, strict=True))


def test_an_own_weak_certificate_is_warned_of_at_the_start(caplog):
    server(direct(algorithm="ec sha1").chain)
    assert "SHA-1" in caplog.text


@pytest.mark.filterwarnings("ignore:ssl.TLSVersion.TLSv1")
@pytest.mark.parametrize("algorithm", [None, "ec sha1"])
def test_a_weak_certificate_enables_no_weak_protocol_or_suite(algorithm):
    weak = server(direct(key=rsa_key(1024), algorithm=algorithm).chain)
    for version, suites, is_accepted in [
        (ssl.TLSVersion.TLSv1_2, "ALL", True),
        (ssl.TLSVersion.TLSv1_1, "ALL", False),
        (ssl.TLSVersion.TLSv1_2, "eNULL:aNULL:kRSA:SHA1", False),
    ]:
        old = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        old.check_hostname, old.verify_mode = False, ssl.CERT_NONE
        old.set_ciphers(f"{suites}:@SECLEVEL=0")
        old.minimum_version = old.maximum_version = version
        assert is_served(weak, old) == is_accepted


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is not installed")
@pytest.mark.parametrize("digest", ["SHA256", "SHA1"])
def test_a_small_key_enables_no_sha_1_signature_in_the_handshake(digest):
    weak = server(direct(key=rsa_key(1024)).chain)
    refused = pytest.raises(TlsError, match="no shared signature algorithms")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT_S)
        command = f"openssl s_client -tls1_2 -cipher ALL:@SECLEVEL=0 -sigalgs RSA+{digest}"
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        with (
            subprocess.Popen([*command.split(), "-connect", address], stdin=subprocess.DEVNULL),
            refused if digest == "SHA1" else nullcontext(),
            listener.accept()[0] as plain,
        ):
            assert session.TlsSocket(plain, weak.accept()).readable()


@pytest.mark.parametrize("own", [{}, {"key": rsa_key(1024), "algorithm": "ec sha1"}])
def test_a_ca_of_the_system_may_not_sign_with_sha_1(monkeypatch, tmp_path, own):
    root = ca()
    (tmp_path / "system.pem").write_text(matrix.pem([root]), "utf-8")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    context = client(direct(**own).chain, [])
    assert shake(server(direct(root).chain), context) is None
    assert "SHA-1" in shake(server(direct(root, algorithm="ec sha1").chain), context)
    assert "key usage" in shake(
        server(direct(root, extensions=[matrix.usage("key_agreement")]).chain), context
    )


@pytest.mark.slow
@pytest.mark.parametrize("name", [*matrix.REFUSED, "SHA-1 with RSA", "an RSA-1024 root"])
def test_a_weak_own_certificate_changes_no_verdict(sending_anything, name):
    case, own = CASES[name](), direct(algorithm="ec sha1")
    problem = shake(server(own.chain, case.trusted), client(case.chain, own.trusted))
    assert (problem is None) == (name in matrix.ACCEPTED), problem


def test_only_the_listed_suites_of_tls_1_3_are_enabled():
    case = direct()
    small, large = (
        {"ssl.cipher.suites": f"TLS_AES_{each}"} for each in ("128_GCM_SHA256", "256_GCM_SHA384")
    )
    listener = server(case.chain, **small)
    assert shake(listener, client([], case.trusted, **small)) is None
    assert "no shared cipher" in shake(listener, client([], case.trusted, **large))


def test_a_key_for_encipherment_is_accepted_if_a_suite_uses_it():
    case = CASES["a key only for encipherment"]()
    suite = {"ssl.cipher.suites": "TLS_RSA_WITH_AES_128_GCM_SHA256"}
    assert shake(server(case.chain, **suite), client([], case.trusted, **suite)) is None


def test_a_servers_key_usage_must_suit_the_negotiated_suite():
    exchange, signed = "TLS_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
    for use, suite in ("key_encipherment", signed), ("digital_signature", exchange):
        case = direct(key=rsa_key(2048), extensions=[matrix.usage(use)])
        both = client([], case.trusted, **{"ssl.cipher.suites": f"{exchange},{signed}"})
        assert "key usage" in shake(server(case.chain, **{"ssl.cipher.suites": suite}), both)


def bare_client(case, version):
    context = SSL.Context(SSL.TLS_CLIENT_METHOD)
    context.set_max_proto_version(version)
    context.use_certificate(case.chain[0].certificate)
    context.use_privatekey(case.chain[0].key)
    return context


@pytest.mark.parametrize("version", [SSL.TLS1_2_VERSION, SSL.TLS1_3_VERSION])
def test_a_client_that_offers_its_last_session_is_verified_again(version):
    case = direct()
    listener, context = server(case.chain, case.trusted), bare_client(case, version)
    first, second = SSL.Connection(context), SSL.Connection(context)
    still_open = connected(listener, first)
    second.set_session(first.get_session())
    assert connected(listener, second).peer_certificate == still_open.peer_certificate
    assert still_open.peer_certificate == case.chain[0].certificate


def test_a_client_cannot_renegotiate():
    case = direct()
    dialler = SSL.Connection(bare_client(case, SSL.TLS1_2_VERSION))
    accepted = connected(server(case.chain, case.trusted), dialler)
    assert dialler.renegotiate()
    with pytest.raises(SSL.WantReadError):
        dialler.do_handshake()
    accepted.feed(dialler.bio_read(1 << 16))
    assert accepted.read_into(memoryview(bytearray(1))) is None
    dialler.bio_write(accepted.take_output())
    with pytest.raises(SSL.Error, match="no renegotiation"):
        dialler.do_handshake()


def certificate_request(context):
    """Return what a TLS 1.2 listener sends first, which is not encrypted."""
    dialler, listener = client([], [ca()]).connect(HOST), context.accept()
    dialler.shake_hands()
    listener.feed(dialler.take_output())
    listener.shake_hands()
    return listener.take_output()


def test_a_listener_names_each_trusted_subject_once():
    trusted = [ca("First"), ca("Second"), ca("Second")]
    sent = certificate_request(server([leaf(None)], trusted, "TLSv1.2"))
    assert (sent.count(b"First"), sent.count(b"Second")) == (1, 1)


def test_a_listener_names_no_subject_if_they_are_too_many(monkeypatch, caplog):
    monkeypatch.setattr(contexts, "AUTHORITY_BYTES_MAX", 30)
    sent = certificate_request(server([leaf(None)], [ca("First"), ca("Second")], "TLSv1.2"))
    assert b"First" not in sent
    assert "too many CAs" in caplog.text


@pytest.mark.parametrize(
    "name",
    [
        *("SHA-1 with ECDSA", "an RSA-1024 leaf", "an expired root"),
        *("a leaf with its CA's subject", "the second of two CAs of one name"),
    ],
)
def test_a_store_in_common_use_is_accepted_when_the_handshake_arrives_in_pieces(name):
    case = CASES[name]()
    assert (
        shake(server(case.chain, case.trusted), client(case.chain, case.trusted), step=50) is None
    )


def test_a_trusted_client_cannot_issue_itself_another_name_on_a_static_python(monkeypatch):
    monkeypatch.delattr(_ssl, "__file__", raising=False)
    assert "CA:TRUE" in refusal(matrix.signed_by_a_trusted_leaf(name="admin"), "client")
    assert refusal(direct(algorithm="ec sha1"), "client") is None


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("make", [direct, CASES["an unknown CA"]])
@pytest.mark.parametrize("function", ["wrapper", "verify", "to_cryptography"])
@pytest.mark.parametrize("error", [TimeoutError, SystemExit])
def test_a_signal_handler_that_raises_in_the_callback_refuses_the_peer(make, function, error):
    case = make()
    ends = server(case.chain), client([], case.trusted)

    def interrupt(frame, event, _):  # "wrapper" is pyOpenSSL's, the first frame below OpenSSL
        is_in_library = "OpenSSL" in frame.f_code.co_filename or function == "verify"
        if event == "call" and frame.f_code.co_name == function and is_in_library:
            raise error

    sys.setprofile(interrupt)
    try:
        problem = shake(*ends)
    finally:
        sys.setprofile(None)
    assert "not trusted" in problem or "certificate verify failed" in problem


def test_a_peer_that_leaves_without_close_notify_is_no_tls_error():
    case = direct()
    ends = client([], case.trusted).connect(HOST), (listener := server(case.chain)).accept()
    for end, other in (ends, ends[::-1]) * 2:
        end.shake_hands()
        if output := end.take_output():
            other.feed(output)
    ends[1].feed(b"")
    assert ends[1].read_into(memoryview(bytearray(1))) == 0
    health_check = listener.accept()
    health_check.feed(b"")
    with pytest.raises(ConnectionResetError):
        health_check.shake_hands()


def test_an_error_in_a_check_refuses_the_peer_and_is_named(monkeypatch):
    monkeypatch.setattr(hosts, "is_named", lambda *_: 1 / 0)
    assert "not trusted: it cannot be checked: ZeroDivisionError" in refusal(direct())


def test_an_error_while_a_complaint_is_judged_refuses_the_peer(monkeypatch):
    monkeypatch.setattr(trust, "_is_signed_by", lambda *_: 1 / 0)
    assert "ZeroDivisionError" in refusal(CASES["a third CA of the same name"]())


def test_a_path_that_openssl_passes_must_still_end_in_the_trust_store():
    verification = trust.Verification({ca().certificate})
    with pytest.raises(trust.Untrusted, match="its CA is unknown"):
        verification.confirm(leaf(None).certificate, 0, "TLSv1.3")


def test_a_ca_for_e_mail_below_a_ca_of_the_system_may_not_sign_a_server(monkeypatch, tmp_path):
    case = CASES["a CA for e-mail"]()
    (tmp_path / "system.pem").write_text(matrix.pem(case.trusted), "utf-8")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    assert "extended key usage" in shake(server(case.chain), client([], []))


def test_a_client_whose_subject_is_a_t61_string_with_an_umlaut_is_told_the_cause():
    own = leaf(None, "Muller", respelled=T61_NAME)
    listener = TlsServer(SecuritySettings(matrix.settings(direct().chain, [own])), "SSL")
    with pytest.raises(AuthenticationError, match="T61String that is not ASCII; issue it with"):
        listener.principal(own.certificate)


@pytest.mark.parametrize("role", ["server", "client"])
def test_a_ca_whose_subject_is_a_t61_string_with_an_umlaut_is_trusted(role):
    root = ca("Muller", respelled=T61_NAME)
    assert refusal(direct(root, respelled=T61_NAME), role) is None
    assert "CA:TRUE" in refusal(Case([leaf(other := leaf(None, "peer"))], [root, other]), role)
