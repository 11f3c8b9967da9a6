"""A consumer without a valid offset goes to the end of a log, past records that it never read."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.clients import advice, client_text
from kbroker.harness.check.events import NO_OFFSET
from kbroker.harness.check.logs import Question, Span
from kbroker.harness.check.rule import Rule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Committed, Fetching, Listed, OutOfRange, Place, Resumed
    from kbroker.harness.check.findings import Level
    from kbroker.harness.check.rule import Table

RESET_S: Final = 30.0  # a client that takes longer to fetch was not resetting its position


@dataclass(slots=True)
class _Reset:
    """A client that needs a position."""

    time_s: float
    level: Level
    why: str
    group: str | None = None
    behind: OutOfRange | None = None
    latest: Listed | None = None


class _Reading(NamedTuple):
    """How a group first came to a topic."""

    partition_count: int
    connection: str
    has_committed: bool = False


class ResetSkipsRecords(Rule):
    NAME = "reset-skips-records"

    def __init__(self) -> None:
        super().__init__()
        self._resets: Table[tuple[Place, str], _Reset] = self.table("resets")
        self._skipped_to: Table[tuple[Place, str], int] = self.table("resets")
        self._readings: Table[tuple[str, bytes], _Reading] = self.table("subscriptions")

    def on_out_of_range(self, behind: OutOfRange) -> None:
        why = f"it got OFFSET_OUT_OF_RANGE for offset {behind.offset}"
        reset = _Reset(behind.by.time_s, "error", why, behind=behind)
        key = (behind.place, behind.by.client_id)
        known = self._resets.get(key)
        reset.group = None if known is None else known.group
        self._resets.put(key, reset)

    def on_committed(self, commit: Committed) -> None:
        key = (commit.group, commit.place.topic_id)
        if commit.member and key in self._readings:
            self._readings.put(key, self._readings[key]._replace(has_committed=True))

    def on_resumed(self, resumed: Resumed) -> None:
        place, by = resumed.place, resumed.by
        key = (resumed.group, place.topic_id)
        first = self._readings.get(key)
        if first is None:
            first = self._readings.put(key, _Reading(resumed.partition_count, by.connection))
        reset = _Reset(by.time_s, "note", "its group has no committed offset", resumed.group)
        # A group that never commits and starts anew may well want only new records.
        has_run = first.has_committed or first.connection == by.connection
        if place.partition >= first.partition_count and has_run:
            reset.level, reset.why = "error", "the partition was added while its group ran"
        if resumed.offset != NO_OFFSET:
            reset.why = ""  # kept only to name the group if that offset turns out to be deleted
        self._resets.put((place, by.client_id), reset)

    def on_listed(self, listed: Listed) -> None:
        key = (listed.place, listed.by.client_id)
        reset = self._resets.get(key)
        if reset is not None and listed.is_latest:
            reset.latest = listed
        elif reset is not None:
            del self._resets[key]  # it chooses its position by itself, or only measures a lag

    def on_fetching(self, fetch: Fetching) -> None:
        key = (fetch.place, fetch.by.client_id)
        reset = self._resets.get(key)
        if fetch.offset < self._skipped_to.get(key, 0):
            # The client reads the skipped records after all, or the reset was by another client
            # with the same id.
            self.dismiss(key)
        if reset is None or not reset.why:
            return
        behind = reset.behind
        if behind and (
            behind.by.connection != fetch.by.connection or behind.offset == fetch.offset
        ):
            return
        del self._resets[key]
        latest = reset.latest
        is_in_time = fetch.by.time_s - reset.time_s < RESET_S
        if latest and is_in_time and _first_unread(reset, latest) < latest.offset == fetch.offset:
            self._skipped_to.put(key, fetch.offset)
            self.suspect(key, fetch.by.time_s, self._question(reset, latest))

    def _question(self, reset: _Reset, latest: Listed) -> Question:
        by = latest.by if reset.behind is None else reset.behind.by
        place, start_offset = latest.place, _first_unread(reset, latest)
        finding = self.finding(
            reset.level,
            by,
            place,
            f"A consumer of {place} skipped the records at offsets {start_offset} to "
            f"{latest.offset - 1}.",
            f"Client {client_text(by)} went to the end of the log, because {reset.why}.",
            advice(by, "earliest"),
            group=reset.group,
            offsets=(start_offset, latest.offset - 1),
        )
        span = Span(place, start_offset, latest.offset)
        return Question([span], lambda parts: finding if parts[0].readable else None)


def _first_unread(reset: _Reset, latest: Listed) -> int:
    return max(latest.log_start_offset, 0 if reset.behind is None else reset.behind.offset)
