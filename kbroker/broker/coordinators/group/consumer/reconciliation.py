"""Moves one member towards its target assignment (Kafka's CurrentAssignmentBuilder).

A member first revokes what it loses, in its old epoch. Then it gets the new epoch, and each new
partition as soon as no other member owns it. So a partition never has two owners.
"""

from typing import TYPE_CHECKING

from .group import Current, MemberState, partitions_of, read_epochs, stored_epochs

if TYPE_CHECKING:
    from .group import ConsumerGroup, Epochs, Partition


def reconcile(
    group: ConsumerGroup, member_id: str, subscribed: frozenset[bytes], owned: set[Partition] | None
) -> Current:
    """Return the member's next current assignment.

    `subscribed` has the ids of its topics. `owned` is what it reports to own, or None if the
    request does not say.
    """
    current = group.current(member_id)
    epoch = current.member_epoch
    wanted = group.target(member_id)
    if (
        epoch != group.assignment_epoch
        and not current.partitions_pending_revocation
        and wanted == {each.topic_id: each.partitions for each in current.assigned_partitions}
        and subscribed.issuperset(wanted)
    ):
        # The common case in a large group: the rebalance changes only the member's epoch.
        return Current(group.assignment_epoch, epoch, group.STABLE, current.assigned_partitions)
    assigned = read_epochs(current.assigned_partitions, epoch)
    revoking = read_epochs(current.partitions_pending_revocation, epoch)

    def still_owns(partitions: Epochs) -> bool:
        return bool(partitions) and (owned is None or not owned.isdisjoint(partitions))

    def step(state: int, next_epoch: int, kept: Epochs, lost: Epochs) -> Current:
        # The stored list is reused, because Apache Kafka may have written it in another order.
        return Current(
            member_epoch=next_epoch,
            previous_member_epoch=epoch,
            state=state,
            assigned_partitions=current.assigned_partitions
            if kept == assigned
            else stored_epochs(kept),
            partitions_pending_revocation=stored_epochs(lost),
        )

    if group.is_reconciled(member_id) or still_owns(revoking):
        # It cannot advance, but loses the topics that it no longer subscribes to.
        kept = {each: since for each, since in assigned.items() if each[0] in subscribed}
        if len(kept) == len(assigned):
            return current
        lost = revoking | _without(assigned, kept)
        if still_owns(lost):
            return step(MemberState.UNREVOKED_PARTITIONS, epoch, kept, lost)
        return step(current.state, epoch, kept, revoking)

    target = [each for each in partitions_of(wanted) if each[0] in subscribed]
    kept = {each: assigned[each] for each in target if each in assigned}
    lost = _without(assigned, kept)
    if still_owns(lost):
        return step(MemberState.UNREVOKED_PARTITIONS, epoch, kept, lost)
    state = MemberState.STABLE
    for partition in target:
        if partition in kept:
            continue
        if group.is_owned(partition) and partition not in revoking:
            state = MemberState.UNRELEASED_PARTITIONS
        else:
            kept[partition] = group.assignment_epoch
    return step(state, group.assignment_epoch, kept, {})


def _without(partitions: Epochs, others: Epochs) -> Epochs:
    return {each: since for each, since in partitions.items() if each not in others}
