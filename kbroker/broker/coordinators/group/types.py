"""The table of group types whose assignments the coordinator computes (see `modern/`).

The package of a type is imported when a request or a record first needs it.
"""

from dataclasses import dataclass
from functools import cached_property
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, cast

if TYPE_CHECKING:
    from kbroker.common.releases.release import Release
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage

    from .consumer.rules import ConsumerRules
    from .modern.rules import ModernRules
    from .share.rules import ShareRules
    from .streams.rules import StreamsRules


@dataclass(frozen=True, eq=False)
class GroupType[RulesT: ModernRules[Any]]:
    """One row of the table."""

    name: str  # of its package, and the TYPE_NAME of its groups
    rules_name: str  # the subclass of ModernRules in the package's `rules` module
    feature: str
    record_types: tuple[int, ...]
    # Modules that `rules` does not import. A later import could find no free file descriptor.
    loaded_with_rules: tuple[str, ...] = ()

    @cached_property
    def rules_class(self) -> type[RulesT]:
        module = import_module(f"{__package__}.{self.name}.rules")
        for name in self.loaded_with_rules:
            import_module(f"{__package__}.{self.name}.{name}")
        return cast("type[RulesT]", getattr(module, self.rules_name))

    def rules_class_of(self, release: Release) -> type[RulesT]:
        """Return the rules of this type as the release has them."""
        if self is CONSUMER and release.behaviour.has_consumer_protocol_preview:
            module = import_module(f"{__package__}.{self.name}.preview")
            return cast("type[RulesT]", module.PreviewRules)
        return self.rules_class

    def is_configured(self, config: BrokerConfig) -> bool:
        return self.name in config.group_coordinator_rebalance_protocols

    def is_enabled(self, config: BrokerConfig, image: MetadataImage) -> bool:
        """Return True if both the broker's configuration and the feature level allow the type.

        A release from before the feature goes by the configuration alone.
        """
        return self.is_configured(config) and (
            image.features.get(self.feature, 0) > 0 or self.feature not in config.release.features
        )


CONSUMER: Final[GroupType[ConsumerRules]] = GroupType(
    "consumer",
    "ConsumerRules",
    "group.version",
    (3, 4, 5, 6, 7, 8, 16),
    loaded_with_rules=("classic_members",),
)
SHARE: Final[GroupType[ShareRules]] = GroupType(
    "share", "ShareRules", "share.version", (10, 11, 12, 13, 14, 15)
)
STREAMS: Final[GroupType[StreamsRules]] = GroupType(
    "streams", "StreamsRules", "streams.version", (17, 19, 20, 21, 22, 23)
)

GROUP_TYPES: Final[tuple[GroupType[Any], ...]] = (CONSUMER, SHARE, STREAMS)

TYPE_OF_RECORD: Final = {number: row for row in GROUP_TYPES for number in row.record_types}
TYPE_OF_NAME: Final = {row.name: row for row in GROUP_TYPES}
