"""The rules that an append of an idempotent or transactional producer must keep.

Kafka's ProducerAppendInfo. A rule compares a batch with what is known of its producer, and changes
nothing.
"""

from typing import TYPE_CHECKING

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    InvalidProducerEpoch,
    InvalidRecord,
    OutOfOrderSequence,
    SequenceGap,
    TransactionCoordinatorFenced,
)
from kbroker.storage.record.batch import (
    INT32_MAX,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    ControlType,
    control_type,
    end_transaction_coordinator_epoch,
    records,
)

from .state_entry import NO_COORDINATOR_EPOCH

if TYPE_CHECKING:
    from kbroker.storage.record.batch import BatchHeader

    from .state_entry import ProducerStateEntry

PRODUCER_EPOCH_MAX = 32767


class Duplicate:
    """The original result of a batch that was already appended. Offsets are inclusive."""

    __slots__ = ("first_offset", "last_offset", "timestamp")

    def __init__(self, first_offset: int, last_offset: int, timestamp: int) -> None:
        self.first_offset = first_offset
        self.last_offset = last_offset
        self.timestamp = timestamp


class ProducerAppendInfo:
    """A validated append for `commit` to apply. Opaque to other code."""

    __slots__ = (
        "coordinator_epoch",
        "entry",
        "is_aborted",
        "is_marker",
        "is_transactional",
        "last_sequence",
        "offset_delta",
        "producer_epoch",
        "producer_id",
        "timestamp",
    )

    def __init__(
        self,
        entry: ProducerStateEntry | None,
        producer_id: int,
        producer_epoch: int,
        timestamp: int,
        offset_delta: int,
        last_sequence: int,
        is_transactional: bool,
    ) -> None:
        self.entry = entry
        self.producer_id = producer_id
        self.producer_epoch = producer_epoch
        self.timestamp = timestamp
        self.offset_delta = offset_delta
        self.last_sequence = last_sequence
        self.is_transactional = is_transactional
        self.is_marker = False
        self.is_aborted = False
        self.coordinator_epoch = NO_COORDINATOR_EPOCH


def check_sequence(entry: ProducerStateEntry, header: BatchHeader) -> None:
    """Raise OutOfOrderSequence unless the batch continues the producer's last one."""
    current_epoch = entry.producer_epoch
    sequence = header.base_sequence
    if current_epoch == NO_PRODUCER_EPOCH:
        return  # an unknown producer may start at any sequence
    if header.producer_epoch != current_epoch:
        if sequence:
            raise SequenceGap(
                f"invalid sequence number for new epoch of producer {header.producer_id}: "
                f"{header.producer_epoch} (request epoch), {sequence} (seq. number), "
                f"{current_epoch} (current producer epoch)"
            )
        return
    last_sequence = entry.last_sequence
    if sequence != last_sequence + 1 and (sequence or last_sequence != INT32_MAX):
        # Sequences wrap around, so the shorter distance decides.
        is_ahead = 0 < (sequence - last_sequence) & INT32_MAX <= INT32_MAX // 2
        raise (SequenceGap if is_ahead else OutOfOrderSequence)(
            f"out of order sequence number for producer {header.producer_id}: "
            f"{sequence} (incoming seq. number), {last_sequence} (current end sequence number)"
        )


def prepare_marker(
    entry: ProducerStateEntry | None,
    header: BatchHeader,
    batch: memoryview | None,
    origin: Origin,
    transaction_version: int,
) -> ProducerAppendInfo:
    """Validate a transaction marker, given the whole `batch`.

    Raises InvalidProducerEpoch or TransactionCoordinatorFenced for a stale epoch, and InvalidRecord
    for a corrupt marker.
    """
    if batch is None:
        raise ValueError("a transaction marker is needed whole")
    prepared = ProducerAppendInfo(
        entry,
        header.producer_id,
        header.producer_epoch,
        header.max_timestamp,
        header.last_offset_delta,
        NO_SEQUENCE,
        True,
    )
    prepared.is_marker = True
    marker = next(records(batch, header), None)
    if marker is None:
        # The cleaner left an empty control batch: only the offset moves.
        prepared.producer_id = NO_PRODUCER_ID
        return prepared
    type_ = control_type(marker.key)
    if type_ not in (ControlType.ABORT, ControlType.COMMIT):
        raise InvalidRecord(f"a control record of a producer is no transaction marker: {type_}")
    prepared.is_aborted = type_ is ControlType.ABORT
    prepared.timestamp = marker.timestamp
    prepared.coordinator_epoch = end_transaction_coordinator_epoch(marker.value)
    if entry is not None and origin is not Origin.REPLICATION:
        _check_marker_epoch(entry, header.producer_epoch, transaction_version)
        if entry.coordinator_epoch > prepared.coordinator_epoch:
            raise TransactionCoordinatorFenced(
                f"invalid coordinator epoch for producer {header.producer_id}: "
                f"{prepared.coordinator_epoch} (zombie), {entry.coordinator_epoch} (current)"
            )
    return prepared


def old_epoch(producer_id: int, epoch: int, current_epoch: int) -> InvalidProducerEpoch:
    """Build the error for a producer that a newer epoch has fenced."""
    return InvalidProducerEpoch(
        f"epoch of producer {producer_id} is {epoch}, "
        f"which is smaller than the last seen epoch {current_epoch}"
    )


def _check_marker_epoch(
    entry: ProducerStateEntry, producer_epoch: int, transaction_version: int
) -> None:
    """Raise InvalidProducerEpoch if the marker's epoch is stale.

    Transaction version 2 (KIP-890) bumps the epoch with each marker, so only a retry may repeat it.
    """
    current_epoch = entry.producer_epoch
    if producer_epoch > current_epoch:
        return
    if producer_epoch == current_epoch and (
        transaction_version < 2
        or entry.current_transaction_first_offset is None
        or producer_epoch == PRODUCER_EPOCH_MAX
    ):
        return
    raise InvalidProducerEpoch(
        f"epoch of producer {entry.producer_id} is {producer_epoch}, which is too low after "
        f"the last seen epoch {current_epoch} (transaction version {transaction_version})"
    )
