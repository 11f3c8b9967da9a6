"""The object that a test gets for its broker."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from kbroker.common.inputs import UserError, address_text
from kbroker.harness.control.messages import HubAddress
from kbroker.local.secure import ADMIN

from .clients import client_settings
from .operations import Operations
from .remote import Remote

START_TIMEOUT_S = 30.0
STOP_TIMEOUT_S = 10.0


class Kafka(Operations):
    """A running broker, as a test sees it."""

    __slots__ = ("bootstrap", "host", "port", "secure_dir")

    def __init__(
        self, host: str, port: int, remote: Remote | None = None, secure_dir: str | None = None
    ) -> None:
        super().__init__(remote)
        self.host = host
        self.port = port
        self.secure_dir = secure_dir  # holds the CA and the client settings of a secure broker
        self.bootstrap = address_text(host, port)  # what clients call bootstrap.servers

    def client_settings(self, client: str = "librdkafka", user: str = ADMIN) -> dict[str, str]:
        """Return the address and any login for "librdkafka", "kafka-python" or "java"."""
        return client_settings(self.bootstrap, self.secure_dir, client, user, self._registry_url)

    def __repr__(self) -> str:
        return f"Kafka({self.bootstrap!r})"


class Started(NamedTuple):
    """Where clients find a broker that has started, and where a test finds its hub."""

    host: str
    port: int
    hub: HubAddress


class NodePlace(NamedTuple):
    """A node's place in a test cluster.

    `keys` are its own server.properties. `directory` is the cluster's, and holds any files that a
    killed node leaves.
    """

    cluster_id: str
    directory: str
    keys: dict[str, str]
    hub: tuple[int, str]  # a HubAddress


class BrokerFailed(Exception):
    """The broker did not start, or failed while it ran; the cause or the note says why."""


@contextmanager
def starting() -> Iterator[None]:
    """Turn a UserError about the arguments of a broker into BrokerFailed."""
    try:
        yield
    except UserError as error:
        raise BrokerFailed(cannot_start(error)) from None


def cannot_start(error: BaseException | str | None) -> str:
    return f"The broker cannot start: {error}"


def has_failed(error: BaseException) -> str:
    return f"The broker failed: {error}"
