"""Makes a broker's timeouts expire now, or postpones them. Each function returns a count."""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.deadlines import JoinDue, SessionDue, SyncDue, TimerDue
from kbroker.broker.coordinators.group.modern.timers import REBALANCE
from kbroker.harness.control.errors import ControlError
from kbroker.storage.errors import StorageError

if TYPE_CHECKING:
    from kbroker.broker.node.assembly import Parts

    from .members import Members

_END_OF_TIME_MS: Final = 1 << 62  # later than any timestamp that a producer has written


def expire_producers(parts: Parts, topic: str) -> int:
    """Forget the producers of a topic that have no open transaction. Raises ControlError.

    Returns how many were forgotten, summed over the partitions that this broker leads.
    """
    count = 0
    for partition in parts.table:
        if partition.topic != topic or partition.offline:
            continue
        try:
            known = partition.log.producers.producers
        except StorageError as error:
            raise ControlError(f"{topic}-{partition.index} cannot be read: {error}.") from error
        before = len(known)
        partition.log.remove_expired_producers(_END_OF_TIME_MS)
        count += (before - len(partition.log.producers.producers)) * partition.is_leader
    return count


def expire_rebalance(parts: Parts, group_id: str) -> int:
    """Expire a group's timeouts for rejoining or revoking partitions, and return their number."""

    def is_of_rebalance(event: object) -> bool:
        match event:
            case JoinDue() | SyncDue():
                return event.group_id == group_id
            case TimerDue():
                return (event.group_id, event.name) == (group_id, REBALANCE)
        return False

    runtime = parts.groups.get().runtime
    count = sum(map(is_of_rebalance, runtime.scheduled()))
    runtime.bring_forward(is_of_rebalance)
    return count


def expire_locks(parts: Parts, group_id: str) -> int:
    """Expire a share group's record locks, and return the number of offsets that were locked."""
    shares, count = parts.services.shares.started, 0
    for partition in shares.delivery.partitions() if shares else ():
        if partition.key.group_id == group_id:
            count += sum(each.size for each in partition.window.locked())
            partition.shorten_locks(_END_OF_TIME_MS)
    return count


def extend_sessions(parts: Parts, by_ms: int) -> int:
    """Postpone every group member's session timeout by `by_ms`. Return the number of sessions.

    A heartbeat resets the timeout as usual.
    """
    runtime = parts.groups.get().runtime
    runtime.bring_forward(lambda event: isinstance(event, SessionDue), -by_ms)
    return sum(isinstance(each, SessionDue) for each in runtime.scheduled())


def close_idle_connections(parts: Parts, members: Members) -> int:
    """Close idle connections, except those on which group members send heartbeats."""
    idle = [each for each in parts.server.idle_connections() if not members.has_member(each.info)]
    for each in idle:
        each.close()
    return len(idle)
