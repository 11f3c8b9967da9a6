"""Serves a ShareFetch or a ShareAcknowledge: its session, acknowledgements and records."""

from functools import partial
from typing import TYPE_CHECKING

import trio

from kbroker.broker.coordinators.share.apis import nested
from kbroker.broker.errors import refusal
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import share_acknowledge, share_fetch

from .acknowledgements import check_form
from .checks import check_enabled, check_member_id
from .fetch import RECORD_LIMIT_MODE, Fetch
from .sessions import CLOSE_EPOCH, OPEN_EPOCH, PARTITIONS_MAX

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.coordinators.group.share.group import PartitionId
    from kbroker.common.network.connection_info import ConnectionInfo

    from .acknowledgements import Acknowledgement
    from .host import ShareHost
    from .partition import Save
    from .sessions import Session


class ShareExchange:
    """One request. The constructor and the methods raise RequestError to refuse all of it."""

    def __init__(
        self,
        request: share_fetch.ShareFetchRequest | share_acknowledge.ShareAcknowledgeRequest,
        host: ShareHost,
        check_partition: Callable[[str, int], None],
    ) -> None:
        """Check the request. `check_partition(topic, index)` raises RequestError to refuse one."""
        check_enabled(host.image)
        if request.group_id is None:
            raise RequestError(ErrorCode.INVALID_REQUEST)
        self._member_id = check_member_id(request.member_id)
        self._group_id = request.group_id
        self._epoch = request.share_session_epoch
        self._check_partition = check_partition
        self._is_renewal = request.is_renew_ack
        self._image = host.image
        self._delivery = host.service.delivery
        self._batches: dict[PartitionId, list[Acknowledgement]] = {
            (topic.topic_id, each.partition_index): [*each.acknowledgement_batches]
            for topic in request.topics
            for each in topic.partitions
        }
        self._outcomes: dict[PartitionId, RequestError | None] = {}
        self._saves: dict[PartitionId, Save] = {}

    async def acknowledge(self) -> share_acknowledge.ShareAcknowledgeResponse:
        session = self._delivery.sessions.resume(self._group_id, self._member_id, self._epoch)
        self._apply_acknowledgements()
        if self._epoch == CLOSE_EPOCH:
            self._delivery.close_session(session)
        await self._wait_saved()
        results = {}
        for place, error in self._outcomes.items():
            result = results[place] = share_acknowledge.PartitionData(partition_index=place[1])
            if error is not None:
                result.error_code, result.error_message = error.code, error.message or None
        return share_acknowledge.ShareAcknowledgeResponse(
            acquisition_lock_timeout_ms=self._delivery.settings.of(self._group_id).lock_duration_ms,
            responses=nested(results, share_acknowledge.ShareAcknowledgeTopicResponse),
        )

    async def fetch(
        self,
        request: share_fetch.ShareFetchRequest,
        connection: ConnectionInfo,
        bytes_max: int,
        stopping: trio.Event,
    ) -> share_fetch.ShareFetchResponse:
        limits = (request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms)
        if (
            self._is_renewal and any(limits)
        ) or not 0 <= request.share_acquire_mode <= RECORD_LIMIT_MODE:
            raise RequestError(ErrorCode.INVALID_REQUEST)
        try:
            session = self._fetch_session(request, connection)
        except RequestError as error:
            if error.code is ErrorCode.SHARE_SESSION_LIMIT_REACHED:
                with trio.move_on_after(max(request.max_wait_ms, 0) / 1000):
                    await stopping.wait()  # clients would retry at once
            raise
        self._apply_acknowledgements()
        results: dict[PartitionId, share_fetch.PartitionData] = {}
        if self._epoch == CLOSE_EPOCH:
            self._delivery.close_session(session)
        elif not self._is_renewal:
            fetch = self._new_fetch(session, request, bytes_max)
            await fetch.run()
            results = _fetch_results(session, fetch)
        await self._wait_saved()
        for place, outcome in self._outcomes.items():
            result = results[place] = results.get(place) or _empty_result(place)
            if outcome is not None:
                result.acknowledge_error_code = outcome.code
                result.acknowledge_error_message = outcome.message or None
        return share_fetch.ShareFetchResponse(
            acquisition_lock_timeout_ms=self._delivery.settings.of(self._group_id).lock_duration_ms,
            responses=nested(results, share_fetch.ShareFetchableTopicResponse),
        )

    def _fetch_session(
        self, request: share_fetch.ShareFetchRequest, connection: ConnectionInfo
    ) -> Session:
        delivery = self._delivery
        if self._epoch != OPEN_EPOCH:
            session = delivery.sessions.resume(self._group_id, self._member_id, self._epoch)
        elif any(self._batches.values()):
            raise RequestError(ErrorCode.INVALID_REQUEST)
        else:
            session = delivery.sessions.open(
                self._group_id, self._member_id, connection.connection_id
            )
            connection.when_lost(
                "share sessions", partial(delivery.on_disconnected, connection.connection_id)
            )
        for place in self._batches:
            session.partitions.setdefault(place, True)
        for topic in request.forgotten_topics_data if self._epoch != OPEN_EPOCH else ():
            for index in topic.partitions:
                session.partitions.pop((topic.topic_id, index), None)
        if len(session.partitions) > PARTITIONS_MAX:
            delivery.close_session(session)
            raise RequestError(ErrorCode.INVALID_REQUEST)
        return session

    def _new_fetch(
        self, session: Session, request: share_fetch.ShareFetchRequest, bytes_max: int
    ) -> Fetch:
        fetch = Fetch(self._delivery, session, request, bytes_max)
        for place in session.partitions:
            try:
                fetch.partitions[place] = self._delivery.open(
                    self._group_id, self._topic(place), place
                )
            except Exception as error:
                fetch.errors[place] = refusal(error, f"ShareFetch of {self._group_id!r}")
        return fetch

    def _apply_acknowledgements(self) -> None:
        for place, batches in self._batches.items():
            if not batches:
                continue
            self._outcomes[place] = None
            try:
                if save := self._acknowledge(place, batches):
                    self._saves[place] = save
            except Exception as error:
                self._outcomes[place] = refusal(error, f"acknowledgements of {self._group_id!r}")

    def _acknowledge(self, place: PartitionId, batches: list[Acknowledgement]) -> Save | None:
        try:
            if place[0] in self._image.topics_by_id:
                check_form(batches, is_renewal=self._is_renewal)
            self._topic(place)
        except RequestError as error:
            raise RequestError(error.code, "") from error  # Kafka sends no message for these
        partition = self._delivery.find(self._group_id, place)
        if partition is None:
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return partition.acknowledge(self._member_id, batches)

    async def _wait_saved(self) -> None:
        for place, save in self._saves.items():
            if not save.done.is_set():
                await save.done.wait()
            self._outcomes[place] = save.error

    def _topic(self, place: PartitionId) -> str:
        """Return the topic's name. Raises RequestError if the partition is unknown or denied."""
        topic = self._image.topics_by_id.get(place[0])
        if topic is None:
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_ID)
        self._check_partition(topic.name, place[1])
        if place[1] not in topic.partitions:
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return topic.name


def _fetch_results(session: Session, fetch: Fetch) -> dict[PartitionId, share_fetch.PartitionData]:
    """Return the partitions that have news, and note in the session that they are reported."""
    results = {}
    for place, is_due in list(session.partitions.items()):
        error, found = fetch.errors.get(place), fetch.acquired.get(place)
        if not (error or found or is_due):
            continue
        result = results[place] = _empty_result(place)
        if error is not None:
            result.error_code = error.code
        elif found is not None:
            result.records, result.acquired_records = found
            del session.partitions[place]  # the others come first next time
        session.partitions[place] = error is not None
    return results


def _empty_result(place: PartitionId) -> share_fetch.PartitionData:
    return share_fetch.PartitionData(partition_index=place[1], records=b"")
