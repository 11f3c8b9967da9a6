"""Finds the groups that `kafka-consumer-groups` acts on."""

from typing import TYPE_CHECKING

from kbroker.cli.shared.remote import check_complete
from kbroker.client.admin.groups import CONSUMER_PROTOCOL, CONSUMER_TYPE, list_groups
from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.controller.topic_names import CONSUMER_OFFSETS

if TYPE_CHECKING:
    from kbroker.client.admin.groups import GroupListing
    from kbroker.client.cluster import Cluster

    from .options import Options


def is_consumer_group(group: GroupListing) -> bool:
    """Return False for the groups of Connect, and for share and streams groups."""
    return group.type in ("", "classic", CONSUMER_TYPE) and group.protocol in (
        "",
        CONSUMER_PROTOCOL,
    )


async def consumer_groups(cluster: Cluster) -> list[GroupListing]:
    groups = [group for group in await list_groups(cluster) if is_consumer_group(group)]
    return hash_map_order(groups, lambda group: string_hash(group.group_id))


async def chosen_names(cluster: Cluster, options: Options) -> list[str]:
    """Return the names of --group, or those of all consumer groups for --all-groups."""
    if "all-groups" in options:
        await check_complete(cluster, CONSUMER_OFFSETS, "Groups")
        return [group.group_id for group in await consumer_groups(cluster)]
    return list(dict.fromkeys(options.all("group")))


class Reported(Exception):
    """An action has failed for some groups or partitions, and has printed why."""


def print_error(message: str) -> None:
    print(f"\nError: {message}")
