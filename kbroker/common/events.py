"""Tells a test's broker about rare events that no response shows, for the report of a failure."""

from contextvars import ContextVar
from typing import TYPE_CHECKING, Final, Literal

if TYPE_CHECKING:
    from collections.abc import Callable

Kind = Literal[
    "connection", "batch", "registry", "retention", "timeout", "topic", "test", "fault rule"
]

# A broker's tasks inherit it, so each of the brokers in one process has its own.
LISTENER: Final[
    ContextVar[Callable[[Kind, str, str | None, str | None, str | None], None] | None]
] = ContextVar("event_listener", default=None)


def note_event(
    kind: Kind,
    text: str,
    topic: str | None = None,
    group: str | None = None,
    transactional_id: str | None = None,
) -> None:
    if (listener := LISTENER.get()) is not None:
        listener(kind, text, topic, group, transactional_id)
