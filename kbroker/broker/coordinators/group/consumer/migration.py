"""Converts a group with members from the classic protocol to the consumer protocol, and back.

group.consumer.migration.policy says which directions are allowed. The generation of the classic
group and the epoch of the consumer group continue each other.
"""

import logging
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.classic.group import GroupState
from kbroker.broker.coordinators.group.classic.member import Member as ClassicMember
from kbroker.broker.coordinators.group.classic.rebalance_rules import group_record
from kbroker.broker.coordinators.group.classic.subscription import CONSUMER_PROTOCOL
from kbroker.wire.errors import ErrorCode, ProtocolError, RequestError
from kbroker.wire.records.consumer_protocol_assignment import ConsumerProtocolAssignment
from kbroker.wire.records.consumer_protocol_subscription import ConsumerProtocolSubscription

from .embedded import by_topic_id, classic_metadata, decode_embedded, encode_assignment
from .group import CURRENT, MEMBER, Current, Member, partitions_of, stored_epochs, target_value

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.classic.group import ClassicGroup
    from kbroker.broker.coordinators.group.modern.change import Change
    from kbroker.broker.coordinators.group.modern.rules import ModernRules
    from kbroker.config import BrokerConfig

    from .assignors import Assignment
    from .group import ConsumerGroup

    Rules = ModernRules[ConsumerGroup]

log = logging.getLogger("kbroker.groups")


def upgrade(rules: Rules, change: Change[ConsumerGroup], classic: ClassicGroup) -> None:
    """Write the members of a classic group into a new consumer group.

    Raises RequestError if the policy or the classic group does not allow it.
    """
    if not _allows(rules.config, "upgrade"):
        raise _cannot_upgrade(classic, "online upgrade is disabled")
    if not classic.uses_consumer_protocol:
        raise _cannot_upgrade(classic, "the group does not use the consumer embedded protocol")
    if len(classic.members) > rules.config.group_consumer_max_size:
        raise _cannot_upgrade(classic, "the group size exceeds the consumer group maximum size")
    try:
        targets = {
            member_id: target_value(_upgrade_member(rules, change, classic, member))
            for member_id, member in classic.members.items()
        }
    except ProtocolError as error:
        raise _cannot_upgrade(classic, "the embedded consumer protocol is malformed") from error
    rules.write_epoch(change, max(classic.generation_id, change.group.epoch))
    rules.write_targets(change, targets, 0)

    def hand_over() -> None:
        log.info("group %s: upgraded to a consumer group", classic.group_id)
        rules.modern.classic.fail_waiting(classic, ErrorCode.REBALANCE_IN_PROGRESS, change)
        rules.on_loaded(rules.find(classic.group_id), change.now)

    change.after_write(hand_over)


def _upgrade_member(
    rules: Rules, change: Change[ConsumerGroup], classic: ClassicGroup, member: ClassicMember
) -> Assignment:
    assignment: Assignment = {}
    if member.assignment:
        assigned = decode_embedded(ConsumerProtocolAssignment, member.assignment)
        if assigned.user_data and not rules.config.release.behaviour.has_consumer_protocol_preview:
            raise _cannot_upgrade(
                classic,
                "an unsupported custom assignor is in use. Please refer to the documentation or "
                "switch to a default assignor before re-attempting the upgrade",
            )
        assignment = by_topic_id(assigned.assigned_partitions, rules.image)
    # During a rebalance the group may have no protocol yet, or one that a newcomer lacks.
    metadata = dict(member.protocols).get(classic.protocol_name or "", member.protocols[0][1])
    subscription = decode_embedded(ConsumerProtocolSubscription, metadata)
    epoch = classic.generation_id
    epochs = dict.fromkeys(partitions_of(assignment), epoch)
    if any(map(change.group.is_owned, epochs)):
        raise _cannot_upgrade(classic, "a partition is assigned to several members")
    value = Member(
        instance_id=member.instance_id,
        rack_id=subscription.rack_id or None,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(set(subscription.topics)),
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        server_assignor=None,
        classic_member_metadata=classic_metadata(member.session_timeout_ms, member.protocols),
    )
    current = Current(
        member_epoch=epoch, previous_member_epoch=epoch, assigned_partitions=stored_epochs(epochs)
    )
    change.write(MEMBER, member.member_id, value)
    change.write(CURRENT, member.member_id, current)
    return assignment


def _cannot_upgrade(classic: ClassicGroup, reason: str) -> RequestError:
    return RequestError(
        ErrorCode.GROUP_ID_NOT_FOUND,
        f"Cannot upgrade classic group {classic.group_id} to consumer group because {reason}.",
    )


def can_downgrade(group: ConsumerGroup, config: BrokerConfig) -> bool:
    return (
        group.has_only_classic_members
        and _allows(config, "downgrade")
        and len(group.members) <= config.group_max_size
    )


def downgrade(rules: Rules, change: Change[ConsumerGroup], rebalance_reason: str | None) -> None:
    """Replace the group by a classic one, which rebalances at once if there is a reason."""
    group, classics = change.group, rules.modern.classic
    classic = classics.factory.new_group(
        group.group_id, GroupState.STABLE, change.now.wall_ms, generation_id=group.epoch
    )
    for member_id, member in group.members.items():
        metadata = member.classic_member_metadata
        assert metadata is not None
        protocols = {each.name: each.metadata for each in metadata.supported_protocols}
        classic.add(
            ClassicMember(
                member_id=member_id,
                instance_id=member.instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                rebalance_timeout_ms=member.rebalance_timeout_ms,
                session_timeout_ms=metadata.session_timeout_ms,
                protocol_type=CONSUMER_PROTOCOL,
                protocols=list(protocols.items()),
                session=classics.factory.new_session(group.group_id, member_id),
            )
        )
    protocol = classic.protocol_name = classic.select_protocol()
    assert protocol is not None, "every classic join checks that a common protocol remains"
    classic.subscribed_topics = classic.compute_subscribed_topics()
    for member_id, each in classic.members.items():
        each.assignment = encode_assignment(
            group.target(member_id), each.metadata(protocol), rules.image
        )
    assignments = {member_id: each.assignment for member_id, each in classic.members.items()}
    record = group_record(classic, assignments)
    if rebalance_reason is not None:
        # The log cannot say that a rebalance is pending. If the coordinator moves before it ends,
        # a generation that no member has makes them all join again.
        record.value.generation += 1
    change.records += [*group.tombstones(), record]

    def hand_over() -> None:
        log.info("group %s: downgraded to a classic group", classic.group_id)
        classics.start(classic, rebalance_reason, change)

    change.after_write(hand_over)


def _allows(config: BrokerConfig, direction: str) -> bool:
    return config.group_consumer_migration_policy.lower() in (direction, "bidirectional")
