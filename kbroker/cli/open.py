"""`kbroker open FILE`: shows the data of a failed test in the console, until SIGTERM or SIGINT."""

import argparse
import logging
import os
import secrets
import signal
import sys
from contextlib import AsyncExitStack, contextmanager
from typing import TYPE_CHECKING

import trio

from kbroker.broker.node.errors import BrokerStopped
from kbroker.client.errors import ClientError
from kbroker.common.inputs import UserError
from kbroker.common.text import printable, printable_lines
from kbroker.config import ConfigError
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.hosting import open_hub
from kbroker.harness.control.kept.archive import extract_archive
from kbroker.harness.control.kept.opening import opened
from kbroker.local.cluster.layout import HOST
from kbroker.local.preparation import broker_process
from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.local.temporary import make_temporary_directory
from kbroker.services.registry import require_registry
from kbroker.services.web import require_extra
from kbroker.system.files import remove_tree
from kbroker.system.processes import STOP_SIGNALS, hang_up_signals
from kbroker.system.tuning import end_start

from .shared.hosting.hosted import Hosted
from .shared.options.http_options import add_console_address, listen_address, with_host_variables
from .shared.options.local import add_log_level, chosen_level, start_logging
from .shared.streams.standard_streams import OutputError

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.harness.control.kept.archive import Manifest

_EPILOG = """\
The command prints the test's report and the URL to open. Nothing expires, and nothing can be
changed. See docs/failed-tests.md for how a test keeps its data.

example:
  kbroker open kept/20270102-104500-test_orders-3fa91c.kbroker
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    parser.add_argument("file", help="the .kbroker file that the test's report names")
    add_console_address(parser)
    add_log_level(parser, "ERROR")


def run(arguments: argparse.Namespace) -> int:
    require_extra("kbroker open")
    listen_address(arguments.listen, "--listen")
    start_logging(chosen_level(arguments.log_level, logging.ERROR), _PrintableFormatter)
    directory = make_temporary_directory()
    try:
        manifest = extract_archive(arguments.file, directory.path)
        title = f"{manifest.test or 'A test'} failed at {manifest.time:%Y-%m-%d %H:%M:%S} UTC."
        print(printable_lines(f"{title}\n{manifest.report}".rstrip()), file=sys.stderr, flush=True)
        if manifest.has_registry:
            require_registry("The data of a test with a schema registry")
        with broker_process():
            trio.run(_serve, arguments, manifest, directory.path)
    except OutputError, BrokenPipeError:
        raise
    except Exception as error:  # edited data can break any invariant of a broker
        logging.getLogger("kbroker").info("cannot show the file", exc_info=error)
        raise UserError(printable(_refusal(arguments.file, error))) from error
    finally:
        directory.remove()
    return 0


class _PrintableFormatter(logging.Formatter):
    """Escapes terminal codes, because the brokers' messages quote the file."""

    def format(self, record: logging.LogRecord) -> str:
        return printable_lines(super().format(record))


def _refusal(file: str, error: Exception) -> str:
    while isinstance(error, ExceptionGroup):
        error = error.exceptions[0]
    if isinstance(error, BrokerStopped | ClientError | ConfigError | ControlError):
        return f"{file}: {error}"
    if isinstance(error, UserError):
        return str(error)
    return (
        f"{file} is damaged, or kbroker has a bug: {error!r:.500}. "
        "--log-level INFO shows the traceback."
    )


def _services(arguments: argparse.Namespace, manifest: Manifest) -> Hosted:
    options = argparse.Namespace(
        **vars(with_host_variables(arguments, os.environ)),
        **dict.fromkeys(("control", "metrics", "seed")),
        console=arguments.listen,
        registry=f"{HOST}:0" if manifest.has_registry else None,
    )
    # Only the console knows this login, so nobody reads the schemas without its token.
    login = f"console:{secrets.token_hex(16)}".encode()
    return Hosted(options, {}, registry_login=login, opened=manifest)


async def _serve(arguments: argparse.Namespace, manifest: Manifest, directory: str) -> None:
    stopping = (*STOP_SIGNALS, *hang_up_signals())
    async with AsyncExitStack() as stack:
        with _exiting_at_once(stopping, directory):
            hub = await stack.enter_async_context(open_hub(None, has_tap=False))
            losses = await stack.enter_async_context(opened(hub, manifest, directory))
            for each in losses:
                print(each, file=sys.stderr, flush=True)
            story = manifest.story._replace(warnings=[*losses, *manifest.story.warnings])
            services = _services(arguments, manifest._replace(story=story))
            await stack.enter_async_context(services.serving(hub, {}))
        with receiving_stop_signals(*stopping) as signals:
            end_start()
            print(f"ready: {services.console_url}", flush=True)
            await anext(signals)


@contextmanager
def _exiting_at_once(numbers: Sequence[signal.Signals], directory: str) -> Iterator[None]:
    """Have these signals end the process during the block, whatever the brokers are doing.

    A file's content can keep the event loop or a thread busy for minutes, and neither can be
    cancelled. The brokers have only a copy, so they need no orderly stop.
    """

    def end(*_: object) -> None:
        for each in numbers:
            signal.signal(each, signal.SIG_IGN)
        remove_tree(directory)
        os._exit(0)

    former = [signal.signal(each, end) for each in numbers]
    try:
        yield
    finally:
        for number, handler in zip(numbers, former, strict=True):
            signal.signal(number, handler)
