"""Proves that a coordinator has not been replaced, before it responds from memory.

A broker that was frozen or cut off can still believe that it leads a partition. Its state is then
stale, but it cannot commit, because the new leader is in its ISR and no longer fetches from it. So
the commit of a record that was appended after a decision proves that the decision saw the latest
state. The record is a tombstone for a key that cannot exist, which any Kafka loads and removes.
Its batch has about 80 bytes.

A proof also waits for a frozen follower, and fails with too few replicas in sync. A
transactional producer waits for one, since it needs a write to the same partition anyway. A
consumer does not need that, so its OffsetFetch waits only at a broker that may have been fenced.
"""

from typing import TYPE_CHECKING, Any, Final

from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.partitions.commit_queue import CommitFuture

    from .partition import CoordinatedPartition

# For each partition. Further proofs wait for the oldest to be committed, and then share one record.
UNCOMMITTED_PROOFS_MAX: Final = 8


class Proof:
    """A proof that a partition's state is the latest one at the time of its creation."""

    __slots__ = ("_append", "_error", "_first_offset", "_partition", "_wait")

    def __init__(
        self, partition: CoordinatedPartition[Any], append: Callable[[], CommitFuture]
    ) -> None:
        """Begin the proof. `append` writes its record, or raises RequestError."""
        self._partition = partition
        self._append = append
        self._first_offset = partition.replica.log_end_offset
        self._wait: CommitFuture | None = None
        self._error = ErrorCode.NONE  # why its record cannot be written
        self._write()

    async def result(self, deadline_s: float) -> ErrorCode:
        """Wait like `CommitFuture.result`. On success the state is committed."""
        proofs = self._partition.proofs
        while self._wait is None:
            if self._error:
                return self._error
            if proofs[-1].last_offset >= self._first_offset:
                self._wait = proofs[-1]
            elif proofs[0].has_succeeded:
                self._write()
            elif error := await proofs[0].result(deadline_s):
                return error
        return await self._wait.result(deadline_s)

    def _write(self) -> None:
        """Append the record, unless too many are uncommitted."""
        partition = self._partition
        proofs = partition.proofs
        if not partition.is_coordinated:
            self._error = ErrorCode.NOT_COORDINATOR
            return
        try:
            partition.replica.check_min_isr()
            if len(proofs) < UNCOMMITTED_PROOFS_MAX or proofs[0].has_succeeded:
                self._wait = self._append()
                proofs.append(self._wait)
                del proofs[:-UNCOMMITTED_PROOFS_MAX]
        except RequestError as error:
            self._error = error.code
