"""The ports and configuration of the nodes of a local cluster.

Each node is both broker and controller. Tests use this module in their own process, where sockets
and files may be patched, so it uses the C socket module and imports nothing from the broker.
"""

import _socket
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from kbroker.common.inputs import PORT_MAX, UserError, address_text, whole_number
from kbroker.common.network.binding import LOOPBACK_IPV4, is_wildcard
from kbroker.common.network.reserved_port import ReservedPort, reserve_port
from kbroker.system.sockets import CAN_RESERVE_FOR_NODES, CAN_SHARE_PORTS

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

HOST: Final = LOOPBACK_IPV4
IPV6_LOOPBACK: Final = "kbroker.ipv6.loopback.listeners"
# The names of copies of the first client listener. Only drills set it, and no broker gets it.
LISTENER_COPIES: Final = "kbroker.drill.listeners"
# A port for each node of a test's cluster, or 0 for a free one. No broker gets this key either.
NODE_PORTS: Final = "kbroker.test.ports"
ROLES: Final = "broker,controller"
LISTENER: Final = "CONTROLLER"
NODES_DEFAULT: Final = 3
NODE_ID_MAX: Final = 2**31 - 1
REPLICAS_MAX: Final = 3
STEP: Final = 10  # from the ports of one node to those of the next
PID_FILE: Final = "kbroker.pid.file"
_LOCAL_NODE_IDS: Final = "kbroker.local.node.ids"
# Keys that nodes cannot share, besides those that `node_keys` sets.
_OF_ONE_NODE: Final = (
    *("advertised.listeners", "broker.id", "controller.quorum.bootstrap.servers"),
    *("log.dir", "metadata.log.dir", PID_FILE, _LOCAL_NODE_IDS),
)


class Ports(NamedTuple):
    """The ports of one node. It listens for clients on `host`, and for controllers on loopback."""

    clients: int
    controllers: int
    host: str | None = None  # None: both loopback addresses
    id: int | None = None  # by default its position, from 1
    # Entries as in the keys of these names. If given, one of the listeners is at `host`:`clients`.
    listeners: str = ""
    advertised: str = ""

    @property
    def client_address(self) -> tuple[str, int]:
        """The address at which a client on this machine reaches the node."""
        return dialled_host(self.host), self.clients


def fixed_ports(first: int, nodes: int, option: str, host: str | None = None) -> list[Ports]:
    """Return the ports of nodes from `first` on. Raises UserError about `option` if too high."""
    last = first + (nodes - 1) * STEP + 1
    if last > PORT_MAX:
        raise UserError(f"{option}: the last node would need port {last}.")
    return [Ports(each, each + 1, host) for each in range(first, last, STEP)]


def with_client_ports(ports: Sequence[Ports], text: str) -> list[Ports]:
    """Return `ports` with those of a value of NODE_PORTS. Raises UserError if it is invalid."""
    given = [whole_number(each.strip(), PORT_MAX) for each in text.split(",")]
    fixed = [each for each in given if each]
    if None in given or len(given) != len(ports) or len(set(fixed)) < len(fixed):
        raise UserError(f"ports {text}: each of the {len(ports)} nodes needs its own port, or 0.")
    return [
        each._replace(clients=port or each.clients) for each, port in zip(ports, given, strict=True)
    ]


def dialled_host(host: str | None) -> str:
    """Return the host by which this machine reaches a listener, which may be on every interface."""
    return HOST if host is None or is_wildcard(host) else host


def listener(host: str | None, port: int, name: str = "PLAINTEXT") -> str:
    """Format an address as an entry of `listeners`. The default host is HOST."""
    return f"{name}://{address_text(HOST if host is None else host, port)}"


def with_default_listener(keys: Mapping[str, str], port: int) -> dict[str, str]:
    """Return the keys, with a listener on both loopback addresses unless they have `listeners`."""
    if "listeners" in keys:
        return dict(keys)
    return {"listeners": listener(None, port), IPV6_LOOPBACK: "PLAINTEXT", **keys}


def node_ids(ports: Sequence[Ports]) -> list[int]:
    return [position if each.id is None else each.id for position, each in enumerate(ports, 1)]


def node_keys(node_id: int, ports: Sequence[Ports], data: str) -> dict[str, str]:
    """Return the settings specific to one node, with `data` as its log directory."""
    by_id = dict(zip(node_ids(ports), ports, strict=True))
    own = by_id[node_id]
    clients = own.listeners or listener(own.host, own.clients)
    on_ipv6 = f"PLAINTEXT,{LISTENER}" if own.host is None else LISTENER
    voters = (f"{i}@{HOST}:{each.controllers}" for i, each in by_id.items())
    return {
        "process.roles": ROLES,
        "node.id": str(node_id),
        "listeners": f"{clients},{LISTENER}://{HOST}:{own.controllers}",
        # A user who names 127.0.0.1 gets no socket on ::1.
        **({} if own.host == HOST else {IPV6_LOOPBACK: on_ipv6}),
        **({} if own.host is None else {_LOCAL_NODE_IDS: ",".join(map(str, by_id))}),
        "controller.listener.names": LISTENER,
        "controller.quorum.voters": ",".join(voters),
        "log.dirs": data,
        **({"advertised.listeners": own.advertised} if own.advertised else {}),
    }


def is_of_one_node(key: str) -> bool:
    """Return True if each node of a cluster gets its own value of this key, such as node.id."""
    return key in _OF_ONE_NODE or key in node_keys(1, [Ports(0, 0)], "")


def refusal(settings: Mapping[str, str], keys: Iterable[str]) -> str | None:
    """Return why the nodes cannot share `settings`, or None. `keys` come from `node_keys`."""
    for name in (*keys, *_OF_ONE_NODE):
        if name in settings:
            return f"{name} cannot be set for a whole cluster: each node has a value of its own."
    return None


def cluster_keys(nodes: int, settings: Mapping[str, str]) -> dict[str, str]:
    """Return `settings` over the defaults for this size, with enough replicas to lose a node."""
    replicas = min(nodes, REPLICAS_MAX)
    defaults = {
        "default.replication.factor": str(replicas),
        "offsets.topic.replication.factor": str(replicas),
        "share.coordinator.state.topic.replication.factor": str(replicas),
        "share.coordinator.state.topic.min.isr": str(max(replicas - 1, 1)),
        "transaction.state.log.replication.factor": str(replicas),
        "transaction.state.log.min.isr": str(max(replicas - 1, 1)),
    }
    return {**of_release(defaults, settings), **settings}


def of_release(defaults: Mapping[str, str], settings: Mapping[str, str]) -> dict[str, str]:
    """Return `defaults` without Kafka's keys that the release in `settings` lacks.

    The broker would warn of them, although the user has not set them.
    """
    if name := settings.get("kbroker.release"):
        # Imported here, so that a start without a release does not pay for it.
        from kbroker.common.releases.release import NEWEST, UnknownRelease, find_release

        with suppress(UnknownRelease):  # BrokerConfig reports it
            later = {*NEWEST.keys("BROKER")} - {*find_release(name.strip()).keys("BROKER")}
            return {key: text for key, text in defaults.items() if key not in later}
    return dict(defaults)


class FreePorts:
    """Reserves ports until `close`, even while their node is down.

    A node can still listen on them, because all sockets set SO_REUSEADDR and these do not listen.
    On Windows it could not, so the ports are released immediately.
    """

    def __init__(self, nodes: int) -> None:
        self._reserved: list[ReservedPort[_socket.socket]] = []
        try:
            self.ports = [Ports(self.take(), self.take()) for _ in range(nodes)]
        except OSError:
            self.close()
            raise
        self.hand_to_nodes()

    def hand_to_nodes(self) -> None:
        if not CAN_RESERVE_FOR_NODES:
            self.close()

    def release_unless_shared(self) -> None:
        """Let a user's programs listen on the ports."""
        if not CAN_SHARE_PORTS:
            self.close()

    def take(self) -> int:
        """Reserve one more port. Call one of the two methods above before it is used."""
        taken = reserve_port(_socket.socket, HOST, 0, both_families=True)
        self._reserved += taken
        port: int = taken[0].address[1]
        return port

    def close(self) -> None:
        while self._reserved:
            self._reserved.pop().close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
