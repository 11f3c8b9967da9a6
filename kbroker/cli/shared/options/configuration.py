"""Where a broker's keys are set: the properties file, the environment, and --set."""

import logging
import os
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError, parse_address
from kbroker.config import ConfigError
from kbroker.config.files.properties import load_properties, warn_of_quotes
from kbroker.local.cluster.layout import is_of_one_node, of_release
from kbroker.local.secure import SECURE_DIR
from kbroker.local.variables.environment import read_environment

from .arguments import parse_settings

if TYPE_CHECKING:
    import argparse

    from kbroker.local.variables.environment import Environment


def add_configuration(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--config", metavar="FILE", help="read this server.properties file")


def file_keys(arguments: argparse.Namespace) -> dict[str, str]:
    """Return the keys of --config. Raises UserError if the file cannot be read.

    With --nodes, the file's ids, listeners and directories are left out with a warning: nearly
    every server.properties has them, and no two nodes can share them.
    """
    try:
        keys = {} if arguments.config is None else load_properties(arguments.config)
    except ConfigError as error:
        raise UserError(str(error)) from error
    if getattr(arguments, "nodes", None) is None:
        return keys
    own = [name for name in keys if is_of_one_node(name)]
    if own:
        logging.getLogger("kbroker").warning(
            "ignoring keys of %s for which each node has a value of its own: %s",
            arguments.config,
            ", ".join(own),
        )
    return {name: value for name, value in keys.items() if name not in own}


def configured_keys(arguments: argparse.Namespace) -> tuple[dict[str, str], Environment]:
    """Merge the keys of the file, the environment and --set, in that order. Raises UserError."""
    of_file, options = file_keys(arguments), parse_settings(arguments.set, "--set")
    try:
        environment = read_environment(os.environ, of_file | options)
        _tell_of(environment)
        given = of_file | environment.settings | options
        keys = dict(given)
        if "listeners" in environment.settings:
            from kbroker.local.variables.single_node import single_node_defaults

            keys |= single_node_defaults(keys)
        is_secure = getattr(arguments, "secure", False) or getattr(arguments, "secure_dir", None)
        if environment.is_for_bitnami and not is_secure and SECURE_DIR not in keys:
            from kbroker.local.variables.bitnami import with_bitnami

            listen = getattr(arguments, "listen", None)
            host = listen and (parse_address(listen, "--listen")[0] or "0.0.0.0")
            keys = with_bitnami(keys, os.environ, host)
    except ConfigError as error:
        raise UserError(str(error)) from error
    release = {} if arguments.release is None else {"kbroker.release": arguments.release}
    return of_release(keys, keys | release) | {key: keys[key] for key in given}, environment


def _tell_of(environment: Environment) -> None:
    """Log which environment variables are used and ignored, to avoid surprises."""
    log = logging.getLogger("kbroker")
    if environment.variables:
        log.info("keys set by the environment: %s", ", ".join(environment.variables.values()))
    warn_of_quotes("the environment", environment.settings)
    if environment.ignored:
        log.warning(
            "ignoring environment variables that name no key: %s",
            ", ".join(environment.ignored),
        )
