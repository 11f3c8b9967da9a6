"""The options and the logging of commands that run a broker."""

from __future__ import annotations

import logging
import sys
from typing import TYPE_CHECKING

from kbroker.common.releases.release import CHOICES, DEFAULT

if TYPE_CHECKING:
    import argparse


def start_logging(level: int) -> None:
    logging.basicConfig(
        stream=sys.stderr, level=level, format="%(asctime)s %(levelname)s %(name)s: %(message)s"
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
