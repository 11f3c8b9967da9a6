"""Connects as Kafka's clients do: with a properties file, and waiting for a broker to come up."""

import os
import sys
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, NamedTuple

import trio

from kbroker.cli.shared.remote import parse_bootstrap, run_client
from kbroker.client.cluster import Cluster
from kbroker.client.command_config import connect_as, read_client_properties
from kbroker.client.errors import BrokerError, ClientError, Disconnected
from kbroker.common.inputs import UserError
from kbroker.common.network.transport import open_stream
from kbroker.wire.errors import ErrorCode

from .options import integer

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping

    from kbroker.client.connection import Connect

    from .options import Options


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
    options.exclude("zookeeper", "bootstrap-server")
    bootstrap = own_broker() if "zookeeper" in options else options.required("bootstrap-server")
    return target_of(bootstrap, client_properties(options))


def own_broker() -> str:
    """Return a plaintext address of this container's broker, which stands in for ZooKeeper.

    Raises UserError if the environment configures none.
    """
    from kbroker.config import ConfigError
    from kbroker.config.files.listener_texts import host_of
    from kbroker.local.variables.environment import read_environment

    # Only the broker's process knows the values that commands compute.
    variables = {name: text for name, text in os.environ.items() if "_COMMAND}" not in text}
    try:
        listener = _plaintext_listener(read_environment(variables).settings)
    except ConfigError as error:
        raise UserError(str(error)) from error
    if listener is None:
        raise UserError(
            "There is no ZooKeeper. --zookeeper stands for the broker in this container, but the "
            "container's variables describe none with a plaintext listener. Use --bootstrap-server "
            "(with cub, -b) and the broker's address."
        )
    host = host_of(listener)
    return f"{'127.0.0.1' if host in ('', '0.0.0.0') else host}:{listener.rpartition(':')[2]}"


def _plaintext_listener(given: Mapping[str, str]) -> str | None:
    from kbroker.config.files.listener_texts import (
        entries,
        inter_broker_name,
        name_of,
        protocols_in_use,
    )
    from kbroker.local.variables.environment import derived_listeners
    from kbroker.local.variables.zookeeper import with_listeners

    keys = with_listeners(given)
    if not keys.get("listeners"):
        keys["listeners"] = derived_listeners(keys.get("advertised.listeners", "")) or ""
    protocols = protocols_in_use(keys)
    controllers = entries(keys.get("controller.listener.names", "").upper())
    found = (
        each
        for each in entries(keys["listeners"])
        if protocols[name_of(each)] == "PLAINTEXT" and name_of(each) not in controllers
    )
    # The other listeners often advertise an address that only works outside the container.
    return min(found, key=lambda each: name_of(each) != inter_broker_name(keys), default=None)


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


def choice(properties: Mapping[str, str], key: str, *values: str) -> str:
    """Return a client's setting that is one of `values`, by default the first."""
    value = properties.get(key, values[0]).strip().lower()
    if value not in values:
        raise UserError(f"{key}={value} is not supported. The values are: {', '.join(values)}.")
    return value


def is_true(properties: Mapping[str, str], key: str) -> bool:
    """Read a switch of a formatter or a reader, for which all but `true` is false."""
    return properties.get(key, "").strip().lower() == "true"


def tell_of_unused(properties: Mapping[str, str], used: Collection[str]) -> None:
    """Name the settings that tune Java's client and have no counterpart in ours."""
    connecting = ("ssl.", "sasl.", "security.", "config.providers", "bootstrap.", "client.id")
    unused = [key for key in properties if key not in used and not key.startswith(connecting)]
    if unused:
        print(f"These settings have no effect here: {', '.join(unused)}.", file=sys.stderr)


def with_cluster[T](target: Target, task: Callable[[Cluster], Awaitable[T]]) -> T:
    """Run `task` once a broker responds. Raises UserError if none does, or if the task fails."""

    async def run() -> T:
        async with cluster_of(target) as cluster:
            await wait_for_brokers(cluster, 1, target.patience_s)
            return await task(cluster)

    return run_client(run)


@asynccontextmanager
async def cluster_of(target: Target) -> AsyncIterator[Cluster]:
    """Yield a client that has not connected yet, and close it on exit."""
    cluster = Cluster(target.addresses, target.connect, target.client_id)
    try:
        yield cluster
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


def exception_text(code: ErrorCode) -> str:
    """Return the Java exception for an error code, whose name scripts search for."""
    special = {ErrorCode.NON_EMPTY_GROUP: "GroupNotEmpty"}
    name = special.get(code, code.name.removesuffix("_FAILED").title().replace("_", ""))
    return f"org.apache.kafka.common.errors.{name}Exception: {code.message}"
