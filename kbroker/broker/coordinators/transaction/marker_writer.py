"""Writes the markers that end transactions into partitions that this broker leads."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.errors import refusal
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.broker.coordinators.runtime.lazy import LazyCoordinator
    from kbroker.broker.coordinators.runtime.marker import Marker
    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig

    TopicPartition = tuple[str, int]

# Errors after which the sender should look up the leader again.
_ELSEWHERE: Final = frozenset(
    (
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.NOT_COORDINATOR,
    )
)


class Written:
    """The results of writing one marker to several partitions."""

    __slots__ = ("_gives_up_at", "codes", "waiting")

    def __init__(self, gives_up_at: float) -> None:
        self.codes: dict[TopicPartition, ErrorCode] = {}
        self.waiting: dict[TopicPartition, CommitFuture] = {}  # until it is committed
        self._gives_up_at = gives_up_at  # of Trio's clock

    async def wait(self) -> dict[TopicPartition, ErrorCode]:
        """Wait for the markers in `waiting`, add their error codes to `codes`, and return them."""
        codes = {key: await wait.result(self._gives_up_at) for key, wait in self.waiting.items()}
        self.waiting.clear()
        self.codes.update(codes)
        return codes


class MarkerWriter:
    """Appends transaction markers to this broker's partitions."""

    def __init__(
        self,
        partitions: PartitionTable,
        groups: LazyCoordinator[GroupCoordinator],
        clock: Clock,
        config: BrokerConfig,
    ) -> None:
        self._partitions = partitions
        self._groups = groups
        self._clock = clock
        self._config = config

    def write(self, marker: Marker, partitions: Iterable[TopicPartition]) -> Written:
        """Append the marker to each partition, without waiting for it to be committed."""
        # A coordinator on another broker waits for `request.timeout.ms`, and has to hear in time of
        # those markers that are committed.
        written = Written(trio.current_time() + self._config.request_timeout_ms / 2000)
        for topic, index in partitions:
            key = (topic, index)
            try:
                partition = self._leader(topic, index)
                wait = self._append(marker, partition)
            except Exception as error:
                code = refusal(error, f"the end of a transaction in {topic}-{index}").code
                written.codes[key] = code
                continue
            if wait.has_succeeded:
                written.codes[key] = ErrorCode.NONE
            else:
                written.waiting[key] = wait
        return written

    def _leader(self, topic: str, index: int) -> Partition:
        if self._partitions.get(topic, index) is None:  # even if other brokers have replicas of it
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return self._partitions.leader(topic, index)

    def _append(self, marker: Marker, partition: Partition) -> CommitFuture:
        """Append the marker and return the wait for its commit."""
        if -1 in (marker.producer_id, marker.producer_epoch):  # which no producer has
            raise RequestError(ErrorCode.INVALID_REQUEST)
        # Unlike Kafka, check this for __consumer_offsets too. Otherwise the response would wait for
        # replicas, and hold up the markers of other transactions.
        partition.check_min_isr()
        if partition.topic != CONSUMER_OFFSETS:
            return marker.append_to(partition, self._clock.wall_ms())
        try:
            return self._groups.get().end_transaction(partition.index, marker)
        except RequestError as error:
            if error.code in _ELSEWHERE:
                raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER) from error
            raise
