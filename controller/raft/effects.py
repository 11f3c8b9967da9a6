"""Events that go into RaftNode.step, and the effects that come out of it."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .log import LogPosition, NewBatch, SnapshotId
    from .messages import Reply, Request
    from .roles import ElectionState
    from .voters import Endpoint, Membership, QuorumRecords


class Tick(NamedTuple):
    """Time has passed; look at the deadlines."""


class Append(NamedTuple):
    """The leader's state machine has a batch to append, starting at the log end offset."""

    values: Sequence[bytes]


class ChangeMembership(NamedTuple):
    """The leader is to append a new kraft.version and voter set.

    Adding or removing voters requires `RaftNode.may_change_voters`.
    """

    membership: Membership


class Unwritten(NamedTuple):
    """The append at this offset failed because the disk is full.

    The node rolls it back, with any membership change in it. A leader resigns if there are other
    voters.
    """

    base_offset: int


class Flushed(NamedTuple):
    """The local log is durable up to `end_offset`."""

    end_offset: int


class Asked(NamedTuple):
    """A request from another node. `sender` is the transport's handle for responding."""

    sender: object
    message: Request


class Answered(NamedTuple):
    """The response to the request that was sent with this token."""

    token: int
    message: Reply


class Unanswered(NamedTuple):
    """The request with this token gets no response: its connection closed or never opened."""

    token: int


class Condensed(NamedTuple):
    """`snapshot` is the latest there is, and the log starts at `start` now."""

    start: LogPosition
    snapshot: SnapshotId


class SnapshotStored(NamedTuple):
    """A fetched snapshot is complete and durable, and `quorum` holds its membership.

    If `quorum` is None, the snapshot could not be stored and must be fetched again.
    """

    snapshot: SnapshotId
    quorum: QuorumRecords | None


class Resign(NamedTuple):
    """Give up leadership, to stop this node without a gap."""


type Event = (
    Tick
    | Append
    | ChangeMembership
    | Unwritten
    | Flushed
    | Asked
    | Answered
    | Unanswered
    | Condensed
    | SnapshotStored
    | Resign
)


class Ask(NamedTuple):
    """A request to send to the node at `to`.

    The transport reports Answered with this token, or Unanswered as soon as it knows that no
    response will come.
    """

    token: int
    to: Endpoint
    message: Request


class Answer(NamedTuple):
    """A response to send to the `sender` of an Asked event."""

    to: object
    message: Reply


class SnapshotChunk(NamedTuple):
    """Bytes of a snapshot that is being fetched. One at position 0 begins it anew."""

    snapshot: SnapshotId
    position: int
    data: bytes
    is_last: bool


@dataclass(slots=True)
class Effects:
    """The actions that the driver must perform after a step, in order, before the next step.

    - `persist`: write the quorum-state file durably. It holds the votes and epochs that other nodes
      are about to hear of.
    - `start_over_at`: drop the whole log, which continues after this snapshot. Or `truncate_to`,
      then `append` and `append_fetched`. None of this need be durable yet. If the disk is full,
      call step(Unwritten) after the remaining actions.
    - `store`: write a snapshot chunk. Once the last is durable, call step(SnapshotStored).
    - `answer` and `ask`: send these responses and requests.
    - `flush`: start a flush, which may overlap later steps. Call step(Flushed) when it is done.
    - `commit`: pass the records below this offset to the listeners.

    Afterwards, `RaftNode.deadline_ms` is the deadline for step(Tick).
    """

    persist: ElectionState | None = None
    start_over_at: SnapshotId | None = None
    truncate_to: int | None = None
    append: list[NewBatch] = field(default_factory=list)
    append_fetched: bytes = b""
    store: SnapshotChunk | None = None
    answer: list[Answer] = field(default_factory=list)
    ask: list[Ask] = field(default_factory=list)
    flush: bool = False
    commit: int | None = None


class Outbox:
    """Collects the effects of the current step."""

    def __init__(self) -> None:
        self.effects = Effects()

    def take(self) -> Effects:
        """Return the effects collected so far, and start anew."""
        effects, self.effects = self.effects, Effects()
        return effects
