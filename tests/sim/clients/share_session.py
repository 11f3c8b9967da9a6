"""The client's side of a share session for some partitions of one topic."""

from typing import TYPE_CHECKING, Any

from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import share_acknowledge, share_fetch

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.sim.simulator.broker import Caller

ACCEPT, RELEASE, REJECT, RENEW = 1, 2, 3, 4


class ShareSession:
    """Its methods raise RequestError for an error in a response."""

    def __init__(
        self, caller: Caller, group: str, member: str, topic_id: bytes, indexes: Sequence[int]
    ) -> None:
        self.caller = caller
        self._identity: dict[str, Any] = {"group_id": group, "member_id": member}
        self._topic_id, self._indexes = topic_id, indexes
        self._epoch = 0

    async def fetch_partitions(self, **fields: Any) -> list[share_fetch.PartitionData]:
        """Return the partitions of a response, including those with errors."""
        partitions = [share_fetch.FetchPartition(partition_index=each) for each in self._indexes]
        topics = (
            []
            if self._epoch
            else [share_fetch.FetchTopic(topic_id=self._topic_id, partitions=partitions)]
        )
        usual: dict[str, Any] = {
            "max_wait_ms": 500,
            "min_bytes": 1,
            "max_records": 500,
            "batch_size": 500,
        }
        request = share_fetch.ShareFetchRequest(topics=topics, **self._identity | usual | fields)
        return await self._call(request, share_fetch.ShareFetchResponse)

    async def fetch(self, **fields: Any) -> list[tuple[int, int, int]]:
        """Return the first offset, the last offset and the delivery count of acquired ranges."""
        return [
            (each.first_offset, each.last_offset, each.delivery_count)
            for partition in await self.fetch_partitions(**fields)
            for each in _checked(partition).acquired_records
        ]

    async def acknowledge(self, *ranges: tuple[int, int, int]) -> None:
        """Acknowledge ranges of the first partition: first offset, last offset and type."""
        batches = [
            share_acknowledge.AcknowledgementBatch(
                first_offset=first, last_offset=last, acknowledge_types=[kind]
            )
            for first, last, kind in ranges
        ]
        part = share_acknowledge.AcknowledgePartition(
            partition_index=self._indexes[0], acknowledgement_batches=batches
        )
        request = share_acknowledge.ShareAcknowledgeRequest(
            topics=[share_acknowledge.AcknowledgeTopic(topic_id=self._topic_id, partitions=[part])],
            is_renew_ack=any(kind == RENEW for _, _, kind in ranges),
            **self._identity,
        )
        _checked(*await self._call(request, share_acknowledge.ShareAcknowledgeResponse))

    async def _call(self, request: Any, response_class: type[Any]) -> list[Any]:
        request.share_session_epoch = self._epoch
        response = _checked(await self.caller.call(request, response_class))
        self._epoch += 1
        return [each for topic in response.responses for each in topic.partitions]


def _checked(result: Any) -> Any:
    if result.error_code:
        code = ErrorCode(result.error_code)
        raise RequestError(code, f"{code.name}: {result.error_message}")
    return result
