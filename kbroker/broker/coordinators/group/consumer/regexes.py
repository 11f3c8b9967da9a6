"""Resolves the regular expressions that members subscribe to into topic names.

A heartbeat matches at most one expression, its member's own, against the topics.
"""

import logging
from typing import TYPE_CHECKING, Final

from kbroker.common.patterns import Pattern, PatternError
from kbroker.wire.errors import ErrorCode, RequestError

from .group import REGEX, Scan

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.coordinators.group.modern.change import Change
    from kbroker.controller.image.metadata_image import MetadataImage

    from .group import ConsumerGroup

log = logging.getLogger("kbroker.groups")

# Kafka always waits this long between two scans. With few topics a scan is too cheap to wait.
SCANS_APART_MS: Final = 10_000
FEW_TOPICS_MAX: Final = 1000


def check_regex(regex: str) -> None:
    """Raise RequestError if RE2 cannot compile the expression."""
    try:
        Pattern(regex)
    except PatternError as error:
        raise RequestError(
            ErrorCode.INVALID_REGULAR_EXPRESSION,
            f"SubscribedTopicRegex `{regex}` is not a valid regular expression: {error.reason}.",
        ) from error


def drop_unused_regexes(change: Change[ConsumerGroup]) -> None:
    group = change.group
    for regex in [each for each in group.resolved_regexes if each not in group.subscribed_regexes]:
        change.write(REGEX, regex, None)


def refresh_regex(
    change: Change[ConsumerGroup],
    regex: str,
    image: MetadataImage,
    refresh_interval_ms: int,
    may_describe: Callable[[str], bool],
) -> bool:
    """Resolve an expression if that is due. Return True if the group needs a new assignment."""
    group, now = change.group, change.now
    scan = Scan(now.timer_ms, next(reversed(image.topics_by_id), None))
    last = group.regex_scans.get(regex)
    if last is not None:
        wait_ms = refresh_interval_ms
        if scan.newest_topic_id != last.newest_topic_id:
            wait_ms = 0 if len(image.topics) <= FEW_TOPICS_MAX else SCANS_APART_MS
        if now.timer_ms < last.timer_ms + wait_ms:
            return False
    change.after_write(lambda: group.regex_scans.update({regex: scan}))
    topics = sorted(filter(may_describe, _matching(regex, image)))
    known = group.resolved_regexes.get(regex)
    before = [] if known is None else sorted(known.topics)
    if known is None or topics != before:
        value = REGEX.value_class(topics=topics, version=image.offset, timestamp=now.wall_ms)
        change.write(REGEX, regex, value)
    # A deleted topic has changed the metadata hash, and so the epoch, already.
    return topics != [name for name in before if name in image.topics]


def _matching(regex: str, image: MetadataImage) -> list[str]:
    try:
        return list(filter(Pattern(regex).matches, image.topics))
    except PatternError as error:
        # Apache Kafka stored it: its RE2/J has no limit on the size of an expression.
        log.warning("the subscription %r matches no topic: %s", regex, error)
        return []
