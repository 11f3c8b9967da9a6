"""The options and the logging of commands that run a broker."""

import argparse
import logging
import os
import sys
from typing import Final

from kbroker.broker.requests import loggers
from kbroker.common.inputs import UserError
from kbroker.common.releases.release import CHOICES, DEFAULT
from kbroker.local.syncing import SYNC

LEVEL_VARIABLE: Final = "KBROKER_LOG_LEVEL"
LEVELS: Final = {
    **loggers.LEVELS,
    "OFF": logging.CRITICAL + 1,
    # Other spellings, of Log4j and of Python.
    "ALL": loggers.LEVELS[loggers.TRACE],
    "WARNING": logging.WARNING,
    "CRITICAL": logging.CRITICAL,
}
_LEVEL_NAMES: Final = "TRACE, DEBUG, INFO, WARN, ERROR, FATAL or OFF"
_FORMAT: Final = "%(asctime)s %(levelname)s %(name)s: %(message)s"


def add_log_level(parser: argparse.ArgumentParser, default: str) -> None:
    parser.add_argument(
        "--log-level",
        metavar="LEVEL",
        help=f"the level of a broker's log: {_LEVEL_NAMES} (default: ${LEVEL_VARIABLE}, else "
        f"{default})",
    )


def chosen_level(option: str | None, default: int) -> int:
    """Return the level of --log-level, else of its variable. Raises UserError if it is unknown."""
    name = (os.environ.get(LEVEL_VARIABLE) or None) if option is None else option
    level = default if name is None else LEVELS.get(name.strip().upper())
    if level is None:
        where = f"{LEVEL_VARIABLE}=" if option is None else "--log-level "
        raise UserError(f"{where}{name}: expected {_LEVEL_NAMES}.")
    return level


def start_cluster_logging(option: str | None) -> dict[str, str]:
    """Set the launcher's level, and return the variables that set its nodes'. Raises UserError."""
    logging.getLogger().setLevel(chosen_level(option, logging.getLogger().level))
    # With a handler on the root logger, `start_logging` would do nothing in the forked nodes.
    if logging.lastResort is not None:
        logging.lastResort.setFormatter(logging.Formatter(_FORMAT))
    return {} if option is None else {LEVEL_VARIABLE: option}


def start_logging(level: int, formatter: type[logging.Formatter] = logging.Formatter) -> None:
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(formatter(_FORMAT))
    logging.basicConfig(level=level, handlers=[handler])


def add_no_sync(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--no-sync",
        dest="set",
        action="append_const",
        const=f"{SYNC.name}=false",
        default=argparse.SUPPRESS,
        help="acknowledge writes without syncing them, as Apache Kafka does; this is faster, but a "
        "power loss can lose them",
    )


def add_broker_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--topic",
        metavar="NAME[:PARTITIONS[:KEY=VALUE,...]]",
        action="append",
        default=[],
        help="create this topic; can be repeated",
    )
    add_settings(parser)


def add_settings(parser: argparse.ArgumentParser) -> None:
    """Add --set and --as, for commands that need a broker's configuration."""
    parser.add_argument(
        "--set",
        metavar="KEY=VALUE",
        action="append",
        default=[],
        help="set a key of server.properties; can be repeated",
    )
    parser.add_argument(
        "--as",
        dest="release",
        metavar="RELEASE",
        help=f"respond as this release of Apache Kafka: {CHOICES} (default: {DEFAULT.name})",
    )
