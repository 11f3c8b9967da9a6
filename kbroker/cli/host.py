"""`kbroker host`: starts brokers for the test run at the other end of its standard streams."""

import logging
import os
import signal
import sys
import threading
import warnings
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.system.processes import (
    STOP_SIGNALS,
    Parent,
    hang_up_signals,
    leave_group,
    raise_descriptor_limit,
)
from kbroker.testing import BrokerFailed, BrokerWarning
from kbroker.testing.host import PROTOCOL
from kbroker.testing.launcher import end_all, prepare
from kbroker.testing.verdicts import end_drills

if TYPE_CHECKING:
    import argparse

_EPILOG = """\
The libraries run this command for you, and talk to it over its standard input and output. See
docs/internals/host.md for the protocol.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    parser.add_argument(
        "--protocol",
        type=int,
        default=PROTOCOL,
        metavar="N",
        help=f"the version of the protocol that the caller speaks (default: {PROTOCOL})",
    )


def run(arguments: argparse.Namespace) -> int:
    if arguments.protocol != PROTOCOL:
        raise UserError(
            f"This kbroker speaks protocol {PROTOCOL}, not {arguments.protocol}. "
            "Install the kbroker that has the version of your test library."
        )
    parent = Parent()
    if not sys.stdin.isatty():
        # IDEs and time limits kill a test run's whole process group. Outside it, we can clean up.
        leave_group()
    raise_descriptor_limit()
    try:
        prepare(is_forked=True)
    except BrokerFailed as error:
        raise UserError(str(error)) from error
    try:
        _converse(parent)
        end_drills()
    finally:
        end_all()
    # Threads may still be blocked in reads or writes, which would hold up Python's own exit.
    os._exit(0)


def _converse(parent: Parent) -> None:
    # Imported here, so that the template starts meanwhile.
    import kbroker
    from kbroker.testing.host.brokers import Brokers
    from kbroker.testing.host.lines import Conversation

    warnings.simplefilter("ignore", BrokerWarning)  # the result of `stop` has the text
    brokers = Brokers()
    logging.getLogger().addHandler(brokers.logs)
    # Threads use these until the process exits, so they are never closed.
    requests = os.fdopen(os.dup(0), "rb", closefd=False)
    conversation = Conversation(brokers, requests, os.fdopen(os.dup(1), "wb", closefd=False))
    signals: list[int] = []
    for number in (*STOP_SIGNALS, *hang_up_signals()):
        signal.signal(number, lambda number, frame: signals.append(number))
    conversation.write({"protocol": PROTOCOL, "version": kbroker.__version__})
    threading.Thread(target=conversation.read, daemon=True).start()
    while not (conversation.has_ended.wait(parent.CHECK_S) or signals or parent.has_ended()):
        pass
