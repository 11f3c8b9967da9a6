"""`kbroker console`: serves the web console for any Kafka, until SIGTERM or SIGINT."""

import os
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING

import trio

from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.services.web import CONSOLE_TOKEN_VARIABLE, require_extra
from kbroker.system.processes import STOP_SIGNALS

from .shared.options.http_options import add_console_address, listen_address, with_host_variables
from .shared.records.decoding import add_decode, decoder_from
from .shared.remote import add_bootstrap, open_cluster, run_client

if TYPE_CHECKING:
    import argparse
    from contextlib import AbstractAsyncContextManager

    from kbroker.client.cluster import Cluster

_EPILOG = """\
The command prints the URL to open. See docs/console.md for what the console shows.

example:
  kbroker console --bootstrap kafka:9092 --listen 8080
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    add_bootstrap(parser)
    add_decode(parser)
    add_console_address(parser)


def run(arguments: argparse.Namespace) -> int:
    require_extra("kbroker console")
    run_client(partial(_serve, with_host_variables(arguments, os.environ)))
    return 0


async def _serve(arguments: argparse.Namespace) -> None:
    from kbroker.services.web.console.app import Console, console_app, console_url
    from kbroker.services.web.guards import token_from
    from kbroker.services.web.server import WebServer

    token = token_from(CONSOLE_TOKEN_VARIABLE)
    decoder = decoder_from(arguments)
    decode = None if decoder is None else decoder.decode_in_thread
    registry = None if decoder is None else decoder.request
    encode = None if decoder is None else decoder.encode

    def connect() -> AbstractAsyncContextManager[Cluster]:
        if decoder is not None:  # each call of the console connects
            decoder.forget()
        return open_cluster(arguments)

    console = Console(connect, decode=decode, registry=registry, encode=encode)
    host, port = listen_address(arguments.listen, "--listen")
    host = host or arguments.http_host
    with closing(WebServer(host, port, arguments.allowed_hosts or "")) as server:
        async with console.connect():
            pass  # a wrong address or password is reported in the terminal
        with receiving_stop_signals(*STOP_SIGNALS) as signals:
            async with trio.open_nursery() as nursery:
                await nursery.start(server.serve, console_app(console, token, server.hosts))
                print(f"ready: {console_url(server.url, token)}", flush=True)
                await anext(signals)
                nursery.cancel_scope.cancel()
