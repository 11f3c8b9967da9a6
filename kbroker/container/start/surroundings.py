"""Adapts the start to the container's network, and checks the owners of its mounts."""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.config.listener_texts import entries

from . import mounted

if TYPE_CHECKING:
    from collections.abc import Mapping

_WILDCARD: Final = re.compile(r"://(0\.0\.0\.0)?:")
_GLOBAL_SCOPE: Final = "00"


def dual_stack_keys(given: Mapping[str, str]) -> dict[str, str]:
    """Return the keys with which wildcard listeners accept IPv6 too, if the network has it.

    Java's wildcard accepts both families, and on such a network a container's name has both.
    """
    if not _has_ipv6():
        return {}
    keys = given
    if "zookeeper.connect" in given:
        from kbroker.local.variables.zookeeper import with_listeners

        keys = with_listeners(given)
    listeners = keys.get("listeners", "")
    if "[" in listeners or not _WILDCARD.search(listeners):  # IPv6 has listeners of its own
        return {}
    return {"listeners": _WILDCARD.sub("://[::]:", listeners)}


def _has_ipv6() -> bool:
    if (table := mounted.existing("/proc/net/if_inet6")) is None:
        return False
    with open(table, encoding="utf-8") as lines:
        return any(line.split()[3] == _GLOBAL_SCOPE for line in lines)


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
