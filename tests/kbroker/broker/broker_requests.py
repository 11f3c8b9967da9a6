"""Small requests to a running broker: produce one record, read all records, get metadata."""

from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.storage.record.batch import batches, records
from kbroker.wire.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumRequestPartitionData,
    DescribeQuorumRequestTopicData,
    DescribeQuorumResponse,
)
from kbroker.wire.messages.metadata import MetadataResponse

if TYPE_CHECKING:
    from tests.sim.simulator.broker import Client


def one(value: bytes, producer: tuple[int, int, int] = (-1, -1, -1)) -> bytes:
    """Build a batch of one record."""
    return batch(value, key=b"key", producer=producer)


async def values(client: Client, topic: str) -> list[bytes | None]:
    """Fetch all values of a topic. A fetch ends at its segment, so repeat until it is empty."""
    found: list[bytes | None] = []
    while view := await client.fetch(topic, len(found)):
        found += [record.value for _, each in batches(view) for record in records(each)]
    return found


async def metadata(client: Client, topic: str, *, create: bool = False) -> MetadataResponse:
    return await client.call(
        request_for.metadata(topic, allow_auto_topic_creation=create),
        MetadataResponse,
    )


async def metadata_end(client: Client) -> int:
    """Return the high watermark of the metadata log."""
    request = DescribeQuorumRequest(
        topics=[
            DescribeQuorumRequestTopicData(
                topic_name="__cluster_metadata",
                partitions=[DescribeQuorumRequestPartitionData(partition_index=0)],
            )
        ]
    )
    response = await client.call(request, DescribeQuorumResponse)
    return response.topics[0].partitions[0].high_watermark
