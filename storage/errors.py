"""The exceptions of storage. Each names the Kafka error that a client gets; the broker maps them.

A subclass means the same to a client as its base, unless its own docstring names another error.
"""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence


class StorageError(Exception):
    """Base of everything storage raises on purpose."""


# Appends: the batch itself is refused.


class CorruptBatch(StorageError):
    """CORRUPT_MESSAGE: the CRC, the size or the magic of a batch is wrong."""


class RecordError(NamedTuple):
    """One refused record of a batch, as the produce response lists it (KIP-467)."""

    batch_index: int
    message: str


class InvalidRecord(StorageError):
    """INVALID_RECORD: the bytes are intact, but their content is invalid.

    `record_errors` lists the invalid records, and is empty if the whole batch is at fault.
    """

    def __init__(self, message: str, record_errors: Sequence[RecordError] = ()) -> None:
        super().__init__(message)
        self.record_errors = tuple(record_errors)


class DecompressedBatchTooLarge(InvalidRecord):
    """A batch needs more memory than its reader allows. A producer gets MESSAGE_TOO_LARGE."""

    def __init__(self, max_bytes: int) -> None:
        super().__init__(
            f"a record batch decompresses to more than {max_bytes} bytes "
            "(a broker's limit is kbroker.max.decompressed.batch.bytes)"
        )


class InvalidTimestamp(InvalidRecord):
    """INVALID_TIMESTAMP: outside of message.timestamp.before.max.ms / after.max.ms."""


class RecordTooLarge(StorageError):
    """MESSAGE_TOO_LARGE: a batch is larger than max.message.bytes."""


class RecordBatchTooLarge(StorageError):
    """RECORD_LIST_TOO_LARGE: an append is larger than a whole segment may be (segment.bytes)."""

    def __init__(self, size: int, partition: str, segment_bytes: int) -> None:
        super().__init__(
            f"an append of {size} bytes to {partition}, which exceeds the segment size of "
            f"{segment_bytes}"
        )


class UnsupportedForMessageFormat(StorageError):
    """UNSUPPORTED_FOR_MESSAGE_FORMAT: magic 0 or 1, which is read and no longer written."""


class UnsupportedCompression(StorageError):
    """UNSUPPORTED_COMPRESSION_TYPE: this codec is not allowed or not known here."""


class MissingCodec(StorageError):
    """UNSUPPORTED_COMPRESSION_TYPE: this Python lacks the codec's module.

    The batch may well be intact, so this is none of the errors that readers take for damage.
    """


class CompressionError(StorageError):
    """A compressed stream is corrupt, truncated, or larger than its reader allows.

    Readers of batches turn it into InvalidRecord.
    """


class StreamTooLarge(CompressionError):
    """A compressed stream expands to more than its reader allows."""


class OffsetsOutOfOrder(StorageError):
    """Offsets of one append do not increase (Kafka's OffsetsOutOfOrderException)."""


class UnexpectedAppendOffset(StorageError):
    """A follower was sent offsets below its log end offset."""


class RollDue(StorageError):
    """An append needs a new segment, and has written nothing. Repeat it after `Log.roll_for`."""

    def __init__(self, base_offset: int) -> None:
        super().__init__(f"a new segment must begin at offset {base_offset}")
        self.base_offset = base_offset


# Appends: the producer is refused.


class OutOfOrderSequence(StorageError):
    """OUT_OF_ORDER_SEQUENCE_NUMBER: the batch does not continue the producer's last one."""


class SequenceGap(OutOfOrderSequence):
    """Records before these are missing, and may still arrive."""


class DuplicateSequence(StorageError):
    """DUPLICATE_SEQUENCE_NUMBER: written already, and too long ago to tell its offset."""


class InvalidProducerEpoch(StorageError):
    """INVALID_PRODUCER_EPOCH: a newer instance of this producer has written."""


class UnknownProducer(StorageError):
    """UNKNOWN_PRODUCER_ID."""


class InvalidTransactionState(StorageError):
    """INVALID_TXN_STATE: the write does not fit the producer's transaction."""


class TransactionCoordinatorFenced(StorageError):
    """TRANSACTION_COORDINATOR_FENCED: a marker came from an older coordinator."""


# Reads.


class OffsetOutOfRange(StorageError):
    """OFFSET_OUT_OF_RANGE: not within [log start offset, log end offset]."""

    def __init__(self, offset: int, log_start_offset: int, log_end_offset: int) -> None:
        super().__init__(
            f"offset {offset} is not within [{log_start_offset}, {log_end_offset}] of this log"
        )
        self.offset = offset
        self.log_start_offset = log_start_offset
        self.log_end_offset = log_end_offset


# Files and directories.


class DiskError(StorageError):
    """KAFKA_STORAGE_ERROR: the disk under `log_dir` failed; the directory goes offline."""

    def __init__(self, log_dir: str, reason: str) -> None:
        super().__init__(f"{log_dir}: {reason}")
        self.log_dir = log_dir
        self.reason = reason


class DiskFull(DiskError):
    """The disk is full. A write that fails this way changed nothing and may be retried."""


class OutOfDescriptors(DiskFull):
    """The process has no file descriptor left."""


class OutOfInodes(DiskFull):
    """The file system cannot hold another file, although it may have free bytes."""


def is_out_of_space(error: StorageError) -> bool:
    """Return True if the disk is full. DiskFull also covers a process without descriptors."""
    return isinstance(error, DiskFull) and not isinstance(error, OutOfDescriptors)


class FileHeld(DiskError):
    """Windows refuses the call while the file is open, as in a virus scanner. Nothing changed."""


class MissingFile(DiskError, FileNotFoundError):
    """A file or directory is missing. If it is required, this counts as a disk failure."""


class UnknownFormat(DiskError):
    """A batch is of a format that came after this software: its magic is all that is known of it.

    The log goes offline, and its files stay as they are.
    """

    def __init__(self, path: str, position: int, magic: int) -> None:
        super().__init__(
            path,
            f"the batch at position {position} has format {magic}, written by newer software. "
            "This version knows only formats 0, 1 and 2, and leaves the file unchanged",
        )


class LogDirLocked(StorageError):
    """Another process uses this log directory."""

    def __init__(self, log_dir: str) -> None:
        super().__init__(f"{log_dir} is in use by another process")
        self.log_dir = log_dir


class UnsafeName(StorageError, ValueError):
    """A name from stored data or from another node must not become part of a path."""


class CaseCollision(StorageError):
    """Two partitions would share a directory on a file system that ignores case."""

    def __init__(self, message: str, holder: tuple[str, int] | None = None) -> None:
        super().__init__(message)
        self.holder = holder  # the partition that has the name, unless the two were merged


class CorruptFile(StorageError):
    """A file's content does not match its format."""

    def __init__(self, path: str, reason: str) -> None:
        super().__init__(f"{path}: {reason}")
        self.path = path
        self.reason = reason


class CorruptSnapshot(CorruptFile):
    """A damaged producer snapshot. The state is rebuilt from an older one and the log."""


class CorruptIndex(CorruptFile):
    """A damaged index, which is rebuilt from the log."""


class CleaningAborted(Exception):
    """The log has changed in a way that makes the cleaning useless. It may be tried again."""
