"""The terms in which a service's troubles are described, and their names.

A cell is a moment, what happens to the call at that moment, and what happens to the process or the
cluster. Its name joins the three with plus signs, as in `db.2+reset+sigkill`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

if TYPE_CHECKING:
    from collections.abc import Collection

OUTAGE_S: Final = 3.0  # longer than the retries of clients that give up soon, such as sarama
# Longer than the retries of most applications, such as four after 1, 2, 4 and 8 seconds.
LONG_OUTAGE_S: Final = 16.0
FLAKY_S: Final = 4.0  # in which each kind of request gets each of its faults
BACKLOG_COPIES: Final = 100


class Site(StrEnum):
    """A kind of request to Kafka, or a moment that no call marks."""

    FETCH = "fetch"
    WRITE = "write"
    COMMIT = "commit"
    END = "end"  # the commit of a transaction
    ENLIST = "enlist"  # adds a partition or a group to a transaction
    INIT = "init"
    JOIN = "join"
    OFFSETS = "offsets"
    HEARTBEAT = "heartbeat"
    # A commit that falls due during a pause of the process, as after a slow record.
    DUE_COMMIT = "due-commit"
    WORK = "work"  # timed: its number is the percentage of the work that is done
    IDLE = "idle"  # between two portions of the input
    BUSY = "busy"  # while further copies of the seed keep coming


class Link(NamedTuple):
    """A database, cache or HTTP service behind a relay."""

    name: str

    def __str__(self) -> str:
        return self.name


Callee: TypeAlias = Site | Link


class Phase(StrEnum):
    WORKING = ""
    FIRST = "first"  # the first work of a new group, which has no committed offsets
    START = "start"
    STOP = "stop"  # after SIGTERM


class CallFault(StrEnum):
    """What happens to the call that is held."""

    NONE = ""
    RESET = "reset"
    LOST_RESPONSE = "lost-response"
    TIMED_OUT = "timed-out"
    REFUSED = "refused"
    DELAYED = "delayed"
    DOWN = "down"
    LONG_DOWN = "long-down"
    PARTITION_DOWN = "partition-down"
    RECORD_DOWN = "record-down"
    SPLIT = "split"
    SHORT = "short"
    DENIED = "denied"
    ABORTABLE = "abortable"
    FLAKY = "flaky"  # this holds no call, and hits requests of all kinds

    @property
    def is_outage(self) -> bool:
        local = (CallFault.PARTITION_DOWN, CallFault.RECORD_DOWN)
        return self in (CallFault.DOWN, CallFault.LONG_DOWN, *local)


class Incident(StrEnum):
    """What happens to the process or the cluster."""

    NONE = ""
    SIGTERM = "sigterm"
    SIGKILL = "sigkill"
    FREEZE = "freeze"
    EVICTION = "eviction"
    SECOND_INSTANCE = "second-instance"
    FENCING = "fencing"
    REJECTION = "rejection"
    BLACKOUT = "blackout"
    ROLLING_RESTART = "rolling-restart"
    MOVE = "move"
    NODE_CRASH = "node-crash"


class Oddity(StrEnum):
    """What is unusual about a round's input, or about the broker that it begins with."""

    NONE = ""
    EMPTY_VALUE = "empty-value"
    TOMBSTONE = "tombstone"
    UNREADABLE = "unreadable"
    EMPTY_OBJECT = "empty-object"
    GAPS = "gaps"
    TRANSACTIONS = "transactions"  # the input ends with a transaction's marker
    ABORTED = "aborted-input"
    BACKLOG = "backlog"
    COLD = "cold"  # kbroker.strict


BAD_RECORDS: Final = {
    Oddity.EMPTY_VALUE: "an empty value",
    Oddity.TOMBSTONE: "a tombstone",
    Oddity.UNREADABLE: "unreadable bytes",
    Oddity.EMPTY_OBJECT: "an empty JSON object",
}
NEED_A_CLUSTER: Final = (Incident.MOVE, Incident.NODE_CRASH)
RESERVED_NAMES: Final = frozenset(map(str, (*Site, *Phase)))
_MOMENT: Final = re.compile(r"(?:(first|start|stop)\.)?([^.]+)(?:\.([1-9][0-9]{0,3}))?")
_CALLS: Final = {
    Site.FETCH: "a fetch",
    Site.WRITE: "a write",
    Site.COMMIT: "a commit",
    Site.END: "the commit of a transaction",
    Site.ENLIST: "a request that adds to a transaction",
    Site.INIT: "a request for a producer's id",
    Site.JOIN: "a request to join the group",
    Site.OFFSETS: "a request for the group's offsets",
    Site.HEARTBEAT: "a heartbeat",
    Site.DUE_COMMIT: "a commit that falls due during a pause",
}
_PHASES: Final = {
    Phase.WORKING: "",
    Phase.FIRST: "Before the group's first commit is stored, ",
    Phase.START: "While the service starts, ",
    Phase.STOP: "While the service stops, ",
}
_FAULTS: Final = {
    CallFault.NONE: "is under way",
    CallFault.RESET: "loses its connection and has no effect",
    CallFault.LOST_RESPONSE: "is carried out, but its response is lost",
    CallFault.TIMED_OUT: "is carried out, but gets an error",
    CallFault.REFUSED: "is refused",
    CallFault.DELAYED: "hangs",
    CallFault.DOWN: "fails, as do all like it for a while",
    CallFault.LONG_DOWN: f"fails, as do all like it for {LONG_OUTAGE_S:.0f} seconds",
    CallFault.RECORD_DOWN: "fails, as do all for the same record for a while",
    CallFault.PARTITION_DOWN: "is refused in one partition, as are all there for a while",
    CallFault.SPLIT: "is stored by a partition that then fails, while each other refuses one",
    CallFault.SHORT: "returns only one batch, as do those after it",
    CallFault.DENIED: "is not authorized",
    CallFault.ABORTABLE: "gets an error that aborts its transaction",
}
_INCIDENTS: Final = {
    Incident.SIGTERM: "the service gets SIGTERM and is started again",
    Incident.SIGKILL: "the service is killed and started again",
    Incident.FREEZE: "the service is frozen until a second instance has taken over",
    Incident.EVICTION: "the service is evicted from its group",
    Incident.SECOND_INSTANCE: "a second instance joins and leaves again",
    Incident.FENCING: "the producer is fenced",
    Incident.REJECTION: "writes get an error that no client retries",
    Incident.BLACKOUT: f"all brokers are gone for {LONG_OUTAGE_S:.0f} seconds",
    Incident.ROLLING_RESTART: "the brokers restart in turn",
    Incident.MOVE: "its leader or coordinator moves to another node",
    Incident.NODE_CRASH: "its node crashes",
}
_ODDITIES: Final = {
    **{each: f"a record with {what} lies amid the input" for each, what in BAD_RECORDS.items()},
    Oddity.TOMBSTONE: "a tombstone lies amid the input",
    Oddity.GAPS: "the input has gaps in its offsets, as after compaction",
    Oddity.TRANSACTIONS: "the input ends with a transaction's marker",
    Oddity.ABORTED: "the input comes in transactions, and some are aborted",
    Oddity.BACKLOG: f"{BACKLOG_COPIES} copies of the seed file come at once",
    Oddity.COLD: "new topics are unknown at first, and coordinators have yet to load",
}


@dataclass(frozen=True, slots=True)
class CallMoment:
    """The call with this number among those to `callee`, counted from the start of the phase."""

    callee: Callee
    number: int = 1
    phase: Phase = Phase.WORKING

    def __str__(self) -> str:
        has_number = self.number > 1 or isinstance(self.callee, Link)
        parts = (self.phase, self.callee, self.number if has_number else "")
        return ".".join(filter(None, map(str, parts)))

    @property
    def is_timed(self) -> bool:
        return self.callee in (Site.WORK, Site.IDLE, Site.BUSY)

    @property
    def call_text(self) -> str:
        """The call as a noun, such as "a commit"."""
        if isinstance(self.callee, Link):
            return f"call {self.number} to {self.callee}"
        return f"{self.callee} {self.number}" if self.number > 1 else _CALLS[self.callee]


IDLE: Final = CallMoment(Site.IDLE)


@dataclass(frozen=True, slots=True)
class Cell:
    """The trouble of one round. `Cell()` has none."""

    moment: CallMoment = IDLE
    fault: CallFault = CallFault.NONE
    incident: Incident = Incident.NONE
    oddity: Oddity = Oddity.NONE

    def __str__(self) -> str:
        return "+".join(filter(None, map(str, (self.moment, *self.troubles))))

    @property
    def troubles(self) -> list[CallFault | Incident | Oddity]:
        return [each for each in (self.fault, self.incident, self.oddity) if each]

    @property
    def parts(self) -> list[Cell]:
        """The cells that each have one of the troubles of a pair."""
        if not (self.fault and self.incident):
            return []
        return [replace(self, incident=Incident.NONE), replace(self, fault=CallFault.NONE)]

    @property
    def needs_new_broker(self) -> bool:
        return self.moment.phase is Phase.FIRST or self.oddity is Oddity.COLD

    @property
    def is_graceful(self) -> bool:
        """True if an instance gets SIGTERM, as in a deployment."""
        is_restart = self.moment.phase in (Phase.START, Phase.STOP)
        return is_restart or self.incident in (Incident.SIGTERM, Incident.SECOND_INSTANCE)

    @property
    def is_long(self) -> bool:
        return self.fault is CallFault.LONG_DOWN or self.incident is Incident.BLACKOUT

    @property
    def only_warns(self) -> bool:
        """True for a trouble that need not ever happen to a service."""
        odd_inputs = (*BAD_RECORDS, Oddity.GAPS, Oddity.TRANSACTIONS, Oddity.ABORTED)
        return self.fault is CallFault.DENIED or self.oddity in odd_inputs

    @property
    def sentence(self) -> str:
        moment = self.moment
        clauses = [] if moment.is_timed else [f"{moment.call_text} {_FAULTS[self.fault]}"]
        if self.fault is CallFault.FLAKY:
            clauses.append("requests to Kafka fail now and then")
        clauses += filter(None, [_INCIDENTS.get(self.incident), _ODDITIES.get(self.oddity)])
        opening = _PHASES[moment.phase]
        if moment.callee is Site.WORK:
            opening = f"After about {moment.number} % of its work, "
        elif moment.callee is Site.BUSY:
            opening = "While input keeps coming, "
        text = opening + (", and ".join(clauses) or "nothing goes wrong")
        return f"{text[:1].upper()}{text[1:]}."


def parse_cell(name: str, links: Collection[str]) -> Cell | None:
    """Return the cell with this name, or None. Whether it can happen is for the plan to say."""
    first, *words = name.split("+")
    if not words or (found := _MOMENT.fullmatch(first)) is None:
        return None
    phase, callee, number = found.groups()
    if callee not in links and callee not in list(Site):
        return None
    moment = CallMoment(
        Link(callee) if callee in links else Site(callee), int(number or 1), Phase(phase or "")
    )
    cell = Cell(
        moment,
        next((each for each in CallFault if each and each in words), CallFault.NONE),
        next((each for each in Incident if each and each in words), Incident.NONE),
        next((each for each in Oddity if each and each in words), Oddity.NONE),
    )
    return cell if cell.troubles == words else None
