"""The settings that govern delivery to one share group."""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.broker.coordinators.group.types import SHARE

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig, DynamicConfigs
    from kbroker.controller.image.metadata_image import MetadataImage

DEAD_LETTERS_SINCE: Final = 2  # the level of share.version
GROUPS_CACHED_MAX: Final = 2000


class Settings(NamedTuple):
    """A group's own values within the broker's bounds, or else the broker's values."""

    lock_duration_ms: int
    locks_max: int
    delivery_limit: int
    may_renew: bool
    reads_committed: bool
    offset_reset: str
    dead_letter_topic: str  # empty if there is no queue
    copies_dead_letters: bool


class SettingsCache:
    """Keeps the settings of groups until the metadata changes."""

    def __init__(self, config: BrokerConfig, configs: DynamicConfigs, image: MetadataImage) -> None:
        self._config = config
        self._configs = configs
        self._image = image
        self._offset = image.offset
        self._groups: dict[str, Settings] = {}

    def of(self, group_id: str) -> Settings:
        if self._offset != self._image.offset or len(self._groups) > GROUPS_CACHED_MAX:
            self._offset = self._image.offset
            self._groups.clear()
        if group_id not in self._groups:
            self._groups[group_id] = self._read(group_id)
        return self._groups[group_id]

    def _read(self, group_id: str) -> Settings:
        group = self._configs.group(group_id)

        def bounded(name: str) -> int:
            low, high = (
                getattr(self._config, f"group_share_{end}_{name}") for end in ("min", "max")
            )
            return int(min(max(getattr(group, f"share_{name}"), low), high))

        has_queue = self._image.features.get(SHARE.feature, 0) >= DEAD_LETTERS_SINCE
        return Settings(
            lock_duration_ms=bounded("record_lock_duration_ms"),
            locks_max=bounded("partition_max_record_locks"),
            delivery_limit=bounded("delivery_count_limit"),
            may_renew=group.share_renew_acknowledge_enable,
            reads_committed=group.share_isolation_level == "read_committed",
            offset_reset=group.share_auto_offset_reset,
            dead_letter_topic=group.errors_deadletterqueue_topic_name if has_queue else "",
            copies_dead_letters=has_queue and group.errors_deadletterqueue_copy_record_enable,
        )
