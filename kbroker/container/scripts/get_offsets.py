"""`kafka-get-offsets`: prints TOPIC:PARTITION:OFFSET for a time, or for an end of the log."""

import re
import sys
from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.records import reading as records
from kbroker.common.inputs import UserError

from .options import Syntax, integer, parse, topic_pattern
from .session import client_properties, target_of, tell_of_unused, with_cluster

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from kbroker.client.cluster import Cluster

    from .options import Options

SYNTAX = Syntax(
    "kafka-get-offsets",
    flags="exclude-internal-topics",
    values="bootstrap-server|broker-list command-config topic topic-partitions partitions time "
    "offsets max-wait-ms",
)
_TIMES = {
    "earliest": records.BEGINNING,
    "latest": records.END,
    "max-timestamp": records.MAX_TIMESTAMP,
    "earliest-local": records.EARLIEST_LOCAL,
    "latest-tiered": records.LATEST_TIERED,
}
_RULE = re.compile(r"([^:]*)(?::(?:([0-9]{0,10})|([0-9]{0,10})-([0-9]{0,10})))?")
_EVERY_PARTITION = range(2**31)


class _Rule(NamedTuple):
    topics: re.Pattern[str]
    partitions: Container[int]


def run(words: Sequence[str]) -> int:
    options = parse(SYNTAX, words)
    rules, time = _rules(options), _time(options.get("time") or "latest")
    # Kafka 3 accepts and ignores these two.
    tell_of_unused({f"--{name}": "" for name in options.among("offsets", "max-wait-ms")}, ())
    properties = client_properties(options) | {"client.id": "GetOffsetShell"}
    target = target_of(options.required("bootstrap-server"), properties)
    with_internal = "exclude-internal-topics" not in options

    async def print_offsets(cluster: Cluster) -> None:
        await cluster.retry(lambda: cluster.refresh(None))
        wanted = {
            (name, each.index): time
            for name, topic in cluster.topics.items()
            for each in (topic.partitions if with_internal or not topic.is_internal else ())
            if any(rule.topics.fullmatch(name) and each.index in rule.partitions for rule in rules)
        }
        if not wanted:
            raise UserError("Could not match any topic-partitions with the specified filters")
        found = await records.leaders_offsets(cluster, wanted)
        # Kafka sorts the texts, so partition 10 comes before partition 2.
        for name, index in sorted(wanted, key=lambda each: f"{each[0]}-{each[1]}"):
            if (name, index) not in found:
                skipped = f"Skip getting offsets for topic-partition {name}-{index}"
                print(f"{skipped} due to error: it has no leader that responds.", file=sys.stderr)
            elif (offset := found[name, index].offset) != -1:
                print(f"{name}:{index}:{offset}")
        if wanted.keys() - found.keys():
            raise UserError("Some offsets are missing. --topic-partitions asks only for others.")

    with_cluster(target, print_offsets)
    return 0


def _time(text: str) -> int:
    if text in ("earliest-pending-upload", "-6"):
        raise UserError(f"--time {text} is not supported by kbroker's kafka-get-offsets.")
    return _TIMES[text] if text in _TIMES else integer(text, f"option time: {', '.join(_TIMES)}")


def _rules(options: Options) -> list[_Rule]:
    options.exclude("topic-partitions", "topic", "partitions")
    if (text := options.get("topic-partitions")) is not None:
        return [_rule(each) for each in text.rstrip(",").split(",")]
    listed = (options.get("partitions") or "").rstrip(",")
    numbers = {integer(each, "option partitions") for each in listed.split(",") if listed}
    return [_Rule(topic_pattern(options.get("topic")), numbers or _EVERY_PARTITION)]


def _rule(text: str) -> _Rule:
    """Parse TOPICS, TOPICS:N or TOPICS:FROM-BEFORE, in which each part may be left out."""
    if (match := _RULE.fullmatch(text)) is None:
        raise UserError(f"Invalid rule specification: {text}")
    topics, only, first, end = match.groups()
    partitions = [int(only)] if only else range(int(first or 0), int(end or _EVERY_PARTITION.stop))
    return _Rule(topic_pattern(topics or None), partitions)
