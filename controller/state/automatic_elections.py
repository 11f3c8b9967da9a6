"""Periodic elections: preferred leaders, and unclean elections where a topic allows them.

Once per interval, each kind goes through the partitions that need it, a limited number per turn.

Source: ReplicationControlManager.maybeBalancePartitionLeaders, maybeElectUncleanLeaders,
PeriodicTaskControlManager.
"""

import logging
from typing import TYPE_CHECKING, Final

from kbroker.controller.raft.roles import NEVER

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.controller.settings import ControllerSettings
    from kbroker.wire.records.partition_change_record import PartitionChangeRecord

    from .elections import Election

PARTITIONS_A_TURN_MAX: Final = 200
# The pause between two turns of a round, so that other work is served.
NEXT_TURN_MS: Final = 10
# For how long after a start of the cluster preferred replicas are elected as soon as they can be.
START_MS: Final = 60_000

Key = tuple[bytes, int]  # topic id, partition

logger = logging.getLogger(__name__)


class Round:
    """A periodic pass over a set of partitions, split into turns."""

    __slots__ = ("_interval_ms", "_left", "due_ms")

    def __init__(self, interval_ms: int, now_ms: int) -> None:
        self._interval_ms = interval_ms
        self._left: list[Key] = []  # in reverse order
        self.due_ms = now_ms + interval_ms

    def next(self, partitions: set[Key], now_ms: int) -> list[Key]:
        """Return the partitions to process in this turn, and set `due_ms` for the next."""
        if now_ms < self.due_ms:
            return []
        if not self._left:
            self._left = sorted(partitions, reverse=True)
        some = self._left[-PARTITIONS_A_TURN_MAX:]
        del self._left[-PARTITIONS_A_TURN_MAX:]
        self.due_ms = now_ms + (NEXT_TURN_MS if self._left else self._interval_ms)
        # Since the round began, some may have been deleted or no longer need an election.
        return [each for each in reversed(some) if each in partitions]


class ClusterStart:
    """Spreads the leaders after a start of the whole cluster, when the first broker leads all.

    The cluster has just started if no broker was active, or if all active brokers have registered
    at `first_offset` of the metadata log or later.
    """

    def __init__(self, first_offset: int) -> None:
        self._first_offset = first_offset
        self._until_ms: int | None = None
        self._seen_offset = -1

    def next(self, context: DecisionContext) -> list[Key]:
        """Return partitions whose preferred replica is to be elected now."""
        image = context.image
        if image.offset == self._seen_offset:
            return []
        self._seen_offset = image.offset
        epochs = [each.epoch for each in image.brokers.values() if each.is_active]
        if not epochs:
            self._first_offset, self._until_ms = 0, None
            return []
        if self._until_ms is None:
            self._until_ms = context.now_ms + START_MS
        if context.now_ms >= self._until_ms or min(epochs) < self._first_offset:
            return []
        if not image.imbalanced:
            self._until_ms = context.now_ms
        ready = []
        for topic_id, index in sorted(image.imbalanced - image.leaderless):
            partition = image.topics_by_id[topic_id].partitions[index]
            if partition.replicas[0] in partition.isr:
                ready.append((topic_id, index))
        return ready[:PARTITIONS_A_TURN_MAX]


class AutomaticElections:
    """The periodic elections of one active controller."""

    def __init__(
        self, settings: ControllerSettings, now_ms: int, start_offset: int = NEVER
    ) -> None:
        balance_ms = NEVER
        if settings.auto_leader_rebalance_enable:
            balance_ms = settings.leader_imbalance_check_interval_seconds * 1000
        self._start = ClusterStart(start_offset) if settings.auto_leader_rebalance_enable else None
        self._balance = Round(balance_ms, now_ms)
        self._unclean = Round(settings.unclean_leader_election_interval_ms, now_ms)

    @property
    def due_ms(self) -> int:
        """When to decide again."""
        return min(self._balance.due_ms, self._unclean.due_ms)

    def decide(self, context: DecisionContext) -> list[PartitionChangeRecord]:
        """Return the records of the elections that are due in this turn."""
        imbalanced = self._balance.next(context.image.imbalanced, context.now_ms)
        if not imbalanced and self._start is not None:
            imbalanced = self._start.next(context)
        leaderless = self._unclean.next(context.image.leaderless, context.now_ms)
        if not imbalanced and not leaderless:
            return []
        # Imported late, because most controllers never need it.
        from .elections import Election

        allowed = _allowed(context, leaderless)
        others = [each for each in imbalanced if each not in allowed]
        balanced = _elect(context, others, Election.PREFERRED)
        if balanced:
            logger.info("partitions returned to their preferred leaders: %d", len(balanced))
        return balanced + _elect(context, allowed, Election.UNCLEAN)


def _allowed(context: DecisionContext, leaderless: list[Key]) -> list[Key]:
    """Return the leaderless partitions whose topics allow unclean election."""
    from .topic_settings import allows_unclean_election

    image = context.image
    return [
        (topic_id, index)
        for topic_id, index in leaderless
        if allows_unclean_election(image, context.schema, image.topics_by_id[topic_id].name)
    ]


def _elect(
    context: DecisionContext, partitions: list[Key], election: Election
) -> list[PartitionChangeRecord]:
    from .elect_leaders import elect

    records = []
    for topic_id, index in partitions:
        topic = context.image.topics_by_id[topic_id]
        record = elect(context.image, context.schema, topic, index, election)
        if record is not None:
            records.append(record)
    return records
