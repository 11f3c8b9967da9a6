"""DescribeCluster, and authorized operations where there is no authorizer."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.release import versions
from kbroker.compat.behaviour.topic_requests import assert_error, assert_none
from kbroker.compat.marks import Sees
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(29)

# create, alter, describe, cluster action, describe and alter configs, idempotent write...
ALL_CLUSTER_OPERATIONS = 0x1FA0
NOT_ASKED = -(2**31)


@pytest.mark.parametrize("version", versions(DescribeClusterRequest))
@pytest.mark.shows("Metadata.cluster_id")
def test_describe_cluster_returns_the_same_cluster_id_and_broker_as_metadata(
    raw: RawClient, version: int
) -> None:
    response = raw.ask(DescribeClusterRequest(), version, DescribeClusterResponse)
    assert_none(response.error_code)
    metadata = raw.ask(MetadataRequest(topics=[]), Prefer(12), MetadataResponse)
    assert response.cluster_id == metadata.cluster_id
    assert len(response.cluster_id) == 22
    found = sorted((one.broker_id, one.host, one.port, one.rack) for one in response.brokers)
    assert found == sorted((one.node_id, one.host, one.port, None) for one in metadata.brokers)
    assert response.controller_id in [one.node_id for one in metadata.brokers]
    assert response.cluster_authorized_operations == NOT_ASKED


@pytest.mark.marked(Sees.OPERATIONS)
def test_cluster_authorized_operations_are_returned_when_requested(raw: RawClient) -> None:
    request = DescribeClusterRequest(include_cluster_authorized_operations=True)
    response = raw.ask(request, Prefer(1), DescribeClusterResponse)
    assert response.cluster_authorized_operations == ALL_CLUSTER_OPERATIONS
    metadata = raw.ask(
        MetadataRequest(topics=[], include_cluster_authorized_operations=True),
        Prefer(10),
        MetadataResponse,
    )
    assert metadata.cluster_authorized_operations == ALL_CLUSTER_OPERATIONS


def test_a_broker_refuses_describe_cluster_for_other_endpoint_types(raw: RawClient) -> None:
    response = raw.ask(DescribeClusterRequest(endpoint_type=2), Prefer(1), DescribeClusterResponse)
    assert_error(response.error_code, ErrorCode.MISMATCHED_ENDPOINT_TYPE)
    response = raw.ask(DescribeClusterRequest(endpoint_type=7), Prefer(1), DescribeClusterResponse)
    assert_error(response.error_code, ErrorCode.UNSUPPORTED_ENDPOINT_TYPE)
