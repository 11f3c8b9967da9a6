"""Keeps a leader's ISR and high watermark in step with its followers.

`Followers` decides which change is due. These functions send it to the controller and apply
the result.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.wire.errors import ErrorCode

    from .followers import IsrChange
    from .partition import Partition


def note_follower_fetch(
    partition: Partition, broker_id: int, broker_epoch: int, *, end_offset: int, start_offset: int
) -> None:
    """Record a follower's fetch at `end_offset`. Raises RequestError if its epoch is stale."""
    followers = partition.followers
    assert followers is not None, (
        f"{broker_id} is no follower of {partition.topic}-{partition.index}"
    )
    is_news = followers.fetched(
        broker_id,
        broker_epoch,
        end_offset=end_offset,
        start_offset=start_offset,
        leader_end=partition.log.log_end_offset,
        now_ms=partition.isr_keeper.now_ms(),
    )
    partition.ask_for_isr(followers.expand(partition.high_watermark, partition.log_start_offset))
    if is_news:
        partition.maybe_advance_high_watermark()
    partition.note_low_watermark()


def check_followers(partition: Partition) -> None:
    """Ask the controller to add caught-up followers to the ISR, or remove lagging ones.

    A caught-up follower does not report its offset again by itself.
    """
    followers = partition.followers
    if followers is not None and not partition.offline:
        partition.ask_for_isr(
            followers.expand(partition.high_watermark, partition.log_start_offset)
            or followers.shrink(partition.log.log_end_offset, partition.isr_keeper.now_ms())
        )
        partition.maybe_advance_high_watermark()
        partition.note_low_watermark()  # dead replicas no longer count


def isr_decided(
    partition: Partition, change: IsrChange, isr: list[int], leader_epoch: int, partition_epoch: int
) -> None:
    """Apply the ISR that the controller committed for `change`."""
    if partition.followers is not None:
        before = partition.followers.isr
        partition.followers.decided(change, isr, leader_epoch, partition_epoch)
        partition.note_isr(before)
        partition.maybe_advance_high_watermark()


def isr_refused(partition: Partition, change: IsrChange, code: ErrorCode) -> None:
    """Handle the controller's rejection of `change`."""
    if partition.followers is not None:
        partition.followers.refused(change, code)
