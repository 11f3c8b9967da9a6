"""The events that the journal of requests lacks: the test's operations, and the brokers' own."""

import reprlib
import time
from collections import defaultdict, deque
from itertools import chain
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import count_text, cut

from .journal import HIDDEN, is_public

if TYPE_CHECKING:
    from kbroker.common.events import Kind

    from .messages import Fields

EVENTS_MAX: Final = 1000  # of each kind and operation, so that polls do not push out the others
WRITES_MAX: Final = 100_000
TEXT_MAX: Final = 1000
# The libraries call these by themselves, for their reports.
_UNLISTED: Final = ("requests", "findings", "chaos", "status")

Write = tuple[float, tuple[str, int], int]  # a time, a partition and the first offset


class Event(NamedTuple):
    time_s: float
    kind: Kind
    text: str
    topic: str | None = None
    group: str | None = None
    transactional_id: str | None = None  # whose transaction a timeout has aborted
    has_failed: bool = False  # an operation
    found: int | None = None  # the number of records that an operation has read
    subject: str | None = None  # that the registry has not found
    rule: int | None = None  # the fault rule that an operation has returned


class History:
    def __init__(self) -> None:
        self.has_dropped = False
        self._events: dict[str, deque[Event]] = defaultdict(lambda: deque(maxlen=EVENTS_MAX))
        self.writes = deque[Write](maxlen=WRITES_MAX)  # of operations, which no journal has
        self._registered_s: dict[str, float] = {}  # by subject, if it was not found before

    def note_refusal(self, text: str, missing_subject: str | None) -> None:
        self.add(Event(time.time(), "registry", text, subject=missing_subject))

    def note_registration(self, subject: str) -> None:
        if any(each.subject == subject for each in self.of("registry")):
            self._registered_s[subject] = time.time()

    def is_resolved(self, event: Event) -> bool:
        """Return True if the registry did not find a schema that was registered afterwards."""
        return self._registered_s.get(event.subject or "", 0) >= event.time_s

    def note(self, kind: Kind, text: str) -> None:
        self.add(Event(time.time(), kind, text))

    def add(self, event: Event, operation: str | None = None) -> None:
        events = self._events[operation or event.kind]
        self.has_dropped |= len(events) == EVENTS_MAX
        events.append(event._replace(text=cut(event.text, TEXT_MAX)))

    def add_operation(
        self, name: str, given: Fields, began_s: float, outcome: Fields | Exception, by: Kind
    ) -> None:
        """Add an operation that has ended, without its secrets."""
        if name in _UNLISTED:
            return
        shown, found = _without_secrets(given), None
        text = f"{name}({', '.join(f'{key}={brief(each)}' for key, each in shown.items())})"
        if isinstance(outcome, Exception):
            text += f" failed: {outcome if shown == given else HIDDEN}"  # it may quote the secret
        elif name == "records":
            found = len(outcome["records"])
        elif name == "produce":
            text += f": {count_text(len(given['records']), 'item')}"
        elif "id" in outcome:
            text += f": fault rule {outcome['id']}"
        # A change precedes its effects, and a wait follows what it has waited for.
        time_s = time.time() if name.startswith("wait.") else began_s
        event = Event(time_s, by, text, given.get("topic"), given.get("group"), found=found)
        if isinstance(outcome, Exception):
            self.add(event._replace(has_failed=True), name)
        else:
            self.add(event._replace(rule=outcome.get("id")), name)

    def of(self, kind_or_operation: str) -> list[Event]:
        return list(self._events.get(kind_or_operation, ()))

    def all(self) -> list[Event]:
        return list(chain.from_iterable(self._events.values()))


class _Brief(reprlib.Repr):
    repr_bytes = reprlib.Repr.repr_str  # which does not convert all of a large value first

    def __init__(self) -> None:
        super().__init__()
        self.maxstring, self.maxdict = 120, 8


brief: Final = _Brief().repr


def _without_secrets(arguments: Fields) -> Fields:
    shown = dict(arguments)
    if "password" in shown:
        shown["password"] = HIDDEN
    if "configs" in shown and "group" not in shown:  # no config of a group is a password
        configs = shown["configs"].items()
        shown["configs"] = {key: each if is_public(key) else HIDDEN for key, each in configs}
    return shown
