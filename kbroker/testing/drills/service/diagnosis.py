"""Names the mistake behind a harm, if the fate of an input shows it. It does no I/O.

Each function returns UNKNOWN rather than guess: a wrong cause costs a team more than none.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.libraries import spelled

from .cells import BAD_RECORDS, CallFault, Oddity
from .fate import EVER, Fate
from .trace import Aborted, Called, Committed, Joined, Skipped, Turn, Wrote

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.harness.check.libraries import Change

    from .habits import Habits
    from .played import Played

_ENDS: Final = (Turn.SIGKILL, Turn.EXIT)
_OF_WRITERS: Final[tuple[Change, ...]] = ("acks", "flush", "delivery", "idempotence")
# The checker's rules whose own cause and fix explain each harm, the most specific first.
_EXPLAIN_REDELIVERY: Final = (
    *("commit-one-short", "commit-goes-back", "offsets-outside-transaction"),
    *("input-outside-transaction", "foreign-commit"),
)
_EXPLAIN_ORDER: Final = ("retry-overtaken", "key-in-two-partitions")
_EXPLAIN_STUCK: Final = ("eviction-loop", "partition-without-owner", "producers-fence-each-other")
_IDEMPOTENT: Final = (
    "give each result an id from its record and skip or overwrite one that exists (a unique key, "
    "an upsert), or store the offset in the same database transaction as the result"
)


class Mistake(NamedTuple):
    cause: str  # a sentence
    fix: str  # a clause, as in the checker's findings


UNKNOWN: Final = Mistake("", "")
KEYLESS: Final = Mistake(
    "The service writes its records without a key, so the producer spreads them over partitions.",
    "give each record the key whose order matters, such as that of its input",
)
_SKIPPED_AS_DONE: Final = Mistake(
    "A record that comes again is skipped as done, although its first attempt had no result.",
    "mark a record as done only together with its result: in the same database transaction, or "
    "after its output is acknowledged",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    played: Played
    habits: Habits
    fate: Fate = field(default_factory=Fate)
    topic: str | None = None  # of the results concerned, unless they are lines of --results
    rereads_all: bool = False  # after a start, it has handled its partitions from offset 0 again

    @property
    def bad_value(self) -> str | None:
        return BAD_RECORDS.get(self.played.cell.oddity)

    @property
    def never_commits(self) -> bool:
        return self.habits.pace.commit_s is None and not self.habits.is_fed

    @property
    def writes(self) -> list[Wrote]:
        """The writes of the result concerned."""
        return [each for each in self.fate.of(Wrote) if each.where[0] == self.topic]

    def fix(self, change: Change) -> str:
        habits = self.habits
        library = habits.writer if change in _OF_WRITERS else habits.reader
        return spelled(change, habits.framework, library or habits.writer)


def why_lost(evidence: Evidence) -> Mistake:
    fate = evidence.fate
    if fate.of(Skipped) and evidence.played.has_skipped:
        return _why_skipped(evidence)
    if not (fate.subject.name and fate.subject.is_exact):
        return UNKNOWN
    if (got_s := fate.delivered_s) is None:
        return UNKNOWN
    if evidence.bad_value is not None and fate.release is not None:
        return Mistake(
            f"After {evidence.bad_value}, the service skips other records too, and commits their "
            "offsets.",
            evidence.fix("bad_record"),
        )
    if writes := [each for each in evidence.writes if each.sent_s > got_s]:
        return _why_unwritten(evidence, writes[-1], got_s)
    released_s = fate.released_s
    failed = fate.failed_calls(got_s, released_s)
    is_disturbed = failed or fate.turns(*_ENDS, Turn.SIGTERM, after_s=got_s)
    had_begun = evidence.writes or fate.own_calls(before_s=got_s)
    if had_begun and len(fate.deliveries) > 1 and not is_disturbed:
        return _SKIPPED_AS_DONE
    if fate.release is None:
        return UNKNOWN
    if fate.turns(Turn.SIGKILL, after_s=got_s):
        return _released_early(evidence, got_s)
    if fate.turns(Turn.SIGTERM, after_s=got_s, before_s=released_s) and fate.spots:
        return Mistake(
            "When it stops, the service commits offsets of records that it has polled but not "
            "finished.",
            evidence.fix("orderly_stop"),
        )
    if failed:
        is_retried = any(not e.has_failed for e in fate.own_calls(failed[-1].time_s, released_s))
        is_dropped = not is_retried or not fate.is_own(failed[-1])
        return _failure_ignored(evidence, failed[-1]) if is_dropped else UNKNOWN
    if fate.turns(*_ENDS, Turn.SIGTERM, after_s=released_s) or fate.failed_calls(released_s, EVER):
        return _released_early(evidence, got_s)
    if fate.of(Joined, got_s, released_s) and not fate.own_calls(got_s):
        return Mistake(
            "In a rebalance, the service gives up records that it has polled, but their offsets "
            "are committed.",
            evidence.fix("commit_after_work"),
        )
    return UNKNOWN


def _why_skipped(evidence: Evidence) -> Mistake:
    if evidence.played.has_new_group:
        return _new_group("so it skips the records that were waiting")
    if evidence.never_commits:
        return Mistake(
            "The service commits no offsets, and starts at the end of its partitions. So it skips "
            "the records that it had in hand, and those that came while it was down.",
            f"{evidence.fix('group')}, {evidence.fix('earliest')}, and commit after the work",
        )
    return Mistake(
        "In a partition without a committed offset, the service resumes at the end "
        "(auto.offset.reset=latest), and skips the unfinished records.",
        f"{evidence.fix('earliest')}, or commit the position when a partition is assigned",
    )


def _why_unwritten(evidence: Evidence, last: Wrote, got_s: float) -> Mistake:
    """Explain a loss whose result was sent, for the last time with this write."""
    fate, is_fed = evidence.fate, evidence.habits.is_fed
    if fate.release is None or (last.offset is not None and not last.is_void):
        return UNKNOWN
    if last.is_void and fate.spots:
        if isinstance(fate.release, Committed) and not fate.release.is_transactional:
            return Mistake(
                "The offset is committed outside the transaction that has the record's output.",
                evidence.fix("send_offsets"),
            )
        if not fate.of(Aborted, last.time_s):
            return UNKNOWN
        return Mistake(
            "After an aborted transaction, the service goes on without handling its records again.",
            f"after an abort, {evidence.fix('rewind')}, or exit and be restarted",
        )
    if last.acks == 0:
        return Mistake(
            "The service writes with acks=0, so it never learns that its output has not arrived.",
            f"{evidence.fix('acks')}, and {evidence.fix('delivery')}",
        )
    if _may_have_kept(evidence, got_s):
        return Mistake(
            "A record counts as done before its output is acknowledged, so a write that has "
            "failed is not made again.",
            f"{evidence.fix('flush')} before you {'respond' if is_fed else 'commit'}, or before "
            "you remove its row from an outbox",
        )
    if fate.turns(*_ENDS, Turn.SIGTERM, after_s=got_s):
        return _released_early(evidence, got_s)
    released = "its input is acknowledged" if is_fed else "its offset is committed"
    return Mistake(
        f"A failed write is skipped, and {released}.",
        f"{evidence.fix('delivery')}, and retry or stop if one has failed",
    )


def _may_have_kept(evidence: Evidence, got_s: float) -> bool:
    """Return True if the service may have stored an input to finish it later, as in an outbox."""
    fate = evidence.fate
    calls = fate.own_calls(got_s, fate.released_s)
    return fate.has_blind_calls or any(not each.has_failed for each in calls)


def _released_early(evidence: Evidence, got_s: float) -> Mistake:
    if _may_have_kept(evidence, got_s):
        return UNKNOWN
    done = "its result is stored" if evidence.topic is None else "its output is acknowledged"
    if evidence.habits.is_fed:
        return Mistake(
            f"The service acknowledges an input before {done}.",
            f"respond only once {done}, and with an error otherwise",
        )
    fix = evidence.fix("commit_after_work")
    if evidence.topic is not None:
        fix = f"{evidence.fix('flush')}, and {fix}"
    elif evidence.habits.is_parallel:
        return Mistake(
            f"Records are handled in parallel, and the offset of one is committed before {done}.",
            "commit only below the oldest unfinished record of each partition",
        )
    return Mistake(f"The offset of a record is committed before {done}.", fix)


def _failure_ignored(evidence: Evidence, call: Called) -> Mistake:
    if evidence.habits.is_fed:
        return Mistake(
            f"The service acknowledges an input although a call to {call.link} has failed.",
            "retry the call, or respond with an error",
        )
    return Mistake(
        f"After a failed call to {call.link}, the service commits the offset of a record whose "
        "work is not done.",
        evidence.fix("retry_work"),
    )


def why_wrong(evidence: Evidence, *, is_too_high: bool) -> Mistake:
    fate = evidence.fate
    has_come_again = fate.deliveries[1:] if fate.subject.name else evidence.played.signs.rewinds
    if not (is_too_high and has_come_again):
        return Mistake("", "if that field may differ, name the others with --identify")
    fix = "store state and offset in one transaction, and skip records up to that offset"
    return Mistake(
        "A record that comes again is counted again.",
        fix if evidence.topic is None else _transactional(evidence),
    )


def _new_group(result: str) -> Mistake:
    return Mistake(
        f"Each start of the service uses a new group id, which has no committed offsets, {result}.",
        "give all instances and starts the same group id, without a random part or a host name",
    )


def why_repeated(evidence: Evidence) -> Mistake:
    played, fate = evidence.played, evidence.fate
    if played.has_new_group:
        return _new_group("so every restart and every instance handles the whole topic")
    if played.shares_no_group:
        return Mistake(
            "The service takes all partitions with assign(), or has no group id, so every instance "
            "handles every record.",
            "subscribe with a group id, which divides the partitions, or never run two instances",
        )
    if played.cell.oddity is Oddity.ABORTED and len(fate.deliveries) == 1:
        return Mistake(
            "The client delivers records of aborted transactions, although it is told not to.",
            "upgrade the client, or use one that supports transactions",
        )
    if evidence.never_commits and evidence.rereads_all:
        return Mistake(
            "The service commits no offsets, and reads its partitions from the beginning at each "
            "start.",
            f"{evidence.fix('group')} and commit after the work, or turn on its framework's "
            "recovery",
        )
    if len(fate.deliveries) > 1 and fate.spots and not evidence.never_commits:
        return _why_redelivered(evidence)
    if len(fate.deliveries) > 1 or not fate.subject.is_exact:
        return UNKNOWN
    stored = [each for each in evidence.writes if each.offset is not None and not each.is_void]
    if len(stored) > 1 and stored[0].failure:
        return _of_checker(evidence, ["stored-twice"]) or Mistake(
            "The service sends a record again whose first write was stored after all.",
            "leave retries to an idempotent producer, or let readers drop repeats",
        )
    for lost in (each for each in fate.own_calls() if each.fault is CallFault.LOST_RESPONSE):
        if evidence.topic is None and any(e.link == lost.link for e in fate.own_calls(lost.time_s)):
            return Mistake(
                f"A call to {lost.link} is made again, although the first has taken effect. The "
                "handler is not idempotent.",
                _IDEMPOTENT,
            )
    return UNKNOWN


def _why_redelivered(evidence: Evidence) -> Mistake:
    fate, stopping = evidence.fate, evidence.played.stopping
    first_s, last_s = fate.deliveries[0].time_s, fate.deliveries[-1].time_s
    fix = _IDEMPOTENT if evidence.topic is None else _transactional(evidence)
    if found := _of_checker(evidence, _EXPLAIN_REDELIVERY):
        return found
    if fate.released_s < last_s:  # the story says that it came again in spite of its commit
        return UNKNOWN
    if fate.turns(Turn.SIGSTOP, after_s=first_s, before_s=last_s):
        return Mistake(
            "A frozen instance and its successor both handle a record, and nothing fences the "
            "first.",
            fix,
        )
    is_stop = fate.turns(Turn.SIGTERM, after_s=first_s, before_s=last_s)
    if is_stop and stopping in ("unhandled", "unclosed"):
        how = "does not handle" if stopping == "unhandled" else "exits at once on"
        return Mistake(
            f"The service {how} SIGTERM, without a last commit and without closing its consumer. "
            "So each deployment repeats records.",
            f"{evidence.fix('orderly_stop')}. For the repeats after a crash, {fix}",
        )
    again = "The handler is not idempotent." if evidence.topic is None else "It is written again."
    return Mistake(f"A record comes again because its offset was not committed. {again}", fix)


def _transactional(evidence: Evidence) -> str:
    if evidence.habits.has_transactional_offsets:
        return "send the offsets to the transaction with the consumer's current group metadata"
    return evidence.fix("exactly_once")


def why_reordered(evidence: Evidence) -> Mistake:
    """Explain why the input of the evidence was overtaken."""
    fate, writes = evidence.fate, evidence.writes
    if found := _of_checker(evidence, _EXPLAIN_ORDER):
        return found
    if writes[1:] and writes[0].offset is None and len(fate.deliveries) == 1:
        return Mistake(
            "A failed write is sent again after later ones.",
            "leave retries to an idempotent producer, or send a key's next record only after the "
            "last was acknowledged",
        )
    if fate.spots[1:] and fate.has_met_trouble:
        return Mistake(
            f"A record is put into {fate.spots[1].where[0]} for a retry, and later ones of its key "
            "pass it.",
            "retry in place, or hold back a key while one of its records waits",
        )
    if evidence.habits.is_parallel:
        return Mistake(
            "Records of one key are handled in parallel, even without any trouble.",
            "handle the records of a key one after another",
        )
    return UNKNOWN


def why_uncommitted(evidence: Evidence) -> Mistake:
    if evidence.bad_value is not None:
        return why_stuck(evidence)
    return Mistake(
        "After the trouble, the service handles its records but no longer commits them. Its lag "
        "grows, and the next start repeats all that work.",
        "",
    )


def why_stuck(evidence: Evidence) -> Mistake:
    played, fate = evidence.played, evidence.fate
    if found := _of_checker(evidence, _EXPLAIN_STUCK):
        return found
    if evidence.bad_value is not None:
        does = "exits at every start" if played.end == "exits" else "does not get past it"
        return Mistake(
            f"The service cannot handle {evidence.bad_value}, and {does}.",
            evidence.fix("bad_record"),
        )
    if played.end == "exits":  # the story has its error
        return UNKNOWN
    if played.end == "evictions":
        return Mistake(
            "With many records at once, a batch takes longer than the group waits for a poll or a "
            "heartbeat.",
            f"handle fewer records for each poll, or {evidence.fix('poll_time')}",
        )
    if played.cell.oddity is Oddity.TRANSACTIONS and fate.deliveries:
        return Mistake(
            "The service does not go on after input that ends with a transaction's marker, which "
            "takes an offset but is never delivered.",
            "compare the consumer's position with the end offset, and allow for gaps in offsets",
        )
    if played.signs.refusals > 1:
        return Mistake(
            "The service keeps using a producer that was fenced.",
            "make a new producer after a fatal error, or exit and be restarted",
        )
    if evidence.habits.has_group and not played.has_members:
        return Mistake(
            "The consumer has stopped, but the process lives on, so nothing restarts it.",
            evidence.fix("exit_with_consumer"),
        )
    if not (played.is_polling or evidence.habits.is_fed):
        return Mistake(
            "The service has stopped fetching, but the process lives on, so nothing restarts it.",
            "resume what you have paused, give each wait a timeout, and exit the process if the "
            "consumer cannot go on",
        )
    return UNKNOWN


def _of_checker(evidence: Evidence, rules: Sequence[str]) -> Mistake | None:
    found = (each for rule in rules for each in evidence.played.findings if each.rule == rule)
    return next((Mistake(each.cause, each.fix) for each in found), None)
