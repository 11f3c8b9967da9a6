"""The settings that only streams groups have: a group's own values over the broker's."""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.config import GroupConfig
from kbroker.wire.codes import ResourceType
from kbroker.wire.records.streams_group_metadata_value import LastAssignmentConfig

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage


class Settings(NamedTuple):
    """The values in effect for one group."""

    standby_count: int
    required_tags: tuple[str, ...]
    initial_delay_ms: int
    task_offset_interval_ms: int
    acceptable_recovery_lag: int

    def assignment_configs(self) -> list[LastAssignmentConfig]:
        """Return the settings that are stored with the group epoch, as a change raises it."""
        texts = {
            "num.standby.replicas": str(self.standby_count),
            "rack.aware.assignment.tags": ",".join(self.required_tags),
        }
        return [LastAssignmentConfig(key=key, value=text) for key, text in texts.items() if text]


def settings_of(group_id: str, broker: BrokerConfig, image: MetadataImage) -> Settings:
    """Return a group's settings within the broker's bounds, which may be newer than they are."""
    own = GroupConfig(image.configs.get((ResourceType.GROUP, group_id), {}), broker)
    return Settings(
        min(own.streams_num_standby_replicas, broker.group_streams_max_standby_replicas),
        own.streams_rack_aware_assignment_tags,
        own.streams_initial_rebalance_delay_ms,
        max(own.streams_task_offset_interval_ms, broker.group_streams_min_task_offset_interval_ms),
        own.streams_acceptable_recovery_lag,
    )
