"""Broker operations that a drill needs only for a service that consumes in a share group.

The functions raise ClientError or ControlError.
"""

from typing import TYPE_CHECKING, Final

from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.records.reading import BEGINNING, Isolation, Reader
from kbroker.harness.control.operations import perform
from kbroker.wire.codes import ConfigSource, ResourceType

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.client.records.reading import ConsumedRecord
    from kbroker.harness.control.hub import Hub

OFFSET_RESET: Final = "share.auto.offset.reset"


async def start_at_earliest(hub: Hub, cluster: Cluster, group: str) -> None:
    """Set a group's `share.auto.offset.reset` to earliest, unless the service or --setup set it.

    With the default, a partition in which nothing was acknowledged begins at its end again after
    each restart of its leader or of the service. No client setting prevents that loss.
    """
    resource = Resource(ResourceType.GROUP, group)
    configs = (await describe_configs(cluster, [resource]))[resource]
    if any(e.name == OFFSET_RESET and e.source is ConfigSource.DEFAULT_CONFIG for e in configs):
        await perform(hub, "configs.set", {"group": group, "configs": {OFFSET_RESET: "earliest"}})


async def expire_locks(hub: Hub, groups: Iterable[str]) -> list[str]:
    """Expire the record locks of share groups now, and return the groups that had any."""
    return [e for e in groups if (await perform(hub, "expire.locks", {"group": e}))["count"]]


async def records_at(
    cluster: Cluster, where: TopicPartition, offsets: range
) -> list[ConsumedRecord]:
    """Read the records at a range of offsets in a partition, except any that were deleted."""
    reader = Reader(cluster, {where: offsets.start}, Isolation.READ_UNCOMMITTED, BEGINNING)
    found: list[ConsumedRecord] = []
    while (position := reader.positions[where]) < offsets.stop:
        found += [e for batch in await reader.read(0) for e in batch if e.offset in offsets]
        if reader.positions[where] == position:
            break
    return found
