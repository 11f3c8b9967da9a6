"""Envelopes (KIP-590): the client requests that a controller accepts from a broker."""

from typing import TYPE_CHECKING

import pytest

from kbroker.client.connection import Connection
from kbroker.common.security.principal import ANONYMOUS
from kbroker.common.security.serialization import encode_principal
from kbroker.compat.kit import request_for
from kbroker.wire import codec, frame
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import alter_configs, describe_quorum
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest
from kbroker.wire.messages.create_topics import CreateTopicsRequest
from kbroker.wire.messages.envelope import EnvelopeRequest, EnvelopeResponse
from kbroker.wire.messages.metadata import MetadataRequest
from tests.kbroker.broker.node.replicated import another
from tests.kbroker.broker.node.several import NODES, leader, settings
from tests.kit.messages import set_configs
from tests.sim.simulator.cluster import simulate

if TYPE_CHECKING:
    from kbroker.wire.message import Message
    from tests.sim.simulator.cluster import Node, SimCluster


async def send_enveloped(cluster: SimCluster, node: Node, request: Message) -> ErrorCode:
    """Send a request in an envelope to the node's controller, and return the envelope's error."""
    connection = await Connection.open(node.name, 9093, cluster.here.open_stream, spoken={})
    assert request.API_KEY is not None
    version = request.MAX_VERSION
    enveloped = EnvelopeRequest(
        request_data=frame.request_header(request.API_KEY, version, 0, "")
        + codec.encode(request, version),
        request_principal=encode_principal(ANONYMOUS),
        client_host_address=bytes(4),
    )
    answer = await connection.ask(enveloped, EnvelopeResponse)
    await connection.close()
    return ErrorCode(answer.error_code)


@pytest.mark.parametrize(
    ("request_", "code"),
    [
        (CreateTopicsRequest(), ErrorCode.NONE),
        (BrokerHeartbeatRequest(broker_id=1), ErrorCode.INVALID_REQUEST),  # from brokers only
        (MetadataRequest(), ErrorCode.INVALID_REQUEST),  # not a controller API
    ],
    ids=lambda value: type(value).__name__,
)
def test_an_envelope_accepts_only_requests_that_brokers_forward_for_clients(
    request_: Message, code: ErrorCode
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        active = await leader(cluster, 1)
        assert await send_enveloped(cluster, active, request_) == code

    simulate(story, nodes=NODES, settings=settings)


@pytest.mark.parametrize(
    "request_",
    [
        request_for.create_topic("t", 0, 0),
        alter_configs.AlterConfigsRequest(
            resources=[alter_configs.AlterConfigsResource(resource_type=ResourceType.BROKER)]
        ),
        set_configs(ResourceType.BROKER, "", {}),
        describe_quorum.DescribeQuorumRequest(
            topics=[
                describe_quorum.DescribeQuorumRequestTopicData(
                    topic_name="__cluster_metadata",
                    partitions=[describe_quorum.DescribeQuorumRequestPartitionData()],
                )
            ]
        ),
    ],
    ids=lambda value: type(value).__name__,
)
def test_a_standby_controller_returns_not_controller_on_the_envelope(request_: Message) -> None:
    """A broker does not read the inner response, and would keep asking this controller."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        other = another(cluster, (await leader(cluster, 1)).id)
        assert await send_enveloped(cluster, other, request_) is ErrorCode.NOT_CONTROLLER

    simulate(story, nodes=NODES, settings=settings)
