"""ApiVersions and DescribeCluster."""

from typing import TYPE_CHECKING

from kbroker.compat.differential import config_requests
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.marks import Sees
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.describe_cluster import (
    DescribeClusterRequest,
    DescribeClusterResponse,
)

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer


@scenario(ApiVersionsRequest, marks=[Sees.FEATURES])
def versions(peer: Peer) -> None:
    """Send valid and invalid client software names and versions (KIP-511)."""
    names = ["client", "a", "with-dash.and.dot", "", " ", "-x", "x-", "a b", "ünicode", "a" * 300]
    for version in peer.shared(ApiVersionsRequest):
        request = ApiVersionsRequest(client_software_name="diff", client_software_version="1.0")
        peer.probe(f"v{version}", request, version)
        for text in names if version >= 3 else []:
            named = ApiVersionsRequest(client_software_name=text, client_software_version="1")
            peer.probe(f"v{version} software name {text[:20]!r}", named, version)
            numbered = ApiVersionsRequest(client_software_name="a", client_software_version=text)
            peer.probe(f"v{version} software version {text[:20]!r}", numbered, version)


@scenario(ApiVersionsRequest, DescribeClusterRequest)
def destinations(peer: Peer) -> None:
    """Name the expected cluster and broker (KIP-1242), and then use the connection again."""
    described = peer.quietly(
        DescribeClusterRequest(), peer.last(DescribeClusterRequest), DescribeClusterResponse
    )
    cluster_id, node_id = described.cluster_id, config_requests.node_id(peer)
    for version in peer.shared(ApiVersionsRequest, 5):
        for step, cluster, node in (
            ("nobody", None, -1),
            ("this broker", cluster_id, node_id),
            ("only this cluster", cluster_id, -1),
            ("only this node", None, node_id),
            ("another cluster", "another", node_id),
            ("another node", cluster_id, node_id + 1),
            ("a negative node", cluster_id, -2),
            ("another node of another cluster", "another", node_id + 1),
            ("a cluster without a name", "", node_id),
            ("this cluster in capitals", cluster_id.swapcase(), node_id),
        ):
            request = ApiVersionsRequest(
                client_software_name="diff",
                client_software_version="1.0",
                cluster_id=cluster,
                node_id=node,
            )
            peer.probe(f"v{version} {step}", request, version)
        peer.probe(f"v{version} and goes on", DescribeClusterRequest(), 0)


@scenario(DescribeClusterRequest)
def cluster(peer: Peer) -> None:
    """Describe the cluster by endpoint type (KIP-919) and with fenced brokers (KIP-1073)."""
    for version in peer.shared(DescribeClusterRequest):
        peer.probe(f"v{version}", DescribeClusterRequest(), version)
        authorized = DescribeClusterRequest(include_cluster_authorized_operations=True)
        peer.probe(f"v{version} authorized operations", authorized, version)
        for kind in (0, 1, 2, 3, -1) if version >= 1 else ():
            typed = DescribeClusterRequest(endpoint_type=kind)
            peer.probe(f"v{version} endpoint type {kind}", typed, version)
        if version >= 2:
            fenced = DescribeClusterRequest(include_fenced_brokers=True)
            peer.probe(f"v{version} fenced brokers", fenced, version)
