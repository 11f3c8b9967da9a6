"""Limits on array lengths and tagged fields in a request, for each release."""

import struct

import pytest

from kbroker.wire import codec, frame
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.list_config_resources import ListConfigResourcesRequest
from kbroker.wire.varint import encode_unsigned
from tests.sim.simulator.broker import Machine

GROUPS = 32


def tags(count: int) -> bytes:
    """Encode `count` tagged fields that no version knows."""
    return encode_unsigned(count) + b"".join(encode_unsigned(50 + i) + b"\0" for i in range(count))


def asked(types: int = 1, *, in_header: int = 0, in_body: int = 0) -> bytes:
    """Build a request frame with the given numbers of resource types and tagged fields."""
    head = frame.request_header(ApiKey.LIST_CONFIG_RESOURCES, 1, 1, "c")
    body = codec.encode(ListConfigResourcesRequest(resource_types=[GROUPS] * types), 1)
    content = head[:-1] + tags(in_header) + body[:-1] + tags(in_body)
    return struct.pack(">i", len(content)) + content


@pytest.mark.parametrize(
    ("most", "one_more"),
    [
        (asked(1_000_000), asked(1_000_001)),
        (asked(in_header=10_000), asked(in_header=10_001)),
        (asked(in_body=10_000), asked(in_body=10_001)),
    ],
    ids=["elements", "tagged fields of a header", "tagged fields of a body"],
)
@pytest.mark.parametrize(("release", "has_limits"), [("4.3", False), ("4.4", True)])
async def test_a_request_over_the_array_or_tagged_field_limit_closes_the_connection_since_4_4(
    release: str, has_limits: bool, most: bytes, one_more: bytes
) -> None:
    async with Machine().broker(settings={"kbroker.release": release}) as client:
        await client.stream.send_all(most)
        assert await client.stream.receive_some(4)
        await client.stream.receive_some(1 << 16)
        await client.stream.send_all(one_more)
        assert bool(await client.stream.receive_some(4)) != has_limits
