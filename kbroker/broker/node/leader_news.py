"""Logs leader changes and their causes.

Each cause gets one line, which names one partition and counts the others. Partitions with a single
replica are omitted: they have a leader whenever their broker is up.
"""

import logging
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import count_text
from kbroker.controller.image.parts import LeaderRecovery

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.controller.image.metadata_image import MetadataImage, PartitionImage

LINES_MAX: Final = 10

log = logging.getLogger("kbroker.publisher")


class _Change(NamedTuple):
    """The key that groups leader changes with the same cause."""

    before: int  # the last leader
    leader: int
    has_moved: bool  # away from the last leader
    is_preferred: bool
    is_unclean: bool


class LeaderNews:
    """Collects the leader changes of a broker's replicas."""

    def __init__(self) -> None:
        self._found: dict[_Change, list[Partition]] = {}
        self._removed: list[Partition] = []

    def note(self, partition: Partition, before: int, state: PartitionImage) -> None:
        """Record a change of leader from `before` to the one in `state`."""
        if state.leader == before or len(state.replicas) == 1:
            return
        change = _Change(
            before,
            state.leader,
            before not in state.replicas,
            state.has_preferred_leader,
            state.leader_recovery_state == LeaderRecovery.RECOVERING,
        )
        self._found.setdefault(change, []).append(partition)

    def note_removed(self, partition: Partition) -> None:
        """Record that this broker no longer has a replica of the partition."""
        self._removed.append(partition)

    def tell(self, image: MetadataImage) -> None:
        """Log the leader changes and removals recorded since the last call."""
        if self._removed:
            log.info("reassigned from this broker to others: %s", _names(self._removed))
            self._removed = []
        found, self._found = self._found, {}
        largest_first = sorted(found.items(), key=lambda each: -len(each[1]))
        for change, partitions in largest_first[:LINES_MAX]:
            log.log(
                logging.WARNING if change.is_unclean else logging.INFO,
                "%s %s: %s",
                "no leader for" if change.leader < 0 else f"broker {change.leader} now leads",
                _names(partitions),
                _why(change, image),
            )
        left = sum(len(partitions) for _, partitions in largest_first[LINES_MAX:])
        if left:
            log.info(
                "%s now",
                count_text(
                    left, "more partition has another leader", "more partitions have other leaders"
                ),
            )


def _names(partitions: list[Partition]) -> str:
    others = len(partitions) - 1
    more = count_text(others, "more partition")
    return f"{partitions[0]} and {more}" if others else str(partitions[0])


def _why(change: _Change, image: MetadataImage) -> str:
    before = image.brokers.get(change.before)
    if change.is_unclean:
        return "no in-sync replica was available (unclean election), so records may be lost"
    if change.before < 0:
        return "an in-sync replica is available again"
    if change.has_moved:
        return f"broker {change.before} has no replica any more"
    if before is None:
        return f"broker {change.before} is not registered any more"
    if before.fenced:
        return f"broker {change.before} is fenced"
    if before.in_controlled_shutdown:
        return f"broker {change.before} is shutting down"
    if change.is_preferred:
        return "it is the preferred leader"
    return f"broker {change.before} cannot lead any more"
