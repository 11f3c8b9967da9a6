"""Names the likely mistake behind a harm, from the cell and from what was seen of the service."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from .cells import BAD_RECORDS, CallFault, Incident, Link, Oddity, Site

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .habits import Habits
    from .played import Played

_REBALANCES: Final = (Incident.EVICTION, Incident.SECOND_INSTANCE, Incident.FREEZE)
_OF_COORDINATORS: Final = (Site.COMMIT, Site.END, Site.ENLIST, Site.HEARTBEAT)
# The checker's rules whose own cause and fix explain each harm, the most specific first.
_EXPLAIN_LOSS: Final = (
    *("commit-past-end", "no-rewind-after-abort", "offsets-outside-transaction"),
    *("commit-before-output", "foreign-commit"),
)
_EXPLAIN_REPEATS: Final = (
    *("stored-twice", "commit-one-short", "commit-goes-back", "aborted-records-read"),
    *("offsets-outside-transaction", "input-outside-transaction", "foreign-commit"),
)
_EXPLAIN_ORDER: Final = ("retry-overtaken", "key-in-two-partitions")
_EXPLAIN_STUCK: Final = (
    *("eviction-loop", "partition-without-owner", "producers-fence-each-other"),
    "stalled-member",
)
# In place of the checker's causes that make sense only after their finding's message.
_CAUSES: Final = {
    "commit-before-output": "Offsets are committed before their output is acknowledged.",
}
_IDEMPOTENT: Final = (
    "give each result an id from its record and skip or overwrite one that exists (a unique key, "
    "an upsert), or store the offset in the same database transaction as the result"
)
_SET_ASIDE: Final = (
    "catch the error for each record, set that record aside, and go on with the next"
)
_STOP: Final = "on SIGTERM, stop polling, finish the records in hand, flush, commit, and then close"
_FLUSH: Final = "wait until every write is acknowledged (flush), check for errors, and then commit"


class Mistake(NamedTuple):
    cause: str  # a sentence
    fix: str  # a clause, as in the checker's findings


UNCOMMITTED: Final = Mistake(
    "After the trouble, the service handles its records but no longer commits them. Its lag "
    "grows, and the next start repeats all that work.",
    "find the coordinator again after a failed commit, and exit if commits keep failing",
)
_EARLY_OUTBOX: Final = Mistake(
    "Before its output was acknowledged, a record was committed, marked as done or removed from "
    "an outbox. After the crash, the output was not sent again.",
    "do each of these only after the write is acknowledged",
)
KEYLESS: Final = Mistake(
    "The service writes its records without a key, so the producer spreads them over partitions.",
    "give each record the key whose order matters, such as that of its input",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    played: Played
    habits: Habits
    is_in_topic: bool = False  # the results concerned are records, and not lines of --results
    repeats_start: bool = False  # even the first record of the round has a repeated result

    @property
    def bad_value(self) -> str | None:
        return BAD_RECORDS.get(self.played.cell.oddity)

    @property
    def never_commits(self) -> bool:
        return self.habits.pace.commit_s is None and not self.habits.is_fed

    @property
    def is_crash(self) -> bool:
        """True if the service was killed, or has ended by itself."""
        return self.played.cell.incident is Incident.SIGKILL or self.played.exit is not None

    @property
    def is_stop(self) -> bool:
        cell = self.played.cell
        return cell.is_graceful and not self.is_crash

    @property
    def failed_link(self) -> Link | None:
        callee = self.played.cell.moment.callee
        return callee if self.played.cell.fault and isinstance(callee, Link) else None

    @property
    def has_failed_write(self) -> bool:
        cell = self.played.cell
        is_of_brokers = cell.incident in (Incident.ROLLING_RESTART, Incident.NODE_CRASH)
        is_hit = cell.moment.callee is Site.WRITE and (cell.fault or cell.incident is Incident.MOVE)
        return bool(is_hit or (is_of_brokers and self.habits.acks))

    @property
    def has_failed_transaction(self) -> bool:
        cell = self.played.cell
        is_forced = cell.incident in (Incident.FENCING, Incident.EVICTION)
        return self.habits.has_transactions and (is_forced or cell.fault is CallFault.ABORTABLE)


def why_lost(evidence: Evidence) -> Mistake:
    cell = evidence.played.cell
    if evidence.bad_value is not None and evidence.played.has_skipped:
        return Mistake(
            f"After {evidence.bad_value}, the service starts again at the end of its partitions, "
            "because it has no committed offset there. So it skips the records behind that one.",
            f"{_SET_ASIDE}; set auto.offset.reset=earliest",
        )
    if evidence.bad_value is not None:
        return Mistake(
            f"After {evidence.bad_value}, the service skips the rest of its batch or stops "
            "handling records, but its offsets move on.",
            _SET_ASIDE,
        )
    if evidence.played.has_skipped and evidence.played.has_new_group:
        return _new_group("so it skips the records that were waiting")
    if evidence.played.has_skipped and evidence.never_commits:
        return Mistake(
            "The service commits no offsets, and starts at the end of its partitions. So after a "
            "restart it skips the records that it had in hand, and those that came meanwhile.",
            "give it a group id and auto.offset.reset=earliest, and commit after the work",
        )
    if evidence.played.has_skipped:
        return Mistake(
            "The service resumed in a partition before its first commit there, and "
            "auto.offset.reset=latest made it skip the unfinished records.",
            "set auto.offset.reset=earliest, or commit the position when a partition is assigned",
        )
    if evidence.habits.is_fed:
        return _why_lost_after_feed(evidence)
    if 0 in evidence.habits.acks and evidence.is_in_topic and evidence.has_failed_write:
        return Mistake(
            "The service writes with acks=0, so it commits its input without knowing whether the "
            "output has arrived.",
            "set acks=all (RequiredAcks: kafka.RequireAll in kafka-go), and check each write",
        )
    if found := _of_checker(evidence, _EXPLAIN_LOSS):
        return found
    is_by_timer = evidence.habits.pace.commits_by_timer
    is_write_cut_off = evidence.has_failed_write and cell.incident is Incident.SIGKILL
    if is_write_cut_off and evidence.habits.has_links:
        return _EARLY_OUTBOX
    if is_write_cut_off and not evidence.played.has_committed_early:
        return Mistake(
            "A record came again, but was skipped as done although its output was never written.",
            "mark a record as done only after its output is acknowledged, or write the output from "
            "an outbox table",
        )
    if is_write_cut_off:
        return Mistake(
            "Offsets are committed while the output is still in the producer's buffer.",
            f"turn off automatic commits; {_FLUSH}" if is_by_timer else _FLUSH,
        )
    if evidence.has_failed_transaction:
        return Mistake(
            "After an aborted transaction, the service goes on without handling its records again.",
            "after an abort, seek back to the committed offsets, or exit and be restarted",
        )
    is_skipped = cell.fault is not CallFault.DELAYED and not evidence.is_crash
    if evidence.failed_link is not None and is_skipped:
        return Mistake(
            f"A call to {evidence.failed_link} failed, and the offset of its record was committed "
            "anyway.",
            "retry the call, or stop without a commit; never only log the error",
        )
    if evidence.has_failed_write and evidence.is_in_topic and not evidence.is_crash:
        return Mistake(
            "A write failed or timed out, and the offset of its record was committed anyway.",
            "check the result of each write, and retry or stop without a commit if it has failed",
        )
    if evidence.is_stop:
        return _why_lost_in_stop(evidence)
    if evidence.is_crash:
        return _why_lost_in_crash(evidence)
    if cell.incident in _REBALANCES:
        return Mistake(
            "When the service loses its partitions, it drops unfinished work or its state in "
            "memory, although the offsets move past those records.",
            "commit only finished work, and keep state in a store that the next owner can read",
        )
    if cell.fault is CallFault.SHORT:
        return Mistake(
            "The service takes a short or empty poll for the end of its input.",
            "keep polling: a fetch may return any part of the records",
        )
    return Mistake(
        "After an error, the service commits offsets of records that it has not handled.",
        "commit an offset only when its record's work is done, and retry or stop after an error",
    )


def _why_lost_after_feed(evidence: Evidence) -> Mistake:
    if evidence.habits.has_links and evidence.has_failed_write:
        return Mistake(
            "An input was acknowledged, but its record never reached Kafka. Either the service "
            "responds before its write is acknowledged, or it removes the row from its outbox "
            "before that.",
            "respond, or remove the row, only once the write is acknowledged",
        )
    done = "its write is acknowledged" if evidence.is_in_topic else "its result is stored"
    return Mistake(
        f"The service acknowledges an input before {done}, or although that has failed.",
        f"respond only once {done}, and with an error otherwise",
    )


def why_wrong(evidence: Evidence) -> Mistake:
    unless = "; if that field may differ, name the others with --identify"
    if evidence.played.cell.incident is Incident.FREEZE:
        return Mistake(
            "The frozen instance went on with records that were no longer its own.",
            f"store the offset with each result, and refuse a write with an older one{unless}",
        )
    return Mistake(
        "Either a record that came again was applied twice, or state in memory was lost.",
        f"store state and offset in one transaction, and skip records up to that offset{unless}",
    )


def _why_lost_in_stop(evidence: Evidence) -> Mistake:
    if evidence.played.stopping in ("unhandled", "ignored"):
        how = "does not handle" if evidence.played.stopping == "unhandled" else "does not exit on"
        return Mistake(
            f"The service {how} SIGTERM, and had committed offsets of unfinished work.",
            f"commit only finished work; {_STOP}",
        )
    return Mistake(
        "When it stops or gives up partitions, the service commits offsets of records that it has "
        "polled but not finished. Closing a consumer with automatic commits does so.",
        _STOP,
    )


def _why_lost_in_crash(evidence: Evidence) -> Mistake:
    done = "its output is acknowledged" if evidence.is_in_topic else "its result is stored"
    cell = evidence.played.cell
    is_commit_dropped = (
        cell.moment.callee in (Site.COMMIT, Site.END) and cell.fault is CallFault.RESET
    )
    if is_commit_dropped or evidence.never_commits:
        return Mistake(
            "A record that came again was skipped as done, or the service lost results or state "
            "that it kept in memory.",
            "mark a record as done in the same transaction as its result, and commit after that",
        )
    if evidence.habits.is_parallel:
        return Mistake(
            "Records of a partition are handled in parallel, and an offset is committed before the "
            "work on all earlier records is done.",
            "commit only below the oldest unfinished record of each partition",
        )
    if evidence.habits.pace.commits_by_timer:
        return Mistake(
            "Automatic commits store the offsets of records whose work is not done yet.",
            f"turn them off, or store a record's offset only once {done} "
            "(enable.auto.offset.store=false in librdkafka)",
        )
    return Mistake(
        "The offset is committed before the work is done.",
        f"commit a record's offset only once {done}, and turn off automatic commits",
    )


def _new_group(result: str) -> Mistake:
    return Mistake(
        f"Each start of the service uses a new group id, which has no committed offsets, {result}.",
        "give all instances and starts the same group id, without a random part or a host name",
    )


def why_repeated(evidence: Evidence) -> Mistake:
    if evidence.played.has_new_group:
        return _new_group("so every restart and every instance handles the whole topic")
    if evidence.played.shares_no_group:
        return Mistake(
            "The service takes all partitions with assign(), or has no group id, so every instance "
            "handles every record.",
            "subscribe with a group id, which divides the partitions, or never run two instances",
        )
    if found := _of_checker(evidence, _EXPLAIN_REPEATS):
        return found
    if evidence.played.cell.incident is Incident.FREEZE:
        return Mistake(
            "The frozen instance went on with records that the other had taken over, and nothing "
            "fenced it.",
            _transactional(evidence) if evidence.is_in_topic else _IDEMPOTENT,
        )
    if evidence.has_failed_write and evidence.is_in_topic and not evidence.habits.has_transactions:
        return Mistake(
            "The service sent a record again whose first write had been stored after all.",
            "leave retries to an idempotent producer, and give it a long delivery timeout",
        )
    if evidence.played.cell.oddity is Oddity.ABORTED:
        return Mistake(
            "The client delivers records of aborted transactions, although it is told not to.",
            "upgrade the client, or use one that supports transactions",
        )
    if evidence.failed_link is not None and not evidence.is_in_topic:
        return Mistake(
            f"A call to {evidence.failed_link} was made again, although the first had taken "
            "effect. The handler is not idempotent.",
            _IDEMPOTENT,
        )
    if evidence.never_commits and evidence.repeats_start:
        return Mistake(
            "The service commits no offsets while it runs, so it reads its records again at each "
            "start.",
            "give it a group id and commit after the work, or turn on its framework's recovery",
        )
    if evidence.played.stopping in ("unhandled", "unclosed"):
        how = "does not handle" if evidence.played.stopping == "unhandled" else "exits at once on"
        return Mistake(
            f"The service {how} SIGTERM, without a last commit and without closing its consumer. "
            "So each deployment repeats records.",
            f"{_STOP}. For the repeats after a crash, "
            + (_transactional(evidence) if evidence.is_in_topic else _IDEMPOTENT),
        )
    cause = "Records came again because their offsets had not been committed."
    if evidence.is_in_topic:
        return Mistake(
            f"{cause} The service then wrote their output a second time.", _transactional(evidence)
        )
    return Mistake(f"{cause} The handler is not idempotent.", _IDEMPOTENT)


def _transactional(evidence: Evidence) -> str:
    if evidence.habits.has_transactions:
        return "send the offsets to the transaction, with the consumer's current group metadata"
    return "write the output and the offsets in one Kafka transaction, or let readers drop repeats"


def why_reordered(evidence: Evidence) -> Mistake:
    if found := _of_checker(evidence, _EXPLAIN_ORDER):
        return found
    if evidence.has_failed_write and evidence.is_in_topic:
        return Mistake(
            "A failed write was sent again after later ones.",
            "leave retries to an idempotent producer, or send a key's next record only after the "
            "last was acknowledged",
        )
    return Mistake(
        "Records of one key are handled at the same time, or one is put back for a later retry.",
        "handle the records of a key one after another, and retry in place",
    )


def why_stuck(evidence: Evidence) -> Mistake:
    cell, has_exits = evidence.played.cell, evidence.played.end == "exits"
    if found := _of_checker(evidence, _EXPLAIN_STUCK):
        return found
    if evidence.bad_value is not None:
        does = "exits at every start" if has_exits else "retries it for ever or stops"
        return Mistake(
            f"The service cannot handle {evidence.bad_value}, and {does}.",
            "catch the error for each record, send that record to a dead-letter topic, and go on",
        )
    if has_exits:
        return Mistake(
            "The service fails at the same point after each restart, perhaps at a record that it "
            "has handled before.",
            "treat a result that exists already as done, and look for the error in its output",
        )
    if cell.fault is CallFault.DENIED:
        return Mistake(
            "The consumer stops after an error that its client does not retry, but the process "
            "lives on, so nothing restarts it.",
            "exit the process when the consumer stops (the CRASH event in KafkaJS), or try again "
            "(authExceptionRetryInterval in Spring Kafka)",
        )
    if cell.oddity is Oddity.TRANSACTIONS:
        return Mistake(
            "The service waits for a record at the last offset of a partition, but a transaction's "
            "marker takes that offset and is never delivered.",
            "compare the consumer's position with the end offset, and allow for gaps in offsets",
        )
    if cell.oddity is Oddity.BACKLOG:
        return Mistake(
            "With many records at once, a batch takes longer than the group waits for a poll or a "
            "heartbeat, or the service stalls on a full queue.",
            "handle fewer records for each poll, and pause the partitions while a queue is full",
        )
    if evidence.has_failed_transaction:
        return Mistake(
            "The service keeps using a producer whose transaction has failed or that was fenced.",
            "abort and rewind after an abortable error; after a fatal one, make a new producer or "
            "exit",
        )
    if evidence.failed_link is not None:
        return Mistake(
            f"After a call to {evidence.failed_link} has failed, the service does not go on, but "
            "the process lives, so nothing restarts it.",
            "connect again and retry, or exit the process",
        )
    is_out = evidence.habits.has_group and not evidence.played.has_members
    if is_out or cell.moment.callee in _OF_COORDINATORS:
        return Mistake(
            "An error has ended the loop that polls, but the process lives on, so nothing "
            "restarts it.",
            "go on polling after an error that can pass, and exit the process after any other",
        )
    if evidence.has_failed_write:
        return Mistake(
            "After a failed write, the service stays in its group but does not go on. It has "
            "paused a partition and never resumes it, or retries with a producer that cannot "
            "recover.",
            "resume a paused partition after a delay, and exit the process after a fatal error",
        )
    return Mistake(
        "The service waits for something that will not come, or never resumes its partitions.",
        "give each wait a timeout, and exit the process if the consumer cannot go on",
    )


def _of_checker(evidence: Evidence, rules: Sequence[str]) -> Mistake | None:
    found = (each for rule in rules for each in evidence.played.findings if each.rule == rule)
    return next((Mistake(_CAUSES.get(e.rule, e.cause), e.fix) for e in found), None)
