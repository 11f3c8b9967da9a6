"""DescribeCluster: brokers, the controller, and fenced brokers on request."""

import pytest

from kbroker.broker.handlers import describe_cluster
from kbroker.wire import codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_cluster import (
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from tests.kbroker.broker.broker_parts import CLUSTER_ID, DIALLED

from .image_services import ClusterRig

LATEST = 2


def ask(
    rig: ClusterRig, request: DescribeClusterRequest, version: int = LATEST
) -> DescribeClusterResponse:
    response = describe_cluster.handle(request, rig.context(version))
    return codec.decode(DescribeClusterResponse, version, codec.encode(response, version))


@pytest.mark.parametrize("version", range(LATEST + 1))
def test_describe_cluster_lists_only_unfenced_brokers_by_default(version: int) -> None:
    rig = ClusterRig()
    rig.add_broker(2, rack="r")
    rig.add_broker(3, fenced=True)
    response = ask(rig, DescribeClusterRequest(), version)
    assert [(b.broker_id, b.host, b.port, b.rack, b.is_fenced) for b in response.brokers] == [
        (1, *DIALLED, None, False),
        (2, "host2", 9002, "r", False),
    ]
    assert response.cluster_id == CLUSTER_ID
    assert response.controller_id in (1, 2)
    assert response.cluster_authorized_operations == -(1 << 31)


def test_fenced_brokers_are_listed_on_request() -> None:
    rig = ClusterRig()
    rig.add_broker(3, fenced=True)
    response = ask(rig, DescribeClusterRequest(include_fenced_brokers=True))
    assert [(b.broker_id, b.is_fenced) for b in response.brokers] == [(1, False), (3, True)]
    assert response.controller_id == 1


def test_cluster_authorized_operations_are_returned_on_request() -> None:
    response = ask(ClusterRig(), DescribeClusterRequest(include_cluster_authorized_operations=True))
    assert response.cluster_authorized_operations == 8096


@pytest.mark.parametrize(
    ("endpoint_type", "code"),
    [(2, ErrorCode.MISMATCHED_ENDPOINT_TYPE), (7, ErrorCode.UNSUPPORTED_ENDPOINT_TYPE)],
)
def test_an_endpoint_type_other_than_brokers_is_rejected(
    endpoint_type: int, code: ErrorCode
) -> None:
    response = ask(ClusterRig(), DescribeClusterRequest(endpoint_type=endpoint_type))
    assert (response.error_code, response.brokers) == (code, [])
    assert response.error_message
