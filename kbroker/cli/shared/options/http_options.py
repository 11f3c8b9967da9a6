"""The options and variables that say where HTTP services listen, and under which names."""

import argparse
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError, parse_address

if TYPE_CHECKING:
    from collections.abc import Mapping

HOST_VARIABLE: Final = "KBROKER_HTTP_HOST"
ALLOWED_HOSTS_VARIABLE: Final = "KBROKER_ALLOWED_HOSTS"
# Where programs find the test operations over HTTP.
URL_VARIABLE: Final = "KBROKER_CONTROL_URL"
TOKEN_VARIABLE: Final = "KBROKER_CONTROL_TOKEN"
# For each service's option, the port that `true` stands for in its variable.
DEFAULT_PORTS: Final = {"console": 8080, "registry": 8081, "control": 8089, "metrics": 9404}
_ON: Final = ("true", "yes", "on")
_OFF: Final = ("false", "no", "off", "")


def add_allowed_hosts(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--allowed-hosts",
        metavar="NAME,...",
        help="more names under which HTTP services may be reached; .example.org stands for all "
        "names that end so",
    )
    parser.set_defaults(http_host=None)


def add_console_address(parser: argparse.ArgumentParser) -> None:
    from kbroker.services.web import CONSOLE_TOKEN_VARIABLE  # a plain broker imports no service

    parser.add_argument(
        "--listen",
        default="0",
        metavar="[HOST:]PORT",
        help="the address of the console (default: a free port on loopback); the token in the "
        f"printed URL is ${CONSOLE_TOKEN_VARIABLE} or random",
    )
    add_allowed_hosts(parser)


def with_host_variables(
    arguments: argparse.Namespace, environment: Mapping[str, str]
) -> argparse.Namespace:
    """Return the arguments with the default host and the allowed names of the environment."""
    merged = argparse.Namespace(**vars(arguments))
    merged.http_host = environment.get(HOST_VARIABLE, "").strip().strip("[]")
    if merged.allowed_hosts is None:
        merged.allowed_hosts = environment.get(ALLOWED_HOSTS_VARIABLE)
    return merged


def with_service_variables(
    arguments: argparse.Namespace, environment: Mapping[str, str]
) -> argparse.Namespace:
    """Return the arguments with all variables applied where no option is given.

    Raises UserError if the variable of a service is invalid.
    """
    merged = with_host_variables(arguments, environment)
    for service, port in DEFAULT_PORTS.items():
        variable = f"KBROKER_{service.upper()}"
        text = environment.get(variable, "").strip()
        if getattr(merged, service) is None and text.lower() not in _OFF:
            setattr(merged, service, str(port) if text.lower() in _ON else _address(variable, text))
    return merged


def listen_address(text: str, option: str) -> tuple[str, int]:
    """Parse [HOST:]PORT. The host is empty if it is left out. Raises UserError."""
    return parse_address(text if ":" in text else f":{text}", option)


def _address(variable: str, text: str) -> str:
    wrong = UserError(f"{variable}={text}: expected true, false, PORT or HOST:PORT.")
    if text == "1":  # nobody means port 1
        raise wrong
    try:
        listen_address(text, variable)
    except UserError:
        raise wrong from None
    return text
