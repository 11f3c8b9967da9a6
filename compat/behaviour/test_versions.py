"""The advertised versions of common APIs get responses in their own formats."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.release import versions
from kbroker.compat.raw import CLIENT_ID, ConnectionClosed
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.codec import decode, encode
from kbroker.wire.errors import ProtocolError
from kbroker.wire.frame import parse_response_header, request_header
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.compat.brokers import Broker

pytestmark = [pytest.mark.item(3)]

# The minimal fields of a valid request. None of these changes anything.
ASKED: Mapping[int, Mapping[str, object]] = {
    ApiKey.PRODUCE: {"acks": 1},
    ApiKey.FETCH: {},
    ApiKey.LIST_OFFSETS: {"replica_id": -1},
    ApiKey.METADATA: {"topics": []},
    ApiKey.DESCRIBE_GROUPS: {},
    ApiKey.LIST_GROUPS: {},
    ApiKey.API_VERSIONS: {"client_software_name": "compat", "client_software_version": "1"},
    ApiKey.CREATE_TOPICS: {},
    ApiKey.DELETE_TOPICS: {},
    ApiKey.DESCRIBE_CONFIGS: {},
    ApiKey.CREATE_PARTITIONS: {},
    ApiKey.DESCRIBE_CLUSTER: {},
    ApiKey.INCREMENTAL_ALTER_CONFIGS: {},
    ApiKey.INIT_PRODUCER_ID: {"transactional_id": None},
}


def test_every_advertised_version_of_common_apis_returns_a_well_formed_response(
    broker: Broker, unique: Callable[[str], str]
) -> None:
    """Each response is decoded to its last byte. Each request has a connection of its own."""
    wrong = []
    asked = {**ASKED, ApiKey.HEARTBEAT: {"group_id": unique("nobody")}}
    with broker.connect() as raw:
        found = raw.ask(ApiVersionsRequest(), 0, ApiVersionsResponse).api_keys
    for one in found:
        if one.api_key not in asked:
            continue
        api = API_TABLE[one.api_key]
        # Kafka too advertises versions of Produce that it refuses (KAFKA-18659).
        first = max(one.min_version, versions(api.request).start)
        for version in range(first, min(one.max_version, api.max_version) + 1):
            request = api.request()
            for name, value in asked[one.api_key].items():
                setattr(request, name, value)
            header = request_header(one.api_key, version, 3, CLIENT_ID)
            with broker.connect() as raw:
                try:
                    frame = raw.exchange(header + encode(request, version))
                    answered, position = parse_response_header(one.api_key, version, frame)
                    understood = decode(api.response, version, frame, position)
                    size = position + len(encode(understood, version))
                    if (answered, size) != (3, len(frame)):
                        wrong.append(f"{api.name} v{version}: {len(frame)} bytes, not {size}")
                except (ConnectionClosed, TimeoutError, ProtocolError) as error:
                    wrong.append(f"{api.name} v{version}: {error}")
    assert not wrong, "; ".join(wrong)


def test_advertised_api_keys_are_unique_and_have_valid_version_ranges(broker: Broker) -> None:
    with broker.connect() as raw:
        found = raw.ask(ApiVersionsRequest(), 0, ApiVersionsResponse).api_keys
    keys = [one.api_key for one in found]
    assert ApiVersionsRequest.API_KEY in keys
    assert len(keys) == len(set(keys))
    assert all(0 <= one.min_version <= one.max_version for one in found)
