"""Where a broker's keys are set: the properties file, the environment, and --set."""

from __future__ import annotations

import logging
import os
from typing import TYPE_CHECKING

from kbroker.config import ConfigError
from kbroker.config.environment import read_environment
from kbroker.config.properties import load_properties
from kbroker.local.inputs import UserError

from .arguments import parse_settings

if TYPE_CHECKING:
    import argparse

    from kbroker.config.environment import Environment


def add_configuration(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--config", metavar="FILE", help="read this server.properties file")


def configured_keys(arguments: argparse.Namespace) -> tuple[dict[str, str], Environment]:
    """The keys, the last that sets one counting, and what the environment says. UserError."""
    try:
        keys = {} if arguments.config is None else load_properties(arguments.config)
        environment = read_environment(os.environ)
    except ConfigError as error:
        raise UserError(str(error)) from error
    _tell_of(environment)
    keys.update(environment.settings)
    keys.update(parse_settings(arguments.set, "--set"))
    return keys, environment


def _tell_of(environment: Environment) -> None:
    """A line that names what the environment sets: nothing of it is to surprise."""
    log = logging.getLogger("kbroker")
    if environment.variables:
        log.info("keys set by the environment: %s", ", ".join(environment.variables.values()))
    if environment.ignored:
        log.warning(
            "ignoring environment variables that name no key: %s",
            ", ".join(environment.ignored),
        )
