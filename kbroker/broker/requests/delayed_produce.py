"""A Produce whose batches are appended but cannot be acknowledged yet: Kafka's DelayedProduce.

With acks=all it waits for the high watermark. Otherwise it waits only for a flush that
`flush.messages` demands. With acks=0 that delays the connection's next request, with no timeout.

A follower's Fetch ends the wait: `note_follower_fetch` lets the `Partition` advance its high
watermark, whose `CommitQueue` then calls `wake`. The purgatory does the rest.
"""

from math import inf
from typing import TYPE_CHECKING

import trio

from kbroker.broker.partitions.partition import ACKS_ALL, ACKS_NONE
from kbroker.broker.partitions.rolls import FLUSHED_WITHIN_S
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import (
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
)

from .delayed import DelayedOperation
from .leaders import Leader
from .produce_errors import add_leader_hint, close_if_failed, set_error_code

if TYPE_CHECKING:
    from kbroker.broker.partitions.commit_queue import CommitCallback, CommitFuture
    from kbroker.broker.partitions.partition import Partition

    from .services import RequestContext

    # An appended batch: its partition, the future for its acks, and its part of the response.
    PendingAck = tuple[Partition, CommitFuture, PartitionProduceResponse]


class DelayedProduce(DelayedOperation[ProduceResponse | None]):
    """Waits for the futures one after another, since the response needs all of them."""

    __slots__ = ("_callback", "_ctx", "_done_count", "_has_response", "_pending", "_response")

    def __init__(
        self,
        request: ProduceRequest,
        response: ProduceResponse,
        pending: list[PendingAck],
        ctx: RequestContext,
    ) -> None:
        self._has_response = has_response = request.acks != ACKS_NONE
        timeout_s = request.timeout_ms / 1000 if has_response else inf
        if timeout_s < FLUSHED_WITHIN_S and not _needs_followers(request.acks, pending):
            timeout_s = FLUSHED_WITHIN_S  # Kafka flushes before the timeout begins to count
        super().__init__(trio.current_time() + timeout_s)
        self._response = response
        self._pending = pending
        self._ctx = ctx
        self._done_count = 0  # the futures at the start of `pending` that have an outcome
        self._callback: CommitCallback | None = None  # on the first future without one
        self.is_due = not self._watch_next_future()

    def _watch_next_future(self) -> bool:
        """Let the first future without an outcome call `wake`. Return False if none is left."""
        while self._done_count < len(self._pending):
            _, future, _ = self._pending[self._done_count]
            if future.outcome is None:
                self._callback = future.add_callback(self.wake)
                return True
            self._done_count += 1
        return False

    def try_end_wait(self, *, is_expired: bool) -> bool:
        """Move on to the next future. Return True if none is left, or if the time is up.

        The purgatory calls this at the deadline, or after a future's `wake` has set `is_due`.
        """
        self.stop_watching()
        if not is_expired and self._watch_next_future():
            self.is_due = False
            return False
        return True

    def stop_watching(self) -> None:
        if self._callback is not None:
            self._callback.cancel()
            self._callback = None

    def on_complete(self) -> ProduceResponse | None:
        """Return the response, with an error for each future that has failed or timed out."""
        response = self._response
        for partition, future, result in self._pending:
            code = future.outcome
            if code is None:
                set_error_code(result, ErrorCode.REQUEST_TIMED_OUT)
            elif code:
                set_error_code(result, code)
                if code is ErrorCode.NOT_LEADER_OR_FOLLOWER:
                    leader = Leader(partition.leader_id, partition.leader_epoch)
                    add_leader_hint(leader, result, response, self._ctx)
        if self._has_response:
            return response
        close_if_failed(response)
        return None


def _needs_followers(acks: int, pending: list[PendingAck]) -> bool:
    return acks == ACKS_ALL and any(each.followers is not None for each, _, _ in pending)
