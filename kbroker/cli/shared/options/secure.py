"""The options --secure and --secure-dir of the commands that run brokers."""

import os
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from kbroker.local.secure import SECURE_DIR

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterator, Mapping

DIRECTORY_DEFAULT: Final = "kbroker-secure"


def add_secure(parser: argparse.ArgumentParser, default: str = f"./{DIRECTORY_DEFAULT}") -> None:
    parser.add_argument(
        "--secure",
        action="store_true",
        help="require TLS, a SASL login and ACLs, with generated certificates and passwords",
    )
    parser.add_argument(
        "--secure-dir",
        metavar="DIR",
        help=f"like --secure, with the secrets and client settings in DIR (default: {default})",
    )


def secure_setting(
    arguments: argparse.Namespace, default: str = DIRECTORY_DEFAULT
) -> dict[str, str]:
    """Return the key that the options stand for, or nothing without them."""
    if not arguments.secure and arguments.secure_dir is None:
        return {}
    return {SECURE_DIR: os.path.abspath(arguments.secure_dir or default)}


@contextmanager
def temporary_secure_setting(arguments: argparse.Namespace) -> Iterator[dict[str, str]]:
    """Yield `secure_setting`, with a default directory that is removed after the block."""
    if not arguments.secure or arguments.secure_dir:
        yield secure_setting(arguments)
        return
    from kbroker.local.temporary import make_temporary_directory

    directory, owner = make_temporary_directory(), os.getpid()
    try:
        yield secure_setting(arguments, directory.path)
    finally:
        if os.getpid() == owner:  # a forked node leaves through this block too
            directory.remove()


def print_login_hint(keys: Mapping[str, str]) -> None:
    """Tell on standard error how to log in, if the keys are those of a secure broker."""
    if SECURE_DIR in keys:
        from kbroker.local.environment import DIRECTORY_VARIABLE, client_environment
        from kbroker.local.secure.clients import COMMAND_CONFIG_VARIABLE
        from kbroker.system.commands import export_line

        variables = client_environment(keys)
        print(
            f"Client settings are in {variables[DIRECTORY_VARIABLE]}. For kbroker's commands:\n"
            f"  {export_line(COMMAND_CONFIG_VARIABLE, variables[COMMAND_CONFIG_VARIABLE])}",
            file=sys.stderr,
            flush=True,
        )
