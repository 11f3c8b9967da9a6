"""A transactional id: its producer, and the transaction that is open or was the last."""

from enum import Enum
from functools import cached_property
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

TopicPartition = tuple[str, int]

NO_PRODUCER_ID: Final = -1
NO_PRODUCER_EPOCH: Final = -1
NO_TIMESTAMP: Final = -1
# The last two epochs of a producer id are for the markers that fence it.
EPOCH_EXHAUSTED: Final = 32766
EPOCH_MAX: Final = 32767
BUMPS_EPOCH_SINCE: Final = 2  # of transaction.version: each end gives the producer a new epoch

NO_PARTITIONS: Final[Mapping[TopicPartition, None]] = {}


def by_topic(partitions: Iterable[TopicPartition]) -> dict[str, list[int]]:
    """Group partition indexes by topic, as requests and records list them."""
    topics: dict[str, list[int]] = {}
    for topic, index in partitions:
        topics.setdefault(topic, []).append(index)
    return topics


class State(Enum):
    """A transaction's state, numbered as in records (Kafka's TransactionState)."""

    EMPTY = 0
    ONGOING = 1
    PREPARE_COMMIT = 2
    PREPARE_ABORT = 3
    COMPLETE_COMMIT = 4
    COMPLETE_ABORT = 5
    DEAD = 6
    PREPARE_EPOCH_FENCE = 7

    @cached_property
    def text(self) -> str:
        """The name that clients see, such as CompleteCommit."""
        return "".join(word.capitalize() for word in self.name.split("_"))


PREPARED: Final = (State.PREPARE_COMMIT, State.PREPARE_ABORT)  # markers are being written
ENDED: Final = (State.EMPTY, State.COMPLETE_COMMIT, State.COMPLETE_ABORT)
STATES_BY_TEXT: Final = {state.text: state for state in State}


class Transaction(NamedTuple):
    """The immutable state that the coordinator stores for a transactional id."""

    producer_id: int
    producer_epoch: int
    timeout_ms: int
    state: State
    updated_ms: int
    partitions: Mapping[TopicPartition, None] = NO_PARTITIONS  # in the order in which they joined
    started_ms: int = NO_TIMESTAMP
    previous_producer_id: int = NO_PRODUCER_ID
    next_producer_id: int = NO_PRODUCER_ID  # takes effect when the transaction ends
    # The previous epoch, which a retrying producer may still send. It is not stored.
    last_epoch: int = NO_PRODUCER_EPOCH
    client_version: int = 0  # the transaction.version that the producer uses

    @property
    def is_exhausted(self) -> bool:
        """Whether its producer id has no epoch left for another producer."""
        return self.producer_epoch >= EPOCH_EXHAUSTED

    @property
    def is_commit(self) -> bool:
        """True if the transaction is committing or has committed."""
        return self.state in (State.PREPARE_COMMIT, State.COMPLETE_COMMIT)

    def completed(self, now_ms: int) -> Transaction:
        """Return the state after all partitions have their markers."""
        is_renewed = (
            self.client_version >= BUMPS_EPOCH_SINCE and self.next_producer_id != NO_PRODUCER_ID
        )
        return self._replace(
            producer_id=self.next_producer_id if is_renewed else self.producer_id,
            producer_epoch=0 if is_renewed else self.producer_epoch,
            previous_producer_id=self.producer_id,
            next_producer_id=NO_PRODUCER_ID,
            state=State.COMPLETE_COMMIT if self.is_commit else State.COMPLETE_ABORT,
            partitions=NO_PARTITIONS,
            updated_ms=now_ms,
        )
