"""The names of the checker's rules, and the items of kbroker.check.allow."""

import re
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

RULE_NAMES: Final = (
    "stored-twice",
    "retry-overtaken",
    "write-abandoned",
    "key-in-two-partitions",
    "producer-per-record",
    "record-without-schema",
    "foreign-commit",
    "commit-goes-back",
    "commit-past-end",
    "commit-one-short",
    "commit-before-output",
    "reset-skips-records",
    "partition-without-owner",
    "eviction-loop",
    "restart-loop",
    "stalled-member",
    "aborted-records-read",
    "no-rewind-after-abort",
    "offsets-outside-transaction",
    "input-outside-transaction",
    "producers-fence-each-other",
    "risky-setting",
)
_ALLOWANCE: Final = re.compile(r"([^:=]+)?(?:(?:^|:)topic=([^:]+))?(?:(?:^|:)group=(.+))?")


class Allowance(NamedTuple):
    """Selects findings. None matches everything, and a topic or group may have wildcards."""

    rule: str | None
    topic: str | None
    group: str | None

    def covers(self, rule: str, topic: str | None, group: str | None) -> bool:
        return (
            self.rule in (None, rule)
            and _matches(topic, self.topic)
            and _matches(group, self.group)
        )


def parse_allowance(text: str) -> Allowance:
    """Parse [RULE][:topic=TOPIC][:group=GROUP]. Raises ValueError."""
    match = _ALLOWANCE.fullmatch(text)
    if not text or match is None:
        raise ValueError("Use RULE, topic=TOPIC, group=GROUP, or several joined by colons")
    if match[1] is not None and match[1] not in RULE_NAMES:
        from difflib import get_close_matches

        close = get_close_matches(match[1], RULE_NAMES, n=1)
        hint = f"Did you mean {close[0]}?" if close else f"The rules are {', '.join(RULE_NAMES)}"
        raise ValueError(f"There is no rule {match[1]}. {hint}")
    return Allowance(*match.groups())


def _matches(name: str | None, pattern: str | None) -> bool:
    return pattern is None or (name is not None and fnmatchcase(name, pattern))
