"""Error codes are found in responses of any size."""

import pytest

from kbroker.wire.messages.metadata import (
    MetadataResponse,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from kbroker.wire.response_errors import error_codes


@pytest.mark.parametrize(("topics", "partitions"), [(2, 2), (2, 100), (100, 2), (100, 100)])
def test_each_error_is_found_in_its_order_in_short_and_long_lists(topics, partitions):
    response = MetadataResponse(
        topics=[
            MetadataResponseTopic(
                partitions=[MetadataResponsePartition() for _ in range(partitions)]
            )
            for _ in range(topics)
        ]
    )
    assert error_codes(response) == []
    response.topics[-1].error_code = 3
    assert error_codes(response) == [3]
    response.topics[-1].error_code = 0
    response.topics[0].partitions[-1].error_code = 5
    assert error_codes(response) == [5]
    response.topics[-1].error_code = 3
    response.topics[-1].partitions[0].error_code = 5
    assert error_codes(response) == [5, 3, 5]
