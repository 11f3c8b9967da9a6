"""How the topics that coordinators keep their state in are created on first use."""

from typing import TYPE_CHECKING

from kbroker.config.checks.roles import meets_others
from kbroker.controller.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE
from kbroker.wire.messages.create_topics import CreatableTopic, CreatableTopicConfig

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig


def internal_topic(name: str, config: BrokerConfig) -> CreatableTopic:
    """Build the CreateTopics entry for a coordinator's topic, with Kafka's configuration.

    It has one replica if there can be no other broker. Otherwise creation must wait for as many
    brokers as the replication factor, or the topic would have too few replicas permanently.
    """
    if name == CONSUMER_OFFSETS:
        return _consumer_offsets(config)
    if name == SHARE_GROUP_STATE:
        return _share_group_state(config)
    assert name == TRANSACTION_STATE, f"{name} belongs to no coordinator"
    return _transaction_state(config)


def _consumer_offsets(config: BrokerConfig) -> CreatableTopic:
    """Configure __consumer_offsets like GroupCoordinatorService.groupMetadataTopicConfigs."""
    configs = {
        "cleanup.policy": "compact",
        "compression.type": "producer",
        "segment.bytes": str(config.offsets_topic_segment_bytes),
    }
    return _topic(
        CONSUMER_OFFSETS,
        config.offsets_topic_num_partitions,
        config.offsets_topic_replication_factor if meets_others(config) else 1,
        configs,
    )


def _transaction_state(config: BrokerConfig) -> CreatableTopic:
    """Configure __transaction_state like TransactionCoordinator.transactionStateTopicConfigs.

    A single broker satisfies min ISR, since no more replicas can be in sync.
    """
    configs = {
        "cleanup.policy": "compact",
        "compression.type": "uncompressed",
        "min.insync.replicas": str(config.transaction_state_log_min_isr),
        "segment.bytes": str(config.transaction_state_log_segment_bytes),
        "unclean.leader.election.enable": "false",
    }
    return _topic(
        TRANSACTION_STATE,
        config.transaction_state_log_num_partitions,
        config.transaction_state_log_replication_factor if meets_others(config) else 1,
        configs,
    )


def _share_group_state(config: BrokerConfig) -> CreatableTopic:
    """Return the share coordinator's topic, which the coordinator prunes by itself."""
    configs = {
        "cleanup.policy": "delete",
        "compression.type": "producer",
        "min.insync.replicas": str(config.share_coordinator_state_topic_min_isr),
        "retention.ms": "-1",
        "segment.bytes": str(config.share_coordinator_state_topic_segment_bytes),
    }
    return _topic(
        SHARE_GROUP_STATE,
        config.share_coordinator_state_topic_num_partitions,
        config.share_coordinator_state_topic_replication_factor if meets_others(config) else 1,
        configs,
    )


def _topic(
    name: str, partition_count: int, replication_factor: int, configs: dict[str, str]
) -> CreatableTopic:
    return CreatableTopic(
        name=name,
        num_partitions=partition_count,
        replication_factor=replication_factor,
        configs=[CreatableTopicConfig(name=name, value=value) for name, value in configs.items()],
    )
