"""Lets a broker make sure that its metadata are current, before it deletes something by them."""

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from kbroker.controller.channel import ControllerChannel
    from kbroker.controller.controller import Controller

CATCH_UP_S: Final = 5.0
POLL_S: Final = 0.01

log = logging.getLogger("kbroker.cleaner")


class MetadataBarrier:
    """Compares this node's metadata with the active controller's high watermark."""

    def __init__(self, channel: ControllerChannel, controller: Controller) -> None:
        self._channel = channel
        self._controller = controller
        self._log_once = LogOnce(trio.current_time)

    async def wait(self) -> bool:
        """Wait until all metadata committed before this call are applied. Return False if not."""
        if self._controller.has_quorum:
            with trio.move_on_after(CATCH_UP_S), suppress(RequestError):
                committed_end = await self._high_watermark()
                # A poll is enough, since CATCH_UP_S bounds it.
                while self._controller.applied_offset < committed_end - 1:  # noqa: ASYNC110
                    await trio.sleep(POLL_S)
                return committed_end > 0  # a new controller does not know it at first
        return False

    async def _high_watermark(self) -> int:
        from kbroker.wire.messages.describe_quorum import (  # a start does without them
            DescribeQuorumRequest,
            DescribeQuorumRequestPartitionData,
            DescribeQuorumRequestTopicData,
        )

        topic = DescribeQuorumRequestTopicData(
            topic_name=CLUSTER_METADATA,
            partitions=[DescribeQuorumRequestPartitionData(partition_index=0)],
        )
        response = await self._channel.send(DescribeQuorumRequest(topics=[topic]))
        is_denied = response.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
        if is_denied and self._log_once.is_news("denied"):
            log.warning(
                "this broker's followers keep all tombstones and transaction markers, because its "
                "principal lacks the Describe permission on the cluster"
            )
        if response.error_code or response.topics[0].partitions[0].error_code:
            return -1
        return response.topics[0].partitions[0].high_watermark
