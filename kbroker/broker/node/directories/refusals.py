"""The messages of a start that needs an operator's decision about stored data.

Each gives the facts to decide by. Files are to be moved, not deleted, so a mistake can be undone.
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.metadata_log.quorum_state import QUORUM_STATE_FILE
from kbroker.common.text import count_text
from kbroker.config.checks.roles import CONTROLLER, meets_others
from kbroker.storage.checkpoint.checkpoint_files import (
    LEADER_EPOCH_CHECKPOINT,
    PARTITION_METADATA,
    RECOVERY_POINT_CHECKPOINT,
    uuid_text,
)
from kbroker.storage.errors import CorruptBatch, CorruptFile, DiskError
from kbroker.storage.file_names import METADATA_LOG, partition_dir
from kbroker.storage.segment.summary import summarize
from kbroker.wire.errors import ProtocolError

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.config import BrokerConfig
    from kbroker.controller.raft.log import LostMetadata
    from kbroker.storage.checkpoint.checkpoint_files import Partition
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_dir.log_dir import LogDir

DUPLICATES_LISTED_MAX: Final = 20
_REBUILD: Final = "Move only that file out of the log directory, and the next start rebuilds it"
_REBUILT: Final = (LEADER_EPOCH_CHECKPOINT, PARTITION_METADATA)


def duplicates_text(disk: Disk, holders: Mapping[Partition, Sequence[LogDir]]) -> str:
    """Describe each copy of the partitions that several log directories hold."""
    listed = sorted(holders)[:DUPLICATES_LISTED_MAX]
    first, second, *_ = holders[listed[0]]
    lines = [f"{partition_dir(*listed[0])} is both in {first.path} and in {second.path}."]
    lines += (f"  {_copy_text(disk, each, key)}" for key in listed for each in holders[key])
    if unlisted := len(holders) - len(listed):
        lines.append(f"  and {count_text(unlisted, 'more partition')}, which the next start lists")
    lines.append(
        "A start with a directory missing from log.dirs creates its partitions anew, so the older "
        "copy may be the one with the records. Keep one copy of each partition, and move the other "
        "out of the log directories. Do not delete it before you have checked the records"
    )
    return "\n".join(lines)


def _copy_text(disk: Disk, directory: LogDir, key: Partition) -> str:
    path = f"{directory.path}/{partition_dir(*key)}"
    facts = []
    try:
        facts.append(summarize(disk, path))
        if (topic_id := directory.stored_topic_id(*key)) is not None:
            facts.append(f"topic id {uuid_text(topic_id)}")
    except (DiskError, CorruptFile) as error:
        facts.append(str(error))
    return f"{path}: {', '.join(facts)}"


def missing_replicas_text(empty: str, missing: Sequence[Partition], cluster_id: str) -> str:
    """Say why an empty log directory is not formatted while these only replicas are missing."""
    others = len(missing) - 1
    more = f", as {count_text(others, 'more partition has', 'more partitions have')}"
    return (
        f"{empty} is empty, and {partition_dir(*missing[0])} has its only replica in a log "
        f"directory that is missing{more if others else ''}. If a volume belongs there, mount it. "
        "To start without those records, run `kbroker format --ignore-formatted --cluster-id "
        f"{cluster_id}` with this node's configuration"
    )


def damaged_metadata_text(error: BaseException, config: BrokerConfig, log_dir: str) -> str | None:
    """Describe damage to the metadata log in `log_dir` and its cure. Return None for other errors.

    A KeyError or a failed assertion shows no damage: the checksums were right, so the fault may be
    ours.
    """
    path = f"{log_dir}/{METADATA_LOG}"
    match error:
        case ProtocolError() | CorruptBatch():
            return f"the metadata log is damaged: {error}. {_cure(config, path)}"
        case DiskError(__cause__=CorruptBatch()) if error.log_dir == path:
            return f"{error}. {_cure(config, path)}"
        case CorruptFile() if f"{error.path}/".startswith(f"{path}/"):
            name = error.path.rpartition("/")[2]
            has_no_rivals = CONTROLLER not in config.process_roles or not meets_others(config)
            if name in _REBUILT or (name == QUORUM_STATE_FILE and has_no_rivals):
                return f"{error}. {_REBUILD}"
            return f"{error}. {_cure(config, path)}"
    return None


def lost_metadata_text(error: LostMetadata, end_offset: int, log_dir: str) -> str:
    """Say why this node does not follow the active controller, and how to lose nothing."""
    return (
        f"the active controller has lost metadata that this node has: {error}. It may have started "
        "from a backup or without its volume. This node has kept its logs as they were. Give the "
        "controller its latest data back. If they are gone, stop all nodes, restore the "
        f"controller's backup again, and replace its {METADATA_LOG} with a copy of "
        f"{log_dir}/{METADATA_LOG}, which ends at offset {end_offset}. If several nodes say this, "
        "copy from the one with the highest offset. With several controllers, put the copy on each "
        f"of the others, and delete the {RECOVERY_POINT_CHECKPOINT} beside it"
    )


def _cure(config: BrokerConfig, path: str) -> str:
    fetch = f"move {path} out of the log directory and start again, which fetches the metadata anew"
    restore = "keep a copy of this node's log directories, and restore them all from one backup"
    if CONTROLLER not in config.process_roles:
        return f"The controllers have the same metadata, so {fetch}"
    if meets_others(config):
        if not config.controller_quorum_voters:
            fetch = f"check that controller.quorum.bootstrap.servers lists them, then {fetch}"
        return (
            f"If the other controllers have a leader without this node, {fetch}. Otherwise it may "
            f"be the only record of the topics: {restore}"
        )
    return f"Do not delete {path}, which is the only record of the topics: {restore}"
