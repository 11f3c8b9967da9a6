"""The moments at which a service can meet a trouble, and their names."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

if TYPE_CHECKING:
    from collections.abc import Collection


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


ANY_LINK: Final = Link("")  # stands for all links in a definition
ANYWHERE: Final[frozenset[Callee]] = frozenset((*Site, ANY_LINK))
ANY_PHASE: Final = frozenset(Phase)
RESERVED_NAMES: Final = frozenset(map(str, (*Site, *Phase)))
SITE_OF_API: Final = {
    "Fetch": Site.FETCH,
    "Produce": Site.WRITE,
    **dict.fromkeys(("OffsetCommit", "TxnOffsetCommit"), Site.COMMIT),
    "EndTxn": Site.END,
    **dict.fromkeys(("AddPartitionsToTxn", "AddOffsetsToTxn"), Site.ENLIST),
    "InitProducerId": Site.INIT,
    "JoinGroup": Site.JOIN,
    "OffsetFetch": Site.OFFSETS,
    **dict.fromkeys(
        ("Heartbeat", "ConsumerGroupHeartbeat", "StreamsGroupHeartbeat"), Site.HEARTBEAT
    ),
}
_NAME: Final = re.compile(r"(?:(first|start|stop)\.)?([^.]+)(?:\.([1-9][0-9]{0,3}))?")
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


@dataclass(frozen=True, slots=True)
class CallMoment:
    """The call with this number among those to `callee`, counted from the start of the phase."""

    callee: Callee
    number: int = 1
    phase: Phase = Phase.WORKING

    def __str__(self) -> str:
        has_number = self.number > 1 or self.is_on_link
        parts = (self.phase, self.callee, self.number if has_number else "")
        return ".".join(filter(None, map(str, parts)))

    @property
    def is_on_link(self) -> bool:
        return isinstance(self.callee, Link)

    @property
    def is_timed(self) -> bool:
        return self.callee in (Site.WORK, Site.IDLE, Site.BUSY)

    @property
    def is_in_restart(self) -> bool:
        return self.phase in (Phase.START, Phase.STOP)

    def is_among(self, callees: Collection[Callee]) -> bool:
        return (ANY_LINK if self.is_on_link else self.callee) in callees

    @property
    def call_text(self) -> str:
        """The call as a noun, such as "a commit"."""
        if isinstance(self.callee, Link):
            return f"call {self.number} to {self.callee}"
        return f"{self.callee} {self.number}" if self.number > 1 else _CALLS[self.callee]

    @property
    def opening(self) -> str:
        """The words with which a sentence on this moment begins, if it needs any."""
        if self.callee is Site.WORK:
            return f"After about {self.number} % of its work, "
        return "While input keeps coming, " if self.callee is Site.BUSY else _PHASES[self.phase]


IDLE: Final = CallMoment(Site.IDLE)


def parse_moment(name: str, links: Collection[str]) -> CallMoment | None:
    if (found := _NAME.fullmatch(name)) is None:
        return None
    phase, callee, number = found.groups()
    if callee not in links and callee not in list(Site):
        return None
    return CallMoment(
        Link(callee) if callee in links else Site(callee), int(number or 1), Phase(phase or "")
    )
