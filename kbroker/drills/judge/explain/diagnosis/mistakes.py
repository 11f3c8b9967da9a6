"""Defines `Mistake`, a diagnosed bug in a service, and the ones that several diagnoses share."""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.events.trace import EVER
from kbroker.drills.faults.events import ProcessChange, Wrote
from kbroker.harness.check.libraries import spelled

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.judge.attribute.evidence import Evidence
    from kbroker.harness.check.libraries import Change

ENDS: Final = (ProcessChange.SIGKILL, ProcessChange.EXIT)
STOPS: Final = (*ENDS, ProcessChange.SIGTERM)
# The checker's rules that show a mistake in what the service commits, the most specific first.
OF_OFFSETS: Final = ("commit-one-short", "offsets-outside-transaction", "input-outside-transaction")
# The rules that explain a harm only if they were broken in a topic on the record's way.
_OF_ONE_TOPIC: Final = ("key-in-two-partitions", "retry-overtaken", "stored-twice")
_OF_WRITERS: Final[tuple[Change, ...]] = ("acks", "flush", "delivery", "idempotence")


class Mistake(NamedTuple):
    """The likely cause of a loss, a duplicate or another failure, and how to fix it.

    Users' files name a mistake by its `id`, so the id must never change, but the words may. Add a
    new id to `accepting/ids.py` and to `docs/mistakes/services.md`.
    """

    id: str  # such as "failed-call-committed:db"; after the colon comes what varies
    cause: str  # a sentence
    fix: str  # a clause, as in the checker's findings
    is_of_library: bool = False  # the cause is a library's known bug, and no mistake of the service


# In place of an id, if the words only describe what many mistakes lead to. The finding then gets
# the id of its symptom, from `bug_keys.py`.
SYMPTOM: Final = ""
UNKNOWN: Final = Mistake(SYMPTOM, "", "")
MISSING_TOPIC: Final = "missing-topic"


def result_kind(evidence: Evidence) -> str:
    """Return the suffix for a mistake's id: "output" for a Kafka record, otherwise "result"."""
    return "result" if evidence.topic is None else "output"


def bad_record_name(evidence: Evidence) -> str:
    """Return the name of the fault that has put a bad record amid the input."""
    return next(each.name for each in evidence.observed.scenario.faults if each.bad_record)


def fix_for(evidence: Evidence, change: Change) -> str:
    """Return the advice to make a change, using the settings and calls of the service's library."""
    profile = evidence.profile
    library = profile.writer if change in _OF_WRITERS else profile.reader
    return spelled(change, profile.framework, library or profile.writer)


def fix_of_no_commits(evidence: Evidence) -> str:
    # Requests that the broker cannot read leave no trace, so the service may try to commit.
    if evidence.profile.has_group:
        return "commit after the work. If the service already tries to, check its log for errors"
    return f"{fix_for(evidence, 'group')} and commit after the work"


def new_group(effect: str, result: str) -> Mistake:
    return Mistake(
        f"new-group-id:{effect}",
        f"Each start of the service uses a new group id, which has no committed offsets, {result}.",
        "give all instances and starts the same group id, without a random part or a host name",
    )


def failed_offset_fetch(position: str, where: str) -> Mistake:
    return Mistake(
        f"offsets-ignored:{position}",
        f"After OffsetFetch has failed, the service goes on as if its group had no offset. It "
        f"resumes {where}.",
        "retry that request or exit; if the client library makes it, try another version of that",
    )


def missing_topic(evidence: Evidence, advice: str = "") -> Mistake | None:
    """Return a mistake if, after a failed record, the service asks for a topic that is missing.

    That is usually a dead-letter topic. `advice` is appended to the fix.
    """
    trace, topics = evidence.trace, evidence.service.missing_topics
    has_failed = evidence.bad_value or trace.has_met_fault or trace.failed_calls(-EVER, EVER)
    if not (topics and has_failed):
        return None
    return Mistake(
        f"{MISSING_TOPIC}:{topics[0]}",
        f"After a record has failed, the service asks for the topic {topics[0]}, which does not "
        "exist.",
        f"create that topic; for a drill, pass --topic {topics[0]}{advice}",
    )


def of_checker(evidence: Evidence, rules: Sequence[str]) -> Mistake | None:
    """Return a `Mistake` for the first Kafka usage rule in `rules` that was broken, or None."""
    trace = evidence.trace
    topics = {evidence.topic, *(each.where[0] for each in trace.locations)}
    topics.update(each.where[0] for each in trace.of(Wrote))
    findings = evidence.service.findings
    near = [each for each in findings if each.rule not in _OF_ONE_TOPIC or each.topic in topics]
    found = (each for rule in rules for each in near if each.rule == rule)
    return next((Mistake(each.rule, each.cause, each.fix) for each in found), None)
