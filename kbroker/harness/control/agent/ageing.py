"""Does the work that becomes due on one broker when a test advances the clock.

Existing records are made older (`AgedRecords`), and the coordinators and the log cleaner add an
offset to their wall clock. Quorum, replication and connection timers are unaffected, as is the
validation of new records' timestamps.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.coordinators.group.deadlines import CleanupDue, SessionDue
from kbroker.broker.coordinators.transaction.state import PREPARED, State
from kbroker.harness.control.errors import ControlError
from kbroker.storage.errors import StorageError
from kbroker.storage.log.record_ages import BY_TIMESTAMPS

from .aged_records import AgedRecords

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.node.assembly import Parts
    from kbroker.broker.partitions.partition import Partition
    from kbroker.harness.control.messages import Fields
    from kbroker.storage.log.unified_log import Log

    from .members import Members

POLL_S: Final = 0.002
HEARTBEAT_WAIT_S: Final = 10.0  # twice the longest default interval of heartbeats
SETTLE_S: Final = 30.0


def set_clock(parts: Parts, clock: Fields) -> None:
    """Apply a test's clock advances to the coordinators, the log cleaner and all logs."""
    advanced_ms = parts.replicas.cleaner.advanced_ms = clock["advanced_ms"]
    parts.groups.get().runtime.advanced_ms = advanced_ms + clock["groups_ms"]
    parts.transactions.get().runtime.advanced_ms = advanced_ms + clock["transactions_ms"]
    for partition in parts.table:
        steps = clock["ageing"].get((partition.topic_id, partition.index))
        partition.log.ages = AgedRecords(steps) if steps else BY_TIMESTAMPS


async def expire_sessions(parts: Parts, members: Members, by_ms: int) -> None:
    """Make share groups' record locks and disconnected members' sessions expire `by_ms` sooner."""
    if shares := parts.services.shares.started:
        locked = shares.delivery.partitions()
        for partition in locked:
            partition.shorten_locks(by_ms)
        await _until(lambda: all(each.is_settled for each in locked), HEARTBEAT_WAIT_S)
    runtime = parts.groups.get().runtime
    await parts.groups.wait_loaded()

    def is_alive(event: object) -> bool | None:
        if not isinstance(event, SessionDue):
            return True
        return members.is_alive(parts.services, event.group_id, event.member_id)

    await _until(lambda: None not in map(is_alive, runtime.scheduled()), HEARTBEAT_WAIT_S)
    runtime.bring_forward(lambda event: not is_alive(event), by_ms)


async def expire_state(parts: Parts) -> None:
    """Abort overdue transactions, and expire transactional ids, offsets and groups.

    Raises ControlError if that cannot be written and replicated in time.
    """
    groups, transactions = parts.groups.get().runtime, parts.transactions.get().runtime
    await parts.groups.wait_loaded()
    await parts.transactions.wait_loaded()
    now = transactions.now()
    overdue = [
        (partition, name)
        for partition in transactions.loaded_partitions()
        for name, found in partition.shard.transactions.items()
        # A timer, or the load of a new coordinator, may have begun the abort already.
        if partition.shard.is_overdue(name, now) or found.state is State.PREPARE_ABORT
    ]

    def is_done() -> bool:
        for partition, name in overdue:
            found = partition.shard.transactions.get(name)
            is_ending = found is not None and found.state in PREPARED
            if partition.is_coordinated and (is_ending or partition.shard.is_overdue(name, now)):
                return False
        return groups.is_settled and transactions.is_settled

    # These timers only start checks against the wall clock, so they may fire early.
    transactions.bring_forward(lambda event: True)
    groups.bring_forward(lambda event: isinstance(event, CleanupDue))
    if not await _until(is_done, SETTLE_S):
        raise ControlError(
            f"Node {parts.services.node_id} could not expire transactions and offsets within "
            f"{SETTLE_S:g} s. A disk may be full, or too few replicas in sync."
        )


def end_offsets(parts: Parts) -> dict[tuple[bytes, int], int]:
    """Return the end offset of each log that was ever written to, by topic id and partition."""
    return {
        (each.topic_id, each.index): each.log.log_end_offset
        for each in parts.table
        if each.log.log_end_offset
    }


async def age_logs(parts: Parts) -> None:
    """Roll, delete and compact the segments that are due, and expire producers."""
    await _wait_replicated(parts)
    now_ms = parts.services.clock.wall_ms()
    for partition in parts.table:
        if not partition.offline:
            if _is_roll_due(partition.log, now_ms):
                _roll(partition, now_ms)
            partition.log.remove_expired_producers(now_ms)
    await parts.replicas.maintenance.delete_old_segments()
    if parts.services.config.log_cleaner_enable:
        for partition in parts.table:
            if partition.log.config.compacts:
                await parts.replicas.cleaner.clean_now(partition, is_forced=False)


async def compact(parts: Parts, topic: str) -> None:
    """Compact this node's replicas of a topic up to their ends. Raises ControlError."""
    await _wait_replicated(parts)
    for partition in parts.table:
        if partition.topic != topic:
            continue
        if not partition.log.config.compacts:
            raise ControlError(f"Topic {topic!r} does not have cleanup.policy=compact.")
        _roll(partition, parts.services.clock.wall_ms())
        if not await parts.replicas.cleaner.clean_now(partition, is_forced=True):
            raise ControlError(f"{topic}-{partition.index} cannot be compacted; see the log.")


async def _wait_replicated(parts: Parts) -> None:
    """Wait briefly for each high watermark to reach its log end offset.

    Retention and compaction remove only records below the high watermark.
    """
    ends = [(each, each.log.log_end_offset) for each in parts.table if not each.offline]
    patience_s = 2 * parts.services.config.replica_fetch_wait_max_ms / 1000
    await _until(lambda: all(each.high_watermark >= end for each, end in ends), patience_s)


def _is_roll_due(log: Log, now_ms: int) -> bool:
    active = log.segments.active
    aged_ms = log.ages.added_ms(active.base_offset)
    return bool(active.size) and active.waited_ms(now_ms, now_ms) + aged_ms > log.config.segment_ms


def _roll(partition: Partition, now_ms: int) -> None:
    log = partition.log
    try:
        log.verify_tail()
        if partition.flushing is not None:  # as in `Partition.with_roll`
            log.sync_active_segment()
        log.roll(now_ms)
    except StorageError as error:
        raise ControlError(f"{log.topic}-{log.partition} cannot be rolled: {error}.") from error


async def _until(condition: Callable[[], bool], limit_s: float) -> bool:
    with trio.move_on_after(limit_s):
        while True:
            if condition():
                return True
            await trio.sleep(POLL_S)
    return False
