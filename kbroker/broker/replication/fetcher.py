"""Follows one leader: fetches what this broker's replicas of its partitions lack.

One request at a time, over one connection, in an incremental fetch session (KIP-227): it names only
partitions whose offsets have changed. The next request tells the leader how far the replicas are,
so it follows at once. The fetcher decides where a log is truncated, and `truncator` does it.

A request and its connection are given up after `replica.socket.timeout.ms`, or soon after the
fetcher gets another partition. One alarm serves both, so a round opens no cancel scope.

Source: ReplicaFetcherThread, FetchSessionHandler.
"""

import logging
import math
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.broker.partitions.follower_writes import append_fetched, wait_flushed
from kbroker.client.connection import NODE_CLIENT_ID, Connection, node_versions
from kbroker.client.errors import ClientError, Disconnected, check, error_code
from kbroker.common.alarm import Alarm
from kbroker.common.containment import contain
from kbroker.common.jobs import keep_running
from kbroker.storage.errors import DiskError, DiskFull, RollDue, StorageError
from kbroker.storage.record.any_format import first_offset
from kbroker.turns.driver import Turns
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    ForgottenTopic,
    PartitionData,
    ReplicaState,
)

from .divergence import may_hide_divergence, truncation_offset
from .followed_replica import RETRY_S, Following
from .leader_offsets import EARLIEST, LATEST, leader_offset
from .truncator import Truncator
from .unfinished_copies import begins_copy, may_miss_deletion

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.broker.partitions.partition import Partition

    from .dependencies import FetcherDependencies

# A fetch waiting at the leader is interrupted when partitions are added: after this delay, and at
# most this often.
INTERRUPTED_AFTER_S: Final = 0.02
INTERRUPTED_EVERY_S: Final = 0.25
# A partition that waits longer for a flush or for its epochs is paused, so that others go on.
FLUSHED_WITHIN_S: Final = 0.5
# Replicas that are truncated, or begin a copy, at a time. Each takes one of Trio's 40 threads.
SYNCING_MAX: Final = 32
# Bounds on a throttle pause. The maximum lets a changed rate take effect.
THROTTLED_S_MIN, THROTTLED_S_MAX = 0.01, 1.0
VERSIONS: Final[Mapping[int, tuple[int, int]]] = {
    ApiKey.FETCH: (15, 18),
    ApiKey.LIST_OFFSETS: (4, 11),
}
NO_SESSION: Final = 0
EPOCH_INITIAL: Final = 0

Key = tuple[bytes, int]  # topic id, partition

log = logging.getLogger("kbroker.replication")


class Fetcher:
    """Fetches partitions from one leader broker."""

    def __init__(self, leader_id: int, around: FetcherDependencies) -> None:
        self.leader_id = leader_id
        self._around = around
        self._following: dict[Key, Following] = {}
        self._changed: dict[Key, Following] = {}  # offsets not yet sent to the leader
        self._forgotten: dict[Key, None] = {}
        self.truncator = Truncator(leader_id, around, self._following.values)
        self._paused: dict[Key, Following] = {}  # after errors, or throttled
        self._resume_at = math.inf  # when the first pause ends
        self._behind: dict[Key, Following] = {}  # unpaused, and possibly out of sync
        self._rolling: dict[Key, Following] = {}  # their records wait for saved epochs
        self._nursery: trio.Nursery | None = None
        self._news = trio.Event()
        self._retry_s = RETRY_S  # the next pause after a failed request
        # The alarm cancels the scope if the Fetch in flight times out or is interrupted.
        self._scope = trio.CancelScope()
        self._alarm = Alarm(self._ring)
        self._is_asking = False
        self._times_out_at = self._interrupt_at = math.inf
        self._interrupted_at = -math.inf
        self._connection: Connection | None = None
        self._asking_offsets = trio.Lock()  # the connection takes one request at a time
        self._session_id = NO_SESSION
        self._session_epoch = EPOCH_INITIAL
        self._log_once = LogOnce(trio.current_time)

    def __len__(self) -> int:
        return len(self._following)

    # Partitions

    def add(self, partition: Partition) -> None:
        """Start fetching the partition from its log end offset."""
        key = (partition.topic_id, partition.index)
        following = Following(partition)
        self._following[key] = self._changed[key] = self._behind[key] = following
        self._paused.pop(key, None)
        self._forgotten.pop(key, None)
        if partition.flushing:
            # A fetch would claim that its records are durable.
            self._pause(key, following, following.pause_s)
        self._news.set()
        if self._is_asking:
            deadline = max(
                trio.current_time() + INTERRUPTED_AFTER_S,
                self._interrupted_at + INTERRUPTED_EVERY_S,
            )
            self._interrupt_at = min(self._interrupt_at, deadline)
            self._alarm.set(deadline)

    def remove(self, partition: Partition) -> Following | None:
        """Stop fetching the partition.

        Pass the result to `truncator.settle` before anything else writes to the log.
        """
        key = (partition.topic_id, partition.index)
        following = self._following.pop(key, None)
        if following is None:
            return None
        self._paused.pop(key, None)
        self._behind.pop(key, None)
        if self._changed.pop(key, None) is None or following.is_asked:
            self._forgotten[key] = None
        return following

    def note_start(self, partition: Partition) -> None:
        """Include the partition's log start offset in the next request."""
        key = (partition.topic_id, partition.index)
        if key not in self._paused:
            self._changed[key] = self._following[key]

    # The loop

    async def run(self) -> None:
        """Fetch until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            self.truncator.start(nursery)
            nursery.start_soon(self._alarm.run)
            await keep_running(f"fetching from broker {self.leader_id}", self._follow)

    async def _follow(self) -> None:
        if self.truncator.unsaved:  # an exception has interrupted `_take`
            await self.truncator.save_until_done()
        try:
            while True:
                try:
                    await self._fetch()
                except ClientError as error:
                    if self._log_once.is_news(str(error)):
                        log.info("cannot fetch from broker %d: %s", self.leader_id, error)
                    await self._disconnect()
                    await trio.sleep(self._retry_s)
                    self._retry_s = self._longer(self._retry_s)
                else:
                    await self._disconnect()
        finally:
            await self._disconnect()

    async def _fetch(self) -> None:
        """Fetch until a request is interrupted. Raises ClientError if one fails or times out."""
        timeout_s = self._around.config.replica_socket_timeout_ms / 1000
        with trio.CancelScope() as self._scope:
            while True:
                if self._paused or self._behind or not self._following:
                    await self._wait_for_work()
                connection = self._connection
                if connection is None or not connection.is_open:
                    connection = self._connection = await self._connect(timeout_s)
                    self._session_epoch = EPOCH_INITIAL  # also closes the previous session
                while self._note_unsaved_starts():
                    await self.truncator.save_until_done()
                request = self._request()
                self._is_asking = True
                self._interrupt_at = math.inf
                self._times_out_at = trio.current_time() + timeout_s
                self._alarm.set(self._times_out_at)
                try:
                    response = await connection.ask(request, FetchResponse, timeout_s=math.inf)
                finally:
                    self._is_asking = False
                if self._scope.cancel_called:
                    break  # as the response arrived. Taking it could be cancelled halfway.
                is_valid = self._note_session(request, response)
                self._retry_s = RETRY_S
                if is_valid:
                    await self._take(response)
        if self._times_out_at < self._interrupt_at:
            raise Disconnected(f"It has not answered a Fetch within {timeout_s:g} s.")
        self._interrupted_at = trio.current_time()
        self._retry_s = RETRY_S

    def _ring(self) -> None:
        """Cancel the request in flight if its time is up."""
        if self._is_asking:
            deadline = min(self._times_out_at, self._interrupt_at)
            if trio.current_time() >= deadline:
                self._scope.cancel()
            else:
                self._alarm.set(deadline)

    async def _wait_for_work(self) -> None:
        """Wait until there is a partition to fetch."""
        while True:
            self._resume()
            self._hold_back()
            if len(self._following) > len(self._paused):
                return
            self._news = trio.Event()
            with trio.move_on_at(self._resume_at):
                await self._news.wait()

    def _resume(self) -> None:
        """Resume the partitions whose pause is over."""
        now = trio.current_time()
        if now < self._resume_at:
            return
        for key, following in list(self._paused.items()):
            if following.retry_at <= now and following.is_busy:
                following.retry_at = now + following.pause_s
            elif following.retry_at <= now:
                del self._paused[key]
                self._forgotten.pop(key, None)
                self._changed[key] = self._behind[key] = following
        self._resume_at = min((each.retry_at for each in self._paused.values()), default=math.inf)

    def _judge(self, key: Key, following: Following, data: PartitionData) -> None:
        """Count fetched bytes against the throttle, and record what the replica still lacks."""
        partition = following.partition
        if data.records:
            self._around.throttle.note(partition.topic, partition.index, len(data.records))
        if key in self._paused or self._following.get(key) is not following:
            self._note_discarded(key, data)
        elif data.high_watermark > partition.log_end_offset:
            self._behind[key] = following
        else:
            self._behind.pop(key, None)

    def _hold_back(self) -> None:
        """Pause throttled, out-of-sync replicas while the rate is exceeded (KIP-73)."""
        throttle = self._around.throttle
        excess_s = throttle.excess_s() if self._behind else 0.0
        if not excess_s:
            return
        pause_s = min(max(excess_s, THROTTLED_S_MIN), THROTTLED_S_MAX)
        for key, following in list(self._behind.items()):
            partition = following.partition
            if partition.node_id in partition.isr:
                continue  # the leader waits for it
            if throttle.covers(partition.topic, partition.index):
                self._pause(key, following, pause_s)

    def _longer(self, pause_s: float) -> float:
        return min(2 * pause_s, self._around.config.replica_fetch_backoff_ms / 1000)

    # The session

    def _note_session(self, request: FetchRequest, response: FetchResponse) -> bool:
        """Advance the fetch session. Return False if it has ended.

        Raises ClientError if the leader refuses a new one.
        """
        if response.error_code:
            if request.session_epoch == EPOCH_INITIAL:
                check(response.error_code, f"Broker {self.leader_id} refuses to be followed")
            # The leader has evicted the session, or disagrees about its state.
            self._session_id, self._session_epoch = NO_SESSION, EPOCH_INITIAL
            return False
        self._session_id = response.session_id
        if self._session_id == NO_SESSION:
            self._session_epoch = EPOCH_INITIAL
        else:
            self._session_epoch = max(1, (self._session_epoch + 1) & 0x7FFF_FFFF)
        return True

    def _note_discarded(self, key: Key, data: PartitionData) -> None:
        """Correct the session after a partition's part of a response was not applied."""
        if key not in self._following:
            self._forgotten[key] = None
        has_only_offsets = not (data.error_code or data.records or data.diverging_epoch.epoch >= 0)
        if has_only_offsets:
            # A session sends each high watermark and log start offset once, so only a new session
            # repeats them. Anything else is fetched again, and brings them along.
            self._session_epoch = EPOCH_INITIAL

    async def _connect(self, timeout_s: float) -> Connection:
        address = self._around.address_of(self.leader_id)
        if address is None:
            raise ClientError(f"Broker {self.leader_id} has no listener for other brokers.")
        known = node_versions(self._around.config.release)
        spoken = {key: (low, min(high, known[key][1])) for key, (low, high) in VERSIONS.items()}
        return await Connection.open(
            *address,
            self._around.connect,
            spoken=spoken,
            timeout_s=timeout_s,
            client_id=NODE_CLIENT_ID,
        )

    async def _disconnect(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            await connection.close()

    def _wanted(self) -> dict[Key, Following]:
        """Return the replicas whose offsets the next request reports."""
        if self._session_epoch == EPOCH_INITIAL:
            return {key: each for key, each in self._following.items() if key not in self._paused}
        return self._changed

    def _note_unsaved_starts(self) -> bool:
        """Return True if a log start offset must be checkpointed before the next request.

        The leader confirms a DeleteRecords as soon as its followers report that offset.
        """
        has_any = False
        for following in self._wanted().values():
            if following.partition.log.log_start_offset != following.saved_start_offset:
                self.truncator.unsaved[following] = None
                has_any = True
        return has_any

    def _request(self) -> FetchRequest:
        config = self._around.config
        forgotten = () if self._session_epoch == EPOCH_INITIAL else self._forgotten
        topics: dict[bytes, FetchTopic] = {}
        for (topic_id, _), following in self._wanted().items():
            following.is_asked = True
            topic = topics.get(topic_id)
            if topic is None:
                topic = topics[topic_id] = FetchTopic("", topic_id)
            topic.partitions.append(position(following.partition, config.replica_fetch_max_bytes))
        gone: dict[bytes, ForgottenTopic] = {}
        for topic_id, index in forgotten:
            gone.setdefault(topic_id, ForgottenTopic(topic_id=topic_id)).partitions.append(index)
        self._changed, self._forgotten = {}, {}
        return FetchRequest(
            replica_state=ReplicaState(
                replica_id=config.node_id, replica_epoch=self._around.own_epoch()
            ),
            max_wait_ms=config.replica_fetch_wait_max_ms,
            min_bytes=config.replica_fetch_min_bytes,
            max_bytes=config.replica_fetch_response_max_bytes,
            session_id=self._session_id,
            session_epoch=self._session_epoch,
            topics=list(topics.values()),
            forgotten_topics_data=list(gone.values()),
        )

    # Responses

    async def _take(self, response: FetchResponse) -> None:
        turns = Turns(ordinary=0)
        flushing: dict[Key, Following] = {}
        syncing: list[tuple[Key, PartitionData]] = []
        for topic in response.responses:
            for data in topic.partitions:
                await turns.step()
                key = (topic.topic_id, data.partition_index)
                following = self._following.get(key)
                if following is not None and _needs_sync(following.partition, data):
                    syncing.append((key, data))
                else:
                    await self._take_part(key, data, flushing)
        if syncing:
            await self._take_together(syncing, flushing)
        if self.truncator.unsaved:
            await self.truncator.save_until_done()
        if self._rolling:
            await self._wait_for_epochs()
        if not flushing:
            return
        with trio.move_on_after(FLUSHED_WITHIN_S):
            for following in flushing.values():
                await wait_flushed(following.partition)
        for key, following in flushing.items():
            if following.partition.flushing and self._following.get(key) is following:
                # A slow disk must not delay other partitions.
                self._pause(key, following, following.pause_s)

    async def _take_part(
        self, key: Key, data: PartitionData, flushing: dict[Key, Following]
    ) -> None:
        """Apply one partition's part, and add the replica to `flushing` if it needs a flush."""
        following = self._following.get(key)
        if following is None or not following.is_asked:
            self._note_discarded(key, data)  # its leader or epoch has changed since
            return
        await self._take_one(key, following, data)
        self._judge(key, following, data)
        if following.partition.flushing:
            flushing[key] = following

    async def _take_together(
        self, parts: list[tuple[Key, PartitionData]], flushing: dict[Key, Following]
    ) -> None:
        """Apply parts that each wait for the disk, so that their syncs overlap."""
        left = iter(parts)

        async def take_each() -> None:
            for key, data in left:
                await self._take_part(key, data, flushing)

        async with trio.open_nursery() as nursery:
            for _ in parts[:SYNCING_MAX]:
                nursery.start_soon(take_each)
                await trio.lowlevel.checkpoint()  # their first steps would make one long turn

    async def _wait_for_epochs(self) -> None:
        """Save the epochs of the partitions that could not roll, and have them fetched again."""
        rolling, self._rolling = self._rolling, {}
        saved = trio.Event()

        async def save() -> None:
            await self._around.rolls.save_epochs([each.partition for each in rolling.values()])
            for each in rolling.values():
                each.is_saving = False
            saved.set()

        assert self._nursery is not None
        self._nursery.start_soon(save)  # a task that waits for a thread cannot be cancelled
        with trio.move_on_after(FLUSHED_WITHIN_S):
            await saved.wait()
        for key, following in rolling.items():
            if self._following.get(key) is not following:
                continue
            if following.partition.log.needs_epoch_save:  # the disk is slow or full
                self._pause(key, following, following.pause_s)
                following.pause_s = self._longer(following.pause_s)
            else:
                self._changed[key] = following

    async def _take_one(self, key: Key, following: Following, data: PartitionData) -> None:
        partition = following.partition
        code = error_code(data.error_code)
        why = code.name
        try:
            if _was_misreported(partition, data):
                has_changed, code = True, ErrorCode.NONE
            elif code is ErrorCode.NONE and data.diverging_epoch.epoch < 0:
                has_changed = await self._append(key, following, data)
                following.pause_s = RETRY_S
            elif code in (ErrorCode.NONE, ErrorCode.OFFSET_OUT_OF_RANGE):
                has_changed = await self._cut(key, following, data)
                code = ErrorCode.NONE if has_changed else code
            else:
                has_changed = False
            if self._following.get(key) is not following:
                return  # removed meanwhile
            if has_changed:
                self._changed[key] = following
            if code is ErrorCode.NONE:
                return
        except RollDue:
            following.is_saving = True
            self._rolling[key] = following
            return
        except DiskFull as error:
            self._around.store.report_trouble(f"{partition} cannot be written", error)
            why = str(error)
        except (StorageError, ClientError) as error:
            why = str(error)
            if self._log_once.is_news((key, why)):
                log.error("%s cannot follow broker %d: %s", partition, self.leader_id, why)
        except Exception as error:
            contain(error, f"the replication of {partition}", log)
            why = repr(error)
            # The append may be half done, so a retry could store a batch twice.
            partition.log.fail(DiskError(partition.log.directory.log_dir, why))
            partition.go_offline()
        if self._following.get(key) is following:
            log.debug("%s waits to fetch from broker %d: %s", partition, self.leader_id, why)
            self._pause(key, following, following.pause_s)
            following.pause_s = self._longer(following.pause_s)

    def _pause(self, key: Key, following: Following, pause_s: float) -> None:
        """Remove the partition from the fetch session for `pause_s`."""
        following.retry_at = trio.current_time() + pause_s
        self._resume_at = min(self._resume_at, following.retry_at)
        self._paused[key] = following
        self._changed.pop(key, None)
        self._behind.pop(key, None)
        self._forgotten[key] = None

    async def _append(self, key: Key, following: Following, data: PartitionData) -> bool:
        """Append fetched records. Return True if the next request must name the partition.

        Raises StorageError if the append fails.
        """
        partition = following.partition
        before = (partition.log_start_offset, partition.log_end_offset)
        now_ms = self._around.clock.wall_ms()
        records = memoryview(data.records or b"")  # type: ignore[arg-type]
        if not following.is_verified and may_hide_divergence(partition, data.log_start_offset):
            await self.truncator.start_over_unverified(following, data.log_start_offset)
            await self.truncator.save_until_done([following])
            if self._following.get(key) is not following:
                return False  # others may write to it now
        following.is_verified = True
        if records and may_miss_deletion(partition, records):
            await self.truncator.drop_copy(following, data.log_start_offset)
            return True
        if records and begins_copy(partition):
            await self.truncator.begin_copy(following)
            return True
        if records and not partition.log.segments.active.size and not partition.log_size:
            begins_at = first_offset(records)
            if begins_at < partition.log_end_offset:
                # The leader's log starts within this batch.
                await self.truncator.start_over(following, begins_at, now_ms)
                await self.truncator.save_until_done([following])
                if self._following.get(key) is not following:
                    return False  # others may write to it now
        append_fetched(partition, records, data.high_watermark, data.log_start_offset, now_ms)
        return before != (partition.log_start_offset, partition.log_end_offset)

    async def _cut(self, key: Key, following: Following, data: PartitionData) -> bool:
        """Truncate a log that diverges or is out of the leader's range. Return True if it did.

        Raises StorageError if truncation fails, and ClientError if the leader's offsets cannot be
        read.
        """
        partition = following.partition
        end_offset = partition.log_end_offset
        diverging = data.diverging_epoch
        if diverging.epoch >= 0:
            offset = truncation_offset(
                partition.log.epochs, end_offset, diverging.epoch, diverging.end_offset
            )
            await self.truncator.truncate(following, offset, data.log_start_offset)
            # Apache Kafka leaves an idle partition out of its next responses, so `_append` is late.
            is_current = self._following.get(key) is following
            if is_current and may_hide_divergence(partition, data.log_start_offset):
                await self.truncator.start_over_unverified(following, data.log_start_offset)
            return True
        connection = self._connection
        assert connection is not None
        node_id = self._around.config.node_id
        async with self._asking_offsets:
            leader_end = await leader_offset(connection, partition, node_id, LATEST)
            leader_start = await leader_offset(connection, partition, node_id, EARLIEST)
        if self._following.get(key) is not following:
            return False  # others may write to it now
        if leader_start <= end_offset <= leader_end:
            return False
        await self.truncator.truncate(following, min(leader_end, end_offset), leader_start)
        return True


def _needs_sync(partition: Partition, data: PartitionData) -> bool:
    """Return True if this part of a response will probably truncate the log, or begin its copy."""
    return (
        data.diverging_epoch.epoch >= 0
        or data.error_code == ErrorCode.OFFSET_OUT_OF_RANGE
        or (bool(data.records) and begins_copy(partition))
    )


def _was_misreported(partition: Partition, data: PartitionData) -> bool:
    """Verify a log before a response first changes it. Return True if the fetch must be repeated.

    After a clean stop, the offset and epoch of a fetch come from checkpoints, which may be damaged.
    A log with uncommitted records has been verified when it was opened.
    """
    log = partition.log
    if log.is_tail_known or not (data.records or data.diverging_epoch.epoch >= 0):
        return False
    reported = log.log_end_offset, log.epochs.entries
    try:
        log.verify_tail()
    except DiskError as error:
        partition.note_failure(error)
        raise
    return reported != (log.log_end_offset, log.epochs.entries)


def position(partition: Partition, bytes_max: int) -> FetchPartition:
    """Build a fetch entry with the offset and last epoch that the leader checks for divergence."""
    log = partition.log
    end_offset = log.log_end_offset
    is_empty = end_offset <= log.log_start_offset
    epoch = None if is_empty else log.epochs.epoch_for_offset(end_offset - 1)
    return FetchPartition(
        partition.index,
        partition.leader_epoch,
        end_offset,
        -1 if epoch is None else epoch,
        log.log_start_offset,
        bytes_max,
    )
