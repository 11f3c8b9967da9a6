"""Puts together the parts that serve share groups on one broker."""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.share.coordinator import ShareCoordinator

from .delivery import Delivery
from .group_state import GroupState
from .offsets import ShareOffsets
from .persister import Persister

if TYPE_CHECKING:
    from .context import ShareContext


class ShareService:
    """The parts that handlers use."""

    def __init__(self, context: ShareContext) -> None:
        self.coordinator = ShareCoordinator(
            context.config, context.image, context.clock, context.table, context.ensure_topic
        )
        persister = Persister(context, self.coordinator)
        self.group_state = GroupState(context, persister)
        self.offsets = ShareOffsets(context, persister, self.group_state)
        self.delivery = Delivery(context, persister)
        self.coordinator.begin_large_loads()
        context.spawn(self.coordinator.run)
        context.spawn(self.coordinator.run_pruning)
