"""A consumer without a valid offset goes to the end of a log, past records that it never read."""

from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.events import NO_OFFSET
from kbroker.harness.check.libraries import LIBRARIES
from kbroker.harness.check.logs import LogQuestion, Span
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import (
        ClientKey,
        CommitFailed,
        Committed,
        Dropped,
        Evicted,
        Fetching,
        Joined,
        Left,
        Listed,
        OutOfRange,
        Place,
        Resumed,
        Served,
    )
    from kbroker.harness.check.findings import Level
    from kbroker.harness.check.rule import Table

RESET_S: Final = 30.0  # a client that takes longer to fetch was not resetting its position
ANSWERS_MAX: Final = 4  # kafka-go asks twice, and the log may grow in between


@dataclass(slots=True)
class _Reset:
    """A consumer that may be about to reset its offset, and the finding's details if it does."""

    time_s: float
    level: Level
    why: str
    group: str | None = None
    offset: int = NO_OFFSET  # the first that it should have read, if that is known
    behind: OutOfRange | None = None
    answers: list[Listed] = field(default_factory=list)  # with the latest offset


class _Reading(NamedTuple):
    """The partition count and connection with which a group first read a topic."""

    partition_count: int
    connection: str
    has_committed: bool = False


@dataclass(slots=True)
class _Run:
    """A group that has started at the end of a partition, and has yet to commit there."""

    time_s: float
    start_offset: int
    end_offset: int  # of what it was sent
    refused: int = NO_OFFSET  # the offset of its last failed commit


class ResetSkipsRecords(CheckRule):
    NAME = "reset-skips-records"

    def __init__(self) -> None:
        super().__init__()
        self._resets: Table[tuple[Place, ClientKey], _Reset] = self.table("resets")
        self._skipped_to: Table[tuple[Place, ClientKey], int] = self.table("resets")
        self._readings: Table[tuple[str, bytes], _Reading] = self.table("subscriptions")
        self._runs: Table[tuple[Place, str], _Run] = self.table("partitions")  # by group
        self._runs_of_clients: Table[tuple[Place, ClientKey], _Run] = self.table("partitions")
        self._evicted_s: Table[str, float] = self.table("groups")
        self._left_s: Table[str, float] = self.table("groups")
        self._joined_s: Table[tuple[str, str], float] = self.table("members")  # by connection
        self._started_s: Table[str, float] = self.table("groups")  # of the last run
        self._rejoined_s: Table[str, float] = self.table("groups")

    def on_evicted(self, evicted: Evicted | Dropped) -> None:
        self._evicted_s.put(evicted.group, evicted.by.time_s)

    on_dropped = on_evicted

    def on_left(self, left: Left) -> None:
        times_s = self._evicted_s if "poll" in left.reason else self._left_s
        times_s.put(left.group, left.by.time_s)

    def on_joined(self, joined: Joined) -> None:
        key, now_s = (joined.group, joined.by.connection), joined.by.time_s
        since_s = self._joined_s.put(key, self._joined_s.get(key, now_s))
        # The first join of a member takes two requests.
        if since_s < self._started_s.get(joined.group, -inf):
            self._rejoined_s.put(joined.group, now_s)

    def on_out_of_range(self, behind: OutOfRange) -> None:
        why = f"it got OFFSET_OUT_OF_RANGE for offset {behind.offset}"
        key = (behind.place, behind.by.client)
        known = self._resets.get(key)
        group = None if known is None else known.group
        self._resets.put(key, _Reset(behind.by.time_s, "error", why, group, behind.offset, behind))

    def on_committed(self, commit: Committed) -> None:
        key = (commit.group, commit.place.topic_id)
        if commit.member and key in self._readings:
            self._readings.put(key, self._readings[key]._replace(has_committed=True))
        self._runs.pop((commit.place, commit.group), None)

    def on_commit_failed(self, commit: CommitFailed) -> None:
        if (run := self._runs.get((commit.place, commit.group))) is not None:
            run.refused = commit.offset

    def on_served(self, served: Served) -> None:
        if (run := self._runs_of_clients.get((served.place, served.by.client))) is not None:
            run.end_offset = max(run.end_offset, served.next_offset)

    def on_resumed(self, resumed: Resumed) -> None:
        place, by = resumed.place, resumed.by
        key = (resumed.group, place.topic_id)
        first = self._readings.get(key)
        if first is None:
            first = self._readings.put(key, _Reading(resumed.partition_count, by.connection))
        known = self._resets.get((place, by.client))
        is_deleting = LIBRARIES[by.library].resets_by_deleting_offset
        if known and known.behind and resumed.offset == NO_OFFSET and is_deleting:
            return
        reset = _Reset(by.time_s, "note", "its group has no committed offset", resumed.group)
        # A group that never commits and starts anew may well want only new records.
        has_run = first.has_committed or first.connection == by.connection
        if place.partition >= first.partition_count and has_run:
            reset.level, reset.why = "error", "the partition was added while its group ran"
        if resumed.offset != NO_OFFSET:
            # Kept only to name the group if that offset turns out to be deleted.
            reset.why, reset.offset = "", resumed.offset
        self._resets.put((place, by.client), reset)

    def on_listed(self, listed: Listed) -> None:
        key = (listed.place, listed.by.client)
        reset = self._resets.get(key)
        if reset is None:
            return
        if listed.is_latest:
            reset.answers = [*reset.answers, listed][-ANSWERS_MAX:]
            is_deleted = not reset.why and reset.offset < listed.log_start_offset
            if is_deleted and LIBRARIES[listed.by.library].checks_offset_range:
                reset.level, reset.why = "error", f"its committed offset {reset.offset} is deleted"
        elif not LIBRARIES[listed.by.library].lists_both_ends:
            del self._resets[key]  # it chooses its position by itself, or only measures a lag

    def on_fetching(self, fetch: Fetching) -> None:
        key = (fetch.place, fetch.by.client)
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
        latest = next((each for each in reset.answers if each.offset == fetch.offset), None)
        if latest is None or fetch.by.time_s - reset.time_s >= RESET_S:
            return
        if reset.group is not None and reset.offset == NO_OFFSET:
            self._start_run(reset, reset.group, fetch)
        start_offset = max(latest.log_start_offset, reset.offset)
        if start_offset < latest.offset:
            self._skipped_to.put(key, fetch.offset)
            self.suspect(key, fetch.by.time_s, self._question(reset, latest, start_offset))

    def _start_run(self, reset: _Reset, group: str, fetch: Fetching) -> None:
        """Record that a group without a committed offset starts reading at the end of the log.

        If the group was reading the partition before an eviction or a rebalance, update the
        severity, cause and first skipped offset of the pending finding, `reset`.
        """
        last = self._runs.get((fetch.place, group))
        run = self._runs.put((fetch.place, group), _Run(fetch.by.time_s, *[fetch.offset] * 2))
        self._runs_of_clients.put((fetch.place, fetch.by.client), run)
        self._started_s.put(group, run.time_s)
        if last is None:
            return
        is_evicted = self._evicted_s.get(group, -inf) > last.time_s
        is_rebalanced = self._left_s.get(group, -inf) < last.time_s < self._rejoined_s.get(group, 0)
        if not (is_evicted or is_rebalanced):
            return
        event = "an eviction" if is_evicted else "a rebalance"
        reset.level, reset.why = "error", f"its group had committed nothing before {event}"
        has_failed = last.refused != NO_OFFSET
        if has_failed and is_evicted:
            reset.offset = max(last.refused, last.start_offset)
        elif last.end_offset < fetch.offset or not (is_evicted or has_failed):
            reset.offset = last.end_offset
        else:
            reset.level, reset.offset = "warning", max(last.refused, last.start_offset)
            reset.why += ". It was sent those records, but may not have handled them"

    def _question(self, reset: _Reset, latest: Listed, start_offset: int) -> LogQuestion:
        by = latest.by if reset.behind is None else reset.behind.by
        place, last_offset = latest.place, latest.offset - 1
        skipped = f"records at offsets {start_offset} to {last_offset}"
        if start_offset == last_offset:
            skipped = f"record at offset {start_offset}"
        finding = self.finding(
            reset.level,
            by,
            place,
            f"A consumer of {place} skipped the {skipped}.",
            f"Client {client_text(by)} went to the end of the log, because {reset.why}.",
            advice(by, "earliest"),
            group=reset.group,
            offsets=(start_offset, latest.offset - 1),
        )
        span = Span(place, start_offset, latest.offset)
        return LogQuestion([span], lambda parts: finding if parts[0].readable else None)
