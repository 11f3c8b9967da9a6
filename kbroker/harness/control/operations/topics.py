"""Creates topics, all or none, and warns of likely mistakes in names and partition counts."""

import re
from collections.abc import Collection, Iterable, Sequence
from typing import Annotated, Final

from kbroker.client.admin.topics import create_topic
from kbroker.client.cluster import Cluster
from kbroker.client.errors import BrokerError
from kbroker.common.inputs import TopicArgument, UserError, parse_topic
from kbroker.common.text import count_text, suggestion
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import About
from kbroker.local.cluster.topics import create_missing
from kbroker.wire.errors import ErrorCode

LIKENESS_MIN: Final = 0.8  # difflib ratio: one wrong letter in five
# Names that differ only in numbers or single letters, like orders-1 and orders-b, are a series.
_SERIAL: Final = re.compile(r"\d+|(?<![a-z])[a-z](?![a-z])")


async def create(
    hub: Hub, topics: Annotated[list[str], About("each as NAME[:PARTITIONS[:KEY=VALUE,...]]")]
) -> Fields:
    """Create the topics that do not exist, and wait until all nodes know them.

    If one of them is invalid, none is created. Returns `warnings` if a topic exists with another
    number of partitions.
    """
    try:
        wanted = [parse_topic(text, "") for text in topics]
    except UserError as error:
        raise InvalidArgument(str(error)) from error
    await create_all(hub, wanted)
    async with hub.client() as cluster:
        await cluster.refresh(each.name for each in wanted)
    counts = {name: len(topic.partitions) for name, topic in cluster.topics.items()}
    return warning(
        f"Topic {name!r} exists with {count_text(counts[name], 'partition')}, not {partitions}."
        for name, partitions, _ in wanted
        if name in counts and partitions not in (None, counts[name])
    )


async def create_all(hub: Hub, wanted: Sequence[TopicArgument]) -> None:
    """Create the missing topics. Raises InvalidArgument, before any change, if one is invalid."""
    _check_together(wanted, hub.release.keys("TOPIC"))
    async with hub.changing_metadata() as cluster:
        for each in wanted:
            await _validate(cluster, each)
        await create_missing(cluster, wanted)


def warning(sentences: Iterable[str]) -> Fields:
    """Return an operation's result with these `warnings`, or an empty one if there are none."""
    listed = list(sentences)
    return {"warnings": listed} if listed else {}


def similar_name(name: str, others: Iterable[str]) -> str | None:
    """Return the topic of which `name` is probably a misspelling."""
    from difflib import get_close_matches

    stem = _SERIAL.sub("", name.lower())
    candidates = {
        other.lower(): other
        for other in others
        if abs(len(other) - len(name)) <= 1
        and (other.lower() == name.lower() or _SERIAL.sub("", other.lower()) != stem)
    }
    for close in get_close_matches(name.lower(), candidates, n=1, cutoff=LIKENESS_MIN):
        return candidates[close]
    return None


def _check_together(wanted: Sequence[TopicArgument], known: Collection[str]) -> None:
    """Raise InvalidArgument for unknown config keys and for names that collide.

    The controller does not check the configs of an existing topic, nor new names against each
    other.
    """
    names: dict[str, str] = {}
    for name, _, configs in wanted:
        for key in configs:
            if key not in known:
                raise InvalidArgument(
                    f"Topic {name!r} could not be created: Unknown topic config name: {key[:200]}."
                    f"{suggestion(key, known)}"
                )
        other = names.setdefault(name.replace(".", "_"), name)
        if other != name:
            raise InvalidArgument(f"Topics {other!r} and {name!r} collide: . and _ count as equal.")


async def _validate(cluster: Cluster, topic: TopicArgument) -> None:
    name, partitions, configs = topic
    try:
        await create_topic(cluster, name, partitions, None, configs, validate_only=True)
    except BrokerError as error:
        if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
            raise
