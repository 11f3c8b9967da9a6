"""The kit's frames: their bytes, and how they are read from a stream."""

import io

import pytest

from kbroker.compat.kit.frames import body_position, request_frame, sized
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.metadata import MetadataRequest
from tests.kit.streams import next_frame


class Trickle:
    """A stream that gives its content three bytes at a time, and then ends."""

    def __init__(self, content):
        self._content = io.BytesIO(content)

    async def receive_some(self, max_bytes):
        return self._content.read(min(max_bytes, 3))


def test_a_request_has_its_size_its_header_and_its_body():
    frame = sized(request_frame(MetadataRequest(topics=None), 1, 7, "c"))
    assert frame == bytes.fromhex("0000000f 0003 0001 00000007 0001 63 ffffffff")


def test_the_body_of_a_response_follows_a_header_with_the_requests_correlation_id():
    frame = bytes.fromhex("00000007 00")
    assert [body_position(ApiKey.METADATA, version, frame, 7) for version in (8, 9)] == [4, 5]
    with pytest.raises(ValueError, match="to 7, not to 8"):
        body_position(ApiKey.METADATA, 8, frame, 8)


async def test_frames_are_read_whole_and_one_by_one_until_the_stream_ends():
    stream = Trickle(sized(b"first") + sized(b"") + sized(b"x"))
    assert [await next_frame(stream) for _ in range(4)] == [b"first", b"", b"x", None]


async def test_a_frame_that_is_cut_off_fails():
    with pytest.raises(AssertionError, match="after 4 of 5 bytes"):
        await next_frame(Trickle(sized(b"first")[:-1]))
