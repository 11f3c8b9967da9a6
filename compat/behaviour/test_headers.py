"""Request headers with and without tags, and the response header that never has them."""

import struct
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.release import require, served_versions
from kbroker.compat.behaviour.topic_requests import assert_none
from kbroker.compat.served import Prefer
from kbroker.wire.codec import decode, encode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient

pytestmark = [pytest.mark.item(2)]

# One tagged field, number 9, of three bytes, that no version knows.
UNKNOWN_TAG = b"\x01\x09\x03abc"


def test_an_api_versions_response_header_has_no_tagged_fields(raw: RawClient) -> None:
    request = ApiVersionsRequest(client_software_name="c", client_software_version="1")
    for version in served_versions(raw, ApiVersionsRequest):
        header = struct.pack(">hhih", 18, version, 9, -1) + (b"\0" if version >= 3 else b"")
        frame = raw.exchange(header + encode(request, version))
        assert_none(decode(ApiVersionsResponse, version, frame, 4).error_code)


def test_a_metadata_response_header_has_tagged_fields_only_in_flexible_versions(
    raw: RawClient,
) -> None:
    for version in (8, 9):  # skips the test if one is not served
        raw.ask(MetadataRequest(topics=[]), version, MetadataResponse)
    header = struct.pack(">hhih", 3, 9, 9, -1) + b"\0"
    frame = raw.exchange(header + encode(MetadataRequest(topics=[]), 9))
    assert frame[:5] == struct.pack(">ib", 9, 0)
    assert decode(MetadataResponse, 9, frame, 5).brokers
    header = struct.pack(">hhih", 3, 8, 9, -1)
    frame = raw.exchange(header + encode(MetadataRequest(topics=[]), 8))
    assert decode(MetadataResponse, 8, frame, 4).brokers


def test_unknown_tags_in_header_and_body_are_skipped(raw: RawClient) -> None:
    require(raw, MetadataRequest, 9)
    version = raw.version_of(MetadataRequest, Prefer(12))
    header = struct.pack(">hhih6s", 3, version, 9, 6, b"compat") + UNKNOWN_TAG
    body = encode(MetadataRequest(topics=[]), version)
    assert body[-1:] == b"\0"
    frame = raw.exchange(header + body[:-1] + UNKNOWN_TAG)
    assert decode(MetadataResponse, version, frame, 5).brokers


def test_trailing_bytes_after_a_request_are_ignored(raw: RawClient) -> None:
    """librdkafka sends such bytes after a Metadata request for all topics."""
    for version in served_versions(raw, MetadataRequest, 1):
        header = struct.pack(">hhih", 3, version, 9, -1) + (b"\0" if version >= 9 else b"")
        body = encode(MetadataRequest(topics=[]), version)
        frame = raw.exchange(header + body + b"\1\2\3")
        assert decode(MetadataResponse, version, frame, 5 if version >= 9 else 4).brokers
