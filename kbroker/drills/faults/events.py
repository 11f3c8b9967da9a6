"""Defines the events that a drill logs about a service, besides the checker's own events.

A `Step` is an event that stays in the log, so that a report can show what happened to a record. In
place of the data that the service sent, it keeps only `marks`: the input record ids found in the
data, and a hash of each record.
"""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Literal, NamedTuple, Protocol

from kbroker.harness.check import events as checker

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.harness.control.chaos.facts import Facts

    from .moments import Callee, Link

type Partition = tuple[str, int]
# A group's committed offset in a partition. With "unasked" there is none, but the service could not
# know that, since it has never sent OffsetFetch for the topic.
type GroupOffset = Literal["valid", "out of range", "none", "unasked"]


class Cause(Protocol):
    """The fault that caused an event, reduced to the description that reports print."""

    @property
    def story_clause(self) -> str: ...


class LinkEffect(NamedTuple):
    """How the drill's proxy disturbs a database or HTTP call. The default just forwards it."""

    resets: bool = False  # its connection, before the server gets the call
    is_down: bool = False  # all other connections are reset too, while the fault lasts
    loses_response: bool = False  # after the server has got the call
    status: int | None = None  # with which it responds to plain HTTP/1, in the server's place

    # These change how one of those happens.
    closes: bool = False  # in an orderly way, in place of a reset
    is_silent: bool = False  # the reset comes only at the end of an outage, if there is one
    refuses_connections: bool = False  # while the link is down
    ignores_connections: bool = False  # while it is down: a SYN gets no response
    cuts_response: bool = False  # so that only its end is lost
    names_date: bool = False  # in the Retry-After of its status

    # With these, the call succeeds.
    slow_s: float = 0.0  # over which the response comes in small pieces
    is_last: bool = False  # the HTTP response has `Connection: close`
    has_interim: bool = False  # it follows the status 100
    is_reframed: bool = False  # it comes in chunks, and compressed if the client accepts that

    @property
    def is_failure(self) -> bool:
        return self.resets or self.loses_response or self.status is not None

    @property
    def is_carried_out(self) -> bool:
        return self.loses_response or not self.is_failure


@dataclass(slots=True, eq=False)
class DrillEvent:
    time_s: float  # of trio.current_time()


type Event = DrillEvent | checker.Event


def time_of(event: Event) -> float:
    return event.time_s if isinstance(event, DrillEvent) else event.by.time_s


@dataclass(slots=True, eq=False)
class Step(DrillEvent):
    pass


@dataclass(slots=True, eq=False)
class Fetched(Step):
    where: Partition
    offsets: range
    is_repeat: bool = False  # the first of these offsets, or a later one, was fetched before
    delivery_count: int = 0  # only a share group counts


@dataclass(slots=True, eq=False)
class Skipped(Step):
    """A consumer looked up the end offset of a partition and continued from there."""

    where: Partition
    offset: int
    committed: GroupOffset = "none"  # at that time


@dataclass(slots=True, eq=False)
class Committed(Step):
    """The service committed an offset. The commit failed if `failure` is set."""

    where: Partition
    offset: int
    failure: str | None = None
    is_transactional: bool = False
    group: str = ""

    def passes(self, offset: int) -> bool:
        """Return True if this commit keeps the record at `offset` from being delivered again."""
        return self.offset > offset


@dataclass(slots=True, eq=False)
class Settled(Committed):
    """A share consumer acknowledged records. The acknowledgement failed if `failure` is set."""

    offsets: range = range(0)
    verb: checker.Verb = "accepted"

    def passes(self, offset: int) -> bool:
        return offset in self.offsets and self.verb in ("accepted", "rejected")


@dataclass(slots=True, eq=False)
class Archived(Step):
    """A share group has given up on records that had reached its delivery limit."""

    where: Partition
    offsets: range


@dataclass(slots=True, eq=False)
class Truncated(Step):
    """A partition lost its records from offset `end` on, so new records reuse those offsets."""

    where: Partition
    end: int


@dataclass(slots=True, eq=False)
class Fed(Step):
    """The user's `--feed` command was started to deliver one input record to the service."""

    record: tuple[int, int]  # the number of its copy, and its position there


@dataclass(slots=True, eq=False)
class Acknowledged(Step):
    """The user's `--feed` command for one input record exited. It failed if `failure` is set."""

    record: tuple[int, int]
    failure: str | None = None


@dataclass(slots=True, eq=False)
class Wrote(Step):
    """A produce request for one batch finished. The batch may be stored despite a `failure`."""

    sent_s: float
    where: Partition
    marks: Mapping[int, int]  # each with the position of its record in the batch
    offset: int | None = None  # of the batch, if it was stored
    failure: str | None = None
    acks: int = -1
    is_void: bool = False  # it is in a transaction that has not been committed
    is_idempotent: bool = False

    @property
    def is_duplicate(self) -> bool:
        """True if the broker has acknowledged an idempotent retry without storing it again."""
        return self.offset is None and self.failure is None and self.acks != 0


@dataclass(slots=True, eq=False)
class Aborted(Step):
    """A transaction was aborted, which has undone these writes."""

    writes: Collection[Wrote]


@dataclass(slots=True, eq=False)
class Called(Step):
    """The drill's proxy let a database or HTTP call proceed, with the `effect` of any `fault`."""

    link: Link
    marks: Collection[int]
    effect: LinkEffect = field(default_factory=LinkEffect)
    fault: Cause | None = None

    @property
    def has_failed(self) -> bool:
        return self.effect.is_failure


@dataclass(slots=True, eq=False)
class Answered(Step):
    """Another service under test responded successfully to a call from this service."""

    link: Link
    marks: Collection[int]


@dataclass(slots=True, eq=False)
class Restored(Step):
    """The injected outage of a database or HTTP server has ended."""

    link: Link


@dataclass(slots=True, eq=False)
class Held(Step):
    """The drill delays a call, either as the `fault` itself or to set up another fault."""

    callee: Callee
    marks: Collection[int] = ()
    offered: Mapping[Partition, int] = field(default_factory=dict)  # by a commit
    fault: Cause | None = None

    @property
    def is_fault(self) -> bool:
        return self.fault is not None


@dataclass(slots=True, eq=False)
class RequestFailed(Step):
    """The drill made a request that it had held back fail, as with an error or a lost response."""

    callee: Callee
    text: str  # such as "was refused"


class ProcessChange(StrEnum):
    START = "started"
    EXIT = "exit"  # that no round has caused
    SIGKILL = "SIGKILL"
    SIGTERM = "SIGTERM"
    SIGSTOP = "SIGSTOP"
    SIGCONT = "SIGCONT"


@dataclass(slots=True, eq=False)
class ProcessChanged(Step):
    instance: int
    change: ProcessChange | str  # or the name of any other signal
    text: str = ""  # how it has exited


@dataclass(slots=True, eq=False)
class Joined(Step):
    """A member has asked to join a group, or to stay in it through a rebalance."""

    group: str


@dataclass(slots=True, eq=False)
class Remarked(Step):
    """A note for the report on what a fault did to the group or cluster. No verdict uses it."""

    text: str


@dataclass(slots=True, eq=False)
class UnusualInputWritten(Step):
    fault: Cause
    where: Partition | None = None  # of a bad record


@dataclass(slots=True, eq=False)
class BegunAtEnd(DrillEvent):
    """A consumer looked up the end offset of an empty partition and started from there."""

    where: Partition
    offset: int


@dataclass(slots=True, eq=False)
class StartMoved(DrillEvent):
    """A share group has finished all records below an offset."""

    group: str
    where: Partition
    offset: int


@dataclass(slots=True, eq=False)
class CallArrived(DrillEvent):
    """A call has reached a broker or the drill's proxy, which has not handled it yet."""

    callee: Callee
    request: Facts | None = None  # None on a link


@dataclass(slots=True, eq=False)
class FaultInjected(DrillEvent):
    """The drill told a broker to apply a fault rule to a request."""

    fault: Cause


@dataclass(slots=True, eq=False)
class Performed(DrillEvent):
    """A harness operation, such as "kill" or "move_leader", has succeeded."""

    operation: str


@dataclass(slots=True, eq=False)
class IdleConnectionsClosed(DrillEvent):
    """The drill's proxy closed at least one of the service's idle database or HTTP connections."""


@dataclass(slots=True, eq=False)
class ChangeMet(DrillEvent):
    """The broker's request journal shows that an injected change affected the service."""


@dataclass(slots=True, eq=False)
class SecondInstanceJoined(DrillEvent):
    """The second instance is in the group, or reads the input without one."""


@dataclass(slots=True, eq=False)
class StrictModeRefused(DrillEvent):
    """A broker in strict mode has refused a request since it started.

    Strict mode acts as if new topics were still unknown and coordinators were still loading.
    """


@dataclass(slots=True, eq=False)
class ProducerReplaced(DrillEvent):
    """A producer has learned that another one has taken its transactional id."""


@dataclass(slots=True, eq=False)
class AllInstancesEnded(DrillEvent):
    """No instance runs any more, so nobody gets the responses to their last fetches."""
