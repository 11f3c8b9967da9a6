"""Whether a local broker syncs before it acknowledges a write, and the line that says so."""

from typing import TYPE_CHECKING, Final

from kbroker.config.keys.log import LogKeys
from kbroker.config.keys.own import OwnKeys

if TYPE_CHECKING:
    from collections.abc import Callable, Container

SYNC: Final = OwnKeys.kbroker_log_sync
UNSYNCED: Final = {SYNC.name: "false"}  # the default for temporary data
_INTERVAL: Final = LogKeys.log_flush_interval_messages


def has_temporary_logs(keys: Container[str], data_dir: str | None) -> bool:
    """Return True if neither the keys nor `data_dir` name a directory for the partitions."""
    return data_dir is None and "log.dirs" not in keys and "log.dir" not in keys


def sync_sentence(text_of: Callable[[str], str | None], *, is_temporary: bool) -> str:
    """Say whether writes survive a power loss. `text_of` returns the valid text of a set key."""
    if is_temporary:
        return "the data is temporary, so a power loss can lose it"
    interval, switch = text_of(_INTERVAL.name), text_of(SYNC.name)
    count = None if interval is None else _INTERVAL.parse(interval)
    if count == 1:
        return f"syncing each write to disk before acknowledging it ({_INTERVAL.name}=1)"
    if count is not None:
        return f"syncing only by {_INTERVAL.name}={count}: a power loss can lose recent writes"
    if switch is not None and not SYNC.parse(switch):
        return f"not syncing ({SYNC.name}=false): a power loss can lose recent writes"
    return "syncing acks=all writes to disk before acknowledging them (--no-sync turns this off)"
