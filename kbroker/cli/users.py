"""`kbroker users`: lists SCRAM users, sets their passwords and deletes them.

A password is never an argument, because other users of the machine can read those.
"""

import getpass
import sys
from typing import TYPE_CHECKING

from kbroker.client.admin.users import delete_credential, list_credentials, set_credential
from kbroker.common.inputs import UserError
from kbroker.common.security.credentials import (
    ITERATIONS_MAX,
    ITERATIONS_MIN,
    SCRAM_BY_CODE,
    SCRAM_BY_NAME,
)
from kbroker.security.authentication.scram_users import upsertion
from kbroker.system import streams

from .shared.options.arguments import add_action, add_actions
from .shared.remote import add_bootstrap, with_cluster
from .shared.streams.output import Column, add_json, print_json, print_table

if TYPE_CHECKING:
    import argparse

    from kbroker.client.cluster import Cluster

    from .shared.streams.output import Json

PASSWORD_BYTES_MAX = 4096

_LIST_EPILOG = """\
JSON:
  [{"user", "mechanism", "iterations"}]
"""
_SET_EPILOG = """\
At a terminal, the command asks for the password. Otherwise it reads the first line.

example:
  kbroker users set alice < password.txt
"""
_DELETE_EPILOG = """\
The user's ACLs and open connections remain.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    listing = add_action(
        actions, "list", "list the SCRAM users and their mechanisms", epilog=_LIST_EPILOG
    )
    add_json(listing)
    setting = add_action(
        actions,
        "set",
        "create a user or change its password, which is read from standard input",
        epilog=_SET_EPILOG,
    )
    setting.add_argument(
        "--iterations",
        type=int,
        metavar="N",
        default=ITERATIONS_MIN,
        help=f"how often the password is hashed, up to {ITERATIONS_MAX} (default: %(default)s)",
    )
    delete = add_action(
        actions, "delete", "delete the credentials of a user", epilog=_DELETE_EPILOG
    )
    for action in (setting, delete):
        action.add_argument("user", metavar="USER", help="the name of the user")
        action.add_argument(
            "--mechanism", choices=list(SCRAM_BY_NAME), help="only this mechanism (default: both)"
        )
    for action in actions.choices.values():
        add_bootstrap(action)


def run(arguments: argparse.Namespace) -> int:
    if arguments.action == "list":
        with_cluster(arguments, lambda cluster: _list(cluster, arguments))
    elif arguments.action == "delete":
        with_cluster(arguments, lambda cluster: _delete(cluster, arguments))
    else:
        if not ITERATIONS_MIN <= arguments.iterations <= ITERATIONS_MAX:
            raise UserError(f"--iterations must be from {ITERATIONS_MIN} to {ITERATIONS_MAX}.")
        if not arguments.user.isascii():
            raise UserError("The name of a SCRAM user must be ASCII, or the user cannot log in.")
        password = _read_password()
        with_cluster(arguments, lambda cluster: _set(cluster, arguments, password))
    return 0


async def _list(cluster: Cluster, arguments: argparse.Namespace) -> None:
    rows: list[dict[str, Json]] = [
        {"user": user, "mechanism": _mechanism_name(code), "iterations": iterations}
        for user, code, iterations in await list_credentials(cluster)
    ]
    if arguments.json:
        print_json(list(rows))
    else:
        fields = ("user", "mechanism", "iterations")
        print_table([Column(heading=name.upper(), field=name) for name in fields], rows)


async def _set(cluster: Cluster, arguments: argparse.Namespace, password: str) -> None:
    user = arguments.user
    for name, mechanism in SCRAM_BY_NAME.items():
        if arguments.mechanism in (None, name):
            await set_credential(
                cluster, upsertion(mechanism, user, password, arguments.iterations)
            )
            print(f"Set the {name} password of {user}.")


async def _delete(cluster: Cluster, arguments: argparse.Namespace) -> None:
    user, mechanism = arguments.user, arguments.mechanism
    codes = [
        each.mechanism
        for each in await list_credentials(cluster)
        if each.user == user and mechanism in (None, _mechanism_name(each.mechanism))
    ]
    if not codes:
        raise UserError(f"User {user!r} has no {mechanism or 'SCRAM'} credential.")
    for code in codes:
        await delete_credential(cluster, user, code)
        print(f"Deleted the {_mechanism_name(code)} credential of {user}.")


def _mechanism_name(code: int) -> str:
    return SCRAM_BY_CODE[code].name if code in SCRAM_BY_CODE else "UNKNOWN"


def _read_password() -> str:
    """Ask at a terminal, or else read the first line. Raises UserError if it is no password."""
    try:
        if streams.is_terminal(sys.stdin):
            line = getpass.getpass().encode()
        else:
            line = sys.stdin.buffer.readline(PASSWORD_BYTES_MAX + 1).rstrip(b"\r\n")
        password = line.decode("utf-8-sig")
    except EOFError, OSError, UnicodeError:
        raise UserError("Cannot read a password in UTF-8 from standard input.") from None
    if not password or len(line) > PASSWORD_BYTES_MAX:
        raise UserError(f"The password must have 1 to {PASSWORD_BYTES_MAX} bytes.")
    return password
