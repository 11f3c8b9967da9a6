"""Lists the ids by which `[[accept]]` can name a coding mistake, a symptom or a library's bug."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.config.parsers.allowances import RULE_NAMES
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.moments import Site
from kbroker.drills.old_words import BASELINE
from kbroker.harness.check.libraries.known_bugs import KNOWN_BUGS
from kbroker.harness.control.errors import InvalidArgument, unknown

from .old_sentences import SENTENCES

if TYPE_CHECKING:
    from collections.abc import Collection

_OF_TEXTS: Final = ("text-garbled", "text-unescaped", "text-merged", "retried-without-end")
# Add the id of a new mistake or symptom here. A star stands for its variable part.
OWN_IDS: Final = (
    *SENTENCES,
    *("acks-1", "missing-topic:*", "lost-on-the-way:*", "aborted-records-read"),
    *_OF_TEXTS,
)
_LIBRARY_IDS: Final = frozenset(each.id for each in KNOWN_BUGS if each.id)
# A mistake may have the name of the checker's rule that finds it too.
_IDS: Final = tuple(dict.fromkeys((*OWN_IDS, *sorted(_LIBRARY_IDS), *RULE_NAMES)))
# By the beginnings of their ids, the mistakes and symptoms whose variable part is known in advance.
_OF_LINKS: Final = ("call-made-again", "failed-call-")
_OF_BAD_RECORDS: Final = ("bad-record-",)
_OF_FAULTS: Final = ("exits-", "harm-", "stands-still")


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
        kind, names = "fault", [*FAULTS, *faults, BASELINE, "cluster", "consumer", "producer"]
    else:
        return
    for each in (each for each in part.split("+") if each not in names):
        raise InvalidArgument(f"The id {bug_id[:200]}: {unknown(kind, each, names)}")
