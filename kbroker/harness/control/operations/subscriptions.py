"""The topics that a group's consumers have subscribed to, according to the journal.

A coordinator forgets a subscription when its member leaves, even if nothing was committed for it.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.common.patterns import Pattern, PatternError
from kbroker.harness.control.activity import subscription
from kbroker.harness.control.targets import Filter

from .requests import find_entries

if TYPE_CHECKING:
    from kbroker.client.admin.groups import GroupDescription
    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.hub import Hub


async def last_subscribed(hub: Hub, cluster: Cluster, described: GroupDescription) -> set[str]:
    """Return the topics in the last subscription of each consumer, since the group's deletion."""
    group = described.group_id
    deletions, _ = await find_entries(hub, Filter("DeleteGroups", group=group), False, last=1)
    deleted_s = max((each.time_s for each in deletions), default=0)
    names: dict[tuple[int, str], list[str]] = {}
    regexes: dict[tuple[int, str], str] = {}
    for api in ("JoinGroup", "ConsumerGroupHeartbeat"):
        entries, _ = await find_entries(hub, Filter(api, group=group))
        for entry in (each for each in entries if each.time_s > deleted_s):
            body, consumer = entry.body, (entry.node, entry.connection_id)
            if body.get("member_epoch", 0) < 0:  # a consumer may unsubscribe as it closes
                continue
            if api == "JoinGroup" or body.get("subscribed_topic_names") is not None:
                names[consumer] = subscription(entry, body)
            if body.get("subscribed_topic_regex") is not None:
                regexes[consumer] = body["subscribed_topic_regex"]
    found = {name for each in names.values() for name in each}
    # The coordinator resolves the expressions of members, and applies their ACLs.
    for regex in sorted(set(regexes.values()) - {"", *described.patterns}):
        await cluster.refresh(None)
        with suppress(PatternError):  # the coordinator has refused it too
            pattern = Pattern(regex)
            topics = (each for each in cluster.topics.values() if not each.is_internal)
            found |= {each.name for each in topics if pattern.matches(each.name)}
    return found
