"""The `simple` assignor of share groups.

Every partition gets a member and every member a partition. With more members than partitions, each
partition is shared by about equally many. Members keep what they have where the balance allows.
"""

from collections import deque
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .group import PartitionId

NAME: Final = "simple"


def assign(
    subscriptions: Mapping[str, frozenset[bytes]],
    topics: Mapping[bytes, Sequence[int]],
    previous: Mapping[str, Sequence[PartitionId]],
) -> dict[str, list[PartitionId]]:
    """Return the sorted partitions of each member. `topics` has the assignable partitions.

    Equal subscriptions are balanced over all their topics together, and others topic by topic.
    """
    distinct = set(subscriptions.values())
    topic_ids = [each for each in topics if any(each in one for one in subscriptions.values())]
    pools = [topic_ids] if len(distinct) == 1 else [[each] for each in topic_ids]
    assignment: dict[str, list[PartitionId]] = {member: [] for member in subscriptions}
    for pool in pools:
        partitions = [(topic_id, index) for topic_id in pool for index in topics[topic_id]]
        if partitions:
            held = {m: previous[m] for m, wanted in subscriptions.items() if pool[0] in wanted}
            for member, share in _balance(partitions, held).items():
                assignment[member] += share
    return {member: sorted(share) for member, share in assignment.items()}


def _balance(
    partitions: list[PartitionId], previous: Mapping[str, Sequence[PartitionId]]
) -> dict[str, list[PartitionId]]:
    sharing = -(-len(previous) // len(partitions))
    seats = dict.fromkeys(partitions, sharing)
    held = {member: [each for each in old if each in seats] for member, old in previous.items()}
    # The larger quotas go to the members that hold the most, so that less has to move.
    members = sorted(held, key=lambda member: -len(held[member]))
    quota, extra = divmod(sharing * len(partitions), len(members))
    quotas = {member: quota + (rank < extra) for rank, member in enumerate(members)}
    shares: dict[str, list[PartitionId]] = {member: [] for member in members}
    for member in members:
        for partition in held[member]:
            if seats[partition] and len(shares[member]) < quotas[member]:
                seats[partition] -= 1
                shares[member].append(partition)
    free = deque(each for turn in range(sharing, 0, -1) for each in seats if seats[each] >= turn)
    for member, share in shares.items():
        for _ in range(len(free)):
            if len(share) == quotas[member]:
                break
            if sharing > 1 and free[0] in share:
                free.rotate(-1)
            else:
                share.append(free.popleft())
    return shares
