"""Tells whether a topic's retention will soon delete a record for its timestamp, and raises it."""

from typing import TYPE_CHECKING, Final

from kbroker.wire.codes import ConfigOperation, ResourceType

from .configs import Change, Resource, alter_configs, describe_configs

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster

    from .configs import Config

SOON_MS: Final = 86_400_000  # or half of a short retention


async def retention_by_timestamp(cluster: Cluster, topic: str) -> Config | None:
    """Return a topic's `retention.ms`, or None if a producer's timestamp makes no record expire.

    Raises ClientError.
    """
    resource = Resource(ResourceType.TOPIC, topic)
    configs = {each.name: each for each in (await describe_configs(cluster, [resource]))[resource]}
    values = {name: each.value for name, each in configs.items()}  # other brokers may lack keys
    if (
        int(values.get("retention.ms") or -1) < 0
        or "delete" not in str(values.get("cleanup.policy", "delete"))
        or values.get("message.timestamp.type") == "LogAppendTime"
    ):
        return None
    return configs["retention.ms"]


async def set_retention(cluster: Cluster, topic: str, retention_ms: int) -> None:
    """Set a topic's `retention.ms`. Raises ClientError."""
    change = Change(ConfigOperation.SET, "retention.ms", str(retention_ms))
    await alter_configs(cluster, Resource(ResourceType.TOPIC, topic), [change], validate_only=False)


def expires_soon(age_ms: int, retention_ms: int) -> bool:
    return age_ms >= retention_ms - min(SOON_MS, retention_ms // 2)
