"""Tells the controller which log directory holds each replica of this broker.

If a replica is assigned several times, the last one counts. An assignment that could not be sent is
sent again, as is one that is repeated while its request is in flight. Source: AssignmentsManager.
"""

import logging
from itertools import islice
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.common.jobs import keep_running
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsRequestDirectoryData,
    AssignReplicasToDirsRequestPartitionData,
    AssignReplicasToDirsRequestTopicData,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Mapping

    from kbroker.controller.channel import ControllerChannel

ASSIGNMENTS_A_REQUEST_MAX: Final = 2250  # MAX_ASSIGNMENTS_PER_REQUEST
RETRY_S: Final = 0.5

Replica = tuple[bytes, int]  # topic id, partition

log = logging.getLogger("kbroker.assignments")


class Assignments:
    """Queues a broker's directory assignments until `run` sends them."""

    def __init__(
        self, controller: ControllerChannel, node_id: int, broker_epoch: Callable[[], int]
    ) -> None:
        self._controller = controller
        self._node_id = node_id
        self._broker_epoch = broker_epoch
        self._wanted: dict[Replica, bytes] = {}
        self._sent: set[Replica] = set()  # in the last request, and not assigned since
        self._accepted: dict[Replica, trio.Event] = {}
        self._changed = trio.Event()
        self._log_once = LogOnce(trio.current_time)

    def assign(self, topic_id: bytes, index: int, directory_id: bytes) -> trio.Event:
        """Queue an assignment and return an event for its completion.

        The event is set when the controller accepts it or does not know the replica, or when a
        later assignment replaces it.
        """
        replica = (topic_id, index)
        self._sent.discard(replica)
        if self._wanted.get(replica) != directory_id:
            if replica in self._accepted:
                self._accepted[replica].set()
            self._wanted[replica] = directory_id
            self._accepted[replica] = trio.Event()
        self._changed.set()
        return self._accepted[replica]

    def is_due(self, topic_id: bytes, index: int) -> bool:
        """Return True if the replica's assignment has yet to reach the controller."""
        return (topic_id, index) in self._wanted

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Send assignments to the controller until cancelled."""
        task_status.started()
        while True:
            await self._changed.wait()
            self._changed = trio.Event()
            await keep_running("reporting the directories of replicas", self._tell_all)

    async def tell_once(self, *, without: Container[Replica]) -> None:
        """Send what is queued, before `run` begins. Raises RequestError if a request fails.

        A replica for which the controller fails stays queued.
        """
        await self._tell({key: each for key, each in self._wanted.items() if key not in without})

    async def _tell_all(self) -> None:
        while self._wanted:
            try:
                if await self._tell(dict(islice(self._wanted.items(), ASSIGNMENTS_A_REQUEST_MAX))):
                    continue
            except RequestError as error:
                if self._log_once.is_news(str(error)):
                    log.warning(
                        "cannot report the directories of replicas to the controller yet: %s", error
                    )
            await trio.sleep(RETRY_S)

    async def _tell(self, assignments: Mapping[Replica, bytes]) -> bool:
        """Return False if the controller fails for some. Raises RequestError if it does for all."""
        self._sent = set(assignments)
        try:
            failed = await send_assignments(
                self._controller, self._node_id, self._broker_epoch(), assignments
            )
        except RequestError as error:
            if error.code is ErrorCode.UNSUPPORTED_VERSION:
                # This metadata.version has no directories. Do not wait for an upgrade.
                self._settle(assignments.keys())
                return True
            raise
        # A partition unknown to the controller is deleted, or will be assigned again.
        self._settle(each for each in assignments if each not in failed)
        return not failed

    def _settle(self, replicas: Iterable[Replica]) -> None:
        """Mark the assignments as done, except those that were made again meanwhile."""
        for replica in replicas:
            if replica in self._sent:
                del self._wanted[replica]
                self._accepted.pop(replica).set()


async def send_assignments(
    controller: ControllerChannel,
    node_id: int,
    broker_epoch: int,
    assignments: Mapping[Replica, bytes],
) -> set[Replica]:
    """Send assignments once, and return the replicas for which the controller has failed.

    Raises RequestError if a request fails as a whole.
    """
    failed: set[Replica] = set()
    left = iter(assignments.items())
    while some := dict(islice(left, ASSIGNMENTS_A_REQUEST_MAX)):
        response = await controller.send(_request(node_id, broker_epoch, some))
        if response.error_code:
            raise RequestError(ErrorCode(response.error_code))
        failed.update(
            (topic.topic_id, partition.partition_index)
            for directory in response.directories
            for topic in directory.topics
            for partition in topic.partitions
            if partition.error_code == ErrorCode.UNKNOWN_SERVER_ERROR
        )
    return failed


def _request(
    node_id: int, broker_epoch: int, assignments: Mapping[Replica, bytes]
) -> AssignReplicasToDirsRequest:
    by_directory: dict[bytes, dict[bytes, list[int]]] = {}
    for (topic_id, index), directory_id in assignments.items():
        by_directory.setdefault(directory_id, {}).setdefault(topic_id, []).append(index)
    return AssignReplicasToDirsRequest(
        broker_id=node_id,
        broker_epoch=broker_epoch,
        directories=[
            AssignReplicasToDirsRequestDirectoryData(
                id=directory_id,
                topics=[
                    AssignReplicasToDirsRequestTopicData(
                        topic_id=topic_id,
                        partitions=[
                            AssignReplicasToDirsRequestPartitionData(partition_index=index)
                            for index in indexes
                        ],
                    )
                    for topic_id, indexes in topics.items()
                ],
            )
            for directory_id, topics in by_directory.items()
        ],
    )
