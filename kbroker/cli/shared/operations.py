"""Turns test operations into actions of a command, and calls them over HTTP."""

import argparse
import json
import os
import sys
from contextlib import closing
from typing import TYPE_CHECKING, Any, Final

from kbroker.cli.shared.times import DURATION_UNITS
from kbroker.common.inputs import UserError, parse_address
from kbroker.harness.control.messages import PATIENCE_S
from kbroker.harness.control.operations import OPERATIONS
from kbroker.harness.control.signatures import http_path

from .options.arguments import add_action, parse_settings, seconds
from .options.http_options import TOKEN_VARIABLE, URL_VARIABLE
from .streams.output import print_json

if TYPE_CHECKING:
    from kbroker.harness.control.messages import Fields
    from kbroker.harness.control.signatures import Parameter

    from .options.arguments import Actions

_METAVARS: Final = {"timeout": "SECONDS", "seed": "NUMBER"}  # elsewhere, --seed names a file


def add_operation(actions: Actions, name: str) -> argparse.ArgumentParser:
    """Add an action with a word for each required parameter, and an option for each other one."""
    operation = OPERATIONS[name]
    # The summary is a docstring, so it is empty with PYTHONOPTIMIZE=2.
    clause = operation.summary[:1].lower() + operation.summary[1:].rstrip(".")
    parser = add_action(actions, name.rpartition(".")[2].replace("_", "-"), clause)
    parser.description = operation.description
    parser.set_defaults(operation=name)
    for parameter in operation.parameters.values():
        _add_parameter(parser, parameter)
    parser.add_argument(
        "--url",
        help=f"the address that --control serves (default: ${URL_VARIABLE}); the token is taken "
        f"from ${TOKEN_VARIABLE}",
    )
    return parser


def fields_of(arguments: argparse.Namespace) -> Fields:
    """Return the checked arguments of the operation that was chosen. Raises UserError."""
    operation = OPERATIONS[arguments.operation]
    fields = {name: getattr(arguments, name) for name in operation.parameters}
    for name, parameter in operation.parameters.items():
        if parameter.kind is dict:
            fields[name] = _parse_pairs(fields[name], parameter)
    return operation.checked(fields)


def _parse_pairs(words: list[str], parameter: Parameter) -> Fields:
    pairs: Fields = {}
    for key, text in parse_settings(words, f"One of the {parameter.name},").items():
        try:
            pairs[key] = parameter.item(text)
        except ValueError:
            raise UserError(f"{key} must be a number, not {text!r}.") from None
    return pairs


def control_url(arguments: argparse.Namespace) -> str | None:
    return arguments.url or os.environ.get(URL_VARIABLE) or None


def call(arguments: argparse.Namespace, fields: Fields) -> Fields:
    """Call the operation that was chosen, and return its result. Raises UserError."""
    # Not urllib, which would send the token to a proxy that the environment names.
    from http.client import HTTPConnection, HTTPException

    url, token = control_url(arguments), os.environ.get(TOKEN_VARIABLE, "").strip()
    if url is None or not token:
        raise UserError(
            f"{URL_VARIABLE if url is None else TOKEN_VARIABLE} is not set. Start the broker with "
            "--control 127.0.0.1:0, and export the variables that it prints."
        )
    host, port = parse_address(url.removeprefix("http://").rstrip("/"), "--url")
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    try:
        limit_s = PATIENCE_S + fields.get("timeout", 0)
        with closing(HTTPConnection(host, port, timeout=limit_s)) as connection:
            connection.request("POST", http_path(arguments.operation), json.dumps(fields), headers)
            response = connection.getresponse()
            result = dict(json.loads(response.read()))
    except OSError as error:
        raise UserError(f"Cannot reach {url}: {error.strerror or error}.") from error
    except (HTTPException, ValueError, TypeError) as error:
        raise UserError(f"{url} is not the --control address of a kbroker.") from error
    if response.status != 200:
        raise UserError(result.get("message", f"{url} responded with status {response.status}."))
    return result


def print_result(result: Fields) -> None:
    """Print the warnings of an operation on standard error, and any other result as JSON."""
    for sentence in result.pop("warnings", ()):
        print(f"kbroker: warning: {sentence}", file=sys.stderr)
    if result:
        print_json(result)


def _add_parameter(parser: argparse.ArgumentParser, parameter: Parameter) -> None:
    options: dict[str, Any] = {"help": parameter.about.text}
    if parameter.kind is bool:
        is_either = parameter.default is None
        options["action"] = argparse.BooleanOptionalAction if is_either else "store_true"
    elif parameter.kind is dict:
        options |= {"metavar": "KEY=VALUE", "nargs": "+"}
    else:
        metavar = _METAVARS.get(parameter.name, parameter.name.upper())
        options["metavar"] = "|".join(parameter.choices) or metavar
        options |= {"nargs": "+"} if parameter.kind is list else {"type": parameter.kind}
        if parameter.item is int:
            options["type"] = int
        if parameter.about.is_duration:
            options["type"] = seconds
            options["help"] += f"; {DURATION_UNITS}"
        if parameter.default is not None:
            options["help"] += (
                f" (default: {parameter.default:{'s' if parameter.kind is str else 'g'}})"
            )
    name = parameter.name if parameter.is_required else f"--{parameter.name.replace('_', '-')}"
    parser.add_argument(name, **options)
