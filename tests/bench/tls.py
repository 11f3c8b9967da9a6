"""Records over TLS, and many handshakes at once.

Both brokers have an RSA 2048 certificate, and require one from clients.
"""

import socket
import ssl
import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING

from kbroker.compat.brokers import API_VERSIONS_V0, HOST, Kbroker
from kbroker.compat.kit.frames import sized
from kbroker.compat.kit.ports import free_ports
from kbroker.system.processes import raise_descriptor_limit
from tests.bench import load
from tests.bench.findings import Findings
from tests.interop.quorum.nodes import Node

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-tls"
HANDSHAKES = 1000


def records(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Produce a GB in records of 1 KB after one for warming up, and consume it."""
    count = sizes.gb // 1000
    with _with_tls(broker) as (node, tls_port, pem):
        load.create_topic(node, TOPIC)
        node.port = tls_port
        java = {"security.protocol": "SSL", **_stores(pem)}
        with load.producer(node, **java) as produce:
            produce(TOPIC, count, 1000)
            produced = produce(TOPIC, count, 1000)
        files = [f"ssl.{kind}.location={pem}" for kind in ("ca", "key", "certificate")]
        consumed = load.consume(node, TOPIC, 1, count, settings=["security.protocol=SSL", *files])
    found = produced.findings("tls.produce")
    found.add(consumed.findings("tls.consume"))
    return found


def handshakes(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    with _with_tls(broker) as (_, tls_port, pem):
        return Findings({"handshakes": _shake_hands(tls_port, pem)})


def _shake_hands(port: int, pem: str) -> float:
    """Send all ClientHellos before finishing any handshake. Return the seconds for all."""
    raise_descriptor_limit()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(pem)
    context.load_cert_chain(pem)
    with ExitStack() as stack:
        clients = []
        for _ in range(HANDSHAKES):
            plain = socket.create_connection((HOST, port))
            client = context.wrap_socket(plain, server_hostname=HOST, do_handshake_on_connect=False)
            clients.append(stack.enter_context(client))
        began_s = time.monotonic()
        for client in clients:
            client.setblocking(False)
            with suppress(ssl.SSLWantReadError):
                client.do_handshake()
        for client in clients:
            client.settimeout(120)
            client.sendall(sized(API_VERSIONS_V0))
        if not all(client.recv(1) for client in clients):
            raise ConnectionError("the broker closed a connection")
        return time.monotonic() - began_s


@contextmanager
def _with_tls(broker: BrokerProcess) -> Iterator[tuple[Node, int, str]]:
    """Replace the broker with one of its kind. Yield it, its TLS port, and the PEM file of all."""
    broker.kill()
    pem = str(broker.folder / "identity.pem")
    request = f"req -x509 -newkey rsa:2048 -nodes -subj /CN=bench -addext subjectAltName=IP:{HOST}"
    subprocess.run(
        ["openssl", *request.split(), "-keyout", pem, "-out", pem], check=True, capture_output=True
    )
    plain, controller, tls = free_ports(3)
    ports = {"PLAINTEXT": plain, "CONTROLLER": controller, "SSL": tls}
    node = Node(
        broker.folder / "tls",
        1,
        is_ours=isinstance(broker, Kbroker),
        ports=(plain, controller),
        quorum={"controller.quorum.voters": f"1@{HOST}:{controller}"},
        settings={
            "listeners": ",".join(f"{name}://{HOST}:{port}" for name, port in ports.items()),
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
            "socket.listen.backlog.size": str(HANDSHAKES),
            "ssl.client.auth": "required",
            **_stores(pem),
        },
    )
    node.start()
    try:
        yield node, tls, pem
    finally:
        node.kill()


def _stores(pem: str) -> dict[str, str]:
    return {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": pem,
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": pem,
    }
