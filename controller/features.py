"""Feature levels: the ranges that a release supports, and the defaults for a new cluster.

`kbroker.common.releases` defines the levels. Source: KIP-584, KIP-1022.
"""

from functools import cache
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import Release

METADATA_VERSION: Final = "metadata.version"
ELIGIBLE_LEADER_REPLICAS: Final = "eligible.leader.replicas.version"
KRAFT_VERSION: Final = "kraft.version"

# The metadata.version that introduced each capability.
BOOTSTRAP_SINCE: Final = 4  # 3.3-IV0
CONTROLLED_SHUTDOWN_SINCE: Final = 7  # 3.3-IV3
MIGRATION_SINCE: Final = 8  # 3.4-IV0
SCRAM_SINCE: Final = 11  # 3.5-IV2
ISR_SHRINKS_IN_ITS_EPOCH_SINCE: Final = 12  # 3.6-IV0
METADATA_TRANSACTIONS_SINCE: Final = 13  # 3.6-IV1
DELEGATION_TOKENS_SINCE: Final = 14  # 3.6-IV2
CONTROLLER_REGISTRATION_SINCE: Final = 15  # 3.7-IV0
DIRECTORY_ASSIGNMENT_SINCE: Final = 17  # 3.7-IV2
ELR_SINCE: Final = 23  # 4.0-IV1
CORDONED_DIRECTORIES_SINCE: Final = 30  # 4.3-IV0
CIDR_HOSTS_SINCE: Final = 32  # 4.4-IV1
CONTROLLER_UNREGISTRATION_SINCE: Final = 33  # 4.4-IV2

# Kafka 3.9 also advertises the levels of KRaft's previews, which have other records and rules.
LOWEST_RUNNABLE: Final = 7  # 3.3-IV3
PREVIEW_LEVELS: Final = (
    f"kbroker cannot run at the levels of KRaft's previews, below {LOWEST_RUNNABLE} (3.3-IV3)"
)


class UnsupportedLevel(ValueError):
    """The cluster runs at an unsupported feature level, which the message names."""


class FeatureLevels:
    """The feature levels of a node that acts as a given Kafka release.

    `supported` has the lowest and highest level of each feature. `fresh` has the levels that
    `kafka-storage format` gives a new cluster. It omits kraft.version, which starts at 0 without a
    record.
    """

    __slots__ = ("_release", "fresh", "supported")

    def __init__(self, release: Release) -> None:
        self._release = release
        metadata_levels = release.metadata_level_names
        self.supported: Mapping[str, tuple[int, int]] = {
            METADATA_VERSION: (min(metadata_levels), max(metadata_levels)),
            **{name: (0, latest) for name, latest in sorted(release.features.items())},
        }
        self.fresh = self.at(max(metadata_levels))

    def at(self, metadata_level: int) -> Mapping[str, int]:
        """Return the feature levels of a new cluster that starts at this metadata.version."""
        others = sorted(self._release.default_levels(metadata_level).items())
        return {
            METADATA_VERSION: metadata_level,
            **{name: level for name, level in others if name != KRAFT_VERSION},
        }

    def dependencies(self, feature: str, level: int) -> Mapping[str, int]:
        """Return the levels of other features that this level of `feature` requires."""
        return {} if feature == METADATA_VERSION else self._release.dependencies(feature, level)

    def loses_metadata(self, current: int, lower: int) -> bool:
        """Return True if downgrading metadata.version to `lower` might lose metadata."""
        changes = self._release.metadata_changes
        return any(level in changes for level in range(lower + 1, current + 1))

    def check(self, name: str, level: int) -> None:
        """Raise UnsupportedLevel unless this release supports the feature at `level`."""
        if name == KRAFT_VERSION:
            return  # Its level is in control records, not in metadata records.
        low, high = self.supported.get(name, (0, 0))
        if low <= level <= high:
            if name == METADATA_VERSION and level < LOWEST_RUNNABLE:
                raise UnsupportedLevel(f"{name} is at level {level}, but {PREVIEW_LEVELS}")
            return
        if high == 0:
            raise UnsupportedLevel(
                f"{name} is at level {level}, but this broker does not know this feature"
            )
        whose = "a later" if level > high else "an earlier"
        raise UnsupportedLevel(
            f"{name} is at level {level}, from {whose} Kafka, but this broker, which answers as "
            f"Apache Kafka {self._release.name}, supports {low} to {high}"
        )


@cache
def levels_of(release: Release) -> FeatureLevels:
    """Return the shared FeatureLevels of a release."""
    return FeatureLevels(release)
