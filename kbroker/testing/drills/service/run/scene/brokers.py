"""Does to the brokers what the trouble of a round asks for, and logs each success."""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING

from kbroker.client.transactional_producer import fence_producer
from kbroker.harness.control.drills.troubles.events import Performed
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.operations import perform

if TYPE_CHECKING:
    from kbroker.harness.control.messages import Fields
    from kbroker.testing.drills.service.run.session import Session


class RoundBrokers:
    def __init__(self, session: Session) -> None:
        self._session, self._hub = session, session.stage.hub

    @property
    def nodes(self) -> list[int]:
        coordinators = {each.coordinator for each in self._session.reading.groups}
        return sorted(self._hub.nodes, key=lambda node_id: node_id in coordinators)

    @property
    def groups(self) -> list[str]:
        return [each.group_id for each in self._session.reading.groups if each.members]

    async def perform(self, operation: str, **arguments: object) -> Fields:
        await self._session.stage.catch_up()  # a node that is killed takes its events with it
        result = await perform(self._hub, operation, arguments)
        self._session.log.add(Performed(time.monotonic(), operation))
        return result

    async def start_all(self) -> None:
        async with plain_nursery() as nursery:
            for node_id in self.nodes:
                nursery.start_soon(partial(self.perform, "start", node=node_id))
        await self._hub.wait_for_leaders()

    async def fence(self, transactional_id: str) -> None:
        async with self._hub.client() as cluster:
            await fence_producer(cluster, transactional_id)
        self._session.log.add(Performed(time.monotonic(), "fence"))

    async def wait_for_leaders(self) -> bool:
        if has_majority := await self._hub.lost_majority() is None:
            await self._hub.wait_for_leaders()
        return has_majority
