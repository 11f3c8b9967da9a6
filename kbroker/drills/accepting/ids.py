"""Lists the ids of mistakes, symptoms and libraries' bugs that `[[accept]]` takes."""

from __future__ import annotations

from typing import Final

from kbroker.config.allowances import RULE_NAMES
from kbroker.harness.check.libraries.known_bugs import KNOWN_BUGS
from kbroker.harness.control.errors import unknown

from .former import SENTENCES

# Add the id of a new mistake or symptom here. A star stands for its variable part.
OWN_IDS: Final = (*SENTENCES, "acks-1", "missing-topic:*")
_IDS: Final = (*OWN_IDS, *(each.id for each in KNOWN_BUGS if each.id), *RULE_NAMES)


def check_id(bug_id: str) -> None:
    """Raise InvalidArgument, with a suggestion, if no finding can have this id."""
    part = bug_id.partition(":")[2] or "NAME"
    if bug_id not in (known := [each.replace("*", part) for each in _IDS]):
        raise unknown("id", bug_id, known)
