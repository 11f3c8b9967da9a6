"""Waits until a service is ready in the ways that the reading of its input does not show.

With --feed, an acknowledgement may come from a database, or from an API whose consumer has yet to
join. The calm run learns what to wait for.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final

from kbroker.drills.plan.waiting import EXITS_MAX
from kbroker.drills.troubles.events import Called, Joined, ProcessChange, ProcessChanged, Step

if TYPE_CHECKING:
    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.plan.waiting import State

    from .live_service import LiveService

START_MARGIN: Final = 1.5  # of the calm run's start, for a service that shows no sign of its own
UNSETTLED_S: Final = 6.0  # of silence in a rebalance; a member learns of one within 3 s


async def wait_ready(live: LiveService) -> None:
    """Wait for what the calm run has shown to be needed, or until the patience is over."""
    profile, progress, positions = (
        live.service.profile,
        live.progress,
        live.reading.positions,
    )
    if profile.awaited:
        await progress.allow(
            lambda state: profile.awaited <= positions.keys() or state.exits >= EXITS_MAX,
            live.limits.stuck_s,
        )
    if profile.awaited or not profile.is_fed_early or (started_s := _idle_since_s(live)) is None:
        return
    relays = live.interceptor.relays.values()
    count = sum(each.call_count for each in relays)
    await progress.allow(
        lambda _: sum(each.call_count for each in relays) > count,
        started_s + START_MARGIN * profile.pace.start_s - time.monotonic(),
    )


async def wait_ready_for_more(live: LiveService) -> None:
    """Wait until the service reads again after a trouble, even if its group has not settled.

    After a failed JoinGroup or SyncGroup, KafkaJS goes on with its old partitions, and rejoins only
    when it has more to commit. Its silence is then due to the input that the round holds back.
    """
    reading = live.reading

    def is_waiting_for_input(state: State) -> bool:
        if live.service.profile.may_skip or reading.has_asked_latest:
            return False  # it could resume behind the input
        is_polling = time.monotonic() - live.log.polled_s < state.quiet_s
        is_idle = state.is_fetched and is_polling and state.quiet_s >= UNSETTLED_S
        # Input could free a service that hangs before it joins, and so hide that bug.
        return is_idle and (bool(reading.members) or _has_joined_since_start(live))

    await wait_ready(live)
    await live.progress.wait(lambda e: reading.is_reading or is_waiting_for_input(e), lines=False)


async def wait_first_result(live: LiveService, limit_s: float) -> None:
    """Wait for a result, unless the service keeps exiting or has skipped its input."""

    def is_over(state: State) -> bool:
        return state.has_results or state.exits >= EXITS_MAX or bool(live.reading.skipped_topics)

    await live.progress.allow(is_over, limit_s, lines=True)


def partitions_to_await(live: LiveService) -> frozenset[TopicPartition]:
    """Return the partitions that a calm round has shown to be worth waiting for."""
    reading = live.reading
    topics = set(reading.skipped_topics)
    if live.service.options.feed is not None:
        owned = {topic for each in reading.members for topic, _ in each.partitions}
        topics |= reading.begun_at_end | owned
    return frozenset(where for where in reading.positions if where[0] in topics)


def _has_joined_since_start(live: LiveService) -> bool:
    return isinstance(_last_start_or(Joined, live), Joined)


def _idle_since_s(live: LiveService) -> float | None:
    """Return the time of the last start, or None if the service has called a link since."""
    step = _last_start_or(Called, live)
    return step.time_s if isinstance(step, ProcessChanged) else None


def _last_start_or(kind: type[Step], live: LiveService) -> Step | None:
    """Return the latest step that is a start of the service, or of this kind."""
    for step in reversed(live.log.steps()):
        is_start = isinstance(step, ProcessChanged) and step.change is ProcessChange.START
        if is_start or isinstance(step, kind):
            return step
    return None
