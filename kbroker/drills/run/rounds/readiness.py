"""Waits until a service is ready for more input, where its group's state does not show that."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.events import Joined
from kbroker.drills.plan.waiting import EXITS_MAX

if TYPE_CHECKING:
    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.plan.waiting import State
    from kbroker.drills.run.services.live_service import LiveService
    from kbroker.drills.run.system.live_system import LiveSystem

UNSETTLED_S: Final = 6.0  # of silence in a rebalance; a member learns of one within 3 s


async def wait_ready_for_more(live: LiveSystem) -> None:
    """Wait until the service reads again after a fault, even if its group has not settled.

    After a failed JoinGroup or SyncGroup, KafkaJS goes on with its old partitions, and rejoins only
    when it has more to commit. So waiting for the rejoin before writing more input would hang.
    """

    def is_waiting_for_input(service: LiveService, state: State) -> bool:
        reading = service.reading
        if live.profile_of(service).may_skip or reading.has_asked_latest:
            return False  # it could resume behind the input
        is_polling = trio.current_time() - service.log.polled_s < state.quiet_s
        is_idle = state.is_fetched and is_polling and state.quiet_s >= UNSETTLED_S
        # Input could free a service that hangs before it joins, and so hide that bug.
        return is_idle and (
            bool(reading.groups.members) or isinstance(service.log.last_start_or(Joined), Joined)
        )

    await live.wait_ready()
    await live.progress.wait(
        lambda e: all(
            each.reading.is_reading or is_waiting_for_input(each, e) for each in live.services
        ),
        lines=False,
    )


async def wait_first_result(live: LiveSystem, limit_s: float) -> None:
    """Wait for a result, unless the service keeps exiting or has skipped its input."""

    def is_over(state: State) -> bool:
        return state.has_results or state.exits >= EXITS_MAX or bool(live.readings.skipped_topics)

    await live.progress.allow(is_over, limit_s, lines=True)


def partitions_to_await(live: LiveSystem, service: LiveService) -> frozenset[TopicPartition]:
    """Return the partitions in which a service must have a position before it gets input.

    These are where it may start at the log end, and so would skip records written earlier.
    """
    reading = service.reading
    topics = set(reading.skips.topics)
    if live.system.options.feed is not None:
        owned = {topic for each in reading.groups.members for topic, _ in each.partitions}
        topics |= reading.skips.begun_at_end | owned
    return frozenset(where for where in reading.offsets.positions if where[0] in topics)
