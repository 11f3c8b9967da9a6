"""Hands out producer ids from blocks that the controller allocates (KIP-730).

Source: RPCProducerIdManager.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import trio

from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.allocate_producer_ids import (
    AllocateProducerIdsRequest,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.controller.channel import ControllerChannel


class ProducerIdPool:
    """A broker's block of producer ids.

    Ids are never reused, and unused ones are lost at shutdown.
    """

    def __init__(
        self, controller: ControllerChannel, node_id: int, broker_epoch: Callable[[], int]
    ) -> None:
        self._controller = controller
        self._node_id = node_id
        self._broker_epoch = broker_epoch
        self.base = 0  # added to each id; a test raises it when it takes the metadata back
        self._next = 0
        self._end = 0
        self._refill = trio.Lock()

    async def next_id(self) -> int:
        """Return a new producer id. Raises RequestError if no block can be allocated."""
        while self._next >= self._end:
            async with self._refill:
                if self._next < self._end:
                    break
                request = AllocateProducerIdsRequest(
                    broker_id=self._node_id, broker_epoch=self._broker_epoch()
                )
                # There may be no controller, or this broker's epoch has just changed. Producers
                # would not retry those errors.
                try:
                    response = await self._controller.send(request)
                except RequestError as error:
                    raise RequestError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS) from error
                if response.error_code:
                    raise RequestError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
                self._next = response.producer_id_start
                self._end = self._next + response.producer_id_len
        producer_id = self._next
        self._next += 1
        return self.base + producer_id
