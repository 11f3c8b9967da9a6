"""The five APIs of the share coordinator, whose requests and responses have the same shape."""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.wire.messages import delete_share_group_state as delete
from kbroker.wire.messages import initialize_share_group_state as initialize
from kbroker.wire.messages import read_share_group_state as read
from kbroker.wire.messages import read_share_group_state_summary as summary
from kbroker.wire.messages import write_share_group_state as write

from .shard import StateShard

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.wire.errors import ErrorCode

    from .records import ShareKey
    from .shard import Decision

Parts = dict[tuple[bytes, int], Any]  # the PartitionData or PartitionResult of each partition
Entry = tuple[tuple[bytes, int], Any]  # an item of Parts


class StateApi(NamedTuple):
    """The classes of one API, and the decision about one of its partitions."""

    action: str  # as in error messages
    decide: Callable[[StateShard, ShareKey, Any, Now], Decision]
    request_class: type[Any]
    topic_class: type[Any]
    response_class: type[Any]
    topic_result_class: type[Any]
    result_class: type[Any]

    def request(self, group_id: str, parts: Parts) -> Any:
        return self.request_class(group_id=group_id, topics=nested(parts, self.topic_class))

    def response(self, results: Parts) -> Any:
        return self.response_class(results=nested(results, self.topic_result_class))

    def failure(self, index: int, code: ErrorCode, message: str | None = None) -> Any:
        return self.result_class(
            partition=index, error_code=code, error_message=message or code.message
        )


def entries_of(topics: Iterable[Any]) -> Iterator[Entry]:
    """Yield the partitions in the topics of a request or a response, with repetitions."""
    return (((each.topic_id, part.partition), part) for each in topics for part in each.partitions)


def nested(parts: Parts, topic_class: type[Any]) -> list[Any]:
    """Group the structs of partitions into structs of topics."""
    topics: dict[bytes, list[Any]] = {}
    for (topic_id, _), part in parts.items():
        topics.setdefault(topic_id, []).append(part)
    return [topic_class(topic_id=each, partitions=inner) for each, inner in topics.items()]


INITIALIZE: Final = StateApi(
    "initialize share group state",
    StateShard.decide_initialize,
    initialize.InitializeShareGroupStateRequest,
    initialize.InitializeStateData,
    initialize.InitializeShareGroupStateResponse,
    initialize.InitializeStateResult,
    initialize.PartitionResult,
)
READ: Final = StateApi(
    "read share group state",
    StateShard.decide_read,
    read.ReadShareGroupStateRequest,
    read.ReadStateData,
    read.ReadShareGroupStateResponse,
    read.ReadStateResult,
    read.PartitionResult,
)
WRITE: Final = StateApi(
    "write share group state",
    StateShard.decide_write,
    write.WriteShareGroupStateRequest,
    write.WriteStateData,
    write.WriteShareGroupStateResponse,
    write.WriteStateResult,
    write.PartitionResult,
)
DELETE: Final = StateApi(
    "delete share group state",
    StateShard.decide_delete,
    delete.DeleteShareGroupStateRequest,
    delete.DeleteStateData,
    delete.DeleteShareGroupStateResponse,
    delete.DeleteStateResult,
    delete.PartitionResult,
)
SUMMARY: Final = StateApi(
    "read share group state summary",
    StateShard.decide_summary,
    summary.ReadShareGroupStateSummaryRequest,
    summary.ReadStateSummaryData,
    summary.ReadShareGroupStateSummaryResponse,
    summary.ReadStateSummaryResult,
    summary.PartitionResult,
)

API_OF_REQUEST: Final = {
    api.request_class: api for api in (INITIALIZE, READ, WRITE, DELETE, SUMMARY)
}
