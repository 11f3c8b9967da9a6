"""Holds kbroker's verdicts on certificates to Java's, in handshakes between the two."""

import socket
import subprocess
from itertools import product
from pathlib import Path

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config import ConfigError
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.tls.contexts import client_context
from kbroker.security.authentication.tls.server import TlsServer
from kbroker.security.authentication.tls.session import TlsSocket
from tests.kbroker.security.authentication import certificates as matrix

VERSIONS = ["TLSv1.2", "TLSv1.3"]
SAMPLE = (
    *("an intermediate", "SHA-1 with RSA", "an RSA-1024 leaf", "an expired root"),
    *("a leaf with its CA's subject", "the second of two CAs of one name", "a DSA-1024 root"),
    *("a forged root that is sent", "an expired leaf", "a trusted leaf as an issuer"),
    *("another host", "localhost outside constraints", "the less specific of two common names"),
    *("a missing policy that a CA requires", "a signing leaf with its CA's subject as an issuer"),
)


@pytest.fixture(scope="module")
def java():
    source = Path(__file__).with_name("Handshakes.java")
    command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", source]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, text=True, bufsize=1, **pipes) as process:
        yield process


def stores(directory, chains, trusted):
    directory.mkdir()
    (directory / "trusted").write_text(matrix.pem(trusted))
    for number, chain in enumerate(filter(None, chains)):
        (directory / f"key{number}").write_text(chain[0].key_pem)
        (directory / f"chain{number}").write_text(matrix.pem(chain))
    return directory


def against_java(java, version, host, server, client):
    """Return "ok" or the failure. One side is Java's directory, the other kbroker's stores."""
    is_server = isinstance(client, Path)
    chain, trusted = server if is_server else client
    texts = matrix.settings(chain, trusted, version)
    settings = SecuritySettings(texts | {"ssl.client.auth": "required" if trusted else "none"})
    try:
        context = TlsServer(settings, "SSL").context if is_server else client_context(settings)
    except ConfigError as error:
        return str(error)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT_S)
        ends = ("-", client) if is_server else (server, "-")
        print(version, host, listener.getsockname()[1], *ends, sep="\t", file=java.stdin)
        plain, _ = listener.accept()
    plain.settimeout(TIMEOUT_S)
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    session = context.accept() if is_server else context.connect(host)
    try:
        with plain, TlsSocket(plain, session) as secured:
            secured.sendall(b"\1")
            ours = "ok" if secured.read(1) == b"\1" else "closed"
    except OSError as error:
        ours = str(error)
    theirs = java.stdout.readline().strip()
    return ours if ours == theirs else f"{ours} / {theirs}"


def combinations():
    """Yield all cases. `tests/` has their verdicts too, so only a sample runs for each change."""
    for name, role, version in product(matrix.CASES, ("server", "client"), VERSIONS):
        is_sampled = name in SAMPLE and version == "TLSv1.3"
        yield pytest.param(name, role, version, marks=() if is_sampled else pytest.mark.full)


@pytest.mark.parametrize(("name", "role", "version"), list(combinations()))
def test_kbroker_on_either_side_gives_the_verdict_of_java(java, tmp_path, name, role, version):
    case = matrix.CASES[name]()
    server, client = matrix.sides(case, role)
    java_server = stores(tmp_path / "server", server[:1], server[1])
    java_client = stores(tmp_path / "client", client[:1], client[1])
    print(version, case.host, 0, java_server, java_client, sep="\t", file=java.stdin)
    verdicts = {
        "Java": java.stdout.readline().strip(),
        "server": against_java(java, version, case.host, server, java_client),
        "client": against_java(java, version, case.host, java_server, client),
    }
    expected = dict.fromkeys(verdicts, matrix.is_accepted(name, role, version))
    if name in matrix.STRICTER:
        expected |= {"Java": True, role: True}
    if name == "a trusted leaf without its CA" and role == "client":
        expected |= {"Java": False, "server": False}  # Java sends no key whose CA is not named
    if name == "a trusted MD5 leaf" and (role, version) != ("client", "TLSv1.2"):
        expected[role] = False  # OpenSSL does not send it to Java, which lists no MD5
    assert {side: text == "ok" for side, text in verdicts.items()} == expected, verdicts


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("trusted", [0, 1])
def test_a_java_client_with_two_keys_picks_the_one_of_the_listeners_ca(
    java, tmp_path, trusted, version
):
    cases = [matrix.direct(matrix.ca(name)) for name in ("First", "Second")]
    server, client = matrix.sides(cases[trusted], "client")
    directory = stores(tmp_path / "client", [each.chain for each in cases], client[1])
    assert against_java(java, version, matrix.HOST, server, directory) == "ok"
