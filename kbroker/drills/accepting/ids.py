"""Lists the ids by which `[[accept]]` can name a coding mistake, a symptom or a library's bug."""

import re
from typing import TYPE_CHECKING, Final

from kbroker.config.parsers.allowances import RULE_NAMES
from kbroker.drills.bug_keys import NO_FAULT
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.moments import Site
from kbroker.harness.check.libraries.known_bugs import KNOWN_BUGS
from kbroker.harness.control.errors import InvalidArgument, unknown

if TYPE_CHECKING:
    from collections.abc import Collection

# Add the id of a new mistake or symptom here. A star stands for its variable part.
_MISTAKES: Final = """
    aborted-records-delivered aborted-records-read accept-before-work:output
    accept-before-work:result acks-0 acks-1 allowed-repeat bad-record-blocks:*
    bad-record-exits:* bad-record-skips-others:* call-made-again:* commit-before-work:output
    commit-before-work:result commit-outside-transaction commit-past-parallel-work
    commit-unfinished-at-rebalance commit-unfinished-at-stop continues-after-abort counted-again
    counts-repeated-call:* counts-repeated-record:* deliveries-used-up done-before-write
    failed-call-acknowledged:* failed-call-committed:* failed-work-accepted failed-work-rejected
    failed-write-done failed-write-done-at-exit failed-write-skipped:commit
    failed-write-skipped:response fenced-producer-kept former-owner-not-fenced gives-up
    handles-repeated-call:* handles-repeated-record:* key-in-parallel latest-after-out-of-range
    latest-despite-commits latest-without-commits latest-without-offset lost-on-the-way:*
    missing-topic:* new-group-id:counts new-group-id:handles new-group-id:skips no-commit-at-stop
    no-fetch-after-offset-fetch no-key no-shared-group offsets-ignored:beginning
    offsets-ignored:end partition-left-out partition-not-by-key redelivery:output
    redelivery:result rereads-without-commits response-before-work:output
    response-before-work:result retried-without-end retry-topic:* share-group-redelivery
    share-group-unordered skipped-as-done slow-batch slow-call-made-again text-garbled
    text-merged text-unescaped unusual-outcome:* waits-for-marker waits-for-quiet-topic
    waits-for-quiet-topic-at-start waits-for-silent-bootstrap waits-for-silent-node
    write-retried-late write-sent-again
"""
_SYMPTOMS: Final = """
    exits-after:* exits-before:* harm-after:* harm-before:* keeps-exiting:* keeps-setting-aside
    left-group stands-still:* stands-still-before:*
"""
OWN_IDS: Final = (*_MISTAKES.split(), *_SYMPTOMS.split())
_LIBRARY_IDS: Final = frozenset(each.id for each in KNOWN_BUGS if each.id)
# A mistake may have the name of the checker's rule that finds it too.
_IDS: Final = tuple(dict.fromkeys((*OWN_IDS, *sorted(_LIBRARY_IDS), *RULE_NAMES)))
# By the beginnings of their ids, the mistakes and symptoms whose variable part is known in advance.
_OF_LINKS: Final = ("call-made-again", "failed-call-")
_OF_BAD_RECORDS: Final = ("bad-record-",)
_OF_FAULTS: Final = ("exits-", "harm-", "stands-still")


def is_mistake(bug_id: str) -> bool:
    """Return True for the id of a mistake or a library's bug, and False for a symptom's or none."""
    return bool(bug_id) and re.sub(":.*", ":*", bug_id) not in _SYMPTOMS.split()


def check_id(bug_id: str, links: Collection[str]) -> None:
    """Raise InvalidArgument, with a suggestion, if `bug_id` is no valid id for `[[accept]]`.

    In an id of the form "KIND:DETAIL", a topic or an error as DETAIL is not checked.
    """
    stem, _, part = bug_id.partition(":")
    if bug_id not in (known := [each.replace("*", part or "NAME") for each in _IDS]):
        raise unknown("id", bug_id, known)
    if f"{stem}:*" not in _IDS:
        return
    if stem.startswith(_OF_LINKS):
        kind, names = "link", [*links]
    elif stem.startswith(_OF_BAD_RECORDS):
        kind, names = "bad record", [name for name, each in FAULTS.items() if each.bad_record]
    elif stem.startswith(_OF_FAULTS):
        faults = (f"fault-at-{each}" for each in (*Site, *links))
        kind, names = "fault", [*FAULTS, *faults, NO_FAULT, "cluster", "consumer", "producer"]
    else:
        return
    for each in (each for each in part.split("+") if each not in names):
        raise InvalidArgument(f"The id {bug_id[:200]}: {unknown(kind, each, names)}")
