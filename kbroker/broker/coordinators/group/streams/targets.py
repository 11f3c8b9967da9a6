"""Runs the assignor for a group and writes the target assignments that have changed."""

import logging
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text
from kbroker.wire.records.streams_group_target_assignment_member_value import TaskIds

from .assignor import Candidate, assign
from .group import NO_PROGRESS, Target
from .settings import settings_of
from .tasks import Tasks, by_subtopology

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.broker.coordinators.group.modern.change import Change
    from kbroker.broker.coordinators.group.modern.rules import ModernRules

    from .group import Progress, StreamsGroup
    from .layout import Layout

log = logging.getLogger("kbroker.groups")

INITIAL_DELAY: Final = "initial delay"  # the timer that holds back an empty group's assignment
# Above this many tasks, the targets get a batch of their own, from a timer that is due at once.
# Together with a member's current assignment, they could exceed max.message.bytes.
HEARTBEAT_TASKS_MAX: Final = 10_000
LARGE_ASSIGNMENT: Final = "large assignment"


def update_targets(
    rules: ModernRules[StreamsGroup],
    change: Change[StreamsGroup],
    layout: Layout,
    progress: Mapping[str, Progress],
) -> None:
    """Write the target assignment of the group epoch. It is empty while topics are not ready."""
    group = change.group
    members = {
        name: Candidate(
            member.process_id,
            Tasks.of(group.current(name)),
            progress.get(name, NO_PROGRESS).offsets,
        )
        for name, member in group.members.items()
    }
    parts = group.topology.subtopologies
    stateful = {each.subtopology_id for each in parts if each.state_changelog_topics}
    standby_count = settings_of(group.group_id, rules.config, rules.image).standby_count
    changed = {
        name: Target(
            active_tasks=by_subtopology(tasks.active, TaskIds),
            standby_tasks=by_subtopology(tasks.standby, TaskIds),
        )
        for name, tasks in assign(members, layout.task_counts, stateful, standby_count).items()
        if name not in group.targets or tasks != group.target(name)
    }
    rules.write_targets(change, changed, change.now.wall_ms)
    log.info(
        "group %s: epoch %d has %s and %s%s",
        group.group_id,
        group.epoch,
        count_text(len(members), "member"),
        count_text(sum(layout.task_counts.values()), "task"),
        f": {layout.problem[1]}" if layout.problem else "",
    )
