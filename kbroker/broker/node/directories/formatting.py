"""Formats the log directories of a node before its first start, as `kafka-storage format` does.

Startup formats new directories automatically. Formatting in advance sets the cluster id and the
initial feature levels. Source: Formatter.
"""

from typing import TYPE_CHECKING

from kbroker.broker.metadata_log.format import format_log_dir
from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.quorum_config import check_implicit_format
from kbroker.common.releases.release import NEWEST
from kbroker.controller.features import LOWEST_RUNNABLE, PREVIEW_LEVELS, levels_of
from kbroker.storage.checkpoint.checkpoint_files import MetaProperties
from kbroker.storage.log_dir.startup import open_log_dir
from kbroker.wire.uuids import random_uuid

if TYPE_CHECKING:
    import random
    from collections.abc import Iterable, Mapping, Sequence

    from kbroker.broker.metadata_log.format import InitialVoters
    from kbroker.common.releases.release import Release
    from kbroker.config import BrokerConfig
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_dir.log_dir import LogDir
    from kbroker.wire.message import Message

    from .log_paths import LogPaths


def new_levels(config: BrokerConfig) -> Mapping[str, int]:
    """Return a new cluster's feature levels, which a release before 4.0 takes from a key.

    Raises StartupError if kbroker cannot run at the level that the key names.
    """
    levels, name = levels_of(config.release), "inter.broker.protocol.version"
    if name not in config.keys or name not in config.static or "zookeeper.connect" in config.static:
        return levels.fresh
    from kbroker.controller.releases import metadata_level

    level = metadata_level(str(config.value(name)), config.release)
    if level is None or level < LOWEST_RUNNABLE:
        why = "this level is not ready for production" if level is None else PREVIEW_LEVELS
        raise StartupError(f"{name}={config.value(name)} cannot start a cluster: {why}.")
    return levels.at(level)


def format_node(
    disk: Disk,
    paths: LogPaths,
    config: BrokerConfig,
    *,
    cluster_id: str | None,
    features: Mapping[str, int],
    initial: InitialVoters | None,
    skips_formatted: bool,
    rng: random.Random,
    now_ms: int,
    credentials: Sequence[Message] = (),
) -> list[str]:
    """Format the new directories and return their paths.

    See `format_log_dir` for `features` and `initial`. `cluster_id` defaults to that of the
    formatted directories, else to a random id. The metadata directory goes first, because startup
    can format the others after a crash. Raises StartupError if only some are formatted and
    `skips_formatted` is false, and StorageError if a directory cannot be used.
    """
    every = list(dict.fromkeys([*paths.directories, paths.metadata]))
    check_release(disk, every, config.release)
    opened: dict[str, LogDir] = {}
    try:
        for path in every:
            opened[path] = open_log_dir(
                disk, path, rng=rng, now_ms=now_ms, node_id=config.node_id, cluster_id=cluster_id
            )
            meta = opened[path].meta
            cluster_id = cluster_id if meta is None else meta.cluster_id
        new = [path for path in every if opened[path].meta is None]
        if new and len(new) < len(every) and not skips_formatted:
            formatted = next(path for path in every if path not in new)
            raise StartupError(
                f"{formatted} is formatted already. Use --ignore-formatted to format only the "
                "others."
            )
        if paths.metadata in new:
            if initial is None:
                check_implicit_format(config)
            cluster_id = format_log_dir(
                disk,
                opened[paths.metadata],
                node_id=config.node_id,
                cluster_id=cluster_id,
                release=config.release,
                rng=rng,
                now_ms=now_ms,
                features=features,
                initial=initial,
                credentials=credentials,
            ).cluster_id
        assert cluster_id is not None or not new
        if cluster_id is not None:
            format_others(opened.values(), cluster_id, config, rng)
    finally:
        for each in opened.values():
            each.abandon()
    return new


def check_release(disk: Disk, paths: Iterable[str], release: Release) -> None:
    """Raise ForeignLogDir if a directory holds metadata that only a later release can read."""
    if release is not NEWEST:
        from kbroker.broker.metadata_log.readable import check_directory

        for path in dict.fromkeys(paths):
            check_directory(disk, path, release)


def format_others(
    directories: Iterable[LogDir],
    cluster_id: str,
    config: BrokerConfig,
    rng: random.Random,
) -> None:
    """Format the new directories that hold no metadata log, each with its own id."""
    for directory in directories:
        if directory.meta is None:
            directory.format(MetaProperties(cluster_id, config.node_id, random_uuid(rng)))
