"""`dub`, Confluent's checks for start scripts: of ports, URLs, paths and variables."""

import argparse
import os
import socket
import time
from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import Parser
from kbroker.common.inputs import PORT_MAX, UserError

from .session import RETRY_S

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_ACTIONS = ("wait", "http-ready", "path", "path-wait", "ensure", "ensure-atleast-one")
_MODES = {"writable": os.W_OK, "readable": os.R_OK, "executable": os.X_OK}
_MODES |= dict.fromkeys(("exists", "existence"), os.F_OK)  # the second is ub's word
_ATTEMPT_S_MAX = 10.0


def run(words: Sequence[str]) -> int:
    if not words or words[0] not in _ACTIONS:
        listed = ", ".join(_ACTIONS)
        raise UserError(f"The action {' '.join(words[:1])} is not supported. There are: {listed}.")
    action = words[0]
    given = _parser(action).parse_args(words[1:])
    if action == "wait":
        address = (given.host, given.port)
        what = f"{given.host}:{given.port}"
        _wait(what, given.timeout, lambda s: socket.create_connection(address, s).close())
    elif action == "http-ready":
        _wait(given.url, given.timeout, lambda seconds: _get(given.url, seconds))
    elif action == "path-wait":
        _wait(given.path, given.timeout, lambda _: os.stat(given.path))
    elif action == "path":
        if not os.access(given.path, _MODES[given.mode]):
            raise UserError(f"The check '{given.mode}' failed for {given.path}.")
    elif not any(map(os.environ.get, given.names)):
        raise UserError(f"{' or '.join(given.names)} is required.")
    return 0


def _parser(action: str) -> Parser:
    parser = Parser(prog=f"dub {action}")
    if action.startswith("ensure"):
        parser.add_argument("names", nargs=1 if action == "ensure" else "+")
        return parser
    parser.add_argument({"wait": "host", "http-ready": "url"}.get(action, "path"))
    if action == "wait":
        parser.add_argument("port", type=_port)
    if action == "path":
        parser.add_argument("mode", choices=_MODES)
    else:
        parser.add_argument("timeout", type=float, help="in seconds")
    return parser


def _port(text: str) -> int:
    if not (text.isdecimal() and int(text) <= PORT_MAX):
        raise argparse.ArgumentTypeError(f"{text!r} is not a port")
    return int(text)


def _wait(what: str, timeout_s: float, attempt: Callable[[float], object]) -> None:
    """Repeat an attempt, which gets a time limit, until it raises no OSError."""
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            attempt(min(_ATTEMPT_S_MAX, max(1.0, deadline - time.monotonic())))
        except ValueError as error:
            raise UserError(f"Cannot wait for {what}: {error}.") from error
        except OSError as error:
            if not time.monotonic() < deadline:
                raise UserError(f"{what} is not ready after {timeout_s:g} s: {error}.") from error
            time.sleep(RETRY_S)
        else:
            return


def _get(url: str, timeout_s: float) -> None:
    import ssl
    from http.client import HTTPException
    from urllib.error import HTTPError
    from urllib.request import urlopen

    from kbroker.system.trust import trust_the_system

    if not url.startswith(("http://", "https://")):
        raise ValueError("it is not an HTTP URL")
    context = trust_the_system(ssl.create_default_context())
    try:
        urlopen(url, timeout=timeout_s, context=context).close()
    except HTTPError as error:
        error.close()
        raise
    except HTTPException as error:
        raise ConnectionError(f"the response is not HTTP: {error}") from error
