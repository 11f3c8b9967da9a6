"""Apache Kafka's names for metadata.version levels, and each release's feature levels.

`kbroker.common.releases` defines the levels. Source: MetadataVersion, Feature.defaultLevel.
"""

import re
from typing import TYPE_CHECKING

from .features import METADATA_VERSION

if TYPE_CHECKING:
    from kbroker.common.releases.release import Release


def metadata_level(name: str, release: Release) -> int | None:
    """Return the level for a name such as 4.0-IV1, or None if `release` lacks it.

    A release number such as 4.0 or 4.0.2 means that release's last level.
    """
    wanted = re.fullmatch(r"(\d+\.\d+)(?:\.\d+)?", name, re.ASCII)
    found = None
    for level, known in release.metadata_level_names.items():
        if known == name or (wanted is not None and known.partition("-")[0] == wanted[1]):
            found = level
    return found


def release_levels(metadata_level: int, release: Release) -> dict[str, int]:
    """Return the default levels of all features at this metadata.version.

    kraft.version is that of a dynamic quorum, as in Kafka's feature tool.
    """
    return {METADATA_VERSION: metadata_level, **release.default_levels(metadata_level)}
