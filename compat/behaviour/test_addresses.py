"""A name that has an IPv4 and an IPv6 address is served on both."""

import socket
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.brokers import Kbroker
from kbroker.compat.marks import Sees
from kbroker.compat.served import Prefer
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import Connector, RawClient

# A certificate need not name the host's IP addresses.
pytestmark = [pytest.mark.item(31), pytest.mark.marked(Sees.LOGIN)]


def addresses(host: str, port: int) -> set[str]:
    """Return the addresses of a host name that are usable on this machine."""
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return {str(address[0]) for *_, address in found if _usable(str(address[0]))}


def _usable(address: str) -> bool:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((address, 9))
        except OSError:
            return False
    return True


def assert_served(connector: Connector, host: str, port: int) -> None:
    for address in addresses(host, port):
        with connector.connect(address, port) as raw:
            raw.ask(MetadataRequest(topics=[]), Prefer(4), MetadataResponse)


def test_every_advertised_address_is_served(raw: RawClient) -> None:
    brokers = raw.ask(MetadataRequest(topics=[]), Prefer(4), MetadataResponse).brokers
    assert brokers
    for one in brokers:
        assert addresses(one.host, one.port), f"{one.host} has no address here"
        assert_served(raw.connector, one.host, one.port)


@pytest.mark.own_broker
def test_a_localhost_listener_serves_every_address_that_the_name_resolves_to(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    """This is for kbroker only: Apache Kafka binds just one address of a name."""
    if request.config.getoption("broker") != "kbroker":
        pytest.skip("applies only to kbroker")
    broker: Broker = Kbroker(tmp_path / "broker")
    broker.host = "localhost"
    assert isinstance(broker, Kbroker)
    broker.start()
    try:
        assert_served(broker.connector, "localhost", broker.port)
    finally:
        broker.wipe()
