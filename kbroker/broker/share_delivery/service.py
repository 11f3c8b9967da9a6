"""Puts together the parts that serve share groups on one broker."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.share.coordinator import ShareCoordinator

from .delivery import Delivery
from .group_state import GroupState
from .offsets import ShareOffsets
from .persister import Persister

if TYPE_CHECKING:
    from .host import ShareHost


class ShareService:
    """The parts that handlers use."""

    def __init__(self, host: ShareHost) -> None:
        self.coordinator = ShareCoordinator(
            host.config, host.image, host.clock, host.table, host.ensure_topic
        )
        persister = Persister(host, self.coordinator)
        self.group_state = GroupState(host, persister)
        self.offsets = ShareOffsets(host, persister, self.group_state)
        self.delivery = Delivery(host, persister)
        self.coordinator.begin_large_loads()
        host.spawn(self.coordinator.run)
        host.spawn(self.coordinator.run_pruning)
