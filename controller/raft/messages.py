"""Messages between quorum nodes, reduced to what Raft needs. A transport maps them to Kafka's RPCs.

Vote (52), BeginQuorumEpoch (53), EndQuorumEpoch (54), Fetch (1), FetchSnapshot (59) and
UpdateRaftVoter (82). Each reply says which epoch the answering node is in and which leader it
knows. From that, a node that is behind learns of both, and where to find the leader.
"""

from enum import Enum
from typing import TYPE_CHECKING, Final, NamedTuple

from .log import LogPosition
from .roles import Candidate, Follower, Leader, Prospective, Resigned, Unattached
from .voters import NO_QUORUM_RECORDS

if TYPE_CHECKING:
    from .log import SnapshotId
    from .roles import Role
    from .voters import Endpoints, QuorumRecords, ReplicaKey, Voter

# Stands in for the high watermark of a node whose fetch cannot report one.
ANY_HIGH_WATERMARK: Final = (1 << 63) - 1


class Refusal(Enum):
    """Why a request was not served. Names as in Kafka's error codes."""

    NONE = "NONE"
    FENCED_LEADER_EPOCH = "FENCED_LEADER_EPOCH"
    UNKNOWN_LEADER_EPOCH = "UNKNOWN_LEADER_EPOCH"
    NOT_LEADER_OR_FOLLOWER = "NOT_LEADER_OR_FOLLOWER"
    INVALID_REQUEST = "INVALID_REQUEST"
    INVALID_VOTER_KEY = "INVALID_VOTER_KEY"
    VOTER_NOT_FOUND = "VOTER_NOT_FOUND"
    REQUEST_TIMED_OUT = "REQUEST_TIMED_OUT"
    SNAPSHOT_NOT_FOUND = "SNAPSHOT_NOT_FOUND"
    POSITION_OUT_OF_RANGE = "POSITION_OUT_OF_RANGE"


class Known(NamedTuple):
    """A responder's epoch, the leader it knows in that epoch, and the leader's endpoints."""

    epoch: int
    leader_id: int | None = None
    endpoints: Endpoints = ()


def known_by(role: Role, local: Voter) -> Known:
    """Return the epoch and leader that the node `local` reports in every response."""
    match role:
        case Leader() | Resigned():
            return Known(role.epoch, local.key.id, local.endpoints)
        case Follower() | Prospective():
            return Known(role.epoch, role.leader_id, role.endpoints)
        case Unattached():
            return Known(role.epoch, role.leader_id)
        case Candidate():
            return Known(role.epoch)


class Vote(NamedTuple):
    epoch: int
    candidate: ReplicaKey
    voter: ReplicaKey
    log_end: LogPosition
    pre_vote: bool


class VoteReply(NamedTuple):
    known: Known
    refusal: Refusal = Refusal.NONE
    granted: bool = False


class BeginQuorumEpoch(NamedTuple):
    epoch: int
    leader_id: int
    voter: ReplicaKey
    endpoints: Endpoints = ()


class BeginQuorumEpochReply(NamedTuple):
    known: Known
    refusal: Refusal = Refusal.NONE


class EndQuorumEpoch(NamedTuple):
    """`successors` are the voters in the order in which they should stand for election."""

    epoch: int
    leader_id: int
    successors: tuple[ReplicaKey, ...]
    endpoints: Endpoints = ()


class EndQuorumEpochReply(NamedTuple):
    known: Known
    refusal: Refusal = Refusal.NONE


class UpdateVoter(NamedTuple):
    """A voter's report to the leader of its directory, endpoints and kraft.version range."""

    epoch: int
    voter: Voter


class UpdateVoterReply(NamedTuple):
    known: Known
    refusal: Refusal = Refusal.NONE


class Fetch(NamedTuple):
    """A request for records from `offset` on. It confirms that all earlier ones are durable."""

    epoch: int
    replica: ReplicaKey
    offset: int
    last_epoch: int
    high_watermark: int = ANY_HIGH_WATERMARK
    max_wait_ms: int = 0
    max_bytes: int = 1 << 20

    @property
    def log_end(self) -> LogPosition:
        return LogPosition(self.last_epoch, self.offset)


class FetchedBatch(NamedTuple):
    """A fetched batch's position and membership changes. Its bytes are passed separately."""

    epoch: int
    base_offset: int
    end_offset: int
    quorum: QuorumRecords = NO_QUORUM_RECORDS


class FetchReply(NamedTuple):
    """Records, or where the follower's log parts from the leader's, or the snapshot that it needs.

    `read_from` asks the sending driver to put log bytes from that offset into `records`, about
    `max_bytes` of them. `batches` says what those bytes hold; the receiving driver fills it in when
    it has checked them, and sets `conflicts` if the local log has another batch with the offset and
    the epoch of the first. `connection` is the receiving transport's handle for the connection.
    """

    known: Known
    refusal: Refusal = Refusal.NONE
    diverging: LogPosition | None = None
    snapshot: SnapshotId | None = None
    high_watermark: int = -1
    read_from: int | None = None
    max_bytes: int = 0
    records: bytes = b""
    batches: tuple[FetchedBatch, ...] = ()
    conflicts: bool = False
    connection: object = None


class FetchSnapshot(NamedTuple):
    """A replica asks for the bytes of a snapshot from `position` on."""

    epoch: int
    replica: ReplicaKey
    snapshot: SnapshotId
    position: int
    max_bytes: int = 1 << 20


class FetchSnapshotReply(NamedTuple):
    """A chunk of a snapshot.

    The sending driver fills in the total `size` and up to `max_bytes` of `data`, or a refusal if it
    has no such snapshot.
    """

    known: Known
    snapshot: SnapshotId
    refusal: Refusal = Refusal.NONE
    position: int = 0
    max_bytes: int = 0
    size: int = 0
    data: bytes = b""


type Request = Vote | BeginQuorumEpoch | EndQuorumEpoch | UpdateVoter | Fetch | FetchSnapshot
type Reply = (
    VoteReply
    | BeginQuorumEpochReply
    | EndQuorumEpochReply
    | UpdateVoterReply
    | FetchReply
    | FetchSnapshotReply
)
