"""Asks the controller to commit the ISRs that leaders want (AlterPartition, KIP-497).

One request is in flight at a time, and changes are batched meanwhile. Source:
DefaultAlterPartitionManager, ReplicaManager.maybeShrinkIsr.
"""

import logging
import math
from itertools import islice
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.broker.partitions.isr_upkeep import check_followers, isr_decided, isr_refused
from kbroker.common.jobs import keep_running
from kbroker.common.stall_guard import StallGuard
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.alter_partition import (
    AlterPartitionRequest,
    AlterPartitionRequestPartitionData,
    AlterPartitionRequestTopicData,
    BrokerState,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.broker.partitions.followers import IsrChange
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.config import BrokerConfig
    from kbroker.controller.channel import ControllerChannel
    from kbroker.controller.image.delta import ImageDelta
    from kbroker.controller.image.metadata_image import MetadataImage

RETRY_S: Final = 0.05
REFUSED_S: Final = 0.5  # delay before leaders reconsider a rejected change
CHANGES_A_REQUEST_MAX: Final = 5_000
# Errors that are not retried: the controller has newer state or has applied the change, and the
# next metadata will show it.
FINAL: Final = frozenset(
    (
        *(ErrorCode.INELIGIBLE_REPLICA, ErrorCode.OPERATION_NOT_ATTEMPTED),
        *(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID),
        *(ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.INVALID_UPDATE_VERSION),
        *(ErrorCode.INVALID_REQUEST, ErrorCode.NEW_LEADER_ELECTED),
    )
)

log = logging.getLogger("kbroker.replication")


class IsrChanges:
    """Queues a broker's ISR changes until `run` sends them."""

    def __init__(
        self,
        controller: ControllerChannel,
        image: MetadataImage,
        config: BrokerConfig,
        table: PartitionTable,
        own_epoch: Callable[[], int],
    ) -> None:
        self._controller = controller
        self._image = image
        self._config = config
        self._table = table
        self._own_epoch = own_epoch
        self._wanted: dict[Partition, IsrChange] = {}
        self._is_wanted = trio.Event()
        self._refused: dict[Partition, None] = {}
        self._have_brokers_changed = trio.Event()
        self._guard = StallGuard()
        self._log_once = LogOnce(trio.current_time)

    # The IsrKeeper interface

    def now_ms(self) -> int:
        return self._guard.now_ms()

    def lag_ms_max(self) -> int:
        return self._config.replica_lag_time_max_ms

    def broker_epoch(self, broker_id: int) -> int | None:
        broker = self._image.brokers.get(broker_id)
        return broker.epoch if broker is not None and broker.is_active else None

    def ask(self, partition: Partition, change: IsrChange) -> None:
        self._wanted[partition] = change
        self._is_wanted.set()

    def on_metadata(self, delta: ImageDelta) -> None:
        """Recheck followers when brokers change, since a fenced one may be back."""
        if delta.brokers_changed:
            self._have_brokers_changed.set()

    # In the background

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Send ISR changes and check followers until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(keep_running, "sending ISR changes", self._tell)
            nursery.start_soon(keep_running, "the check of followers", self._check)
            task_status.started()

    async def _check(self) -> None:
        """Check for lagging followers twice per replica.lag.time.max.ms."""
        while True:
            await self._guard.sleep(math.ceil(self.lag_ms_max() / 2), self._have_brokers_changed)
            self._have_brokers_changed = trio.Event()
            await self._check_all()

    async def _check_all(self) -> None:
        turns = Turns()
        for partition in self._table:
            await turns.step()
            check_followers(partition)

    async def _tell(self) -> None:
        while True:
            with trio.move_on_after(REFUSED_S if self._refused else math.inf):
                await self._is_wanted.wait()
            refused, self._refused = self._refused, {}
            for partition in refused:
                check_followers(partition)
            self._is_wanted = trio.Event()
            await keep_running("sending ISR changes", self._send_wanted)

    async def _send_wanted(self) -> None:
        while self._wanted:
            some = dict(islice(self._wanted.items(), CHANGES_A_REQUEST_MAX))
            if not await self._ask_controller(some):
                await trio.sleep(RETRY_S)

    async def _ask_controller(self, changes: Mapping[Partition, IsrChange]) -> bool:
        """Send the ISR changes to the controller. Return True if none needs a retry."""
        try:
            request = isr_request(changes, self._config.node_id, self._own_epoch())
            response = await self._controller.send(request)
            if response.error_code:
                raise RequestError(ErrorCode(response.error_code))
        except RequestError as error:
            if self._log_once.is_news(str(error)):
                log.warning("cannot send ISR changes to the controller yet: %s", error)
            self._drop_old(changes)
            return False
        answers = {
            (topic.topic_id, each.partition_index): each
            for topic in response.topics
            for each in topic.partitions
        }
        is_done = True
        for partition, change in changes.items():
            answer = answers.get((partition.topic_id, partition.index))
            code = ErrorCode.UNKNOWN_SERVER_ERROR if answer is None else answer.error_code
            if code and code not in FINAL:
                is_done = False
                self._drop_old({partition: change})
                continue
            if self._wanted.get(partition) is change:
                del self._wanted[partition]
            if code or answer is None:
                self._refused[partition] = None
                isr_refused(partition, change, ErrorCode(code))
            else:
                isr_decided(
                    partition, change, answer.isr, answer.leader_epoch, answer.partition_epoch
                )
        return is_done

    def _drop_old(self, changes: Mapping[Partition, IsrChange]) -> None:
        """Drop the changes that their leaders no longer want."""
        for partition, change in changes.items():
            followers = partition.followers
            if self._wanted.get(partition) is change and (
                followers is None or followers.change is not change
            ):
                del self._wanted[partition]


def isr_request(
    changes: Mapping[Partition, IsrChange], node_id: int, own_epoch: int
) -> AlterPartitionRequest:
    """Build an AlterPartition request from broker `node_id` at broker epoch `own_epoch`."""
    topics: dict[bytes, AlterPartitionRequestTopicData] = {}
    for partition, change in changes.items():
        topic = topics.setdefault(
            partition.topic_id, AlterPartitionRequestTopicData(topic_id=partition.topic_id)
        )
        topic.partitions.append(
            AlterPartitionRequestPartitionData(
                partition_index=partition.index,
                leader_epoch=change.leader_epoch,
                partition_epoch=change.partition_epoch,
                new_isr_with_epochs=[
                    BrokerState(
                        broker_id=broker_id,
                        broker_epoch=own_epoch if broker_id == node_id else epoch,
                    )
                    for broker_id, epoch in change.isr
                ],
            )
        )
    return AlterPartitionRequest(
        broker_id=node_id, broker_epoch=own_epoch, topics=list(topics.values())
    )
