"""Connects as Kafka's clients do: with a properties file, and waiting for a broker to come up."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, NamedTuple, TypeVar

import trio

from kbroker.client.cluster import Cluster
from kbroker.client.errors import BrokerError, ClientError, Disconnected
from kbroker.commands.shared.remote import parse_bootstrap, run_client
from kbroker.local.command_config import connect_as, read_client_properties
from kbroker.local.inputs import UserError
from kbroker.network.transport import open_stream

from .options import integer

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from kbroker.client.connection import Connect

    from .options import Options

T = TypeVar("T")

API_TIMEOUT_MS = 60_000
RETRY_S = 0.1


class Target(NamedTuple):
    """Where and how to connect, and how long to wait for the first broker."""

    addresses: list[tuple[str, int]]
    connect: Connect
    client_id: str
    patience_s: float


def client_properties(options: Options, name: str = "command-config") -> dict[str, str]:
    """Read the file that an option names, if it is given."""
    path = options.get(name)
    return {} if path is None else read_client_properties(path)


def admin_target(options: Options) -> Target:
    """Return the target of --bootstrap-server and --command-config."""
    return target_of(options.required("bootstrap-server"), client_properties(options))


def target_of(
    bootstrap: str, properties: Mapping[str, str], client_id: str = "adminclient-1"
) -> Target:
    """Return the target that a Java client's properties describe. Raises UserError if invalid."""
    request_ms = setting(properties, "request.timeout.ms", 0)
    patience_ms = setting(properties, "default.api.timeout.ms", max(API_TIMEOUT_MS, request_ms))
    # As in Java, ssl.* and sasl.* keys mean nothing without this one.
    is_secure = properties.get("security.protocol", "PLAINTEXT").strip().upper() != "PLAINTEXT"
    return Target(
        parse_bootstrap(bootstrap, "--bootstrap-server"),
        connect_as(properties, "The client's configuration") if is_secure else open_stream,
        properties.get("client.id", client_id),
        patience_ms / 1000,
    )


def setting(properties: Mapping[str, str], key: str, default: int) -> int:
    """Return a client's setting that is a number, and not negative. Raises UserError otherwise."""
    value = integer(properties[key].strip(), key) if key in properties else default
    if value < 0:
        raise UserError(f"Invalid value {value} for configuration {key}: Value must be at least 0")
    return value


def with_cluster(target: Target, task: Callable[[Cluster], Awaitable[T]]) -> T:
    """Run `task` once a broker responds. Raises UserError if none does, or if the task fails."""
    return run_client(lambda: in_session(target, task))


async def in_session(target: Target, task: Callable[[Cluster], Awaitable[T]]) -> T:
    cluster = Cluster(target.addresses, target.connect, target.client_id)
    try:
        await wait_for_brokers(cluster, 1, target.patience_s)
        return await task(cluster)
    finally:
        await cluster.close()


async def wait_for_brokers(cluster: Cluster, count: int, patience_s: float) -> None:
    """Wait until the cluster has `count` brokers. Raises ClientError after `patience_s`."""
    said = ""
    with trio.move_on_after(patience_s):
        while True:
            try:
                await cluster.refresh([])
                if len(cluster.node_ids) >= count:
                    return
                problem = f"Expected {count} brokers but found only {len(cluster.node_ids)}."
            except Disconnected as error:
                problem = str(error)
            if problem != said:
                print(f"{problem} Trying again.", file=sys.stderr)
                said = problem
            await trio.sleep(RETRY_S)
    raise ClientError(f"Timed out waiting for a node assignment. {said}".strip())


def reason_of(error: UserError) -> str:
    """Return the broker's own message, which Kafka's tools print, or else that of the error."""
    return error.__cause__.reason if isinstance(error.__cause__, BrokerError) else str(error)
