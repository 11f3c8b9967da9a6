"""Starts the service for share groups at its first use, so that other brokers never import it."""

from typing import TYPE_CHECKING

from .context import ShareContext

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.broker.partitions.partition import Partition

    from .service import ShareService


class ShareHost(ShareContext):
    """One broker's entry to share groups. The publisher treats it as a coordinator."""

    started: ShareService | None = None

    @property
    def service(self) -> ShareService:
        if self.started is None:
            from .service import ShareService

            self.started = ShareService(self)
        return self.started

    def shutdown(self) -> None:
        """Deliver no more records. Acknowledgements in flight can still be stored."""
        if self.started is not None:
            self.started.delivery.is_stopping = True

    def on_elected(self, index: int, partition: Partition, leader_epoch: int) -> None:
        self.service.coordinator.on_elected(index, partition, leader_epoch)

    def on_resigned(self, index: int) -> None:
        self.service.coordinator.on_resigned(index)

    def on_topics_deleted(self, topics: Iterable[tuple[str, bytes]]) -> None:
        if self.started is not None:
            topics = list(topics)
            self.started.coordinator.on_topics_deleted(topics)
            self.started.group_state.forget_topics([topic_id for _, topic_id in topics])
