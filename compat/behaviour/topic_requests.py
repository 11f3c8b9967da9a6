"""Short forms of the requests that the behaviour tests share."""

import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import attempts
from kbroker.compat.placing import placed
from kbroker.compat.served import BLIND_WAIT_S, NotServed, Prefer, require_configs
from kbroker.storage.record.batch import HEADER, BatchHeader, Record, records
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, ProtocolError
from kbroker.wire.messages.create_topics import CreateTopicsResponse
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.fetch import FetchRequest, FetchResponse, PartitionData
from kbroker.wire.messages.list_offsets import ListOffsetsPartitionResponse, ListOffsetsResponse
from kbroker.wire.messages.metadata import MetadataResponse, MetadataResponseTopic
from kbroker.wire.messages.produce import PartitionProduceResponse, ProduceResponse

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.raw import RawClient

# The newest versions that every release serves.
PRODUCE_VERSION = Prefer(11)
LIST_OFFSETS_VERSION = Prefer(9)
FETCH_VERSION = Prefer(17)
EARLIEST, LATEST = -2, -1
READ_UNCOMMITTED, READ_COMMITTED = 0, 1


class TopicId(bytes):
    """A topic's id, with its name for a broker whose Fetch takes no ids."""

    name: str

    @classmethod
    def of(cls, topic: MetadataResponseTopic) -> TopicId:
        made = cls(topic.topic_id)
        made.name = topic.name or ""
        return made


def name_of(topic_id: bytes) -> str:
    return topic_id.name if isinstance(topic_id, TopicId) else ""


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def make_topic(raw: RawClient, name: str, partitions: int = 1, **config: str) -> bytes:
    """Create a topic, wait for its leaders and return its id. Config keys have _ for dots."""
    configs = {key.replace("_", "."): value for key, value in config.items()}
    request = request_for.create_topic(name, partitions, configs=configs)
    placed(raw.connector, request.topics[0])
    made = raw.ask(request, Prefer(7), CreateTopicsResponse).topics[0]
    require_configs(config, made.error_code)
    assert_none(made.error_code)
    await_leaders(raw, name, partitions, made.topic_id if any(made.topic_id) else None)
    return TopicId.of(describe(raw, name))


def await_leaders(
    raw: RawClient, name: str, partitions: int, topic_id: bytes | None = None
) -> None:
    """Wait until a topic's partitions are usable. With `topic_id`, the topic must have that id.

    Apache Kafka responds to CreateTopics before the partitions have leaders, and while Metadata may
    still show a deleted topic of that name. Metadata may name a leader that is not ready.
    """
    for attempt in attempts(f"{name} has no leaders"):
        attempt.result = found = describe(raw, name)
        is_it = topic_id in (None, found.topic_id) or not any(found.topic_id)
        if is_it and not found.error_code and len(found.partitions) == partitions:
            answers = (list_offset(raw, name, LATEST, partition=p) for p in range(partitions))
            if is_ready(not answer.error_code for answer in answers):
                return


def is_ready(signs: Iterator[bool]) -> bool:
    """Return whether all signs hold. If their API does not work, only its own tests show that."""
    try:
        return all(signs)
    except NotServed, ProtocolError:
        time.sleep(BLIND_WAIT_S)
        return True


def describe(raw: RawClient, name: str) -> MetadataResponseTopic:
    """Return a topic's metadata without creating the topic."""
    request = request_for.metadata(name, allow_auto_topic_creation=False)
    return raw.ask(request, Prefer(12), MetadataResponse).topics[0]


def broker_setting(raw: RawClient, key: str) -> str | None:
    """Return a config of the broker that raw requests go to, or None if it does not tell."""
    brokers = raw.ask(request_for.metadata(), Prefer(12), MetadataResponse).brokers
    node_id = next(one.node_id for one in brokers if not raw.connector.is_elsewhere(one.node_id))
    wanted = DescribeConfigsResource(ResourceType.BROKER, str(node_id), [key])
    with suppress(NotServed, ProtocolError):
        response = raw.ask(DescribeConfigsRequest([wanted]), Prefer(4), DescribeConfigsResponse)
        return next((c.value for r in response.results for c in r.configs if c.name == key), None)
    return None


def produce(
    raw: RawClient, topic: str, data: bytes, *, version: int | Prefer = PRODUCE_VERSION, **more: Any
) -> PartitionProduceResponse:
    """Produce to one partition and return its response. `more` is for `request_for`."""
    response = raw.ask(request_for.produce(topic, data, **more), version, ProduceResponse)
    return response.responses[0].partition_responses[0]


def fetch_request(topic_id: bytes, offset: int, **more: Any) -> FetchRequest:
    """Build a Fetch request for one partition, as stock consumers send it unless `more` differs."""
    usual = {"max_bytes": 1 << 20, "min_bytes": 1, "max_wait_ms": 500}
    return request_for.fetch(name_of(topic_id), offset, topic_id=topic_id, **usual | more)


def fetch(raw: RawClient, request: FetchRequest) -> PartitionData:
    """Send a Fetch for one partition and return that partition's response."""
    response = raw.ask(request, FETCH_VERSION, FetchResponse)
    assert_none(response.error_code)
    return response.responses[0].partitions[0]


def bytes_of(data: PartitionData) -> bytes:
    """Return the raw bytes of the fetched records."""
    if data.records is None:
        return b""
    assert isinstance(data.records, memoryview)
    return bytes(data.records)


def whole_batches(data: PartitionData) -> Iterator[memoryview]:
    """Yield each fetched batch, except a truncated last one."""
    view = memoryview(bytes_of(data))
    while len(view) >= HEADER:
        size = BatchHeader(view).size_bytes
        if size > len(view):
            return
        yield view[:size]
        view = view[size:]


def headers_of(data: PartitionData) -> list[BatchHeader]:
    """Return the headers of the fetched batches."""
    return [BatchHeader(one) for one in whole_batches(data)]


def records_of(data: PartitionData) -> list[Record]:
    """Return the fetched records."""
    return [record for one in whole_batches(data) for record in records(one)]


def list_offset(
    raw: RawClient, name: str, at: int, *, version: int | Prefer = LIST_OFFSETS_VERSION, **more: Any
) -> ListOffsetsPartitionResponse:
    """Send ListOffsets for one partition, with a timestamp or a special value."""
    response = raw.ask(request_for.list_offset(name, at, **more), version, ListOffsetsResponse)
    return response.topics[0].partitions[0]


def assert_error(code: int, expected: ErrorCode) -> None:
    """Compare by name, so that a failure says which errors they were."""
    assert ErrorCode(code).name == expected.name


def assert_none(code: int) -> None:
    assert_error(code, ErrorCode.NONE)
