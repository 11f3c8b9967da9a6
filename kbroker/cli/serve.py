"""`kbroker serve`: runs a broker in this process until SIGTERM or SIGINT.

When clients are served, the line `ready: HOST:PORT` goes to standard output, or to the log if
standard output cannot be written. The value of a key is the last one of: its default, the
properties file, KAFKA_* in the environment, --set, an option of its own.
"""

import argparse
import logging
import os
import signal
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import trio

from kbroker.broker.node.broker import leaves
from kbroker.broker.node.directories.formatting import check_release
from kbroker.broker.node.directories.log_paths import log_paths
from kbroker.broker.node.errors import BrokerStopped
from kbroker.cli.shared.options.configuration import add_configuration, configured_keys
from kbroker.cli.shared.streams.standard_streams import OutputError
from kbroker.common.inputs import UserError, address_text, parse_address
from kbroker.config.checks.roles import BROKER
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.local.cluster.layout import HOST, listener, with_default_listener
from kbroker.local.data_directories import check_broker_directory
from kbroker.local.interpreter import NODE_VARIABLE, TEMPORARY_VARIABLE, TOPICS_VARIABLE
from kbroker.local.preparation import broker_process
from kbroker.local.settings import broker_settings, safe_minimum
from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.local.syncing import has_temporary_logs, sync_sentence
from kbroker.local.variables.environment import cluster_id_from
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.disk.reserved_space import RESERVE_BYTES
from kbroker.storage.errors import StorageError
from kbroker.storage.log_dir.directory_contents import check_contents
from kbroker.system.processes import STOP_SIGNALS, Parent, accept_stop_requests
from kbroker.system.tuning import end_start

from .shared.hosting.advertising import log_foreign_addresses
from .shared.hosting.companions import Companions, Serving, add_companion_options
from .shared.hosting.service import add_detach, run_service
from .shared.options.arguments import at_least, parse_settings
from .shared.options.http_options import with_service_variables
from .shared.options.listening import chosen_address, move_listener
from .shared.options.local import (
    add_broker_options,
    add_log_level,
    add_no_sync,
    chosen_level,
    start_logging,
)
from .shared.options.secure import add_secure, print_login_hint, secure_setting

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

    from kbroker.broker.node.settings import BrokerSettings

PORT_DEFAULT = 9092

_EPILOG = """\
The broker prints `ready: HOST:PORT` when clients can connect, logs to standard error, and stops on
SIGTERM or Ctrl-C. If the ready line cannot be written, it is logged as a warning, and clients are
served all the same.

The data is temporary unless you give --data or configure log directories. See docs/configuration.md
for the keys, their `KAFKA_*` variables, and which source wins.

examples:
  kbroker serve    # localhost:9092, with temporary data
  kbroker serve --data ./data --topic orders:3:retention.ms=3600000
  kbroker serve --config server.properties --set num.partitions=6

The advertised address
----------------------

A client uses its bootstrap address only to ask for the brokers' addresses, and then connects to
those. By default, kbroker returns the listener's host if that is a name, such as localhost, and
otherwise the local address at which the client's connection arrived, or 127.0.0.1 for ::1 unless
the listener's host is an IPv6 address. A local cluster does so for all nodes. That is right
unless something translates addresses, such as a container's published port, NAT or a tunnel. Then
the first connection works and the next one fails. Give the address that clients can reach, as here
for a container that runs with `-p 19092:9092`:

  kbroker serve --listen 0.0.0.0:9092 --advertise localhost:19092

--advertise sets `advertised.listeners`, and `--advertise auto` ignores the value that a file or the
environment gives that key. For several listeners, set the key itself.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    parser.set_defaults(is_in_image=False)
    add_configuration(parser)
    either = parser.add_mutually_exclusive_group()
    either.add_argument(
        "--port",
        type=at_least(0),
        metavar="P",
        help=f"listen for clients on {HOST}:P and [::1]:P; 0 picks a free port",
    )
    either.add_argument(
        "--listen",
        metavar="HOST:PORT",
        help=f"listen for clients here; port 0 picks a free port (default: --port {PORT_DEFAULT})",
    )
    parser.add_argument(
        "--advertise",
        metavar="HOST:PORT|auto",
        help="the address that clients are told to use (default: auto, the address that each "
        "client connected to)",
    )
    parser.add_argument(
        "--data", metavar="DIR", help="store the data here (default: a temporary directory)"
    )
    add_no_sync(parser)
    add_secure(parser)
    add_detach(parser)
    parser.add_argument(
        "--exit-with-parent",
        action="store_true",
        help="stop when the process that started this one ends, even if it is killed",
    )
    add_companion_options(parser)
    add_broker_options(parser)
    add_log_level(parser, "INFO")


def run(arguments: argparse.Namespace) -> int:
    accept_stop_requests()
    if os.environ.pop(NODE_VARIABLE, None):  # as in `serve_file`
        return _run(arguments)
    return _run(with_service_variables(arguments, os.environ))


def _run(arguments: argparse.Namespace) -> int:
    parent = _parent(arguments)
    start_logging(chosen_level(arguments.log_level, logging.INFO))
    settings, companions = _settings(arguments), Companions(arguments)
    print_login_hint(secure_setting(arguments))
    serve = partial(_serve, settings, companions, parent, is_in_image=arguments.is_in_image)
    return run_service(arguments, _main_directory(settings), partial(_run_broker, serve))


def _parent(arguments: argparse.Namespace) -> Parent | None:
    if not arguments.exit_with_parent:
        return None
    if arguments.detach:
        raise UserError("Give either --exit-with-parent or --detach, not both.")
    return Parent()


def _main_directory(settings: BrokerSettings) -> str | None:
    """Return the directory of the metadata log, or None if the data is temporary.

    Raises UserError if the broker cannot use it, so that no file of ours is left in it.
    """
    try:
        paths = log_paths(settings.config, settings.data_dir)
        for each in () if paths is None else (paths.metadata, *paths.directories):
            check_broker_directory(each)
        if paths is not None and os.path.isdir(paths.metadata):
            check_contents(OsDisk(), paths.metadata)
            check_release(OsDisk(), [paths.metadata], settings.config.release)
    except BrokerStopped as error:
        raise UserError(str(error)) from error
    except StorageError as error:
        raise UserError(f"{error}.") from error
    return None if paths is None else paths.metadata


def _run_broker(serve: Callable[[], Awaitable[None]]) -> int:
    try:
        with broker_process():
            trio.run(serve)
    except BaseExceptionGroup as group:
        stopped, others = group.split((BrokerStopped, UserError))
        if stopped is None or others is not None:
            raise
        raise UserError(str(next(leaves(stopped)))) from None
    return 0


def serve_file(config: str) -> int:
    """Run `kbroker serve --config FILE` in this process and return its exit status.

    The variables of HTTP services are ignored: all nodes of a cluster would inherit the same ports.
    """
    parser = argparse.ArgumentParser()
    add_arguments(parser)
    return _run(parser.parse_args(["--config", config]))


async def _end_start_when_loaded(broker: Serving) -> None:
    await broker.wait_loaded()
    end_start()


def _settings(arguments: argparse.Namespace) -> BrokerSettings:
    """Merge the file, the environment, --set and the dedicated options, in that order."""
    keys, environment = configured_keys(arguments)
    options = parse_settings(arguments.set, "--set")
    is_advertised_anew = arguments.advertise is not None or "advertised.listeners" in options
    if environment.listeners is not None and not is_advertised_anew:
        keys.setdefault("listeners", environment.listeners)
    if arguments.listen is not None:
        keys["listeners"] = listener(*parse_address(arguments.listen, "--listen"))
    if "zookeeper.connect" in keys:
        from kbroker.local.variables.zookeeper import with_listeners

        keys = with_listeners(keys)
    if arguments.port is not None and (address := chosen_address(arguments)) is not None:
        keys = move_listener(keys, *address)
    keys = with_default_listener(keys, PORT_DEFAULT)
    if arguments.advertise == "auto":
        keys.pop("advertised.listeners", None)
    elif arguments.advertise is not None:
        keys["advertised.listeners"] = listener(*parse_address(arguments.advertise, "--advertise"))
    if arguments.data is not None:
        keys["log.dirs"] = arguments.data
    settings = broker_settings(
        keys | secure_setting(arguments),
        arguments.data,
        arguments.topic,
        cluster_id=cluster_id_from(os.environ),
        release=arguments.release,
    )
    topics = settings.topics
    if "KAFKA_CREATE_TOPICS" in os.environ:
        from kbroker.local.variables.wurstmeister import topics_from

        topics += topics_from(os.environ)
    is_disposable = _is_in_temporary_cluster(settings)
    return replace(
        settings,
        topics=topics,
        later_topics=_launchers_topics(),
        reserve_bytes=RESERVE_BYTES,
        is_disposable=is_disposable,
        first_min_isr=None if is_disposable else safe_minimum(settings),
    )


def _launchers_topics() -> tuple[TopicSpec, ...]:
    """Return the topics that the launcher of this node's cluster will create."""
    if TOPICS_VARIABLE not in os.environ:
        return ()
    import json

    named = json.loads(os.environ[TOPICS_VARIABLE])
    return tuple(TopicSpec(name, configs=configs) for name, configs in named.items())


def _is_in_temporary_cluster(settings: BrokerSettings) -> bool:
    """Return True if the launcher of a cluster deletes every directory of this node."""
    config, cluster = settings.config, os.environ.get(TEMPORARY_VARIABLE)
    if not cluster or not config.log_dirs or config.metadata_log_dir:
        return False
    return all(each.startswith(f"{cluster}/") for each in config.log_dirs)


async def _serve(
    settings: BrokerSettings, companions: Companions, parent: Parent | None, *, is_in_image: bool
) -> None:
    """Run the broker until SIGTERM or SIGINT. A signal during startup cancels the startup."""
    start = trio.CancelScope()
    serving, stop = trio.Event(), trio.Event()

    async def watch(signals: AsyncIterator[int]) -> None:
        async for number in signals:
            logging.getLogger("kbroker").info("received %s, stopping", signal.Signals(number).name)
            # Keep consuming signals after the first: an unhandled one would kill the process with a
            # different exit status.
            stop.set()
            if not serving.is_set():
                start.cancel()

    with receiving_stop_signals(*STOP_SIGNALS) as signals:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(watch, signals)
            if parent is not None:
                nursery.start_soon(_stop_with, parent)
            with start:
                async with companions.broker(settings) as broker:
                    serving.set()
                    nursery.start_soon(_end_start_when_loaded, broker)
                    log_foreign_addresses(settings.config, is_in_image=is_in_image)
                    _log_syncing(settings)
                    _say_ready(broker.addresses, companions.announcement())
                    await stop.wait()
            nursery.cancel_scope.cancel()


async def _stop_with(parent: Parent) -> None:
    while not parent.has_ended():  # noqa: ASYNC110  # no portable event tells of it
        await trio.sleep(parent.CHECK_S)
    logging.getLogger("kbroker").info("the parent process has ended")
    signal.raise_signal(signal.SIGTERM)


def _log_syncing(settings: BrokerSettings) -> None:
    config = settings.config
    if BROKER in config.process_roles:
        is_temporary = settings.is_disposable or has_temporary_logs(
            config.static, settings.data_dir
        )
        logging.getLogger("kbroker").info(sync_sentence(config.text, is_temporary=is_temporary))


def _say_ready(addresses: Sequence[tuple[str, int]], announcement: str) -> None:
    """Print the `ready:` line, or log it if standard output cannot be written."""
    ready = f"ready: {','.join(address_text(host, port) for host, port in addresses)}"
    try:
        print(announcement + ready, flush=True)
    except OutputError as error:
        log = logging.getLogger("kbroker")
        log.warning("%s (this line could not be written to standard output: %s)", ready, error)
