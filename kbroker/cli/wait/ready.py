"""`kbroker wait ready`: waits until every broker in the metadata responds at its address."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.cli.shared.options.arguments import at_least
from kbroker.cli.shared.remote import open_cluster, run_client
from kbroker.client.errors import ClientError, is_retriable

if TYPE_CHECKING:
    import argparse

POLL_S: Final = 0.05
# Time for one attempt, so that --timeout 0 asks once.
ATTEMPT_MIN_S: Final = 1.0


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--brokers",
        type=at_least(1),
        metavar="N",
        default=1,
        help="wait for at least this many brokers (default: 1)",
    )


def run(arguments: argparse.Namespace) -> None:
    run_client(lambda: _wait(arguments))


async def _wait(arguments: argparse.Namespace) -> None:
    deadline_s = trio.current_time() + arguments.timeout
    missing: str | None = "A broker did not respond."
    with trio.move_on_after(max(arguments.timeout, ATTEMPT_MIN_S)):
        while missing := await _find_missing(arguments):
            if trio.current_time() >= deadline_s:
                break
            await trio.sleep(POLL_S)
    if missing is not None:
        raise ClientError(f"Not ready after {arguments.timeout:g} s. {missing}")


async def _find_missing(arguments: argparse.Namespace) -> str | None:
    """Return why the cluster is not ready, or None. Raises ClientError if waiting cannot help."""
    try:
        async with open_cluster(arguments) as cluster:
            if len(cluster.node_ids) < arguments.brokers:
                return f"The cluster has {len(cluster.node_ids)} of {arguments.brokers} brokers."
            for node_id in cluster.node_ids:
                await cluster.connection(node_id)
    except ClientError as error:
        if not is_retriable(error):
            raise
        return str(error)
    return None
