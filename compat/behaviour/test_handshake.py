"""ApiVersions: the ranges that it lists, and its response to an unsupported version."""

import struct
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.behaviour.release import versions
from kbroker.compat.behaviour.topic_requests import assert_error, assert_none
from kbroker.compat.marks import Harmless
from kbroker.compat.served import Prefer
from kbroker.wire.codec import decode, encode
from kbroker.wire.errors import ErrorCode
from kbroker.wire.frame import request_header
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.produce import ProduceRequest

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient

pytestmark = [pytest.mark.item(1)]

API_VERSIONS = 18
NAMED = ApiVersionsRequest(client_software_name="compat", client_software_version="1.0")

RELEASE = apache.chosen()
LATEST = (RELEASE.api_versions(API_VERSIONS) or (0, 0))[1]
# The APIs that every broker under test must serve.
SERVED = (
    *range(4),
    *range(8, 17),
    *range(18, 21),
    *(22, 23, 32, 37, 42, 44, 47, 60, 75),
)
LEVELS = RELEASE.metadata_level_names


@pytest.mark.item(3)
@pytest.mark.parametrize("version", range(LATEST + 1))
@pytest.mark.marked(Harmless.OTHER_VERSIONS)
@pytest.mark.shows("ApiVersions.api_keys", "ApiVersions.min_version", "ApiVersions.max_version")
def test_api_versions_lists_kafkas_version_ranges(raw: RawClient, version: int) -> None:
    response = raw.ask(NAMED, version, ApiVersionsResponse)
    assert_none(response.error_code)
    found = {one.api_key: (one.min_version, one.max_version) for one in response.api_keys}
    ranges = {key: RELEASE.api_versions(key) for key in SERVED}
    ranges[0] = (0, versions(ProduceRequest)[-1])  # old librdkafkas look for version 0
    assert {key: found.get(key) for key in SERVED} == ranges


@pytest.mark.item(3)
def test_api_versions_lists_the_features_of_a_fresh_cluster(raw: RawClient) -> None:
    response = raw.ask(NAMED, LATEST, ApiVersionsResponse)
    finalized = {one.name: one.max_version_level for one in response.finalized_features}
    fresh = {"metadata.version": max(LEVELS), **RELEASE.default_levels(max(LEVELS))}
    # Only a dynamic quorum starts with kraft.version 1. An earlier run of the `kafka-features` test
    # on the same broker raises it permanently.
    kraft = fresh.pop("kraft.version")
    assert finalized in (fresh, fresh | {"kraft.version": kraft})
    supported = {
        one.name: (one.min_version, one.max_version) for one in response.supported_features
    }
    assert supported["metadata.version"] == (min(LEVELS), max(LEVELS))
    assert {name: supported[name] for name in RELEASE.features} == {
        name: (0, level) for name, level in RELEASE.features.items()
    }
    assert response.finalized_features_epoch >= 0


@pytest.mark.marked(Harmless.OTHER_ENTRIES)
def test_an_unsupported_api_versions_version_gets_a_version_0_error_response(
    raw: RawClient,
) -> None:
    """The response lists the range of ApiVersions itself, and the connection stays open."""
    latest = raw.served[API_VERSIONS][-1]
    for version in (max(latest, LATEST) + 1, 99, 32767):
        head = struct.pack(">hhih", API_VERSIONS, version, 77, 6) + b"compat\0"
        frame = raw.exchange(head + encode(NAMED, LATEST))
        assert struct.unpack_from(">i", frame) == (77,)
        response = decode(ApiVersionsResponse, 0, frame, 4)
        assert_error(response.error_code, ErrorCode.UNSUPPORTED_VERSION)
        found = [(one.api_key, one.min_version, one.max_version) for one in response.api_keys]
        assert found == [(API_VERSIONS, 0, latest)]
    assert_none(raw.ask(NAMED, Prefer(LATEST), ApiVersionsResponse).error_code)


@pytest.mark.parametrize(
    ("name", "version"), [("", "1"), ("x", ""), ("with space", "1"), ("-x", "1"), ("x", "1.-")]
)
def test_an_invalid_client_software_name_or_version_is_refused(
    raw: RawClient, name: str, version: str
) -> None:
    request = ApiVersionsRequest(client_software_name=name, client_software_version=version)
    response = raw.ask(request, 3, ApiVersionsResponse)
    assert_error(response.error_code, ErrorCode.INVALID_REQUEST)


def test_a_null_client_id_is_accepted(raw: RawClient) -> None:
    raw.ask(NAMED, 3, ApiVersionsResponse)  # skips the test if this version is not served
    frame = raw.exchange(request_header(API_VERSIONS, 3, 5, None) + encode(NAMED, 3))
    assert_none(decode(ApiVersionsResponse, 3, frame, 4).error_code)
