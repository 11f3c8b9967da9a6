"""The sessions of brokers: when the active controller last heard of each.

`brokers.decide_fence_silent_brokers` fences the brokers whose session is over. Sessions are not
replicated: a new leader starts with a whole session for every broker that is not fenced.
Source: BrokerHeartbeatManager, BrokerHeartbeatTracker.

Beyond Kafka, the session of a broker that has lost its connections ends early: see `contacts.py`.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.controller.contacts import Contacts
    from kbroker.controller.image.metadata_image import MetadataImage


@dataclass(slots=True)
class Session:
    """One broker's session, for the broker epoch `epoch`.

    `shutdown_offset` is the last offset of its controlled shutdown, or -1. `is_vacated` is True if
    its addresses have refused connections since its last contact.
    """

    epoch: int
    last_contact_ms: int
    metadata_offset: int = -1
    shutdown_offset: int = -1
    is_vacated: bool = False
    stopping_since_ms: int | None = None


class BrokerSessions:
    """The active controller's broker sessions. Times are on its own monotonic clock."""

    def __init__(self, timeout_ms: int, suspect_ms: int, contacts: Contacts, epoch: int) -> None:
        """Create the sessions for one controller epoch.

        A session lasts `suspect_ms` after the broker loses its connections in this epoch. It ends
        at once if the broker refuses new ones, and is not shortened if it accepts them.
        """
        self._timeout_ms = timeout_ms
        self._suspect_ms = suspect_ms
        self._contacts = contacts
        self._epoch = epoch
        self._sessions: dict[int, Session] = {}

    def begin(self, image: MetadataImage, now_ms: int) -> None:
        """Give every unfenced broker a full session, when this node becomes the leader."""
        self._sessions = {
            broker.broker_id: Session(broker.epoch, now_ms)
            for broker in image.brokers.values()
            if not broker.fenced
        }

    def get(self, broker_id: int) -> Session | None:
        return self._sessions.get(broker_id)

    def is_valid(self, broker_id: int, epoch: int, now_ms: int) -> bool:
        """Return True if the broker made contact with this epoch within the session timeout."""
        session = self._sessions.get(broker_id)
        return (
            session is not None
            and session.epoch == epoch
            and now_ms < session.last_contact_ms + self._timeout_ms
        )

    def vacate(self, broker_id: int, epoch: int) -> None:
        """Note that the addresses registered with this broker epoch refuse connections."""
        session = self._sessions.get(broker_id)
        if session is not None and session.epoch == epoch:
            session.is_vacated = True

    def is_vacated(self, broker_id: int) -> bool:
        session = self._sessions.get(broker_id)
        return session is not None and session.is_vacated

    def is_connected(self, broker_id: int) -> bool:
        """Return True if the connection that carried the broker's heartbeats is open."""
        return self._contacts.has_heartbeats(broker_id)

    def touch(self, broker_id: int, epoch: int, metadata_offset: int, now_ms: int) -> None:
        """Note contact from a broker, which starts or extends its session."""
        session = self._sessions.pop(broker_id, None)
        if session is None or session.epoch != epoch:
            session = Session(epoch, now_ms)
        session.last_contact_ms = now_ms
        session.metadata_offset = metadata_offset
        session.is_vacated = False
        # Reinsert at the end, so that the longest-silent broker comes first.
        self._sessions[broker_id] = session

    def extend(self, by_ms: int, now_ms: int) -> None:
        """Extend every session, up to a full one, by a time when no heartbeat could be received."""
        for session in self._sessions.values():
            session.last_contact_ms = min(session.last_contact_ms + by_ms, now_ms)

    def note_stopping(self, broker_id: int, now_ms: int) -> None:
        """Remember when the broker first asked to shut down."""
        session = self._sessions[broker_id]
        if session.stopping_since_ms is None:
            session.stopping_since_ms = now_ms

    def stopping_since_ms(self, broker_id: int) -> int | None:
        """Return when the broker first asked to shut down, or None if it has not."""
        session = self._sessions.get(broker_id)
        return None if session is None else session.stopping_since_ms

    def note_shutdown(self, broker_id: int, offset: int) -> None:
        """Note that the records of the broker's controlled shutdown end at `offset`."""
        session = self._sessions.get(broker_id)
        if session is not None and session.shutdown_offset < 0:
            session.shutdown_offset = offset

    def forget(self, broker_id: int) -> None:
        self._sessions.pop(broker_id, None)

    def lowest_metadata_offset(self, image: MetadataImage) -> int | None:
        """Return the lowest metadata offset among active brokers, or None if there are none."""
        offsets = [
            session.metadata_offset
            for broker_id, session in self._sessions.items()
            if image.is_active(broker_id)
        ]
        return min(offsets, default=None)

    def expired(self, image: MetadataImage, now_ms: int) -> list[int]:
        """Return the unfenced brokers that have been silent or disconnected for too long."""
        return [
            broker_id
            for broker_id, session in self._sessions.items()
            if now_ms >= self._end_ms(broker_id, session) and _is_unfenced(image, broker_id)
        ]

    def next_expiry_ms(self, image: MetadataImage) -> int | None:
        """Return the time at which the next session may expire, or None if none can."""
        ends = [
            self._end_ms(broker_id, self._sessions[broker_id])
            for broker_id in self._contacts.lost(self._epoch)
            if broker_id in self._sessions and _is_unfenced(image, broker_id)
        ]
        for broker_id, session in self._sessions.items():
            if _is_unfenced(image, broker_id):
                ends.append(session.last_contact_ms + self._timeout_ms)
                break
        return min(ends, default=None)

    def is_gone(self, broker_id: int) -> bool:
        """Return True if the broker has lost its connections, and a probe has not reached it."""
        loss = self._contacts.loss(broker_id, self._epoch)
        return loss is not None and loss.is_probed

    def _end_ms(self, broker_id: int, session: Session) -> int:
        end_ms = session.last_contact_ms + self._timeout_ms
        loss = self._contacts.loss(broker_id, self._epoch)
        if loss is None or not loss.is_probed:
            return end_ms
        return min(end_ms, loss.end_ms(self._suspect_ms))


def _is_unfenced(image: MetadataImage, broker_id: int) -> bool:
    broker = image.brokers.get(broker_id)
    return broker is not None and not broker.fenced
