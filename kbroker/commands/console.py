"""`kbroker console`: serves the web console for any Kafka, until SIGTERM or SIGINT."""

from __future__ import annotations

import signal
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING

import trio

from kbroker.web import CONSOLE_TOKEN_VARIABLE, require_extra

from .shared.decoding import add_decode, decoder_from
from .shared.remote import add_bootstrap, open_cluster, run_client

if TYPE_CHECKING:
    import argparse


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_bootstrap(parser)
    add_decode(parser)
    parser.add_argument(
        "--listen",
        default="0",
        metavar="[HOST:]PORT",
        help="the loopback address of the console (default: a free port); the token in the "
        f"printed URL is ${CONSOLE_TOKEN_VARIABLE} or random",
    )


def run(arguments: argparse.Namespace) -> int:
    require_extra("kbroker console")
    run_client(partial(_serve, arguments))
    return 0


async def _serve(arguments: argparse.Namespace) -> None:
    from kbroker.web.console.app import Console, console_app, console_url
    from kbroker.web.guards import token_from
    from kbroker.web.server import WebServer, loopback_address

    token = token_from(CONSOLE_TOKEN_VARIABLE)
    decoder = decoder_from(arguments)
    decode = None if decoder is None else decoder.decode_in_thread
    console = Console(partial(open_cluster, arguments), decode=decode)
    with closing(WebServer(*loopback_address(arguments.listen, "--listen"))) as server:
        async with console.connect():
            pass  # a wrong address or password is reported in the terminal
        with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
            async with trio.open_nursery() as nursery:
                await nursery.start(server.serve, console_app(console, token))
                print(f"ready: {console_url(server.url, token)}", flush=True)
                await anext(signals)
                nursery.cancel_scope.cancel()
