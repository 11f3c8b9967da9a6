"""Hands out producer ids from blocks that the controller allocates (KIP-730).

Source: RPCProducerIdManager.
"""

from typing import TYPE_CHECKING, Final

from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.allocate_producer_ids import (
    AllocateProducerIdsRequest,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.controller_requests import ControllerRequests
    from kbroker.controller.channel import ControllerChannel

ALLOCATION: Final = "the allocation of producer ids"
# As in Kafka, the next block is fetched when this part of a block is left.
LEFT_AT_PREFETCH: Final = 0.1


class ProducerIdPool:
    """A broker's block of producer ids.

    Ids are never reused, and unused ones are lost at shutdown.
    """

    def __init__(
        self,
        controller: ControllerChannel,
        controller_requests: ControllerRequests,
        node_id: int,
        broker_epoch: Callable[[], int],
    ) -> None:
        self._controller = controller
        self._controller_requests = controller_requests
        self._node_id = node_id
        self._broker_epoch = broker_epoch
        self.base = 0  # added to each id; a test raises it when it takes the metadata back
        self._block = self._spare = range(0)
        self._used = 0  # of the block's ids

    async def next_id(self) -> int:
        """Return a new producer id. Raises RequestError if no block can be allocated in time."""
        while self._used == len(self._block):
            if self._spare:
                self._block, self._spare, self._used = self._spare, range(0), 0
                break
            try:
                await self._controller_requests.result(ALLOCATION, self._allocate)
            except RequestError as error:
                # There may be no controller, or this broker's epoch has just changed. Producers
                # would not retry those errors.
                raise RequestError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS) from error
        producer_id = self._block[self._used]
        self._used += 1
        if not self._spare and self._used > (1 - LEFT_AT_PREFETCH) * len(self._block):
            self._controller_requests.begin(ALLOCATION, self._allocate)
        return self.base + producer_id

    async def _allocate(self) -> None:
        response = await self._controller.send(
            AllocateProducerIdsRequest(broker_id=self._node_id, broker_epoch=self._broker_epoch())
        )
        if response.error_code:
            raise RequestError(ErrorCode(response.error_code))
        first = response.producer_id_start
        self._spare = range(first, first + response.producer_id_len)
