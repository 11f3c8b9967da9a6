"""`kbroker cluster start`: runs the nodes of a cluster on this machine until SIGTERM or SIGINT.

When all nodes serve clients and know each other and the topics, the line `ready: HOST:PORT,...`
goes to standard output. From then on standard error tells what happens to the nodes.
"""

import os
import sys
from functools import partial
from typing import TYPE_CHECKING

import trio

from kbroker.cli.serve import serve_file
from kbroker.cli.shared.hosting.companions import Companions, add_companion_options
from kbroker.cli.shared.hosting.service import add_detach, run_service
from kbroker.cli.shared.options.configuration import add_configuration, configured_keys
from kbroker.cli.shared.options.local import (
    add_broker_options,
    add_log_level,
    add_no_sync,
    start_cluster_logging,
)
from kbroker.cli.shared.options.secure import add_secure, print_login_hint, secure_setting
from kbroker.cli.shared.streams.standard_streams import OutputError
from kbroker.common.inputs import UserError, parse_topic
from kbroker.config.files.providers import resolve
from kbroker.local.cluster.files import check_release_of_nodes, stored_minimum
from kbroker.local.data_directories import check_cluster_directory
from kbroker.local.syncing import sync_sentence
from kbroker.local.variables.environment import cluster_id_from
from kbroker.system.processes import STOP_SIGNALS, accept_stop_requests, hang_up_signals

from .shape import Shape, add_shape

if TYPE_CHECKING:
    import argparse
    from collections.abc import AsyncIterator, Mapping, Sequence

    from kbroker.local.cluster.processes import NodeProcess


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_shape(parser)
    parser.add_argument(
        "--data",
        metavar="DIR",
        help="keep the files of node 1 in DIR/node1, and so on (default: a temporary directory)",
    )
    parser.add_argument(
        "--rack",
        metavar="R1,R2,...",
        help="the racks of the nodes; if there are fewer racks than nodes, they are used in turn",
    )
    add_configuration(parser)
    add_no_sync(parser)
    add_secure(parser)
    add_detach(parser)
    add_companion_options(parser)
    add_broker_options(parser)
    add_log_level(parser, "INFO")


def run(arguments: argparse.Namespace) -> int:
    accept_stop_requests()
    variables = start_cluster_logging(arguments.log_level)
    shape = Shape(arguments)
    companions = Companions(arguments)
    topics = [parse_topic(text) for text in arguments.topic]
    racks = [] if arguments.rack is None else arguments.rack.split(",")
    if "" in racks:
        raise UserError(f"--rack {arguments.rack}: the name of a rack is missing.")
    settings, _ = configured_keys(arguments)
    if arguments.release is not None:
        settings["kbroker.release"] = arguments.release
    if arguments.data is not None:
        check_cluster_directory(arguments.data)  # before our log and pid file go there
        check_release_of_nodes(arguments.data, settings)
        settings = stored_minimum(arguments.data) | settings
    settings |= secure_setting(arguments)
    settings |= shape.keys(settings)
    print_login_hint(settings)
    stopping = (*STOP_SIGNALS, *hang_up_signals())

    def service() -> int:
        with shape.ports(settings) as ports:
            status = companions.run_cluster(
                ports,
                settings,
                partial(_serve, companions, settings, arguments.data is None),
                serve=serve_file,
                signals=stopping,
                directory=arguments.data,
                new_cluster_id=cluster_id_from(os.environ),
                variables=variables,
                racks=racks,
                topics=topics,
            )
        return status or 0

    return run_service(arguments, arguments.data, service)


async def _serve(
    companions: Companions,
    settings: Mapping[str, str],
    is_temporary: bool,
    nodes: Sequence[NodeProcess],
    bootstrap: str,
    signals: AsyncIterator[int],
) -> int:
    from kbroker.local.cluster.view import say, tell_changes

    say(sync_sentence(resolve(settings, os.environ).get, is_temporary=is_temporary))
    ready = f"ready: {bootstrap}"
    try:
        print(companions.announcement() + ready, flush=True)
    except OutputError as error:
        reason = f"this line could not be written to standard output: {error}"
        print(f"{ready} ({reason})", file=sys.stderr)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(tell_changes, nodes)
        await anext(signals)
        nursery.cancel_scope.cancel()
    return 0
