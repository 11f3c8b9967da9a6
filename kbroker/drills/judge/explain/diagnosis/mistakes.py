"""Defines a mistake, and those mistakes that can cause several kinds of harm."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.events.trail import EVER
from kbroker.drills.troubles.events import ProcessChange
from kbroker.harness.check.libraries import spelled

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.judge.attribute.evidence import Evidence
    from kbroker.harness.check.libraries import Change

ENDS: Final = (ProcessChange.SIGKILL, ProcessChange.EXIT)
# The checker's rules that show a mistake in what the service commits, the most specific first.
OF_OFFSETS: Final = ("commit-one-short", "offsets-outside-transaction", "input-outside-transaction")
_OF_WRITERS: Final[tuple[Change, ...]] = ("acks", "flush", "delivery", "idempotence")


class Mistake(NamedTuple):
    cause: str  # a sentence
    fix: str  # a clause, as in the checker's findings
    # Users' files name an accepted failure by its cause, so a reworded cause keeps its former words
    # here. It is empty for a cause that describes only a symptom, which many mistakes share.
    known_as: str | None = None
    is_of_library: bool = False  # the cause is its known bug, and no mistake of the service

    @property
    def name(self) -> str:
        """The words by which users' files accept it."""
        return self.cause if self.known_as is None else self.known_as

    def in_place_of(self, former: Mistake) -> Mistake:
        """Return this mistake under the name by which users may have accepted a vaguer one."""
        return self._replace(known_as=former.name)


UNKNOWN: Final = Mistake("", "")


def fix_for(evidence: Evidence, change: Change) -> str:
    """Return the advice to make a change, in the terms of the service's own library."""
    habits = evidence.habits
    library = habits.writer if change in _OF_WRITERS else habits.reader
    return spelled(change, habits.framework, library or habits.writer)


def fix_of_no_commits(evidence: Evidence) -> str:
    # Requests that the broker cannot read leave no trace, so the service may try to commit.
    if evidence.habits.has_group:
        return "commit after the work. If the service already tries to, check its log for errors"
    return f"{fix_for(evidence, 'group')} and commit after the work"


def new_group(result: str) -> Mistake:
    return Mistake(
        f"Each start of the service uses a new group id, which has no committed offsets, {result}.",
        "give all instances and starts the same group id, without a random part or a host name",
    )


def failed_offset_fetch(where: str) -> Mistake:
    return Mistake(
        f"After OffsetFetch has failed, the service goes on as if its group had no offset. It "
        f"resumes {where}.",
        "retry that request or exit; if the client library makes it, try another version of that",
    )


def missing_topic(evidence: Evidence, advice: str = "") -> Mistake | None:
    """Name the topic that the service has asked for in vain since a record has failed."""
    trail, topics = evidence.trail, evidence.service.missing_topics
    has_failed = evidence.bad_value or trail.has_met_trouble or trail.failed_calls(-EVER, EVER)
    if not (topics and has_failed):
        return None
    return Mistake(
        f"After a record has failed, the service asks for the topic {topics[0]}, which does not "
        "exist.",
        f"create that topic; for a drill, pass --topic {topics[0]}{advice}",
    )


def of_checker(evidence: Evidence, rules: Sequence[str]) -> Mistake | None:
    found = (each for rule in rules for each in evidence.service.findings if each.rule == rule)
    return next((Mistake(each.cause, each.fix, known_as=each.rule) for each in found), None)
