"""The options of `cluster start` that choose each node's id, listeners and ports."""

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.cli.shared.options.arguments import at_least
from kbroker.cli.shared.options.listening import add_listening, cluster_ports
from kbroker.common.inputs import PORT_MAX, UserError, address_text, parse_address, whole_number
from kbroker.common.text import count_text
from kbroker.local.cluster.layout import (
    HOST,
    LISTENER,
    NODE_ID_MAX,
    NODES_DEFAULT,
    STEP,
    FreePorts,
    Ports,
    dialled_host,
)
from kbroker.local.secure import SECURE_DIR

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterator, Mapping, Sequence

PORT_DEFAULT: Final = 9092
_MAP: Final = "listener.security.protocol.map"
_PROTOCOLS: Final = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
_FORM: Final = "NAME://HOST:PORTS"


class _Listener(NamedTuple):
    """A listener of every node. A port of 0 stands for a free one."""

    host: str
    ports: list[int]


def add_shape(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--nodes",
        type=at_least(1),
        metavar="N",
        help=f"how many nodes, each of them broker and controller (default: {NODES_DEFAULT})",
    )
    parser.add_argument(
        "--node-ids", metavar="ID,ID,...", help="the ids of the nodes (default: 1 to N)"
    )
    add_listening(parser, PORT_DEFAULT)
    parser.add_argument(
        "--listener",
        action="append",
        default=[],
        metavar=_FORM,
        help="instead of --port, a listener of every node, such as SSL://localhost:9093,9096,9099; "
        f"a single port goes up by {STEP} for each node, and 0 picks free ports; can be repeated",
    )
    parser.add_argument(
        "--advertise",
        action="append",
        default=[],
        metavar=_FORM,
        help="the addresses that clients of a --listener are told, such as those of a proxy; can "
        "be repeated",
    )
    parser.add_argument(
        "--controller-ports",
        metavar="PORTS",
        help="the controllers' ports, with --listener (default: free ports)",
    )


class Shape:
    """The nodes that the options ask for."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        """Check the options, and set `arguments.nodes` if it is missing. Raises UserError."""
        self._arguments = arguments
        self._ids = _node_ids(arguments)
        nodes = arguments.nodes = len(self._ids)
        self._listeners = _parse_listeners("--listener", arguments.listener, nodes)
        self._advertised = _parse_listeners("--advertise", arguments.advertise, nodes)
        text = arguments.controller_ports
        self._controllers = _parse_ports(
            "0" if text is None else text, nodes, f"--controller-ports {text}"
        )
        if self._listeners and (arguments.port, arguments.listen) != (None, None):
            raise UserError("--listener cannot be used together with --port or --listen.")
        if text is not None and not self._listeners:
            raise UserError("--controller-ports needs --listener.")
        for name, each in self._advertised.items():
            if name not in self._listeners:
                raise UserError(f"--advertise {name}: no --listener has this name.")
            if 0 in each.ports or dialled_host(each.host) != each.host:
                raise UserError(f"--advertise {name}: clients need a real host and real ports.")
        self._check_distinct()

    def keys(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Return the settings that the listeners need besides the user's. Raises UserError."""
        if not self._listeners:
            return {}
        protocols = self._protocols(settings)
        keys = {_MAP: ",".join(f"{name}:{each}" for name, each in protocols.items())}
        if not {"inter.broker.listener.name", "security.inter.broker.protocol"} & settings.keys():
            keys["inter.broker.listener.name"] = self._main(settings)
        is_open = SECURE_DIR in settings or protocols[self._main(settings)] == "PLAINTEXT"
        if self._arguments.topic and not is_open:
            raise UserError("--topic needs a --listener with the protocol PLAINTEXT, or --secure.")
        return keys

    @contextmanager
    def ports(self, settings: Mapping[str, str]) -> Iterator[Sequence[Ports]]:
        """Choose the ports of the nodes, and reserve free ones meanwhile. Raises UserError."""
        if not self._listeners:
            with cluster_ports(self._arguments, PORT_DEFAULT) as ports:
                yield [each._replace(id=i) for each, i in zip(ports, self._ids, strict=True)]
            return
        with FreePorts(0) as free:
            main = self._main(settings)
            chosen = [self._node_ports(index, main, free) for index in range(len(self._ids))]
            free.hand_to_nodes()
            yield chosen

    def _node_ports(self, index: int, main: str, free: FreePorts) -> Ports:
        bound = {
            name: (each.host, each.ports[index] or free.take())
            for name, each in self._listeners.items()
        }
        told = {name: (dialled_host(host), port) for name, (host, port) in bound.items()}
        told |= {name: (each.host, each.ports[index]) for name, each in self._advertised.items()}
        host, port = bound[main]
        return Ports(
            clients=port,
            controllers=self._controllers[index] or free.take(),
            host=host,
            id=self._ids[index],
            listeners=_entries(bound),
            advertised=_entries(told) if self._advertised else "",
        )

    def _protocols(self, settings: Mapping[str, str]) -> dict[str, str]:
        protocols = {name: name for name in _PROTOCOLS} | {LISTENER: "PLAINTEXT"}
        for pair in filter(str.strip, settings.get(_MAP, "").split(",")):
            name, colon, protocol = (part.strip().upper() for part in pair.rpartition(":"))
            if not (name and colon and protocol in _PROTOCOLS):
                raise UserError(f"{_MAP}: {pair.strip()} is not of the form NAME:PROTOCOL.")
            protocols[name] = protocol
        for name in self._listeners:
            if name not in protocols and SECURE_DIR not in settings:
                raise UserError(
                    f"--listener {name}: its protocol is unknown. "
                    f"Add --set {_MAP}={name}:PLAINTEXT, with a pair for each such listener."
                )
            protocols.setdefault(name, "SASL_SSL")
        return protocols

    def _main(self, settings: Mapping[str, str]) -> str:
        """Return the listener that the launcher itself uses, preferably open and not proxied."""
        protocols, is_secure = self._protocols(settings), SECURE_DIR in settings
        return min(
            self._listeners,
            key=lambda name: (
                not is_secure and protocols[name] != "PLAINTEXT",
                name in self._advertised,
            ),
        )

    def _check_distinct(self) -> None:
        seen: set[int] = set()
        for each in (*self._listeners.values(), _Listener(HOST, self._controllers)):
            for port in filter(None, each.ports):
                if port in seen:
                    raise UserError(f"Port {port} is given twice: all nodes share this machine.")
                seen.add(port)


def _node_ids(arguments: argparse.Namespace) -> list[int]:
    """Return the ids. Without --nodes, the first list of ids or ports gives their number."""
    text = arguments.node_ids
    if text is None:
        listed = next((each.count(",") + 1 for each in arguments.listener if "," in each), None)
        return list(range(1, (arguments.nodes or listed or NODES_DEFAULT) + 1))
    ids = _numbers(text, NODE_ID_MAX, f"--node-ids {text}")
    if len(set(ids)) < len(ids):
        raise UserError(f"--node-ids {text}: an id is given twice.")
    if arguments.nodes not in (None, len(ids)):
        raise UserError(f"--node-ids {text}: expected {count_text(arguments.nodes, 'id')}.")
    return ids


def _parse_listeners(option: str, texts: Sequence[str], nodes: int) -> dict[str, _Listener]:
    listeners = {}
    for text in texts:
        match = re.fullmatch(r"([\w-]+)://(\[[^\]]*\]|[^\s:,/]*):([^:]*)", text, re.ASCII)
        if match is None:
            raise UserError(f"{option} {text}: expected {_FORM}, as in SSL://localhost:9093,9096.")
        name = match[1].upper()
        if name == LISTENER:
            raise UserError(f"{option} {text}: this is the controllers'; use --controller-ports.")
        if name in listeners:
            raise UserError(f"{option} {text}: the name {name} is given twice.")
        host, _ = parse_address(f"{match[2]}:0", option)
        listeners[name] = _Listener(host, _parse_ports(match[3], nodes, f"{option} {text}"))
    return listeners


def _parse_ports(text: str, nodes: int, option: str) -> list[int]:
    ports = _numbers(text, PORT_MAX, option)
    if len(ports) == 1:
        ports = [ports[0] and ports[0] + STEP * index for index in range(nodes)]
    if len(ports) != nodes:
        raise UserError(f"{option}: expected one port, or one for each node. There are {nodes}.")
    if ports[-1] > PORT_MAX:
        raise UserError(f"{option}: the last node would need port {ports[-1]}.")
    return ports


def _numbers(text: str, maximum: int, option: str) -> list[int]:
    numbers = [whole_number(each.strip(), maximum) for each in text.split(",")]
    if None in numbers:
        raise UserError(f"{option}: expected numbers from 0 to {maximum}, with commas between.")
    return [each for each in numbers if each is not None]


def _entries(addresses: Mapping[str, tuple[str, int]]) -> str:
    return ",".join(f"{name}://{address_text(*each)}" for name, each in addresses.items())
