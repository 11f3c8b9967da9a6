"""Faults in which a fetch begins or ends within a batch, or a log does not start at offset 0."""

import signal
from math import ulp
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.fault import Does, Exemption, Need, performed, signalled
from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.faults.sizes import Size, Unit
from kbroker.harness.control.batches import Batch, encode
from kbroker.harness.control.errors import WaitTimeout
from kbroker.system import processes as system

from .changes import COMMITS, OUTSIDE_SHARE_GROUPS, idle_fault
from .inputs import FROM_A_TOPIC
from .logs import REMOVED

if TYPE_CHECKING:
    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.drills.faults.context import Context

# They end within a batch's offset, its length, its header, and its first record.
PARTIAL_BYTES: Final = Size("bytes", Unit.BYTES, 70, (5, 10, 12, 20, 60, 61, 62))
START_OFFSET: Final = Size("offset", Unit.OFFSETS, 1000, (1, 1_000_000_000))
CONSUMED_OFFSETS: Final = 10  # at the start of a batch, as if the group had read and committed them
COMMIT_S: Final = 8.0  # longer than the interval of automatic commits


def _check_neighbours(records: list[GivenRecord]) -> None:
    """Raise Unreached unless at least two of the records share a partition."""
    if len({each.partition for each in records}) == len(records):
        raise Unreached("the seed has too few records in each partition")


async def _end_within_batches(context: Context) -> None:
    await context.reach()
    run = context.feed.reshape(lambda run: (Batch([each]) for each in run.records))
    others = run.records[1:]
    _check_neighbours(others)
    size = len(encode(Batch([others[0]]), 0)) + int(context.size(PARTIAL_BYTES))
    rule = await context.brokers.perform("faults.add", api="Fetch", max_bytes=size)
    try:
        context.remark(f"fetches were limited to {size} bytes")
        await context.feed.write(ulp(1))  # one record ends the fetch that waits without that limit
        await context.wait_paused(TIMER_S)
        await context.feed.write_at_once()
        await context.wait_paused(COMMIT_S)
    finally:
        await context.brokers.perform("faults.remove", rule=rule["id"])
    await context.release()


# FileRecords.slice cuts by bytes, and a client must drop the rest and fetch it again.
PARTIAL_BATCH: Final = idle_fault(
    name="partial-batch",
    clause="fetches end in a part of a batch",
    manual="Fetches end in a part of a batch.",
    in_production="more records wait than a fetch's limit allows",
    needs=(FROM_A_TOPIC, OUTSIDE_SHARE_GROUPS),
    action=_end_within_batches,
    does=Does.USE_PORTIONS,
    sizes=(PARTIAL_BYTES,),
    evidence=(performed("no fetch was limited", "faults.add"),),
    exemptions=Exemption.NOTHING,
    promise=3,
    is_absorbed=True,
)


async def _resume_within_batch(context: Context) -> None:
    await context.reach()
    groups = context.brokers.groups
    try:
        for each in groups:  # or the new offset would skip work
            await context.brokers.perform("wait.group", group=each, lag=0, timeout=COMMIT_S)
    except WaitTimeout:
        raise Unreached("the service did not commit all its input") from None
    await context.processes.stop(system.SIGKILL)
    run = context.feed.reshape(lambda run: [Batch(run.records, removed_first=CONSUMED_OFFSETS)])
    if not run.is_next:
        raise Unreached("other records would come before the batch")
    await context.feed.write_at_once()  # or a trickle could leave the new offsets beyond the end
    partitions = [(run.topic, each) for each in run.partitions]
    await context.brokers.advance_commits(groups, partitions, CONSUMED_OFFSETS)
    context.remark("the group's offsets lay within a batch")
    await context.release()


# A broker returns the whole batch that holds the offset of a fetch (LogSegment.read).
MID_BATCH: Final = idle_fault(
    name="mid-batch",
    clause="the service is killed, and resumes within a batch",
    manual="The service is killed, and resumes at an offset within a batch.",
    in_production="a service restarts after it has committed a part of a batch",
    needs=(
        FROM_A_TOPIC,
        OUTSIDE_SHARE_GROUPS,
        Need(
            "the service commits no offsets in a group",
            lambda _, profile: profile.has_group and (Phase.WORKING, Site.COMMIT) in profile.calls,
        ),
    ),
    action=_resume_within_batch,
    does=Does.RESTART | Does.USE_PORTIONS,
    evidence=(signalled(system.SIGKILL), performed("the group had no offset to move", "advance")),
)


async def _resume_after_gaps(context: Context) -> None:
    await context.reach()
    count = int(context.size(REMOVED))
    run = context.feed.reshape(lambda run: [Batch(run.records, removed_between=count)])
    _check_neighbours(run.records)
    await context.feed.write_at_once()
    context.remark("compaction had removed records from the middle of batches")
    await context.wait_settled()
    await context.processes.shut_down()


# A commit that was counted up by records falls short of offsets with gaps. The commit of the next
# poll would hide that, so the restart comes before any further input.
RESTART_AFTER_GAPS: Final = idle_fault(
    name="restart-after-gaps",
    clause="the service handles input with gaps in its offsets, and is then restarted",
    manual="The service handles batches from whose middle compaction has removed records. It is "
    "stopped before any further input comes, and started again.",
    in_production="a service is deployed after it has read compacted input, or the markers of "
    "transactions",
    needs=(FROM_A_TOPIC, OUTSIDE_SHARE_GROUPS, COMMITS),
    action=_resume_after_gaps,
    does=Does.RESTART | Does.STOP_GRACEFULLY | Does.USE_PORTIONS,
    sizes=(REMOVED,),
    evidence=(signalled(signal.SIGTERM),),
    exemptions=Exemption.NOTHING,
    promise=3,
)


async def _start_late(context: Context) -> None:
    # Earlier input would be deleted, and a service that starts at the end would skip later input.
    context.feed.keep_back_all()
    await context.reach()
    await context.processes.stop(system.SIGKILL)
    offset = int(context.size(START_OFFSET))
    for topic, partition in context.feed.partitions:
        where = {"topic": topic, "partition": partition}
        await context.brokers.perform("produce", records=[{"gap": offset}], **where)
        await context.brokers.perform("delete_records", **where)
    context.remark(f"the input began at offset {offset}")
    await context.release()


LATE_START: Final = idle_fault(
    name="late-start",
    clause="the service starts on input whose first offset is not 0",
    manual="The service starts on input whose first offset is not 0.",
    in_production="a new group reads a topic whose oldest records have expired",
    phases=(Phase.FIRST,),
    needs=(FROM_A_TOPIC,),
    action=_start_late,
    sizes=(START_OFFSET,),
    does=Does.RESTART,
    evidence=(signalled(system.SIGKILL), performed("no records were deleted", "delete_records")),
    # Its first start may have stored the position 0, which is then out of range.
    exemptions=Exemption.DUPLICATES | Exemption.EXITS,
)
