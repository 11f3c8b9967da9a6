"""The faults that chaos mode may inject into the requests of each API.

Apache Kafka can return each of these errors for that API, and every client is expected to retry
after it. The sources are DelayedProduce and Partition.checkEnoughReplicasReachOffset for errors
after an append, CoordinatorOperationExceptionHelper for those of groups, TransactionCoordinator and
ProducerIdManager for transactions, and the lists of errors in the classes of the responses.

Some things are missing on purpose. A lost JoinGroup or LeaveGroup leaves a member behind that
stalls its group for a whole session. A loading coordinator accepts every Heartbeat. Errors of
Metadata, ListOffsets and the admin APIs reach the application in several clients.

A Produce is refused after a short delay, so that later batches can overtake it. An eviction or a
move comes just before the request is served, so an evicted member's commit fails.
"""

from enum import Enum, auto
from typing import Final, Literal, NamedTuple

from kbroker.harness.control.rules import Effect

# The delay of a refusal, which gives later batches time to be sent and to overtake the retry.
REFUSAL_DELAY_S: Final = 0.1


class Kind(Enum):
    """Kinds of injected fault, by what they mean for the client."""

    UNACKNOWLEDGED = auto()  # the work is done, but the client cannot know
    REFUSED = auto()
    SHORT = auto()
    EVICTED = auto()
    MOVED = auto()
    # Chaos has neither of these, which are for triggers.
    HARSH = auto()  # more than chaos does, so that few cautions apply
    CRASHED = auto()  # the node that serves the request


class Provocation(NamedTuple):
    kind: Kind
    effect: Effect


class Repertoire(NamedTuple):
    """The faults that chaos mode may inject into one API, and how its requests are counted."""

    counted_by: Literal["topic", "group"] | None  # transactional ids often differ between runs
    provocations: tuple[Provocation, ...]
    opening: tuple[Kind, ...] = ()  # these hit the first requests, so that short tests meet them


def _refused(*errors: str, delay: float | None = None) -> tuple[Provocation, ...]:
    return tuple(Provocation(Kind.REFUSED, Effect(each, delay)) for each in errors)


def _unacknowledged(*errors: str) -> tuple[Provocation, ...]:
    effects = [Effect(disconnect="after"), *(Effect(each, after=True) for each in errors)]
    return tuple(Provocation(Kind.UNACKNOWLEDGED, each) for each in effects)


_EVICTED: Final = Provocation(Kind.EVICTED, Effect(evict=True))
_MOVED: Final = Provocation(Kind.MOVED, Effect(move=True))
_NOT_READY: Final = _refused("NOT_COORDINATOR", "COORDINATOR_LOAD_IN_PROGRESS")
_BUSY: Final = (*_NOT_READY, *_refused("CONCURRENT_TRANSACTIONS"))
_OF_COMMITS: Final = Repertoire(
    "group",
    (*_NOT_READY, *_unacknowledged("COORDINATOR_NOT_AVAILABLE"), _EVICTED, _MOVED),
    (Kind.EVICTED,),
)
# No evictions here: Java's consumer throws from `poll` if one precedes its OffsetFetch.
_OF_HEARTBEATS: Final = Repertoire("group", (*_NOT_READY, _MOVED))

REPERTOIRES: Final = {
    "Produce": Repertoire(
        "topic",
        (
            *_unacknowledged(
                "REQUEST_TIMED_OUT", "NOT_ENOUGH_REPLICAS_AFTER_APPEND", "NOT_LEADER_OR_FOLLOWER"
            ),
            *_refused("NOT_LEADER_OR_FOLLOWER", "NOT_ENOUGH_REPLICAS", delay=REFUSAL_DELAY_S),
            _MOVED,
        ),
        (Kind.UNACKNOWLEDGED, Kind.REFUSED),
    ),
    "Fetch": Repertoire(
        "topic",
        (
            Provocation(Kind.SHORT, Effect(max_bytes=1)),
            *_refused("NOT_LEADER_OR_FOLLOWER", "FETCH_SESSION_ID_NOT_FOUND"),
            *_unacknowledged(),
            _MOVED,
        ),
        (Kind.SHORT,),
    ),
    "JoinGroup": Repertoire("group", _NOT_READY),
    "SyncGroup": Repertoire("group", _refused("NOT_COORDINATOR")),
    "Heartbeat": Repertoire("group", (*_refused("NOT_COORDINATOR"), _EVICTED, _MOVED)),
    "ConsumerGroupHeartbeat": _OF_HEARTBEATS,
    "StreamsGroupHeartbeat": _OF_HEARTBEATS,
    "ShareGroupHeartbeat": _OF_HEARTBEATS,
    # librdkafka passes NOT_COORDINATOR on to the application.
    "OffsetFetch": Repertoire("group", _refused("COORDINATOR_LOAD_IN_PROGRESS")),
    "OffsetCommit": _OF_COMMITS,
    "TxnOffsetCommit": _OF_COMMITS,
    "InitProducerId": Repertoire(None, _BUSY),
    "AddPartitionsToTxn": Repertoire(None, _BUSY),
    "AddOffsetsToTxn": Repertoire(None, _BUSY),
    "EndTxn": Repertoire(
        None, (*_NOT_READY, *_unacknowledged("COORDINATOR_NOT_AVAILABLE"), _MOVED)
    ),
    "ListOffsets": Repertoire(None, ()),  # only watched
}
