"""A consumer group as ConsumerGroupDescribe reports it."""

from typing import TYPE_CHECKING, Final

from kbroker.wire.messages import consumer_group_describe as wire

from .group import by_topic, held_epochs

if TYPE_CHECKING:
    from kbroker.controller.image.metadata_image import MetadataImage

    from .assignors import Assignment
    from .group import ConsumerGroup

CLASSIC_MEMBER: Final = 0
CONSUMER_MEMBER: Final = 1


def describe_group(
    group: ConsumerGroup, assignor: str, image: MetadataImage
) -> wire.DescribedGroup:
    return wire.DescribedGroup(
        group_id=group.group_id,
        group_state=group.state_name,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=assignor,
        members=[_member(group, member_id, image) for member_id in group.members],
    )


def _member(group: ConsumerGroup, member_id: str, image: MetadataImage) -> wire.Member:
    member, current = group.members[member_id], group.current(member_id)
    return wire.Member(
        member_id=member_id,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        member_epoch=current.member_epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=member.subscribed_topic_names,
        subscribed_topic_regex=member.subscribed_topic_regex,
        assignment=with_names(by_topic(held_epochs(current)), image),
        target_assignment=with_names(group.target(member_id), image),
        member_type=CLASSIC_MEMBER if group.is_classic(member_id) else CONSUMER_MEMBER,
    )


def with_names(assignment: Assignment, image: MetadataImage) -> wire.Assignment:
    return wire.Assignment(
        topic_partitions=[
            wire.TopicPartitions(topic_id=topic_id, topic_name=topic.name, partitions=indexes)
            for topic_id, indexes in assignment.items()
            if (topic := image.topics_by_id.get(topic_id)) is not None
        ]
    )
