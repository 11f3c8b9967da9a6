"""Replicas on a full disk that are reported as lost, so that others replace them."""

from typing import TYPE_CHECKING, Any

import pytest
import trio
import trio.testing

from kbroker.broker.log_dirs.assignments import Assignments
from kbroker.broker.log_dirs.withdrawals import AGAIN_S, Withdrawals
from kbroker.controller.image.parts import LOST_DIRECTORY
from kbroker.storage.errors import DiskFull
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse,
)
from tests.kbroker.broker.broker_parts import NobodyThere
from tests.kbroker.broker.cluster_image import NODE_ID, directory_id
from tests.kbroker.broker.partitions.topic_logs import TopicLogs

if TYPE_CHECKING:
    from kbroker.wire.message import Request

OTHER = 2
HERE, ELSEWHERE = directory_id(NODE_ID), b"elsewhere......."


class Controller(NobodyThere):
    """A fake controller that records the directory assignments."""

    def __init__(self) -> None:
        self.told: list[bytes] = []
        self.may_answer = trio.Event()
        self.may_answer.set()

    async def send(self, request: Request[Any]) -> Any:
        assert isinstance(request, AssignReplicasToDirsRequest)
        await trio.lowlevel.checkpoint()
        self.told += [each.id for each in request.directories]
        await self.may_answer.wait()
        return AssignReplicasToDirsResponse()


@pytest.mark.parametrize(
    ("leader", "isr", "told"),
    [
        (NODE_ID, [NODE_ID, OTHER], [LOST_DIRECTORY, HERE]),
        (OTHER, [NODE_ID, OTHER], 3 * [LOST_DIRECTORY, HERE]),
        (NODE_ID, [NODE_ID], []),
        (OTHER, [OTHER], []),
    ],
    ids=["leader", "follower", "alone in sync", "not in sync"],
)
async def test_a_replica_on_a_full_disk_is_reported_lost_only_if_it_is_in_an_isr_with_others(
    autojump_clock: trio.testing.MockClock,
    nursery: trio.Nursery,
    leader: int,
    isr: list[int],
    told: list[bytes],
) -> None:
    """Appends fail three times at once. A leader is not replaced again before `AGAIN_S`."""
    rig, controller = TopicLogs(), Controller()
    rig.cluster.image.features["metadata.version"] = 30
    assignments = Assignments(controller, NODE_ID, lambda: 1)
    withdrawals = Withdrawals(assignments, rig.moves, rig.cluster.image, rig.table, rig.store)
    rig.store.on_full = withdrawals.withdraw
    await nursery.start(assignments.run)
    await nursery.start(withdrawals.run)
    await rig.publish(rig.cluster.add_topic("t", leader=leader, replicas=[NODE_ID, OTHER], isr=isr))

    async def fail() -> None:
        rig.disk.limit("/data/t-0", 0)
        with pytest.raises(DiskFull):
            rig.append(1)
        await trio.testing.wait_all_tasks_blocked()

    for _ in range(3):
        await fail()
    assert controller.told == told
    await trio.sleep(AGAIN_S)
    await fail()
    assert controller.told == told + told[:2]


@pytest.mark.parametrize(("is_offline", "told"), [(False, [HERE]), (True, [])])
async def test_a_replica_recorded_as_lost_is_assigned_again_unless_it_is_offline(
    nursery: trio.Nursery, is_offline: bool, told: list[bytes]
) -> None:
    rig, controller = TopicLogs(), Controller()
    assignments = Assignments(controller, NODE_ID, lambda: 1)
    withdrawals = Withdrawals(assignments, rig.moves, rig.cluster.image, rig.table, rig.store)
    await nursery.start(assignments.run)
    await rig.publish(rig.cluster.add_topic("t", replicas=[NODE_ID, OTHER]))
    partition = rig.partition
    if is_offline:
        partition.go_offline()
    withdrawals.correct(partition, LOST_DIRECTORY)
    await trio.testing.wait_all_tasks_blocked()
    assert controller.told == told


@pytest.mark.parametrize("fails_first", [True, False])
async def test_a_directory_move_and_a_full_disk_report_for_one_replica_do_not_deadlock(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery, fails_first: bool
) -> None:
    """The replica moves because its disk is full. Both must get the controller's response."""
    rig, controller = TopicLogs(), Controller()
    rig.cluster.image.features["metadata.version"] = 30
    assignments = Assignments(controller, NODE_ID, lambda: 1)
    withdrawals = Withdrawals(assignments, rig.moves, rig.cluster.image, rig.table, rig.store)
    await nursery.start(assignments.run)
    await nursery.start(withdrawals.run)
    await rig.publish(rig.cluster.add_topic("t", 2, replicas=[NODE_ID, OTHER]))
    controller.may_answer = trio.Event()
    if fails_first:
        withdrawals.withdraw(rig.partition)
        await trio.testing.wait_all_tasks_blocked()
    has_moved = assignments.assign(rig.partition.topic_id, 0, ELSEWHERE)
    if not fails_first:
        await trio.testing.wait_all_tasks_blocked()
        withdrawals.withdraw(rig.partition)
    controller.may_answer.set()
    with trio.fail_after(1):
        await has_moved.wait()
    await trio.testing.wait_all_tasks_blocked()
    assert controller.told[-1] == ELSEWHERE
    withdrawals.withdraw(rig.table.leader("t", 1))
    await trio.testing.wait_all_tasks_blocked()
    assert controller.told[-2:] == [LOST_DIRECTORY, HERE]
