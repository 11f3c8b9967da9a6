"""A broker lists itself when none is live, as while all brokers stop together."""

import pytest

from kbroker.broker.handlers import describe_cluster
from kbroker.broker.requests.services import RequestContext
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest
from kbroker.wire.messages.metadata import MetadataResponse
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.kbroker.broker.cluster_image import ClusterImage
from tests.kbroker.broker.server.metadata_broker import Broker, three_brokers

OWN = (1, *connection().advertised)


def metadata(broker):
    encoded = memoryview(broker.ask(""))[4:]
    _, position = frame.parse_response_header(ApiKey.METADATA, 12, encoded)
    return codec.decode(MetadataResponse, 12, encoded, position)


def fence_all(cluster):
    for node_id in list(cluster.image.brokers):
        cluster.add_broker(node_id, fenced=True)
    return cluster


def test_metadata_lists_this_broker_only_while_all_brokers_are_fenced():
    cluster = three_brokers()
    broker = Broker(cluster)
    assert len(metadata(broker).brokers) == 3

    fence_all(cluster)

    for _ in ("from the handler", "from the cache"):
        response = metadata(broker)
        assert [(each.node_id, each.host, each.port) for each in response.brokers] == [OWN]
        assert response.controller_id == 1
    cluster.add_broker(2)
    assert [each.node_id for each in metadata(broker).brokers] == [2]


@pytest.mark.parametrize("new_cluster", [three_brokers, ClusterImage])
def test_describe_cluster_lists_this_broker_if_it_is_fenced_or_unregistered(new_cluster):
    services = new_services(image=fence_all(new_cluster()).image)

    response = describe_cluster.handle(
        DescribeClusterRequest(),
        RequestContext(services, connection(), ApiKey.DESCRIBE_CLUSTER, 1, 1, "test"),
    )

    assert [(each.broker_id, each.host, each.port) for each in response.brokers] == [OWN]
    assert response.controller_id == 1
    assert codec.encode(response, 1), "v1 cannot express a fenced broker"
