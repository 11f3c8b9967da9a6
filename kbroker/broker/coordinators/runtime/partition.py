"""One partition of an internal topic that this broker coordinates."""

from typing import TYPE_CHECKING, Any, Protocol

import trio

from kbroker.wire.errors import ErrorCode

from .shard import Shard

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.storage.disk.interface import FileRange
    from kbroker.storage.errors import StorageError
    from kbroker.storage.producer.transaction_verification import Verification

    from .result import Now, Result


class LeaderReplica(Protocol):
    """The interface that a coordinator needs to a partition that this broker leads."""

    @property
    def log_start_offset(self) -> int: ...

    @property
    def log_end_offset(self) -> int: ...

    @property
    def high_watermark(self) -> int:
        """The offset below which all records are committed."""
        ...

    @property
    def is_replicated(self) -> bool:
        """Whether another broker has a replica, and so could lead without this one's knowledge."""
        ...

    @property
    def log_size(self) -> int:
        """The log's size in bytes. Raises StorageError if the log is unreadable."""
        ...

    def read_local(self, offset: int, bytes_max: int) -> FileRange | None:
        """Read batches from the one that contains `offset`, or return None at the log's end.

        The last batch may be incomplete. Raises StorageError if the log is unreadable.
        """
        ...

    def note_unreadable(self, error: StorageError) -> None:
        """Report that the log could not be read."""
        ...

    def append_local(
        self,
        batch: bytearray | memoryview,
        now_ms: int,
        verification: Verification | None = None,
    ) -> CommitFuture:
        """Append one batch and return the wait for its commit.

        A transactional batch needs `verification`. Raises RequestError or StorageError if nothing
        was written.
        """
        ...

    def append_marker(
        self, marker: bytearray, now_ms: int, transaction_version: int
    ) -> CommitFuture:
        """Append a transaction marker. Returns and raises like `append_local`."""
        ...

    def check_min_isr(self) -> None:
        """Raise RequestError if too few replicas are in sync to commit records."""
        ...

    def log_end_future(self) -> CommitFuture:
        """Return the wait for the commit of all that the log holds now."""
        ...

    def sync_future(self) -> CommitFuture | None:
        """Return the wait for the sync of all that the log holds now, if commits wait for one."""
        ...


class CoordinatedPartition[ShardT: Shard]:
    """One partition with its shard, from election to resignation."""

    __slots__ = (
        "after_load",
        "error",
        "index",
        "is_wanted",
        "last_written",
        "leader_epoch",
        "load_bytes",
        "load_over",
        "loading",
        "proofs",
        "replica",
        "shard",
        "topic",
    )

    def __init__(
        self, topic: str, index: int, replica: LeaderReplica, leader_epoch: int, shard: ShardT
    ) -> None:
        self.topic = topic
        self.index = index
        self.replica = replica
        self.leader_epoch = leader_epoch
        self.shard = shard
        # Why it does not serve: it is being loaded, that has failed, or this broker has resigned.
        self.error = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        self.last_written = replica.log_end_future()
        self.proofs: list[
            CommitFuture
        ] = []  # the latest records of `leadership_check.py`, oldest first
        self.load_bytes = 0
        self.loading = trio.CancelScope()
        self.load_over = trio.Event()
        self.is_wanted = False  # a request arrived during loading
        # Decisions deferred until loading is complete.
        self.after_load: list[Callable[[ShardT, Now], Result[Any, Any, Any]]] = []

    def __repr__(self) -> str:
        return f"{self.topic}-{self.index}"

    @property
    def is_loading(self) -> bool:
        return self.error is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS

    @property
    def is_coordinated(self) -> bool:
        """True if the partition is being served or loaded."""
        return self.error is not ErrorCode.NOT_COORDINATOR

    def end_load(self, error: ErrorCode) -> None:
        self.error = error
        self.load_over.set()

    @property
    def uncommitted_count(self) -> int:
        """The number of uncommitted records. May be negative if there are none."""
        return self.last_written.last_offset + 1 - self.replica.high_watermark

    @property
    def is_all_committed(self) -> bool:
        """True if all of the shard's state is committed, and so may be shown to clients."""
        return self.last_written.has_succeeded
