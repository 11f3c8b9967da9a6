"""The options --port and --listen of `run` and `cluster start`."""

from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.common.inputs import PORT_MAX, UserError, parse_address
from kbroker.config.files.listener_texts import entries, name_of
from kbroker.local.cluster.layout import (
    HOST,
    IPV6_LOOPBACK,
    STEP,
    FreePorts,
    Ports,
    fixed_ports,
    listener,
)

from .arguments import at_least

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterator, Mapping, Sequence


def add_listening(parser: argparse.ArgumentParser, default_port: int) -> None:
    either = parser.add_mutually_exclusive_group()
    either.add_argument(
        "--port",
        type=at_least(0),
        metavar="P",
        help=f"listen for clients on {HOST}:P and [::1]:P; node i of a cluster uses "
        f"P + {STEP}*(i-1) and the port after that; 0 picks free ports (default: {default_port})",
    )
    either.add_argument("--listen", metavar="HOST:P", help="like --port, on another interface")


def chosen_address(arguments: argparse.Namespace) -> tuple[str | None, int] | None:
    """Return the address of --listen or --port, or None without them. Raises UserError.

    The host of --port is None, which stands for both loopback addresses.
    """
    if arguments.listen is not None:
        return parse_address(arguments.listen, "--listen")
    if arguments.port is None:
        return None
    if arguments.port > PORT_MAX:
        raise UserError(f"--port {arguments.port}: the highest port is {PORT_MAX}.")
    return None, arguments.port


@contextmanager
def cluster_ports(arguments: argparse.Namespace, default_port: int) -> Iterator[Sequence[Ports]]:
    """Choose the ports of --nodes nodes, and reserve free ones meanwhile. Raises UserError."""
    host, first = chosen_address(arguments) or (None, default_port)
    if first == 0:
        with FreePorts(arguments.nodes) as free:
            yield [each._replace(host=host) for each in free.ports]
        return
    option = f"--port {first}" if arguments.listen is None else f"--listen {arguments.listen}"
    yield fixed_ports(first, arguments.nodes, option, host)


def move_listener(keys: Mapping[str, str], host: str | None, port: int) -> dict[str, str]:
    """Return the keys with the first listener for clients at another address.

    Its entry in advertised.listeners keeps its host and gets the new port.
    """
    controllers = entries(keys.get("controller.listener.names", "").upper())
    listeners = entries(keys.get("listeners", ""))
    old = next((each for each in listeners if name_of(each) not in controllers), None)
    name = "PLAINTEXT" if old is None else name_of(old)
    others = (each for each in listeners if each != old)
    moved = {**keys, "listeners": ",".join((listener(host, port, name), *others))}
    if host is None:
        moved.setdefault(IPV6_LOOPBACK, name)
    if "advertised.listeners" in keys:
        moved["advertised.listeners"] = ",".join(
            f"{each.rpartition(':')[0]}:{port}" if name_of(each) == name else each
            for each in entries(keys["advertised.listeners"])
        )
    return moved
