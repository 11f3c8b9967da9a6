"""The topics in KAFKA_CREATE_TOPICS, a variable of wurstmeister's image."""

import logging
import re
from typing import TYPE_CHECKING, Final

from kbroker.config.parsers.topic_spec import TopicSpec

if TYPE_CHECKING:
    from collections.abc import Mapping

_ENTRY: Final = re.compile(r"([\w.-]+)(?::(\d{1,9})(?::(\d{1,4})(?::([\w,]+))?)?)?:?", re.ASCII)


def topics_from(environment: Mapping[str, str]) -> tuple[TopicSpec, ...]:
    """Parse NAME:PARTITIONS:REPLICAS[:CLEANUP_POLICY],... As in the image, no mistake is fatal."""
    # The image's manual gives $'\n' for a newline, which no shell gets to expand.
    separators = environment.get("KAFKA_CREATE_TOPICS_SEPARATOR", "").replace("$'\\n'", "\n") or ","
    text = environment.get("KAFKA_CREATE_TOPICS", "").strip().strip("\"'")
    topics = []
    for entry in re.findall(rf"[^{re.escape(separators)}\s]+", text):
        if (match := _ENTRY.fullmatch(entry)) is None:
            logging.getLogger("kbroker").warning(
                "ignoring %r in KAFKA_CREATE_TOPICS: expected NAME:PARTITIONS:REPLICAS[:POLICY]",
                entry,
            )
            continue
        name, partitions, replicas, policy = match.groups()
        configs = {"cleanup.policy": policy} if policy else {}
        topics.append(
            TopicSpec(name, int(partitions) if partitions else None, configs, int(replicas or -1))
        )
    return tuple(topics)
