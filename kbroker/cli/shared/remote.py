"""For commands that use a Kafka over the network: the bootstrap address, and running a task."""

import os
from typing import TYPE_CHECKING, NamedTuple

import trio

from kbroker.client.admin.topics import is_internal
from kbroker.client.cluster import connect, lost_partition
from kbroker.client.command_config import connect_with
from kbroker.client.errors import ClientError, is_retriable
from kbroker.common.inputs import UserError, parse_address
from kbroker.local.secure.clients import COMMAND_CONFIG_VARIABLE

from .streams.standard_streams import OutputError

if TYPE_CHECKING:
    import argparse
    from collections.abc import Awaitable, Callable, Sequence
    from contextlib import AbstractAsyncContextManager

    from kbroker.client.admin.groups import GroupListing
    from kbroker.client.cluster import Cluster, Topic, TopicPartition

    from .options.arguments import PartitionsArgument


BOOTSTRAP_VARIABLE = "KAFKA_BOOTSTRAP_SERVERS"
BOOTSTRAP_DEFAULT = "127.0.0.1:9092"


class Access(NamedTuple):
    """The options with which a command reaches a cluster."""

    bootstrap: str
    command_config: str | None

    def command(self, *words: str) -> str:
        """Quote a command for a message. Without the options it could change another cluster."""
        from kbroker.system.commands import join

        config = ("--command-config", self.command_config) if self.command_config else ()
        return f"`{join(['kbroker', *words, '--bootstrap', self.bootstrap, *config])}`"


def add_bootstrap(parser: argparse.ArgumentParser) -> None:
    # Names go to the broker as UTF-8 in any locale. A path needs `type=str` to stay as it is.
    parser.register("type", None, _as_utf8)
    parser.add_argument(
        "--bootstrap",
        "--bootstrap-server",
        "--bootstrap-servers",
        metavar="HOST:PORT[,HOST:PORT...]",
        help=f"the addresses of brokers (default: ${BOOTSTRAP_VARIABLE}, else {BOOTSTRAP_DEFAULT})",
    )
    parser.add_argument(
        "--command-config",
        type=str,
        metavar="FILE",
        help="connect with the TLS and SASL settings in this properties file of a Java client "
        f"(default: ${COMMAND_CONFIG_VARIABLE})",
    )


def _as_utf8(word: str) -> str:
    """Decode as UTF-8 the bytes of an argument that the locale could not decode."""
    if word.isascii():
        return word  # argparse compares its own markers by identity
    return word.encode("utf-8", "surrogateescape").decode("utf-8", "surrogateescape")


def open_cluster(arguments: argparse.Namespace) -> AbstractAsyncContextManager[Cluster]:
    """Connect to the cluster behind --bootstrap. Raises UserError for an invalid address."""
    addresses = parse_bootstrap(bootstrap_of(arguments), "--bootstrap")
    return connect(addresses, connect_with(command_config_of(arguments)))


def bootstrap_of(arguments: argparse.Namespace) -> str:
    """Return the text of --bootstrap, or its default."""
    return arguments.bootstrap or os.environ.get(BOOTSTRAP_VARIABLE) or BOOTSTRAP_DEFAULT


def command_config_of(arguments: argparse.Namespace) -> str | None:
    """Return the path of --command-config, or its default."""
    path: str | None = arguments.command_config
    return (os.environ.get(COMMAND_CONFIG_VARIABLE) or None) if path is None else path


def access_of(arguments: argparse.Namespace) -> Access:
    return Access(bootstrap_of(arguments), command_config_of(arguments))


def parse_bootstrap(text: str, option: str) -> list[tuple[str, int]]:
    """Parse addresses that are separated by commas. Raises UserError if one is invalid."""
    # Like Kafka's Java client, ignore a listener name such as PLAINTEXT_HOST://.
    entries = [each.strip().rpartition("://")[2] for each in text.strip(", ").split(",")]
    return [parse_address(each, option) for each in entries]


def with_cluster[T](arguments: argparse.Namespace, task: Callable[[Cluster], Awaitable[T]]) -> T:
    """Run `task` with the cluster behind --bootstrap. Raises UserError if it fails."""

    async def run() -> T:
        async with open_cluster(arguments) as cluster:
            return await explaining_failure(cluster, task)

    return run_client(run)


async def explaining_failure[T](cluster: Cluster, task: Callable[[Cluster], Awaitable[T]]) -> T:
    """Run `task`. If its retries run out while the quorum is lost, name that in the ClientError."""
    try:
        return await task(cluster)
    except ClientError as error:
        if is_retriable(error):
            from kbroker.client.admin.liveness import check_quorum

            try:
                await check_quorum(cluster)
            except ClientError as cause:
                raise ClientError(f"{cause} {error}") from error
        raise


def run_client[T](task: Callable[[], Awaitable[T]]) -> T:
    """Run `task` under Trio. Raises UserError in place of a ClientError."""
    try:
        return trio.run(task)
    except ClientError as error:
        raise UserError(str(error)) from error
    except BaseExceptionGroup as group:
        first = first_of(group)
        if isinstance(first, ClientError):
            raise UserError(str(first)) from group
        if isinstance(first, (UserError, KeyboardInterrupt, OutputError)):
            raise first from None
        raise


def first_of(errors: BaseExceptionGroup[BaseException]) -> BaseException:
    """Return the first leaf of an exception group."""
    error: BaseException = errors
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error


async def existing_topics(
    cluster: Cluster, names: Sequence[str], *, internal: bool = False
) -> list[Topic]:
    """Return the named topics, with or without leaders, or all topics if none is named.

    "All" includes internal topics only if `internal`. Raises ClientError if a named topic does not
    exist.
    """
    if names:
        await cluster.refresh(names)
        for name in names:
            if name not in cluster.topics:
                # This raises with the reason, or waits for a topic that is being created.
                await cluster.topic(name, needs_leaders=False)
        return [cluster.topics[name] for name in dict.fromkeys(names)]
    await cluster.refresh(None)
    return [t for _, t in sorted(cluster.topics.items()) if internal or not is_internal(t)]


async def partitions_of(
    cluster: Cluster, wanted: Sequence[PartitionsArgument]
) -> list[TopicPartition]:
    """Expand arguments to distinct partitions.

    Raises ClientError if a topic does not exist, and UserError if a partition does not.
    """
    found: dict[TopicPartition, None] = {}
    for name, indexes in wanted:
        count = len((await cluster.topic(name, needs_leaders=False)).partitions)
        for index in range(count) if indexes is None else indexes:
            if index >= count:
                raise UserError(
                    f"There is no partition {index}. The partitions of {name} are 0 to {count - 1}."
                )
            found[name, index] = None
    return list(found)


async def check_complete(cluster: Cluster, topic: str, what: str) -> None:
    """Raise UserError if a listing may be incomplete, as a partition of `topic` has no leader."""
    lost = await lost_partition(cluster, topic)
    if lost is not None:
        raise UserError(f"{what} may be missing: partition {lost} has no leader.")


async def chosen_groups(cluster: Cluster, arguments: argparse.Namespace) -> list[GroupListing]:
    """Return the groups of GROUP... or --all-groups. Raises ClientError if one is unknown."""
    from kbroker.client.admin.groups import (  # slow, and few commands need it
        find_groups,
        list_groups,
    )

    if arguments.all_groups:
        return await list_groups(cluster)
    found = await find_groups(cluster, arguments.groups)
    for name in arguments.groups:
        if name not in found:
            raise ClientError(f"There is no group {name!r}.")
    return [found[name] for name in dict.fromkeys(arguments.groups)]
