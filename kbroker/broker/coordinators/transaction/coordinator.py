"""The handlers' interface to transactions (Kafka's TransactionCoordinator).

A method decides before it returns, which preserves the order of a connection's requests. It returns
a coroutine if the response must wait for the high watermark or for a new producer id. A refusal is
a RequestError, or an error code in the response.

A response from memory waits for a proof (`runtime/leadership_check.py`) if it would do harm when
stale: an error that a producer does not simply retry, the verification of a partition, and a
success for a producer that keeps its epoch. Responses that follow a write, an epoch older than the
stored one, descriptions, and partitions with one replica need none.
"""

import logging
from typing import TYPE_CHECKING, Any, Final, NoReturn

from kbroker.broker.coordinators.runtime.coordinator import Coordinator
from kbroker.broker.coordinators.runtime.result import Parked
from kbroker.broker.coordinators.runtime.shard import CoordinatedTopic
from kbroker.broker.errors import refusal
from kbroker.common.events import note_event
from kbroker.common.jobs import run_contained
from kbroker.common.patterns import Pattern, PatternError
from kbroker.controller.topic_names import TRANSACTION_STATE
from kbroker.storage.record.compression import Codec
from kbroker.turns.driver import Turns
from kbroker.turns.steps import LARGE_ENTRIES, converted
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_transactions import TopicData
from kbroker.wire.messages.describe_transactions import TransactionState as DescribedTransaction
from kbroker.wire.messages.list_transactions import ListTransactionsResponse
from kbroker.wire.messages.list_transactions import TransactionState as ListedTransaction

from . import records as transaction_records
from .marker_sender import Ending, MarkerSender
from .records import TransactionRemoved
from .replay import TransactionReplay
from .rules import NeedsProducerId
from .shard import MarkersDue, TimedOut, TransactionShard
from .state import BUMPS_EPOCH_SINCE, NO_PRODUCER_ID, STATES_BY_TEXT, State, by_topic

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence

    import trio

    from kbroker.broker.coordinators.runtime.deadlines import Deadlines
    from kbroker.broker.coordinators.runtime.partition import CoordinatedPartition
    from kbroker.broker.coordinators.runtime.peers import Peers
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.broker.partitions.producer_ids import ProducerIdPool
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.list_transactions import ListTransactionsRequest

    from .marker_writer import MarkerWriter
    from .records import Record
    from .rules import ProducerAndEpoch
    from .shard import Task, TransactionEvent, TransactionResult
    from .state import TopicPartition, Transaction

    TransactionPartition = CoordinatedPartition[TransactionShard]
    Verified = dict[TopicPartition, ErrorCode]

TRANSACTION_VERSION: Final = "transaction.version"  # the feature

PROOF_RECORD: Final = TransactionRemoved("")  # no transactional id is empty


log = logging.getLogger("kbroker.transactions")


class TransactionCoordinator(Coordinator[TransactionShard]):
    """The transactional ids that this broker coordinates."""

    def __init__(
        self,
        *,
        node_id: int,
        config: BrokerConfig,
        clock: Clock,
        image: MetadataImage,
        ensure_topic: Callable[[str], Awaitable[object]],
        producer_ids: ProducerIdPool,
        writer: MarkerWriter,
        peers: Peers,
    ) -> None:
        super().__init__(
            _transaction_state(config, image, _Tasks(self._do)),
            clock,
            partition_count=config.transaction_state_log_num_partitions,
            node_id=node_id,
            image=image,
            ensure_topic=ensure_topic,
        )
        self._config = config
        self._producer_ids = producer_ids
        self._markers = MarkerSender(node_id, image, writer, peers, self._complete, log)
        self._nursery: trio.Nursery | None = None

    def start(self, nursery: trio.Nursery) -> None:
        """Start the tasks that load partitions, enforce timeouts and send markers."""
        self._nursery = nursery
        self._markers.start(nursery)
        super().start(nursery)

    def leader_for(self, transactional_id: str) -> int:
        """Return the broker that coordinates a transactional id, or -1 if none does."""
        return self._finder.leader_of(self.partition_for(transactional_id))

    # --- producers

    async def init_producer(
        self, transactional_id: str, timeout_ms: int, expected: ProducerAndEpoch | None
    ) -> Transaction:
        """Initialize a producer, and return the state with its producer id and epoch.

        Raises RequestError if the request is refused.
        """
        if not transactional_id:
            raise RequestError(ErrorCode.INVALID_REQUEST)  # whatever the timeout
        if not 0 < timeout_ms <= self._config.transaction_max_timeout_ms:
            raise RequestError(ErrorCode.INVALID_TRANSACTION_TIMEOUT)
        following = await self._decide_with_id(
            transactional_id,
            expected,
            lambda shard, new_id, now: shard.decide_init(
                transactional_id, timeout_ms, expected, new_id, now
            ),
        )
        if following.state is not State.EMPTY:
            raise RequestError(ErrorCode.CONCURRENT_TRANSACTIONS)  # it was open, and is aborted
        return following

    def join(
        self,
        transactional_id: str,
        producer: ProducerAndEpoch,
        partitions: Iterable[TopicPartition],
        client_version: int,
    ) -> ErrorCode | Coroutine[Any, Any, ErrorCode]:
        """Add partitions to a transaction, and return the error code."""
        try:
            partition = self._coordinated(transactional_id)
        except RequestError as error:
            return error.code
        try:
            now = self._runtime.now()
            result = partition.shard.decide_join(
                transactional_id, producer, partitions, client_version, now
            )
            self._apply(partition, result)
        except RequestError as error:
            return self._when_refused(
                partition, transactional_id, producer, error.code, error.code, _same
            )
        if _may_be_stale(result, client_version):
            return self._when_proven(partition, ErrorCode.NONE, _same)
        return self._when_committed(partition, ErrorCode.NONE, _same)

    def verify(
        self,
        transactional_id: str,
        producer: ProducerAndEpoch,
        partitions: Sequence[TopicPartition],
    ) -> Verified | Coroutine[Any, Any, Verified]:
        """Return a code for each partition, which is NONE if it is in the transaction.

        Raises RequestError if the id is empty or not served here.
        """
        partition = self._coordinated(transactional_id)

        def failed(code: ErrorCode) -> Verified:
            return dict.fromkeys(partitions, code)

        try:
            codes = partition.shard.verify(transactional_id, producer, partitions)
        except RequestError as error:
            return self._when_refused(
                partition, transactional_id, producer, error.code, failed(error.code), failed
            )
        if partition.replica.is_replicated or any(codes.values()):
            # A replaced coordinator would let a late batch in behind its transaction's marker, or
            # refuse a partition that its successor has added.
            return self._when_proven(partition, codes, failed)
        return codes

    def end(
        self,
        transactional_id: str,
        producer: ProducerAndEpoch,
        client_version: int,
        *,
        is_commit: bool,
    ) -> Transaction | Coroutine[Any, Any, Transaction]:
        """Commit or abort a transaction, and return its new state.

        The markers may still be pending. Raises RequestError, directly or from the coroutine, if
        the request is refused.
        """

        def decide(shard: TransactionShard, new_id: int, now: Now) -> TransactionResult:
            return shard.decide_end(
                transactional_id, producer, client_version, new_id, now, is_commit=is_commit
            )

        partition = self._coordinated(transactional_id)
        try:
            result = decide(partition.shard, NO_PRODUCER_ID, self._runtime.now())
        except NeedsProducerId:
            return self._decide_with_id(transactional_id, producer, decide)
        except RequestError as error:
            code = self._when_refused(
                partition, transactional_id, producer, error.code, error.code, _same
            )
            if isinstance(code, ErrorCode):
                raise RequestError(code) from error
            return _raise_later(code)
        self._apply(partition, result)
        assert result.response is not None
        if _may_be_stale(result, client_version):
            return self._when_proven(partition, result.response, _raise)
        if partition.is_all_committed:
            return result.response
        return self._once_committed(partition, result.response)

    # --- internals

    async def _decide_with_id(
        self,
        transactional_id: str,
        producer: ProducerAndEpoch | None,
        decide: Callable[[TransactionShard, int, Now], TransactionResult],
    ) -> Transaction:
        """Run a decision, with a new producer id if it needs one, and wait for its commit.

        Raises RequestError if it is refused or not committed.
        """
        new_id = NO_PRODUCER_ID
        while True:
            partition = self._coordinated(transactional_id)
            try:
                result = decide(partition.shard, new_id, self._runtime.now())
            except NeedsProducerId:
                new_id = await self._producer_ids.next_id()
                continue
            except RequestError as error:
                code = self._when_refused(
                    partition, transactional_id, producer, error.code, error.code, _same
                )
                raise RequestError(code if isinstance(code, ErrorCode) else await code) from error
            self._apply(partition, result)
            assert result.response is not None
            return await self._once_committed(partition, result.response)

    def _coordinated(self, transactional_id: str) -> TransactionPartition:
        """Return an id's partition. Raises RequestError if the id is empty or not served here."""
        if not transactional_id:
            raise RequestError(ErrorCode.INVALID_REQUEST)
        partition = self._partition(transactional_id)
        if isinstance(partition, ErrorCode):
            raise RequestError(partition)
        return partition

    def _apply(self, partition: TransactionPartition, result: TransactionResult) -> None:
        """Apply a decision. Raises RequestError if the write fails or the ISR is too small."""
        if result.records:
            _check_replicas(partition)
        error = self._runtime.apply(partition, result)
        if error is not ErrorCode.NONE:
            raise RequestError(error)

    async def _once_committed[T](self, partition: TransactionPartition, response: T) -> T:
        """Return `response` once all writes are committed. Raises RequestError if that fails."""
        if not partition.is_all_committed:
            error = await self._runtime.wait_committed(partition, partition.last_written)
            if error is not ErrorCode.NONE:
                raise RequestError(error)
        return response

    def _when_committed[T](
        self, partition: TransactionPartition, response: T, failed: Callable[[ErrorCode], T]
    ) -> T | Coroutine[Any, Any, T]:
        if not partition.is_all_committed:
            try:
                _check_replicas(partition)
            except RequestError as error:
                return failed(error.code)
        return super()._when_committed(partition, response, failed)

    def _when_proven[T](
        self, partition: TransactionPartition, response: T, failed: Callable[[ErrorCode], T]
    ) -> T | Coroutine[Any, Any, T]:
        """Like `_when_committed`, for a response from memory that would do harm if it is stale."""
        if not partition.replica.is_replicated:  # no other broker can have taken over
            return self._when_committed(partition, response, failed)
        proof = self._runtime.prove(partition, PROOF_RECORD)
        return self._wait_and_answer(
            partition, proof, self._runtime.commit_deadline_s(), response, failed
        )

    def _when_refused[T](
        self,
        partition: TransactionPartition,
        transactional_id: str,
        producer: ProducerAndEpoch | None,
        code: ErrorCode,
        response: T,
        failed: Callable[[ErrorCode], T],
    ) -> T | Coroutine[Any, Any, T]:
        """Return the `response` that refuses a producer with `code`, once that is certain.

        A fenced producer stays fenced under any coordinator, so its retries write nothing.
        """
        if code.retriable:
            return response
        if producer is not None and partition.shard.has_fenced(transactional_id, producer):
            return self._when_committed(partition, response, failed)
        return self._when_proven(partition, response, failed)

    # --- tasks from the state machine

    def _do(self, task: Task) -> None:
        partition = self._runtime.partition(task.partition)
        if isinstance(partition, ErrorCode):
            return
        match task:
            case MarkersDue(_, transactional_id, transaction):
                ending = Ending(partition, transactional_id, transaction)
                self._markers.send(ending, list(ending.missing))
            case TimedOut(_, transactional_id):
                assert self._nursery is not None, "the coordinator is not running"
                self._nursery.start_soon(
                    run_contained, "aborting a transaction", self._abort, transactional_id
                )

    def _complete(self, ending: Ending) -> bool:
        """Complete a transaction whose markers are written. Return False if the write fails."""
        partition = ending.partition
        now = self._runtime.now()
        result = partition.shard.decide_completion(ending.transactional_id, ending.transaction, now)
        return result is None or self._runtime.apply(partition, result) is ErrorCode.NONE

    async def _abort(self, transactional_id: str) -> None:
        """Abort a timed-out transaction. If that fails, its timer fires again."""

        def decide(shard: TransactionShard, new_id: int, now: Now) -> TransactionResult:
            if not shard.is_overdue(transactional_id, now):
                raise RequestError(ErrorCode.INVALID_TXN_STATE)
            return shard.decide_fence(transactional_id, new_id, now)

        try:
            await self._decide_with_id(transactional_id, None, decide)
            log.info("the transaction of %r has timed out and is aborted", transactional_id)
            text = f"the transaction of {transactional_id} timed out and is aborted"
            note_event("timeout", text, transactional_id=transactional_id)
        except RequestError as error:
            log.debug("the transaction of %r is not aborted: %s", transactional_id, error)

    # --- administration

    async def describe(
        self, transactional_ids: list[str], turns: Turns | None = None
    ) -> list[DescribedTransaction]:
        """Describe transactional ids, without the writes that this leader has yet to commit."""
        turns = turns or Turns()
        await self._runtime.wait_synced()
        described: list[DescribedTransaction] = []
        for transactional_id in transactional_ids:
            try:
                entry = _describe(self._coordinated(transactional_id), transactional_id)
            except Exception as error:
                code = refusal(error, f"DescribeTransactions of {transactional_id!r}").code
                entry = DescribedTransaction(transactional_id=transactional_id, error_code=code)
            described.append(entry)
            await turns.step(1 + len(entry.topics))
        return described

    async def list_transactions(
        self, request: ListTransactionsRequest, turns: Turns | None = None
    ) -> ListTransactionsResponse:
        """List this broker's transactions. Raises RequestError if the pattern is invalid."""
        await self._runtime.wait_synced()
        if self._runtime.is_loading:
            return ListTransactionsResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        is_wanted = _filter(request, self._runtime.now().wall_ms)
        response = ListTransactionsResponse(
            unknown_state_filters=[
                each for each in dict.fromkeys(request.state_filters) if each not in STATES_BY_TEXT
            ]
        )
        turns = turns or Turns()
        for partition in self._runtime.loaded_partitions():
            listed = await turns.run(_list_in(partition, is_wanted))
            if partition.is_coordinated:  # otherwise another broker lists them now
                response.transaction_states += listed
        return response


class _Tasks(Parked["Task"]):
    """Receives the tasks that the state machine hands to the coordinator."""

    __slots__ = ("_do",)

    def __init__(self, do: Callable[[Task], None]) -> None:
        super().__init__()
        self._do = do

    def answer(self, response: Task) -> None:
        self._do(response)


def _describe(partition: TransactionPartition, transactional_id: str) -> DescribedTransaction:
    described = DescribedTransaction(transactional_id=transactional_id)
    found = partition.shard.get_as_of(partition.replica.high_watermark, transactional_id)
    if found is None:
        described.error_code = ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
        return described
    described.transaction_state = found.state.text
    described.transaction_timeout_ms = found.timeout_ms
    described.transaction_start_time_ms = found.started_ms
    described.producer_id = found.producer_id
    described.producer_epoch = found.producer_epoch
    described.topics = [
        TopicData(topic=topic, partitions=indexes)
        for topic, indexes in by_topic(found.partitions).items()
    ]
    return described


def _list_in(
    partition: CoordinatedPartition[TransactionShard],
    is_wanted: Callable[[str, Transaction], bool],
) -> Steps[list[ListedTransaction]]:
    """List a partition's transactions in the committed state of one moment."""

    def listed(transactional_id: str) -> ListedTransaction | None:
        transaction = transactions[transactional_id]
        if not is_wanted(transactional_id, transaction):
            return None
        return ListedTransaction(
            transactional_id=transactional_id,
            producer_id=transaction.producer_id,
            transaction_state=transaction.state.text,
        )

    if len(partition.shard.transactions) > LARGE_ENTRIES:
        yield len(partition.shard.transactions)  # before they are copied
    if not partition.is_coordinated:
        return []
    transactions = dict(partition.shard.all_as_of(partition.replica.high_watermark))
    return (yield from converted(transactions, listed))


def _filter(request: ListTransactionsRequest, now_ms: int) -> Callable[[str, Transaction], bool]:
    """Build a predicate from the request's filters. Raises RequestError on an invalid pattern."""
    producer_ids = frozenset(request.producer_id_filters)
    states = {STATES_BY_TEXT[each] for each in request.state_filters if each in STATES_BY_TEXT}
    pattern = _pattern(request.transactional_id_pattern)

    def is_wanted(transactional_id: str, transaction: Transaction) -> bool:
        return (
            (not producer_ids or transaction.producer_id in producer_ids)
            and (not request.state_filters or transaction.state in states)
            and (
                request.duration_filter < 0
                or now_ms - transaction.started_ms > request.duration_filter
            )
            and (pattern is None or pattern.matches(transactional_id))
        )

    return is_wanted


def _pattern(text: str | None) -> Pattern | None:
    """Compile the filter, if there is one. Raises RequestError if it is invalid."""
    try:
        return Pattern(text) if text else None
    except PatternError as error:
        raise RequestError(
            ErrorCode.INVALID_REGULAR_EXPRESSION,
            f"Transaction ID pattern `{text}` is not a valid regular expression: {error}.",
        ) from error


def _transaction_state(
    config: BrokerConfig, image: MetadataImage, tasks: Parked[Task]
) -> CoordinatedTopic[TransactionShard]:
    """Describe __transaction_state to the coordinator runtime."""

    def transaction_version() -> int:
        return image.features.get(TRANSACTION_VERSION, 0)

    def new_shard(index: int, deadlines: Deadlines[TransactionEvent]) -> TransactionShard:
        return TransactionShard(index, config, deadlines, tasks, transaction_version)

    def encode(record: Record) -> tuple[bytes, bytes | None]:
        return transaction_records.encode(record, transaction_version())

    return CoordinatedTopic(
        name=TRANSACTION_STATE,
        new_shard=new_shard,
        new_replay=TransactionReplay,
        encode=encode,
        codec=Codec.NONE,
        # The caller waits for `request.timeout.ms`. A later response would fail all the producers
        # that a broker batched into one request.
        commit_timeout_ms=config.request_timeout_ms // 2,
        read_bytes_max=config.transaction_state_log_load_buffer_size,
        log=log,
    )


def _check_replicas(partition: TransactionPartition) -> None:
    """Raise RequestError if the partition has too few in-sync replicas to commit.

    Waiting is no option, because a broker's request also covers producers of other partitions.
    """
    try:
        partition.replica.check_min_isr()
    except RequestError as error:
        raise RequestError(ErrorCode.COORDINATOR_NOT_AVAILABLE) from error


def _may_be_stale(result: TransactionResult, client_version: int) -> bool:
    """Return True if a success from memory could be about the producer's previous transaction.

    A producer that keeps its epoch sends the same requests in each transaction.
    """
    return not result.records and client_version < BUMPS_EPOCH_SINCE


def _raise(code: ErrorCode) -> NoReturn:
    raise RequestError(code)


async def _raise_later(code: Awaitable[ErrorCode]) -> NoReturn:
    raise RequestError(await code)


def _same(code: ErrorCode) -> ErrorCode:
    return code
