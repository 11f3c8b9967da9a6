"""Turns the requests of share groups (KIP-932) into events for drills.

No rule of the checker uses these events. Start offsets come from the leader's own state, because
DescribeShareGroupOffsets reports the stored ones, which lag behind by one write.
"""

from itertools import groupby
from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH, LEAVE_EPOCH
from kbroker.common.clock import monotonic_s
from kbroker.harness.check.events import (
    LOST,
    ShareAcknowledged,
    ShareAcquired,
    ShareMemberChanged,
    SharePolled,
    ShareStarts,
)
from kbroker.harness.control.acknowledgements import ranges_in
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.share_acknowledge import ShareAcknowledgeRequest
from kbroker.wire.messages.share_fetch import ShareFetchRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

from .request_watch import Watch, place_of

if TYPE_CHECKING:
    from kbroker.broker.share_delivery.delivery import Delivery

    from .request_watch import Ended

Exchange = ShareFetchRequest | ShareAcknowledgeRequest


class ShareWatch(Watch[Exchange]):
    EVENTS = (ShareAcknowledged, ShareAcquired, SharePolled, ShareStarts)

    def arrived(self) -> None:
        self._group, self._is_served = self.request.group_id or "", False
        if isinstance(self.request, ShareFetchRequest) and not self.request.is_renew_ack:
            self.observer.add(SharePolled(self.origin(), self._group, self.request.member_id or ""))

    def serving(self, request: Exchange) -> Ended:
        self._is_served, began_s = True, monotonic_s()

        def served(response: Any, failure: str | None) -> None:
            self._note_acknowledgements(response, failure, began_s)
            self._note_starts()
            if isinstance(request, ShareFetchRequest):
                self._note_acquired(response)

        return served

    def ended(self, response: Any, failure: str | None) -> None:
        if not self._is_served:
            self._note_acknowledgements(response, failure or LOST, monotonic_s())

    def note_failure(self, api: str, response: Any, failure: str | None) -> None:
        """Emit no `Failed` event, because each `ShareAcknowledged` event carries its error."""

    @property
    def _delivery(self) -> Delivery | None:
        shares = self.ctx.services.shares.started
        return None if shares is None else shares.delivery

    def _note_acknowledgements(self, response: Any, failure: str | None, began_s: float) -> None:
        field = (
            "acknowledge_error_code" if type(self.request) is ShareFetchRequest else "error_code"
        )
        codes = {
            (entry.topic_id, each.partition_index): getattr(each, field)
            for entry in (response.responses if response else ())
            for each in entry.partitions
        }
        topics = self.ctx.services.image.topics_by_id
        for (topic_id, index), found in groupby(ranges_in(self.request), lambda each: each.where):
            if topic_id in topics:
                code = response and (response.error_code or codes.get((topic_id, index)))
                event = ShareAcknowledged(
                    self.origin(),
                    self._group,
                    place_of(topics[topic_id], index),
                    ranges := [(each.offset, each.end_offset, each.verb) for each in found],
                    began_s,
                    ErrorCode(code).name if code else failure,
                )
                self.observer.add(event, 64 * len(ranges))

    def _note_starts(self) -> None:
        delivery = self._delivery
        starts = {
            (each.replica.topic, each.replica.index): each.window.start_offset
            for each in (delivery.partitions() if delivery else ())
            if each.key.group_id == self._group and each.is_loaded
        }
        if starts:
            self.observer.add(ShareStarts(self.origin(), self._group, starts), 64 * len(starts))

    def _note_acquired(self, response: Any) -> None:
        if response is None or (delivery := self._delivery) is None:
            return
        settings = delivery.settings.of(self._group)
        for entry in response.responses:
            topic = self.topic(entry)
            for each in entry.partitions:
                for acquired in each.acquired_records if topic else ():
                    assert topic is not None
                    event = ShareAcquired(
                        self.origin(),
                        self._group,
                        place_of(topic, each.partition_index),
                        acquired.first_offset,
                        acquired.last_offset + 1,
                        acquired.delivery_count,
                        is_last=acquired.delivery_count >= settings.delivery_limit,
                        is_read_committed=settings.reads_committed,
                    )
                    self.observer.add(event)


class ShareMembershipWatch(Watch[ShareGroupHeartbeatRequest]):
    EVENTS = (ShareMemberChanged,)

    def arrived(self) -> None:
        group, epoch = self.request.group_id, self.request.member_epoch
        if epoch in (JOIN_EPOCH, LEAVE_EPOCH):
            self.observer.add(ShareMemberChanged(self.origin(), group, epoch == LEAVE_EPOCH))

    def note_failure(self, api: str, response: Any, failure: str | None) -> None:
        """Emit no `Failed` event, which the checker would mistake for a consumer group's."""
