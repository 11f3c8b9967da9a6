"""`kbroker wait`: returns when a condition holds, or fails at the timeout with what is missing."""

from typing import TYPE_CHECKING, Final

from kbroker.cli.shared.options.arguments import add_action, add_actions, seconds
from kbroker.cli.shared.remote import add_bootstrap

from . import conditions, ready

if TYPE_CHECKING:
    import argparse

TIMEOUT_DEFAULT_S: Final = 30.0

_EPILOG = """\
If the condition does not hold within --timeout, the command says what is missing and exits with
status 1.

`reading` and `hits` need a broker that was started with --control (docs/control.md). The other
conditions also work with any Kafka.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    actions = add_actions(parser)
    ready.add_arguments(
        add_action(
            actions, "ready", "wait until clients are served", "kbroker wait ready --timeout 10"
        )
    )
    for action in actions.choices.values():
        add_bootstrap(action)
        action.add_argument(
            "--timeout",
            type=seconds,
            metavar="SECONDS",
            default=TIMEOUT_DEFAULT_S,
            help=f"how many seconds to wait (default: {TIMEOUT_DEFAULT_S:g})",
        )
    conditions.add_conditions(actions)


def run(arguments: argparse.Namespace) -> int:
    match arguments.action:
        case "ready":
            ready.run(arguments)
        case _:
            conditions.run(arguments)
    return 0
