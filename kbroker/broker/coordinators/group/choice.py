"""Chooses between the group coordinator and the one that Kafka 4.0 removed."""

from typing import TYPE_CHECKING

from .coordinator import GroupCoordinator
from .types import CONSUMER

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig


def coordinator_class(config: BrokerConfig) -> type[GroupCoordinator]:
    """Return the class that behaves as the group coordinator that Kafka would start."""
    if (
        not config.release.behaviour.has_old_group_coordinator
        or config.value("group.coordinator.new.enable")
        or CONSUMER.is_configured(config)
    ):
        return GroupCoordinator
    from .old_coordinator import OldGroupCoordinator

    return OldGroupCoordinator
