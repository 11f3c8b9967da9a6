"""Owns the definitions of all keys, by subject, for each Kafka release that kbroker imitates."""

from typing import TYPE_CHECKING

from kbroker.common.releases.release import NEWEST

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import ConfiguredResource, Release
    from kbroker.config.definition.key import Key
    from kbroker.config.definition.values import Value


def known_keys(
    keys: Mapping[str, Key[Value]], release: Release, resource: ConfiguredResource
) -> Mapping[str, Key[Value]]:
    """Return the keys of `release`, given `keys`, those of the newest release."""
    if release is NEWEST:
        return keys
    from .by_release import keys_of_release

    return keys_of_release(keys, release, resource)
