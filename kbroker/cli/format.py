"""`kbroker format`: formats log directories ahead of their first start.

`kbroker serve` formats new directories by itself. This command is for a cluster that is to begin
with a given id or with other feature levels. The options are those of `kafka-storage format`.
"""

import logging
import random
import time
from typing import TYPE_CHECKING, NamedTuple

from kbroker.broker.metadata_log.format import InitialVoters
from kbroker.broker.node.directories.formatting import format_node, new_levels
from kbroker.broker.node.directories.log_paths import log_paths
from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.quorum_config import initial_controllers, standalone
from kbroker.cli.shared.options.configuration import add_configuration, configured_keys
from kbroker.cli.shared.options.levels import named_level, parse_levels
from kbroker.common.inputs import UserError
from kbroker.controller.features import (
    KRAFT_VERSION,
    LOWEST_RUNNABLE,
    METADATA_VERSION,
    PREVIEW_LEVELS,
    SCRAM_SINCE,
    levels_of,
)
from kbroker.controller.raft.voters import VoterSet
from kbroker.local.settings import broker_settings
from kbroker.security.authentication.scram_users import credential_of, parse_users
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.errors import StorageError
from kbroker.wire.uuids import random_uuid

from .shared.options.local import add_settings, start_logging

if TYPE_CHECKING:
    import argparse
    from collections.abc import Mapping

    from kbroker.config import BrokerConfig
    from kbroker.controller.features import FeatureLevels
    from kbroker.wire.message import Message

_EPILOG = """\
`kbroker serve` formats new directories by itself. Format them ahead if the cluster is to begin with
other feature levels, or with a cluster id that you choose. The options are those of Apache Kafka's
`kafka-storage format`.

With the --config of a cluster's node, one of --standalone, --initial-controllers and
--no-initial-controllers makes a quorum whose voters can change (KIP-853). Without them,
`controller.quorum.voters` names the voters. `--feature kraft.version` is optional, and must be 1
with these options and 0 without them.

examples:
  kbroker format --data ./data --release-version 4.1
  kbroker format --config server.properties --feature group.version=0
  kbroker format --data ./data --as 4.3    # so that Apache Kafka 4.3 can read it

Nodes that start one by one
---------------------------

Write a file for each node, format them all with one cluster id, and start them in any order, on one
machine or several:

  for i in 1 2 3; do
    cat > node$i.properties <<END
  process.roles=broker,controller
  node.id=$i
  listeners=PLAINTEXT://localhost:${i}9092,CONTROLLER://localhost:${i}9093
  controller.listener.names=CONTROLLER
  controller.quorum.voters=1@localhost:19093,2@localhost:29093,3@localhost:39093
  log.dirs=node$i
  END
    kbroker format --config node$i.properties --cluster-id my-cluster --ignore-formatted
    kbroker serve --config node$i.properties &
  done
  kbroker wait ready --brokers 3 --bootstrap localhost:19092,localhost:29092,localhost:39092

A node serves clients once a majority of the voters runs, so do not wait for the first before you
start the second. --ignore-formatted lets the script run again on the same data.
"""


class Formatted(NamedTuple):
    """The directories that were new, the metadata directory, and the name of metadata.version."""

    paths: list[str]
    metadata_path: str
    version: str


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    add_configuration(parser)
    parser.add_argument("--data", metavar="DIR", help="the directory to format")
    add_settings(parser)
    parser.add_argument(
        "--cluster-id", metavar="ID", help="the id of the new cluster (default: a random one)"
    )
    parser.add_argument(
        "--release-version",
        metavar="VERSION",
        help="begin with the feature levels of this release, such as 4.3, or with those at this "
        "level of metadata.version, such as 4.3-IV0",
    )
    parser.add_argument(
        "--feature",
        metavar="FEATURE=LEVEL",
        action="append",
        default=[],
        help="begin with this level of a feature; can be repeated",
    )
    parser.add_argument(
        "--add-scram",
        metavar="CREDENTIAL",
        action="append",
        default=[],
        help="begin with this SCRAM user, such as 'SCRAM-SHA-256=[name=alice,password=secret]'; "
        "can be repeated",
    )
    quorum = parser.add_mutually_exclusive_group()
    quorum.add_argument(
        "--standalone",
        action="store_true",
        help="begin a quorum whose voters can change, with this controller as the only one",
    )
    quorum.add_argument(
        "--initial-controllers",
        metavar="ID@HOST:PORT:DIRECTORY,...",
        help="begin a quorum whose voters can change with these; DIRECTORY is the directory.id "
        "that the controller gets",
    )
    quorum.add_argument(
        "--no-initial-controllers",
        action="store_true",
        help="for a controller that joins such a quorum later",
    )
    parser.add_argument(
        "--ignore-formatted",
        action="store_true",
        help="leave directories alone that are formatted already",
    )


def run(arguments: argparse.Namespace) -> int:
    start_logging(logging.WARNING)
    formatted = format_directories(arguments)
    if not formatted.paths:
        print("All of the log directories are formatted already.")
    for path in formatted.paths:
        what = "the metadata directory" if path == formatted.metadata_path else "the data directory"
        print(f"Formatted {what} {path} with metadata.version {formatted.version}.")
    return 0


def format_directories(arguments: argparse.Namespace) -> Formatted:
    """Format the new directories as the options say. Raises UserError if that fails."""
    keys, _ = configured_keys(arguments)
    if arguments.data is not None:
        keys["log.dirs"] = arguments.data
    config = broker_settings(keys, None, (), release=arguments.release).config
    features = _features(arguments, config)
    rng = random.SystemRandom()
    try:
        paths = log_paths(config, None)
        if paths is None:
            raise UserError("No directory was given. Use --data, or set log.dirs.")
        formatted = format_node(
            OsDisk(),
            paths,
            config,
            cluster_id=arguments.cluster_id,
            features=features,
            credentials=_credentials(arguments.add_scram, features[METADATA_VERSION]),
            initial=_initial(arguments, config, rng),
            skips_formatted=arguments.ignore_formatted,
            rng=rng,
            now_ms=time.time_ns() // 1_000_000,
        )
    except StartupError as error:
        raise UserError(str(error)) from error
    except StorageError as error:
        raise UserError(f"{error}.") from error
    version = config.release.metadata_level_names[features[METADATA_VERSION]]
    return Formatted(formatted, paths.metadata, version)


def _credentials(entries: list[str], metadata_version: int) -> list[Message]:
    """Return the records for --add-scram. Raises UserError if an entry is malformed."""
    if entries and metadata_version < SCRAM_SINCE:
        raise UserError("--add-scram needs metadata.version 3.5-IV2 or later.")
    try:
        return [credential_of(each) for text in entries for each in parse_users(text)]
    except ValueError as error:
        raise UserError(f"--add-scram: {error}.") from error


def _initial(
    arguments: argparse.Namespace, config: BrokerConfig, rng: random.Random
) -> InitialVoters | None:
    """Return the initial voters that the options select. Raises StartupError if invalid."""
    if arguments.standalone:
        return standalone(config, random_uuid(rng))
    if arguments.initial_controllers is not None:
        return initial_controllers(config, arguments.initial_controllers)
    if arguments.no_initial_controllers:
        return InitialVoters(VoterSet({}), random_uuid(rng))
    return None


def _features(arguments: argparse.Namespace, config: BrokerConfig) -> Mapping[str, int]:
    """Return the cluster's initial feature levels. Raises UserError if they are invalid."""
    release = config.release
    levels = levels_of(release)
    asked = parse_levels(arguments.feature, "--feature", release)
    if arguments.release_version is not None:
        if METADATA_VERSION in asked:
            raise UserError(
                f"--release-version and --feature {METADATA_VERSION} both set the level of "
                f"{METADATA_VERSION}. Use one of them."
            )
        asked[METADATA_VERSION] = named_level(
            arguments.release_version, "--release-version", release
        )
    try:
        defaults = (
            levels.at(asked[METADATA_VERSION]) if METADATA_VERSION in asked else new_levels(config)
        )
    except StartupError as error:
        raise UserError(str(error)) from error
    found = {**defaults, **asked}
    if KRAFT_VERSION in found:
        # The quorum stores this level itself, so it gets no FeatureLevelRecord.
        _check_kraft_version(found.pop(KRAFT_VERSION), arguments)
    _check(found, levels)
    return found


def _check_kraft_version(level: int, arguments: argparse.Namespace) -> None:
    """Raise UserError unless the level is the one that the quorum options select."""
    what = f"--feature {KRAFT_VERSION}={level}"
    if level not in (0, 1):
        raise UserError(f"{what}: the level must be from 0 to 1.")
    is_dynamic = (
        arguments.standalone
        or arguments.initial_controllers is not None
        or arguments.no_initial_controllers
    )
    options = "--standalone, --initial-controllers or --no-initial-controllers"
    if level == 1 and not is_dynamic:
        raise UserError(f"{what}: this level needs {options}.")
    if level == 0 and is_dynamic:
        raise UserError(f"{what}: this level cannot be used with {options}.")


def _check(features: Mapping[str, int], levels: FeatureLevels) -> None:
    """Raise UserError if the release cannot run at these feature levels."""
    for name, level in features.items():
        what = f"--feature {name}={level}"
        if name not in levels.supported:
            known = ", ".join(levels.fresh)
            raise UserError(f"{what}: there is no such feature. The features are {known}.")
        low, high = levels.supported[name]
        if not low <= level <= high:
            raise UserError(f"{what}: the level must be from {low} to {high}.")
        if name == METADATA_VERSION and level < LOWEST_RUNNABLE:
            raise UserError(f"{name} cannot be {level}: {PREVIEW_LEVELS}.")
        for other, needed in levels.dependencies(name, level).items():
            if features.get(other, 0) < needed:
                raise UserError(f"{what}: this level needs {other} at level {needed} or higher.")
