"""Records over TLS, a storm of handshakes, and the start of a secure fixture.

Both brokers have an RSA 2048 certificate, and require one from clients.
"""

from __future__ import annotations

import socket
import ssl
import subprocess
import time
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from statistics import median
from typing import TYPE_CHECKING

from kbroker import testing
from kbroker.compat.brokers import API_VERSIONS_V0, HOST, Kbroker
from kbroker.compat.kit.frames import sized
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.raw import RawClient
from kbroker.system.processes import raise_descriptor_limit
from tests.bench import load
from tests.bench.findings import Findings, percentile
from tests.bench.process_stats import RssOverTime
from tests.interop.quorum.nodes import Node

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-tls"
HANDSHAKES = 1000
FIXTURES = 10


def records(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Produce a GB in records of 1 KB after one for warming up, and consume it."""
    count = sizes.gb // 1000
    with _with_tls(broker) as (node, tls_port, pem), RssOverTime(node.pid) as memory:
        load.create_topic(node, TOPIC)
        node.port = tls_port
        java = {"security.protocol": "SSL", **_stores(pem)}
        load.producer_perf(node, TOPIC, count, 1000, (), **java)
        produced = load.producer_perf(node, TOPIC, count, 1000, (), **java)
        files = [f"ssl.{kind}.location={pem}" for kind in ("ca", "key", "certificate")]
        consumed = load.consume(node, TOPIC, 1, count, settings=["security.protocol=SSL", *files])
    values = {"tls.rss": max(megabytes for _, megabytes in memory.points)}
    for name, work in (("produce", produced), ("consume", consumed)):
        values |= {f"tls.{name}.rate": work.mb_per_s, f"tls.{name}.cpu": work.cpu_s_per_gb}
    return Findings(values)


def handshakes(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Time the requests of a connected client while many others shake hands at once."""
    with (
        _with_tls(broker) as (node, tls_port, pem),
        RawClient(HOST, node.port) as client,
        ProcessPoolExecutor(1) as pool,
    ):
        storm = pool.submit(_shake_hands, tls_port, pem)
        probes = []
        while not storm.done():
            sent_s = time.monotonic()
            client.exchange(API_VERSIONS_V0)
            probes.append((sent_s, time.monotonic()))
            time.sleep(0.02)  # more probes would hide a few long waits from the percentile
        began_s, ended_s = storm.result()
    times_ms = [(end - start) * 1000 for start, end in probes if end > began_s and start < ended_s]
    return Findings(
        {"handshakes.p99": percentile(times_ms, 99), "handshakes.time": ended_s - began_s}
    )


def secure_fixture(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Time `broker(secure=True)` from its start to its end, except for the first one."""
    if not isinstance(broker, Kbroker):
        return Findings()
    times_s = []
    for _ in range(1 + FIXTURES):
        began_s = time.monotonic()
        with testing.broker(secure=True) as kafka:
            kafka.client_settings()
        times_s.append(time.monotonic() - began_s)
    return Findings({"secure-fixture": median(times_s[1:])})


def _shake_hands(port: int, pem: str) -> tuple[float, float]:
    """Send all ClientHellos before finishing any handshake. Return the start and end times."""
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
        return began_s, time.monotonic()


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
