"""Moves one member a step towards its target assignment.

A member first confirms that it has given up tasks, and only then gets new ones. A task becomes
active when nobody else runs it. The threads of a process share a state directory, so a member
also waits while another one in its process has the task in any role.
"""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH, STATIC_LEAVE_EPOCH, replaced
from kbroker.wire.records.streams_group_current_member_assignment_value import TaskIds

from .group import Current, MemberState
from .tasks import Tasks, by_subtopology, flatten

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.common.releases.behaviour import Behaviour

    from .group import StreamsGroup
    from .tasks import Task


def reconcile(
    group: StreamsGroup, member_id: str, owned: Tasks | None, behaviour: Behaviour
) -> Current:
    """Return a member's next assignment. `owned` is None if its heartbeat lists no tasks."""
    current = group.current(member_id)
    was_revoking = current.state == MemberState.UNREVOKED_TASKS
    if was_revoking and _may_own(owned, _pending(current)):
        return current
    held, target = Tasks.of(current), group.target(member_id)
    promoted = demoted = frozenset[tuple[str, int]]()
    if behaviour.changes_task_roles_in_place:
        promoted, demoted = held.standby & target.active, held.active & target.standby
    active = held.active & target.active
    standby = (held.standby & target.standby) | promoted | demoted
    revoked = Tasks(held.active - active, held.standby - standby)
    epochs = assignment_epochs(current)
    if any(revoked) and _may_own(owned, revoked):
        state, epoch = MemberState.UNREVOKED_TASKS, current.member_epoch + was_revoking
    else:
        process_id, epoch = group.members[member_id].process_id, group.assignment_epoch
        wanted = sorted((target.active - active) | (target.standby - standby))
        free = promoted | {task for task in wanted if not group.is_in_process(task, process_id)}
        granted = {task for task in sorted(free & target.active) if task not in group.active_tasks}
        epochs |= dict.fromkeys(sorted(granted), epoch)
        active, standby = active | granted, (standby - granted) | (free & target.standby)
        is_complete, revoked = Tasks(active, standby) == target, Tasks()
        state = MemberState.STABLE if is_complete else MemberState.UNRELEASED_TASKS
    return Current(
        member_epoch=epoch,
        previous_member_epoch=current.member_epoch,
        state=state,
        active_tasks=_with_epochs(active, epochs),
        standby_tasks=by_subtopology(standby, TaskIds),
        active_tasks_pending_revocation=_with_epochs(revoked.active, epochs),
        standby_tasks_pending_revocation=by_subtopology(revoked.standby, TaskIds),
    )


def suspend(current: Current) -> Current:
    """Return the assignment of a static member that has left and will come back."""
    # Its successor starts at epoch 0, and must be able to commit for these tasks.
    epochs = dict.fromkeys(flatten(current.active_tasks), JOIN_EPOCH)
    return replaced(
        current,
        member_epoch=STATIC_LEAVE_EPOCH,
        active_tasks=_with_epochs(epochs, epochs),
        active_tasks_pending_revocation=[],
        standby_tasks_pending_revocation=[],
    )


def assignment_epochs(current: Current) -> dict[Task, int]:
    """Return the member epoch since which the member has had each task that it may be running."""
    epochs: dict[Task, int] = {}
    for entry in current.active_tasks + current.active_tasks_pending_revocation:
        tasks, stored = flatten([entry]), entry.assignment_epochs or []
        if len(stored) != len(tasks):  # older records have none
            stored = [current.member_epoch] * len(tasks)
        epochs.update(zip(tasks, stored, strict=True))
    return epochs


def _may_own(owned: Tasks | None, tasks: Tasks) -> bool:
    return owned is None or owned.overlaps(tasks)


def _pending(current: Current) -> Tasks:
    return Tasks(
        frozenset(flatten(current.active_tasks_pending_revocation)),
        frozenset(flatten(current.standby_tasks_pending_revocation)),
    )


def _with_epochs(tasks: Iterable[Task], epochs: Mapping[Task, int]) -> list[TaskIds]:
    entries = by_subtopology(tasks, TaskIds)
    for entry in entries:
        entry.assignment_epochs = [epochs[task] for task in flatten([entry])]
    return entries
