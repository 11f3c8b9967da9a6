"""Which log directories a node has, according to its configuration."""

import os
from typing import TYPE_CHECKING, NamedTuple

from kbroker.broker.node.errors import StartupError

if TYPE_CHECKING:
    from kbroker.broker.node.settings import BrokerSettings
    from kbroker.config import BrokerConfig


class LogPaths(NamedTuple):
    """A node's log directories. `metadata` holds the metadata log, and may be one of them."""

    directories: list[str]
    metadata: str


def is_all_temporary(settings: BrokerSettings) -> bool:
    """Return True if all of the node's data is deleted at the end, so that none need be synced."""
    config = settings.config
    is_named = settings.data_dir is not None or _has_log_dirs(config) or config.metadata_log_dir
    return settings.is_disposable or not is_named


def log_paths(config: BrokerConfig, default: str | None) -> LogPaths | None:
    """Return the configured log directories, else `default`, else None.

    Raises StartupError if a directory is listed twice, or has lost its backslashes.
    """
    if _has_log_dirs(config):
        paths = list(config.log_dirs or config.log_dir)
    elif default is not None:
        paths = [default]
    else:
        return None
    real = {os.path.realpath(path): path for path in paths}
    if len(real) < len(paths):
        raise StartupError(f"log.dirs={','.join(paths)}: a directory is listed twice.")
    metadata = config.metadata_log_dir or paths[0]
    for path in (*paths, metadata):
        drive, rest = os.path.splitdrive(path)
        if drive.endswith(":") and not rest.startswith(("/", "\\")):
            raise StartupError(
                f"The log directory {path!r} has no separator after its drive. In a properties "
                f"file a backslash is an escape, so write {drive}/data or {drive}\\\\data."
            )
    return LogPaths(paths, real.get(os.path.realpath(metadata), metadata))


def _has_log_dirs(config: BrokerConfig) -> bool:
    return not {"log.dirs", "log.dir"}.isdisjoint(config.set_names)
