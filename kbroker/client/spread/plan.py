"""The options of a spread, its stored positions, and the checks that precede any write.

The positions in the source are the offsets of a dedicated group. Its name has the ids of both
topics, so a recreated topic starts over. The offsets' metadata holds the options that a resumed
run must share.
"""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.admin.groups import (
    WITHOUT_MEMBERS,
    committed_offsets,
    fetch_commits,
    find_groups,
)
from kbroker.client.errors import ClientError
from kbroker.wire.uuids import uuid_text

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster


class SpreadPlan(NamedTuple):
    """The options of one run."""

    source: str
    target: str
    group_id: str | None = None  # the owner of the backlog; None spreads the whole source
    by_key: bool = False  # records with the same key keep their order
    moves_group: bool = False  # the group's offsets in the source follow the positions
    from_beginning: bool = False  # the user says that the group has skipped nothing in the target

    @property
    def moved_group_id(self) -> str | None:
        return self.group_id if self.moves_group else None


class StoredOptions(NamedTuple):
    """The options that all runs between two topics must share."""

    key_partitions: int  # the number of partitions that keys are hashed over; 0 if they are not
    group_id: str | None

    @property
    def metadata(self) -> str:
        return f"{self.key_partitions}:{self.group_id or ''}"


async def positions_group(cluster: Cluster, plan: SpreadPlan) -> str:
    """Return the id of the group that stores how far the source has been spread."""
    source, target = await cluster.topic(plan.source), await cluster.topic(plan.target)
    ids = f"{uuid_text(source.topic_id)}.{uuid_text(target.topic_id)}"
    return f"kbroker-spread.{plan.source}.{plan.target}.{ids}"


async def stored_options(cluster: Cluster, positions_id: str) -> StoredOptions | None:
    """Return the options of earlier runs, or None if none are stored (as by kbroker 0.1)."""
    for commit in (await fetch_commits(cluster, positions_id)).values():
        count, colon, group_id = commit.metadata.partition(":")
        if colon and count.isdecimal():
            return StoredOptions(int(count), group_id or None)
    return None


async def agreed_options(cluster: Cluster, plan: SpreadPlan, positions_id: str) -> StoredOptions:
    """Return the options to store. Raises ClientError if the plan contradicts an earlier run."""
    key_partitions = len(cluster.topics[plan.target].partitions) if plan.by_key else 0
    stored = await stored_options(cluster, positions_id)
    if stored is None:
        return StoredOptions(key_partitions, plan.group_id)
    began = f"The spread of {plan.source!r} over {plan.target!r} began"
    if plan.by_key != bool(stored.key_partitions):
        how = "with" if stored.key_partitions else "without"
        raise ClientError(
            f"{began} {how} --by-key, and a mix would lose the order of keys. Continue it {how} "
            "--by-key."
        )
    if key_partitions != stored.key_partitions:
        raise ClientError(
            f"{began} before partitions were added, so keys would lose their order. Finish it "
            "with --back --delete, and then spread the rest."
        )
    if stored.group_id is not None and plan.group_id not in (None, stored.group_id):
        raise ClientError(
            f"{began} with --group {stored.group_id}. Choose another target for {plan.group_id!r}."
        )
    return StoredOptions(key_partitions, plan.group_id or stored.group_id)


async def check_moved_group(cluster: Cluster, plan: SpreadPlan) -> None:
    """Raise ClientError if the group to be moved has members."""
    if plan.moved_group_id is not None:
        await check_without_members(cluster, plan.moved_group_id)


async def has_offsets(cluster: Cluster, group_id: str, topic: str) -> bool:
    """Return True if the group has committed an offset in the topic."""
    return any(name == topic for name, _ in await committed_offsets(cluster, group_id))


async def check_without_members(cluster: Cluster, group_id: str) -> None:
    """Raise ClientError if the group has members, which would overwrite its offsets."""
    listings = await find_groups(cluster, [group_id])
    if any(listing.state not in WITHOUT_MEMBERS for listing in listings.values()):
        raise ClientError(
            f"Group {group_id!r} has members, so its offsets cannot be moved. Stop its "
            "consumers, and run the command again: it goes on where it was."
        )
