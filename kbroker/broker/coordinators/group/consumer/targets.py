"""Chooses a group's assignor, and computes the target assignment with it."""

import logging
from functools import cache
from typing import TYPE_CHECKING, Final

from kbroker.common.java_order import hash_map_order, string_hash

from .assignors import ASSIGNORS, Subscriber
from .group import target_value

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage

    from .assignors import Assignor
    from .group import ConsumerGroup, Target

log = logging.getLogger("kbroker.groups")

_CLASS_NAMES: Final = {
    "org.apache.kafka.coordinator.group.assignor.UniformAssignor": "uniform",
    "org.apache.kafka.coordinator.group.assignor.RangeAssignor": "range",
}


@cache
def offered_assignors(configured: tuple[str, ...]) -> tuple[str, ...]:
    """Return the built-in assignors in group.consumer.assignors, or all if it names none."""
    names = dict.fromkeys(_CLASS_NAMES.get(each, each) for each in configured)
    for name in names:
        if name not in ASSIGNORS:
            log.warning("group.consumer.assignors: skipping %s, which is not built in", name)
    return tuple(name for name in names if name in ASSIGNORS) or tuple(ASSIGNORS)


def preferred_assignor(group: ConsumerGroup, config: BrokerConfig) -> str:
    """Return the assignor that most members ask for, or else the broker's first."""
    offered, votes = offered_assignors(config.group_consumer_assignors), group.assignor_votes
    candidates = hash_map_order([name for name in offered if name in votes], string_hash)
    return max(candidates, key=votes.__getitem__, default=offered[0])


def changed_targets(
    group: ConsumerGroup, assign: Assignor, image: MetadataImage
) -> dict[str, Target]:
    """Run the assignor and return the targets that differ from the stored ones, by member id."""
    subscriptions: dict[tuple[str | None, ...], frozenset[bytes]] = {}
    members = {}
    for member_id, member in group.members.items():
        key = (member.subscribed_topic_regex, *member.subscribed_topic_names)
        if key not in subscriptions:
            subscriptions[key] = group.topic_ids_of(member, image)
        members[member_id] = Subscriber(
            subscriptions[key], group.target(member_id), member.instance_id
        )
    topics = [
        image.topics[name] for name in sorted(group.subscribed_topics) if name in image.topics
    ]
    counts = {topic.topic_id: len(topic.partitions) for topic in topics}
    return {
        member_id: target_value(assignment)
        for member_id, assignment in assign(members, counts).items()
        if assignment != members[member_id].previous or member_id not in group.targets
    }
