"""`kbroker run -- COMMAND`: starts a broker, or a cluster, runs a command with it, and stops it.

COMMAND finds the addresses in KAFKA_BOOTSTRAP_SERVERS. Its exit status becomes that of
`kbroker run`, or 128 + n if signal n ended it. Signals are passed on to it. If COMMAND succeeds
but --check has found errors, the status is 65, and after an unexpected exception in a broker 70.
"""

import argparse
import logging
import os
import sys
from typing import TYPE_CHECKING, NamedTuple

import trio

from kbroker.broker.node.errors import BrokerStopped
from kbroker.cli.serve import serve_file
from kbroker.common.failures import Failures, failures_text
from kbroker.common.inputs import UserError, address_text, parse_topic
from kbroker.local.cluster.layout import dialled_host, with_default_listener
from kbroker.local.environment import client_environment, command_environment
from kbroker.local.keep_dir import KEEP_DIR_VARIABLE, keep_dir
from kbroker.local.preparation import broker_process
from kbroker.local.settings import broker_settings, with_test_defaults
from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.local.variables.environment import configures_broker
from kbroker.system import commands
from kbroker.system.processes import STOP_SIGNALS, hang_up_signals
from kbroker.system.tuning import end_start

from .shared.hosting.companions import Companions, add_companion_options
from .shared.options.arguments import at_least, parse_settings
from .shared.options.configuration import add_configuration, file_keys
from .shared.options.http_options import DEFAULT_PORTS
from .shared.options.listening import add_listening, chosen_address, cluster_ports, move_listener
from .shared.options.local import (
    add_broker_options,
    add_log_level,
    chosen_level,
    start_cluster_logging,
    start_logging,
)
from .shared.options.secure import add_secure, temporary_secure_setting

if TYPE_CHECKING:
    from collections.abc import AsyncIterator
    from signal import Signals

    from kbroker.broker.node.settings import BrokerSettings

FREE_PORT = 0
CHECK_FAILED_STATUS = 65  # EX_DATAERR; test runners use the small numbers
BROKER_FAILED_STATUS = 70  # EX_SOFTWARE
NOT_FOUND_STATUS = 127
NOT_EXECUTABLE_STATUS = 126
INTERRUPTED_STATUS = 130  # interrupted before the command started

_EPILOG = """\
The broker is temporary. The command finds it in $KAFKA_BOOTSTRAP_SERVERS, and Spring Boot finds it
in $SPRING_KAFKA_BOOTSTRAP_SERVERS, unless that is set already. The broker reads no keys from
`KAFKA_*` variables. It has the same defaults as the test fixtures (docs/testing.md), so groups form
without delay. See docs/ci.md for how ports and --config apply to a cluster.

As with `env`, the command inherits the standard streams, even closed ones, all other descriptors,
the limits, and ignored or blocked signals, except an ignored SIGPIPE or SIGXFSZ. Signals are passed
on to it.

The exit status is the command's, or 128 + n if signal n ended it. It is 127 if the command is not
found, and 126 if it cannot be executed. If the command succeeds, it is 70 if a broker has had an
unexpected exception, and otherwise 65 if --check has found errors.

examples:
  kbroker run --topic orders:3 -- npm test
  kbroker run --nodes 3 --port 9092 -- mvn verify    # on 9092, 9102 and 9112
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    parser.usage = "kbroker run [OPTION]... -- COMMAND [ARGUMENT]..."
    add_run_options(parser, DEFAULT_PORTS["registry"])
    parser.add_argument(
        "--keep-dir",
        metavar="DIR",
        help="if the command fails, describe the topics and groups, and keep the data in this "
        f"directory for kbroker open (default: ${KEEP_DIR_VARIABLE})",
    )
    add_log_level(parser, "WARN")


def add_run_options(parser: argparse.ArgumentParser, registry_port: int) -> None:
    parser.add_argument(
        "--nodes",
        type=at_least(1),
        metavar="N",
        help="start a cluster of N nodes, each a process of its own (default: one broker)",
    )
    add_listening(parser, FREE_PORT)
    add_configuration(parser)
    add_secure(parser, "a temporary directory")
    add_companion_options(parser, registry_port)
    add_broker_options(parser)
    parser.add_argument(
        "command", nargs=argparse.REMAINDER, help="the command to run, with its arguments"
    )


def command_words(arguments: argparse.Namespace, example: str) -> list[str]:
    """Return the command to run. Raises UserError if there is none."""
    command: list[str] = arguments.command
    if command[:1] == ["--"]:
        command = command[1:]
    if not command:
        raise UserError(f"No command was given. Example: {example}.")
    return command


def broker_keys(arguments: argparse.Namespace) -> dict[str, str]:
    """Return the keys of --config, --set and --as. Raises UserError."""
    keys = {**file_keys(arguments), **parse_settings(arguments.set, "--set")}
    if arguments.release is not None:
        keys["kbroker.release"] = arguments.release
    return keys


def ending_signals() -> list[Signals]:
    """Return the signals that are meant to end a command."""
    return list(dict.fromkeys((*STOP_SIGNALS, *hang_up_signals(), *commands.TERMINAL_SIGNALS)))


def run(arguments: argparse.Namespace) -> int:
    command = command_words(arguments, "kbroker run -- pytest")
    keys = with_test_defaults(broker_keys(arguments))
    start = _run_with_broker if arguments.nodes is None else _run_with_cluster
    with temporary_secure_setting(arguments) as secure, Failures().collecting() as failures:
        keys |= secure
        companions = Companions(arguments, keep_dir(os.environ, arguments.keep_dir))
        wrapped = _Command(command, client_environment(keys), companions, commands.Starter())
        status = start(arguments, keys, wrapped)
    if status != 0 and companions.account:
        print(companions.account, file=sys.stderr)
    if failures.texts:
        print(failures_text(failures.texts), file=sys.stderr)
        return status or BROKER_FAILED_STATUS
    return CHECK_FAILED_STATUS if status == 0 and companions.has_errors else status


class _Command(NamedTuple):
    words: list[str]
    variables: dict[str, str]
    companions: Companions
    starter: commands.Starter


def _run_with_broker(arguments: argparse.Namespace, keys: dict[str, str], command: _Command) -> int:
    start_logging(chosen_level(arguments.log_level, logging.WARNING))
    address = chosen_address(arguments)
    if address is not None:
        keys = move_listener(keys, *address)
    settings = broker_settings(with_default_listener(keys, FREE_PORT), None, arguments.topic)
    try:
        with broker_process():
            return trio.run(_run, settings, command)
    except BrokerStopped as error:
        raise UserError(str(error)) from error


def _run_with_cluster(
    arguments: argparse.Namespace, settings: dict[str, str], command: _Command
) -> int:
    variables = start_cluster_logging(arguments.log_level)
    with cluster_ports(arguments, FREE_PORT) as ports:
        status = command.companions.run_cluster(
            ports,
            settings,
            lambda _, bootstrap, signals: _run_command(command, bootstrap, signals),
            serve=serve_file,
            signals=[*ending_signals(), *commands.USER_SIGNALS],
            variables=variables,
            hidden_variables=set(filter(configures_broker, os.environ)),
            topics=[parse_topic(text) for text in arguments.topic],
        )
    return INTERRUPTED_STATUS if status is None else status


async def _run(settings: BrokerSettings, command: _Command) -> int:
    with receiving_stop_signals(*ending_signals(), *commands.USER_SIGNALS) as signals:
        async with command.companions.broker(settings) as broker:
            end_start()
            host, port = broker.addresses[0]
            return await _run_command(command, address_text(dialled_host(host), port), signals)


async def _run_command(command: _Command, bootstrap: str, signals: AsyncIterator[int]) -> int:
    variables = command.variables | command.companions.environment
    environment = command_environment(command.starter.environment, bootstrap, variables)
    if (url := command.companions.console_url) is not None:
        print(f"kbroker console: {url}", file=sys.stderr, flush=True)
    try:
        process = await command.starter.start(command.words, environment)
    except OSError as error:
        print(f"kbroker: Cannot run {command.words[0]}: {error.strerror}.", file=sys.stderr)
        not_found = isinstance(error, FileNotFoundError)
        return NOT_FOUND_STATUS if not_found else NOT_EXECUTABLE_STATUS
    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_pass_on, signals, process)
            status = await process.wait()
            nursery.cancel_scope.cancel()
    finally:
        if process.returncode is None:  # the broker failed while the command ran
            commands.kill(process)
    # Without its arguments, which may hold secrets.
    command.companions.note_end(os.path.basename(command.words[0]), status)
    return commands.exit_status(status)


async def _pass_on(signals: AsyncIterator[int], process: trio.Process) -> None:
    async for number in signals:
        commands.pass_on(process, number)
