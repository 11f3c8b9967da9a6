"""Guards the start of a transaction in a partition against races (KIP-890).

Before a transaction's first batch is appended, the coordinator is asked whether the partition
belongs to it. The transaction may end before the response arrives, and the append would then start
a hanging transaction. So the append must present a Verification, which the transaction's marker
invalidates.

Kafka's VerificationStateEntry and VerificationGuard.
"""

from typing import TYPE_CHECKING, Final

from kbroker.storage.errors import InvalidTransactionState, SequenceGap

if TYPE_CHECKING:
    from kbroker.storage.record.batch import BatchHeader

    from .state_entry import ProducerStateEntry


class Verification:
    """A producer's pending verification. With `bumps_epoch`, each transaction has a new epoch."""

    __slots__ = ("bumps_epoch", "epoch", "lowest_sequence", "since_ms")

    def __init__(self, epoch: int, sequence: int, *, bumps_epoch: bool, since_ms: int) -> None:
        self.epoch = epoch
        self.lowest_sequence = sequence
        self.bumps_epoch = bumps_epoch
        self.since_ms = since_ms


# No verification is needed: the transaction is open in this partition. It must still be open when
# the batch is appended.
HAS_BEGUN: Final = Verification(-1, 0, bumps_epoch=False, since_ms=0)


class Verifications:
    """A partition's pending verifications, by producer id."""

    def __init__(self) -> None:
        self._pending: dict[int, Verification] = {}

    def begin(
        self, producer_id: int, epoch: int, sequence: int, *, bumps_epoch: bool, now_ms: int
    ) -> Verification:
        """Return or create the producer's verification, tracking its lowest sequence."""
        found = self._pending.get(producer_id)
        if found is None:
            found = Verification(epoch, sequence, bumps_epoch=bumps_epoch, since_ms=now_ms)
            self._pending[producer_id] = found
        elif epoch > found.epoch:
            found.epoch, found.lowest_sequence = epoch, sequence
        elif epoch == found.epoch:
            found.lowest_sequence = min(found.lowest_sequence, sequence)
        return found

    def check(
        self,
        entry: ProducerStateEntry | None,
        header: BatchHeader,
        given: Verification | None,
        *,
        has_sequence: bool,
    ) -> None:
        """Check that a transactional batch may be appended. `given` is None if unverified.

        Raises InvalidTransactionState if the transaction has ended since, and SequenceGap if
        an earlier batch is outstanding, which makes the producer retry.
        """
        pending = self._pending.get(header.producer_id)
        if (
            given is not None
            and given is not pending
            and not has_begun(entry, header.producer_epoch)
        ):
            raise InvalidTransactionState("the records are not part of an ongoing transaction")
        if pending is None or not has_sequence:
            return
        sequence = header.base_sequence
        lowest = pending.lowest_sequence
        if pending.bumps_epoch and (entry is None or not entry.batches):
            lowest = 0
        if sequence > lowest:
            raise SequenceGap(
                f"out of order sequence number for producer {header.producer_id}: {sequence} "
                f"(incoming seq. number), {lowest} (earliest to come)"
            )

    def end(self, producer_id: int, epoch: int, *, is_marker: bool) -> None:
        """Drop the verification after the producer's transaction has begun or ended here."""
        found = self._pending.get(producer_id)
        # A marker carries the next transaction's epoch, and must not cancel its verification.
        if found is not None and not (is_marker and found.bumps_epoch and found.epoch == epoch):
            del self._pending[producer_id]

    def forget_before(self, oldest_ms: int) -> None:
        """Drop unused verifications that began at or before `oldest_ms`."""
        if self._pending:
            self._pending = {
                producer_id: each
                for producer_id, each in self._pending.items()
                if each.since_ms > oldest_ms
            }

    def clear(self) -> None:
        self._pending.clear()


def has_begun(entry: ProducerStateEntry | None, epoch: int) -> bool:
    """Return True if the producer has an open transaction of this epoch in the partition."""
    return (
        entry is not None
        and entry.current_transaction_first_offset is not None
        and entry.producer_epoch == epoch
    )
