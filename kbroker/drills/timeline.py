"""Records the events around a drill's faults. It never holds keys or values of records."""

from collections import deque
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from kbroker.harness.check.events import (
    Committed,
    Dropped,
    Evicted,
    Failed,
    Joined,
    Left,
    Served,
    ShareAcknowledged,
    ShareAcquired,
    ShareMemberChanged,
    TransactionEnded,
    Written,
)

if TYPE_CHECKING:
    from kbroker.harness.check.events import Event

type Kind = Literal["fetch", "write", "commit", "transaction", "group", "fault", "process"]

MOMENTS_MAX: Final = 2000
BEFORE_MAX: Final = 100  # the moments of clients that are kept before a fault
AFTER_MAX: Final = 300  # and after it, or after the start
CHARACTERS_MAX: Final = 300
_KIND_OF_API: Final[dict[str, Kind]] = {
    "Fetch": "fetch",
    **dict.fromkeys(("OffsetCommit", "TxnOffsetCommit"), "commit"),
    **dict.fromkeys(
        ("InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "EndTxn"), "transaction"
    ),
}


class Noted(NamedTuple):
    time_s: float
    kind: Kind
    actor: str
    text: str
    failure: str | None = None


class Timeline:
    def __init__(self) -> None:
        self._kept: list[Noted] = []
        self._recent: deque[Noted] = deque(maxlen=BEFORE_MAX)
        self._wanted = AFTER_MAX
        self.count = 0  # of all moments, kept or not

    def moments(self) -> list[Noted]:
        return sorted(self._kept, key=lambda each: each.time_s)

    def feed(self, event: Event, service: str = "") -> None:
        if (noted := _noted(event)) is not None:
            self.add(noted, service)

    def add(self, noted: Noted, service: str = "") -> None:
        """Record an event, with the name of `service`, if any, put before its actor."""
        self.count += 1
        if len(self._kept) >= MOMENTS_MAX:
            return
        actor = ": ".join(filter(None, (service, noted.actor)))
        noted = noted._replace(actor=actor[:CHARACTERS_MAX], text=noted.text[:CHARACTERS_MAX])
        if noted.kind in ("fault", "process"):
            self._kept += [*self._recent, noted][len(self._kept) - MOMENTS_MAX :]
            self._recent.clear()
            self._wanted = AFTER_MAX
        elif self._wanted:
            self._wanted -= 1
            self._kept.append(noted)
        else:
            self._recent.append(noted)


def _noted(event: Event) -> Noted | None:
    time_s, client = event.by.time_s, event.by.client_id
    match event:
        case Written() if event.is_stored:
            offsets = _offsets(event.offset, event.offset + event.batch.header.record_count)
            return Noted(time_s, "write", client, f"{offsets} of {event.place}", event.failure)
        case Written():
            return Noted(time_s, "write", client, f"not appended to {event.place}", event.failure)
        case Served() if event.record_count:
            offsets = _offsets(event.offset, event.next_offset)
            return Noted(time_s, "fetch", client, f"{offsets} of {event.place}")
        case Committed():
            return Noted(time_s, "commit", event.group, f"offset {event.offset} of {event.place}")
        case ShareAcquired():
            text = f"{_offsets(event.offset, event.end_offset)} of {event.place}"
            return Noted(time_s, "fetch", client, f"{text}, delivery {event.delivery_count}")
        case ShareAcknowledged():
            text = ", ".join(f"{_offsets(first, end)} {verb}" for first, end, verb in event.ranges)
            text = f"{event.place}: {text}"
            return Noted(event.served_s, "commit", event.group, text, event.failure)
        case ShareMemberChanged():
            text = f"{client} {'leaves' if event.has_left else 'joins'}"
            return Noted(time_s, "group", event.group, text)
        case TransactionEnded():
            text = "commit" if event.is_committed else "abort or new epoch"
            return Noted(time_s, "transaction", client, f"{text} of {event.transactional_id}")
        case Failed():
            kind = _KIND_OF_API.get(event.api, "group")
            return Noted(time_s, kind, event.group or client, event.api, event.failure)
        case Joined():
            return Noted(time_s, "group", event.group, f"{client} joins")
        case Left():
            return Noted(time_s, "group", event.group, f"{client} leaves")
        case Dropped():
            return Noted(time_s, "group", event.group, f"{client} is no longer a member")
        case Evicted():
            return Noted(time_s, "group", event.group, "a member is removed", "an eviction")
    return None


def _offsets(first: int, end: int) -> str:
    return f"offset {first}" if end - first == 1 else f"offsets {first} to {end - 1}"
