"""Loads the partitions that this broker leads, in the order that keeps waits shortest.

Partitions that clients have asked for come first, then the smallest.
"""

from collections import Counter
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.common.containment import is_fatal
from kbroker.common.failures import report_failure
from kbroker.common.text import count_text
from kbroker.storage.errors import DiskError, OutOfDescriptors, StorageError
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode

from .load import Load
from .replay import UnreadableValue, count_skipped
from .shard import Shard

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from .deadlines import Deadlines
    from .load import Loaded
    from .partition import CoordinatedPartition
    from .replay import Replay
    from .shard import CoordinatedTopic

# A log up to this size loads in tens of milliseconds, so clients wait instead of being refused.
SMALL_LOAD_BYTES: Final = 4 << 20
RETRY_S: Final = 1.0  # after a load runs out of file descriptors


class LoadQueue[ShardT: Shard]:
    """Partitions waiting to be loaded: requested ones first, then the smallest."""

    def __init__(self) -> None:
        self._partitions: list[CoordinatedPartition[ShardT]] = []
        self._filled = trio.Event()

    def put(self, partition: CoordinatedPartition[ShardT]) -> None:
        self._partitions.append(partition)
        self._filled.set()

    async def next(self) -> CoordinatedPartition[ShardT]:
        while not self._partitions:
            self._filled = trio.Event()
            await self._filled.wait()
        partition = min(self._partitions, key=lambda each: (not each.is_wanted, each.load_bytes))
        self._partitions.remove(partition)
        return partition


class Loader[ShardT: Shard]:
    """The loads of one internal topic."""

    def __init__(
        self,
        topic: CoordinatedTopic[ShardT],
        deadlines: Deadlines[Any],
        partitions: Mapping[int, CoordinatedPartition[ShardT]],
    ) -> None:
        """Create a loader. `partitions` is the runtime's live map of coordinated partitions."""
        self._topic = topic
        self._deadlines = deadlines
        self._partitions = partitions
        # Two, so that no small partition waits for a large one.
        self._small: LoadQueue[ShardT] = LoadQueue()
        self._large: LoadQueue[ShardT] = LoadQueue()
        self._large_may_begin = trio.Event()
        self._skipped: Counter[str] = Counter()  # records that no load could use, by reason
        self._logged: Counter[str] = Counter()

    @property
    def is_loading(self) -> bool:
        return any(partition.is_loading for partition in self._partitions.values())

    def put(self, partition: CoordinatedPartition[ShardT]) -> None:
        """Queue a partition for loading."""
        try:
            partition.load_bytes = partition.replica.log_size
        except StorageError as error:
            self._topic.log.debug("%s: %s", partition, error)  # the load will report it
        (self._small if is_small(partition) else self._large).put(partition)

    def begin_large(self) -> None:
        """Start loading large partitions, now that they cannot delay startup."""
        self._large_may_begin.set()

    async def run_small(self, serve: Callable[[CoordinatedPartition[ShardT]], None]) -> None:
        """Load small partitions until cancelled. `serve` gets each one whose shard is loaded."""
        await self._run(self._small, serve)

    async def run_large(self, serve: Callable[[CoordinatedPartition[ShardT]], None]) -> None:
        """Load large partitions until cancelled."""
        await self._large_may_begin.wait()
        await self._run(self._large, serve)

    async def _run(
        self,
        queue: LoadQueue[ShardT],
        serve: Callable[[CoordinatedPartition[ShardT]], None],
    ) -> None:
        turns = Turns(ordinary=0)
        while True:
            partition = await queue.next()
            with partition.loading:
                if await self._load(partition, turns):
                    serve(partition)
            if not self.is_loading:
                self._log_skipped()
            await turns.step()

    async def _load(self, partition: CoordinatedPartition[ShardT], turns: Turns) -> bool:
        """Load a partition and return True if it can be served. Resigning cancels this."""
        await trio.lowlevel.checkpoint_if_cancelled()
        began = trio.current_time()
        try:
            loaded = await self._replay_log(partition, turns)
        except Exception as error:
            if is_fatal(error):
                raise
            # As in Kafka, it has no coordinator until the next election.
            self._topic.log.error(
                "%s cannot be loaded: %s",
                partition,
                error,
                exc_info=not isinstance(error, StorageError),
            )
            if not isinstance(error, StorageError):
                report_failure(error, f"the load of {partition}")
            if isinstance(error, DiskError):
                partition.replica.note_unreadable(error)
            self._renew_shard(partition)
            partition.end_load(ErrorCode.NOT_COORDINATOR)
            return False
        if not partition.is_loading:
            return False  # this broker has resigned since the load last waited for something
        partition.last_written = partition.replica.log_end_future()
        self._topic.log.info(
            "%s: loaded %s from offsets %d to %d (%d records, %d bytes) in %d ms",
            partition,
            partition.shard.summary(),
            loaded.start_offset,
            loaded.end_offset,
            loaded.record_count,
            loaded.byte_count,
            round((trio.current_time() - began) * 1000),
        )
        return True

    async def _replay_log(self, partition: CoordinatedPartition[ShardT], turns: Turns) -> Loaded:
        """Replay a partition's log, counting and skipping unreadable or unused records."""
        replay = self._topic.new_replay(partition.shard, keeps_latest=True)
        try:
            loaded = await self._run_load(partition, replay, turns)
        except UnreadableValue:
            self._renew_shard(partition)
            replay = self._topic.new_replay(partition.shard, keeps_latest=False)
            loaded = await self._run_load(partition, replay, turns)
        for reason, count in replay.skipped.items():
            count_skipped(self._skipped, reason, count)
        return loaded

    async def _run_load(
        self, partition: CoordinatedPartition[ShardT], replay: Replay, turns: Turns
    ) -> Loaded:
        topic = self._topic
        load = Load(str(partition), partition.replica, replay, topic.read_bytes_max, topic.log)
        while True:
            try:
                return await load.run(turns)
            except OutOfDescriptors as error:
                partition.replica.note_unreadable(error)
                await trio.sleep(RETRY_S)

    def _renew_shard(self, partition: CoordinatedPartition[ShardT]) -> None:
        partition.shard = self._topic.new_shard(partition.index, self._deadlines)

    def _log_skipped(self) -> None:
        skipped, self._skipped = self._skipped, Counter()
        if skipped and skipped != self._logged:  # each election skips the same records
            self._logged = skipped
            self._topic.log.warning(
                "%s: %s kept but not used: %s",
                self._topic.name,
                count_text(skipped.total(), "record is", "records are"),
                ", ".join(f"{reason} ({count})" for reason, count in skipped.items()),
            )


def is_small[ShardT: Shard](partition: CoordinatedPartition[ShardT]) -> bool:
    """Return True if the partition loads quickly enough for clients to wait for it."""
    return partition.load_bytes <= SMALL_LOAD_BYTES
