"""DescribeCluster (key 60), v0-2: the brokers, the id of the cluster, and the broker that takes
admin requests.

v1 endpoint types (KIP-919) - v2 fenced brokers (KIP-1073)
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.authorized_operations import CLUSTER_OPERATIONS, NOT_ASKED
from kbroker.broker.requests.cluster_view import NO_NODE, ClusterView
from kbroker.controller.features import CONTROLLER_REGISTRATION_SINCE
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_cluster import (
    DescribeClusterBroker,
    DescribeClusterRequest,
    DescribeClusterResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import ControllerContext, RequestContext
    from kbroker.controller.image.metadata_image import MetadataImage

BROKER_ENDPOINT, CONTROLLER_ENDPOINT = 1, 2


def handle(request: DescribeClusterRequest, ctx: RequestContext) -> DescribeClusterResponse:
    if request.endpoint_type != BROKER_ENDPOINT:
        return _wrong_endpoint_type(request.endpoint_type, BROKER_ENDPOINT, ctx.api_version)
    view = ClusterView(ctx.services, ctx.connection)
    nodes = view.nodes(fenced=request.include_fenced_brokers)
    controller_id = view.controller_id()
    return DescribeClusterResponse(
        endpoint_type=BROKER_ENDPOINT,
        cluster_id=ctx.services.cluster_id,
        controller_id=controller_id if any(n.node_id == controller_id for n in nodes) else NO_NODE,
        brokers=[
            DescribeClusterBroker(
                broker_id=node.node_id,
                host=node.host,
                port=node.port,
                rack=node.rack,
                # A version that lacks the field never asks for fenced brokers.
                is_fenced=node.is_fenced,
            )
            for node in nodes
        ],
        cluster_authorized_operations=(
            CLUSTER_OPERATIONS if request.include_cluster_authorized_operations else NOT_ASKED
        ),
    )


def handle_at_controller(
    request: DescribeClusterRequest, ctx: ControllerContext
) -> DescribeClusterResponse:
    """Describe the controllers that have this connection's listener."""
    services = ctx.services
    check_controllers_register(services.image)
    if request.endpoint_type != CONTROLLER_ENDPOINT:
        return _wrong_endpoint_type(request.endpoint_type, CONTROLLER_ENDPOINT, ctx.api_version)
    controllers = {
        controller_id: endpoint
        for controller_id, controller in sorted(services.image.controllers.items())
        if (endpoint := controller.endpoints.get(ctx.connection.listener)) is not None
    }
    leader = services.leader_id()
    return DescribeClusterResponse(
        endpoint_type=CONTROLLER_ENDPOINT,
        cluster_id=services.cluster_id,
        controller_id=leader if leader is not None and leader in controllers else NO_NODE,
        brokers=[
            DescribeClusterBroker(broker_id=controller_id, host=endpoint.host, port=endpoint.port)
            for controller_id, endpoint in controllers.items()
        ],
        cluster_authorized_operations=(
            CLUSTER_OPERATIONS if request.include_cluster_authorized_operations else NOT_ASKED
        ),
    )


def check_controllers_register(image: MetadataImage) -> None:
    """Raise RequestError if metadata.version is too low for the image to have the controllers."""
    if not image.metadata_version:
        raise RequestError(
            ErrorCode.UNSUPPORTED_VERSION,
            "There is no finalized MetadataVersion, so direct-to-controller communication is not "
            "supported.",
        )
    if image.metadata_version < CONTROLLER_REGISTRATION_SINCE:
        raise RequestError(
            ErrorCode.UNSUPPORTED_VERSION,
            "Direct-to-controller communication is not supported with the current MetadataVersion.",
        )


def _wrong_endpoint_type(endpoint_type: int, own: int, version: int) -> DescribeClusterResponse:
    names = {BROKER_ENDPOINT: "BROKER", CONTROLLER_ENDPOINT: "CONTROLLER"}
    if endpoint_type in names:
        return DescribeClusterResponse(
            error_code=ErrorCode.MISMATCHED_ENDPOINT_TYPE if version else ErrorCode.INVALID_REQUEST,
            error_message=(
                f"The request was sent to an endpoint of type {names[own]}, "
                f"but we wanted an endpoint of type {names[endpoint_type]}"
            ),
        )
    return DescribeClusterResponse(
        error_code=ErrorCode.UNSUPPORTED_ENDPOINT_TYPE,
        error_message=f"Unsupported endpoint type {endpoint_type}",
    )
