"""The interface between a coordinator and its runtime.

A coordinator supplies its internal topic and a state machine for each partition (Kafka's
CoordinatorShard).
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    import logging
    from collections.abc import Callable

    from kbroker.storage.record.compression import Codec
    from kbroker.wire.errors import ErrorCode

    from .deadlines import Deadlines
    from .replay import Replay
    from .result import Now, Result


class Shard(Protocol):
    """The state of one partition. It does no I/O, and reads neither a clock nor randomness.

    Decisions are not in here: the coordinator calls them, and hands their results to the runtime.
    """

    @property
    def index(self) -> int:
        """The index of the shard's partition."""
        ...

    def replay_written(
        self, result: Result[Any, Any, Any], first_offset: int, committed_end: int
    ) -> None:
        """Apply a decision's appended records. Offsets below `committed_end` are committed."""
        ...

    def committed(self, on_commit: Any, now: Now) -> Result[Any, Any, Any]:
        """Handle the commit of the records whose result had this `on_commit`."""
        ...

    def failed(
        self, on_commit: Any, error: ErrorCode, now: Now, *, is_appended: bool
    ) -> Result[Any, Any, Any]:
        """Handle records that could not be appended, or were not committed in time."""
        ...

    def on_deadline(self, event: Any, now: Now) -> Result[Any, Any, Any]:
        """Handle the expiry of a deadline that this shard set."""
        ...

    def on_loaded(self, now: Now) -> Result[Any, Any, Any]:
        """Prepare to serve requests, now that the whole log is replayed."""
        ...

    def on_unloaded(self, now: Now) -> Result[Any, Any, Any]:
        """Respond to parked requests after losing the partition. Must not set deadlines."""
        ...

    def summary(self) -> str:
        """Describe the shard's size for the log, such as "3 groups"."""
        ...


class NewReplay[ShardT: Shard](Protocol):
    """A factory for the Replay of one load."""

    def __call__(self, shard: ShardT, *, keeps_latest: bool) -> Replay:
        """Create a Replay. Without `keeps_latest`, it must replay every record in order."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class CoordinatedTopic[ShardT: Shard]:
    """An internal topic, as its coordinator describes it to the runtime."""

    name: str
    new_shard: Callable[[int, Deadlines[Any]], ShardT]  # takes the partition index
    new_replay: NewReplay[ShardT]
    encode: Callable[[Any], tuple[bytes, bytes | None]]  # a record's key and value
    codec: Codec  # of the batches that are written
    commit_timeout_ms: int  # how long a response waits for its records to be committed
    read_bytes_max: int  # at a time, while a log is loaded
    log: logging.Logger
