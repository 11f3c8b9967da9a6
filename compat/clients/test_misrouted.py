"""A wrong port map leads a connection to another broker than the client meant (KIP-1242).

Java's client names the expected broker on every connection to one that it knows from metadata. When
that is refused, it starts again at its bootstrap address.
"""

import socket
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Self

import pytest

from kbroker.compat.apache import chosen
from kbroker.compat.brokers import HOST
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.clients.records import assert_same, sample_records

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.clients.java_client import JavaClient
    from kbroker.compat.fixtures import NewBroker

API_VERSIONS = 18
SAYS_WHOM_IT_MEANS = 5  # the first ApiVersions version that names the expected broker


class PortMap:
    """A TCP proxy to another port, which runs as a context manager."""

    def __init__(self) -> None:
        self.leads_to = 0
        self.next_leads_to: list[int] = []  # overrides for the next connections
        self.taken: list[int] = []  # where each connection was led
        self._listener = socket.create_server((HOST, 0))
        self.address = f"{HOST}:{self._listener.getsockname()[1]}"
        self._thread = threading.Thread(target=self._accept, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._listener.close()

    def _accept(self) -> None:
        while True:
            try:
                near, _ = self._listener.accept()
            except OSError:  # closed
                return
            port = self.next_leads_to.pop(0) if self.next_leads_to else self.leads_to
            self.taken.append(port)
            threading.Thread(target=_lead, args=(near, port), daemon=True).start()


def _lead(near: socket.socket, port: int) -> None:
    """Forward data in both directions until both have ended."""
    with near, socket.create_connection((HOST, port)) as far:
        back = threading.Thread(target=_pass_on, args=(far, near), daemon=True)
        back.start()
        _pass_on(near, far)
        back.join()


def _pass_on(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):  # either end may be gone
        while data := source.recv(1 << 16):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@pytest.mark.java
@pytest.mark.skipif(
    (chosen().api_versions(API_VERSIONS) or (0, 0))[1] < SAYS_WHOM_IT_MEANS,
    reason="the release's clients do not say whom they mean",
)
def test_a_client_that_reaches_the_wrong_broker_rebootstraps_once(
    new_broker: NewBroker, java: JavaClient, unique: Callable[[str], str]
) -> None:
    topic, records = unique("topic"), sample_records(1)
    with PortMap() as port_map:
        meant = new_broker({"advertised.listeners": f"PLAINTEXT://{port_map.address}"})
        other = new_broker()
        port_map.leads_to = meant.port
        for each in (meant, other):  # the other would take the records
            create_topic(each.bootstrap, topic)
        port_map.taken.clear()

        port_map.next_leads_to = [other.port]
        java.produce(meant.bootstrap, topic, records)
        assert port_map.taken[0] == other.port
        assert port_map.taken.count(other.port) == 1
        assert meant.port in port_map.taken

        port_map.next_leads_to = [other.port]
        found = java.read(meant.bootstrap, {topic: len(records)})[topic]
        assert_same(records, found)
        assert port_map.taken.count(other.port) == 2
        assert java.offset_range(other.bootstrap, topic, 0) == (0, 0)
