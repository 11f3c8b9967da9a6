"""Checks the owners of the container's mounts."""

import os
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.config.files.listener_texts import entries

from . import mounted

if TYPE_CHECKING:
    from collections.abc import Mapping


def check_log_directories(keys: Mapping[str, str]) -> None:
    """Raise UserError, with the setting that helps, if a directory belongs to another user."""
    paths = entries(keys.get("log.dirs") or keys.get("log.dir", ""))
    for path in map(os.path.abspath, (*paths, *entries(keys.get("metadata.log.dir", "")))):
        nearest = mounted.ROOT + path
        while not os.path.exists(nearest):
            nearest = os.path.dirname(nearest)
        owner, user = os.stat(nearest).st_uid, os.geteuid()
        if owner == user or os.access(nearest, os.W_OK | os.X_OK) or "${" in path:
            continue
        if not os.statvfs(nearest).f_flag & os.ST_RDONLY:
            raise UserError(
                f"Cannot write to the log directory {path}: {nearest} belongs to user {owner}, and "
                f'the broker runs as user {user}. Add `user: "{owner}"` to the service, or give '
                f"the mounted folder to user {user}."
            )
