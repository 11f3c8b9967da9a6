"""Delivers a decided transaction's markers (Kafka's TransactionMarkerChannelManager).

Markers for local partitions are written at once. Others are sent to the leaders, one request at a
time per broker, with the markers that have queued up meanwhile. Failures are retried until they
succeed, or until another broker coordinates the transaction. Markers that wait for a broker move on
as soon as their partition has another leader.
"""

from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.coordinators.runtime.marker import Marker
from kbroker.common.containment import contain, contained
from kbroker.controller.image.parts import NO_LEADER
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)

from .state import by_topic

if TYPE_CHECKING:
    import logging
    from collections.abc import Callable, Iterable, Iterator

    from kbroker.broker.coordinators.runtime.partition import CoordinatedPartition
    from kbroker.broker.coordinators.runtime.peers import Peers
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.messages.write_txn_markers import WriteTxnMarkersResponse

    from .marker_writer import MarkerWriter, Written
    from .shard import TransactionShard
    from .state import TopicPartition, Transaction

AT_ONCE_MAX: Final = 50  # markers; more are written in turns
RETRY_S: Final = 0.05
MARKERS_A_REQUEST_MAX: Final = 10_000  # partitions

# Another producer or coordinator has taken over: nobody waits for these markers.
FENCED: Final = (ErrorCode.INVALID_PRODUCER_EPOCH, ErrorCode.TRANSACTION_COORDINATOR_FENCED)
# The partition cannot contain any of the transaction's records.
UNMARKED: Final = (ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT, ErrorCode.UNSUPPORTED_VERSION)


class Ending:
    """A transaction that is decided, and those of its partitions that have no marker yet."""

    __slots__ = ("missing", "partition", "transaction", "transactional_id")

    def __init__(
        self,
        partition: CoordinatedPartition[TransactionShard],
        transactional_id: str,
        transaction: Transaction,
    ) -> None:
        """Track a transaction that is stored in `partition` of __transaction_state."""
        self.partition = partition
        self.transactional_id = transactional_id
        self.transaction = transaction
        self.missing = dict(transaction.partitions)

    @property
    def is_current(self) -> bool:
        """True if this broker is still responsible for completing the transaction."""
        shard = self.partition.shard
        return (
            self.partition.is_coordinated
            and shard.transactions.get(self.transactional_id) is self.transaction
        )

    @property
    def marker(self) -> Marker:
        transaction = self.transaction
        return Marker(
            transaction.producer_id,
            transaction.producer_epoch,
            transaction.is_commit,
            self.partition.leader_epoch,
            transaction.client_version,
        )


class MarkerSender:
    """Sends and retries the markers of one coordinator."""

    def __init__(
        self,
        node_id: int,
        image: MetadataImage,
        writer: MarkerWriter,
        peers: Peers,
        complete: Callable[[Ending], bool],
        log: logging.Logger,
    ) -> None:
        """Create a sender that calls `complete` once a transaction has all its markers.

        If that returns False, it is called again later.
        """
        self._node_id = node_id
        self._image = image
        self._writer = writer
        self._peers = peers
        self._complete = complete
        self._log = log
        self._nursery: trio.Nursery | None = None
        # By broker: the markers queued behind the request in flight.
        self._gathered: dict[int, dict[Ending, list[TopicPartition]]] = {}
        self._again: dict[Ending, list[TopicPartition]] = {}
        self._is_again = trio.Event()

    def start(self, nursery: trio.Nursery) -> None:
        """Send markers, and retry those that fail, in tasks of `nursery`."""
        self._nursery = nursery
        nursery.start_soon(self._retry_failed)

    async def _retry_failed(self) -> None:
        while True:
            await self._is_again.wait()
            await trio.sleep(RETRY_S)
            self._is_again = trio.Event()
            again, self._again = self._again, {}
            turns = Turns(ordinary=0)
            for ending, partitions in again.items():
                await turns.step()
                with self._retried_after_error(ending, partitions):
                    self.send(ending, partitions)

    def send(self, ending: Ending, partitions: Iterable[TopicPartition]) -> None:
        """Write or send the transaction's marker to these partitions."""
        if not ending.is_current:
            return
        by_leader: dict[int, list[TopicPartition]] = {}
        for key in partitions:
            found = self._leader_of(key)
            if found is None:
                ending.missing.pop(key, None)  # deleted, and the records with it
            else:
                by_leader.setdefault(found, []).append(key)
        assert self._nursery is not None, "the sender is not running"
        for leader, keys in by_leader.items():
            if leader == self._node_id:
                if len(keys) > AT_ONCE_MAX:
                    self._nursery.start_soon(self._write_in_turns, ending, keys)
                else:
                    self._write(ending, keys)
            elif leader == NO_LEADER:
                self._retry(ending, keys)
            else:
                self._gather(leader, ending, keys)
        self._settle(ending)

    def _settle(self, ending: Ending) -> None:
        if not ending.missing and ending.is_current:
            with contained("the completion of a transaction"):
                if self._complete(ending):
                    return
            self._retry(ending, [])

    @contextmanager
    def _retried_after_error(
        self, ending: Ending, partitions: list[TopicPartition]
    ) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            contain(error, f"the transaction marker of {ending.transactional_id!r}", self._log)
            self._retry(ending, [key for key in partitions if key in ending.missing])

    def _retry(self, ending: Ending, partitions: Iterable[TopicPartition]) -> None:
        self._again.setdefault(ending, []).extend(partitions)
        self._is_again.set()

    def _take(self, ending: Ending, codes: Iterable[tuple[TopicPartition, ErrorCode]]) -> None:
        """Record the results of marker writes, and schedule retries for failures."""
        failed = []
        for key, code in codes:
            if code is ErrorCode.NONE or code in UNMARKED:
                ending.missing.pop(key, None)
            elif code in FENCED:
                self._log.warning(
                    "the transaction marker of %r was refused by %s-%d: %s",
                    ending.transactional_id,
                    *key,
                    code.name,
                )
            else:
                failed.append(key)
        if failed:
            self._retry(ending, failed)

    # This broker's partitions

    def _write(self, ending: Ending, partitions: list[TopicPartition]) -> None:
        with self._retried_after_error(ending, partitions):
            written = self._writer.write(ending.marker, partitions)
            self._take(ending, written.codes.items())
            if written.waiting:
                assert self._nursery is not None
                self._nursery.start_soon(self._wait, ending, partitions, written)

    async def _wait(
        self, ending: Ending, partitions: list[TopicPartition], written: Written
    ) -> None:
        with self._retried_after_error(ending, partitions):
            codes = await written.wait()
            self._take(ending, codes.items())
        self._settle(ending)

    async def _write_in_turns(self, ending: Ending, partitions: list[TopicPartition]) -> None:
        turns = Turns(ordinary=0)
        for key in partitions:
            await turns.step()
            if not ending.is_current:
                return  # the next coordinator writes the rest
            self._write(ending, [key])
        self._settle(ending)

    # Other brokers' partitions

    def _gather(self, broker_id: int, ending: Ending, partitions: list[TopicPartition]) -> None:
        gathered = self._gathered.get(broker_id)
        if gathered is None:
            gathered = self._gathered[broker_id] = {}
            assert self._nursery is not None
            self._nursery.start_soon(self._send_gathered, broker_id)
        gathered.setdefault(ending, []).extend(partitions)

    async def _send_gathered(self, broker_id: int) -> None:
        """Send a broker's queued markers, one request at a time, until none remain."""
        gathered = self._gathered[broker_id]
        sent: dict[Ending, list[TopicPartition]] = {}
        with self._peers.watching(lambda: self._redirect(broker_id, sent, gathered)):
            while gathered:
                room = MARKERS_A_REQUEST_MAX
                for ending in list(gathered):
                    partitions = gathered.pop(ending)
                    if ending.is_current:
                        sent[ending] = partitions
                        room -= len(partitions)
                    if room <= 0:
                        break
                if sent:
                    await self._send_to(broker_id, sent)
                    sent.clear()
        del self._gathered[broker_id]

    def _redirect(self, broker_id: int, *queues: dict[Ending, list[TopicPartition]]) -> None:
        """Take out and retry the markers of partitions that the broker no longer leads.

        The request in flight stays. If it were repeated, the first copy could arrive so late that
        it ends the producer's next transaction.
        """
        for queue in queues:
            for ending, partitions in list(queue.items()):
                if moved := [key for key in partitions if self._leader_of(key) != broker_id]:
                    self._retry(ending, moved)
                    queue[ending] = [key for key in partitions if self._leader_of(key) == broker_id]
                    if not queue[ending]:
                        del queue[ending]

    def _leader_of(self, key: TopicPartition) -> int | None:
        """Return a partition's leader, which may be NO_LEADER, or None if it is deleted."""
        topic = self._image.topics.get(key[0])
        found = None if topic is None else topic.partitions.get(key[1])
        return None if found is None else found.leader

    async def _send_to(self, broker_id: int, sent: dict[Ending, list[TopicPartition]]) -> None:
        codes: dict[tuple[int, TopicPartition], ErrorCode] = {}
        try:
            request = WriteTxnMarkersRequest(
                markers=[_writable(ending.marker, keys) for ending, keys in sent.items()]
            )
            codes = _codes(await self._peers.ask(broker_id, request))
        except RequestError as error:
            self._log.debug("broker %d has not taken %d markers: %s", broker_id, len(sent), error)
        except Exception as error:
            contain(error, f"sending markers to broker {broker_id}", self._log)
        for ending, partitions in sent.items():
            producer_id = ending.transaction.producer_id
            unanswered = ErrorCode.NETWORK_EXCEPTION
            self._take(
                ending, [(key, codes.get((producer_id, key), unanswered)) for key in partitions]
            )
            self._settle(ending)


def _writable(marker: Marker, partitions: list[TopicPartition]) -> WritableTxnMarker:
    return WritableTxnMarker(
        producer_id=marker.producer_id,
        producer_epoch=marker.producer_epoch,
        transaction_result=marker.is_commit,
        topics=[
            WritableTxnMarkerTopic(name=name, partition_indexes=indexes)
            for name, indexes in by_topic(partitions).items()
        ],
        coordinator_epoch=marker.coordinator_epoch,
        transaction_version=marker.transaction_version,
    )


def _codes(response: WriteTxnMarkersResponse) -> dict[tuple[int, TopicPartition], ErrorCode]:
    """Return the response's error codes by producer id and partition."""
    return {
        (marker.producer_id, (topic.name, partition.partition_index)): ErrorCode(
            partition.error_code
        )
        for marker in response.markers
        for topic in marker.topics
        for partition in topic.partitions
    }
