"""The `kbroker` command: imports the module of the sub-command, and no other.

Each sub-command is a module with `add_arguments(parser)` and `run(arguments)`. `shared` has what
several of them use.

An error that the user caused becomes one sentence on standard error and exit status 1.
"""

import os
import sys
from typing import TYPE_CHECKING, Protocol, cast

from kbroker.cli.shared.options.arguments import Parser, suggestion
from kbroker.cli.shared.options.kafka_options import as_positionals
from kbroker.cli.shared.streams.standard_streams import OutputError, take_over
from kbroker.common.inputs import UserError
from kbroker.system.python import exit_without_prompt, prefer_users_path
from kbroker.system.tuning import import_without_collection, skip_collection_at_exit

if TYPE_CHECKING:
    import argparse
    from collections.abc import Sequence

COMMANDS = {
    "serve": "run a broker until it is stopped",
    "format": "format the directories of a broker before its first start",
    "run": "start a broker, run a command with it, and stop it",
    "drill": "find out whether a test suite or a service loses, duplicates or reorders records",
    "stop": "stop the broker or the cluster that runs in a data directory",
    "wait": "wait for a condition, such as a broker that is ready",
    "control": "inject faults, advance the clock and take snapshots of a broker for tests",
    "host": "start brokers on request, for the test libraries of Java, Go and Node",
    "console": "serve a web console for any Kafka",
    "open": "show the data that a failed test has kept, in the web console",
    "topics": "create, list, describe, alter and delete topics; show offsets and delete records",
    "configs": "show and change the configuration of topics, brokers and groups",
    "produce": "write lines from standard input or a file to a topic",
    "consume": "print the records of a topic",
    "schemas": "list, show, register, check and delete the schemas of any schema registry",
    "groups": "list, describe and delete consumer groups; watch their lag and reset their offsets",
    "transactions": "list and describe transactions; find and abort those that hang",
    "acls": "list, add and remove ACLs",
    "quotas": "list, set and remove the quotas of users, client ids and IP addresses",
    "users": "list SCRAM users, set their passwords and delete them",
    "spread": "spread the backlog of a topic over a topic with more partitions",
    "log-dirs": "show the log directories and move replicas between them",
    "cluster": "start a cluster; show its brokers, quorum, features and APIs; elect leaders",
    "compat": "test how any broker differs from Apache Kafka",
    "scripts": "write kafka-topics.sh and Kafka's other client scripts into a directory",
    "dump": "show the contents of segment files, indexes, snapshots and checkpoints",
}

ERROR_STATUS = 1
COMPAT_ERROR_STATUS = 2  # for `kbroker compat`, 1 means that something differs
# The statuses that a shell reports for a command killed by a signal.
INTERRUPTED_STATUS = 130  # SIGINT
UNREAD_STATUS = 141  # SIGPIPE


class Command(Protocol):
    """The functions that the module of each command must have."""

    def add_arguments(self, parser: argparse.ArgumentParser) -> None: ...

    def run(self, arguments: argparse.Namespace) -> int:
        """Run the command and return its exit status."""
        ...


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command line (sys.argv by default) and return the exit status."""
    take_over()
    if argv is None:  # the process is this command
        skip_collection_at_exit()
        prefer_users_path()
    words = list(sys.argv[1:] if argv is None else argv)
    status = _status(words)
    try:
        sys.stdout.flush()  # a flush that fails at interpreter exit would change the status
    except OutputError as error:
        status = status or _say_unwritten(error, words)
    except KeyboardInterrupt:
        status = INTERRUPTED_STATUS
    if argv is None and sys.flags.inspect and not sys.flags.interactive:
        exit_without_prompt(status)
    return status


def parser_of(name: str) -> Parser:
    """Import a command and return its parser, from which docs/cli.md is generated too."""
    help_text = COMMANDS[name]
    parser = Parser(prog=f"kbroker {name}", description=help_text[:1].upper() + help_text[1:] + ".")
    _import_command(name).add_arguments(parser)
    return parser


def _status(words: list[str]) -> int:
    try:
        if "_ARGCOMPLETE" in os.environ:  # a shell asks for completions
            from kbroker.cli.shared.options.completion import complete

            complete(COMMANDS, lambda name, parser: _import_command(name).add_arguments(parser))
        known = bool(words) and words[0] in COMMANDS
        return _run(words) if known else _without_command(words)
    except SystemExit as end:  # raised by argparse after printing help
        return int(end.code or 0)
    except UserError as error:
        print(f"kbroker: {error}", file=sys.stderr)
        return _error_status(words)
    except KeyboardInterrupt:
        return INTERRUPTED_STATUS
    except OutputError as error:
        return _say_unwritten(error, words)


def _error_status(words: list[str]) -> int:
    return COMPAT_ERROR_STATUS if words[:1] == ["compat"] else ERROR_STATUS


def _say_unwritten(error: OutputError, words: list[str]) -> int:
    if error.is_unread:
        return UNREAD_STATUS
    print(f"kbroker: Cannot write the output: {error}.", file=sys.stderr)
    return _error_status(words)


def _run(words: list[str]) -> int:
    command = _import_command(words[0])
    parser = parser_of(words[0])
    arguments = parser.parse_args(as_positionals(parser, words[1:]))
    if getattr(arguments, "detach", False):
        arguments.words = words  # a system without forks runs them again in the background
    return command.run(arguments)


def _import_command(name: str) -> Command:
    return cast("Command", import_without_collection(f"kbroker.cli.{name.replace('-', '_')}"))


def _without_command(words: list[str]) -> int:
    """Handle the options of `kbroker` itself. Raises UserError for a missing or unknown command."""
    if words and words[0] in ("-h", "--help", "help"):
        width = max(map(len, COMMANDS))
        print("usage: kbroker COMMAND ...\n\nA Kafka broker, and commands for any Kafka.\n")
        for name, help_text in COMMANDS.items():
            print(f"  {name:<{width}}  {help_text}")
        print("\nRun kbroker COMMAND --help for the options of a command.")
        print("kbroker --completion bash|zsh|fish prints the code for shell completion.")
        return 0
    if words and words[0] == "--completion":
        from kbroker.cli.shared.options.completion import print_script

        print_script(words[1:])
        return 0
    if words and words[0] == "--version":
        from importlib.metadata import PackageNotFoundError

        import kbroker

        try:
            print("kbroker " + kbroker.__version__)
        except PackageNotFoundError:
            print("kbroker (not installed, running from a checkout)")
        return 0
    known = ", ".join(COMMANDS)
    if not words:
        raise UserError(f"No command was given. The commands are: {known}.")
    close = suggestion(words[0], [*COMMANDS, "--help", "--version", "--completion"])
    hint = "" if close is None else f" Did you mean {close}?"
    raise UserError(f"Unknown command {words[0]!r}.{hint} The commands are: {known}.")
