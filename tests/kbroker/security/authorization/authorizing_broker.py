"""Settings and requests for simulated brokers with an authorizer."""

from contextlib import asynccontextmanager

from kbroker.client.admin.acls import creation_request
from kbroker.client.admin.quotas import alteration_request
from kbroker.common.security.acl import (
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.compat.kit import request_for
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_client_quotas import AlterClientQuotasResponse
from kbroker.wire.messages.create_acls import CreateAclsResponse
from kbroker.wire.messages.create_topics import (
    CreateTopicsResponse,
)
from kbroker.wire.messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from kbroker.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from tests.sim.simulator.broker import Client, Machine

JAAS = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    'user_alice="secret" user_carol="secret";'
)
LOGIN_PORT = 9094
AUTHORIZING = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "super.users": "User:other; User:ANONYMOUS",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,IN:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.in.plain.sasl.jaas.config": JAAS,
}
DENIED = ErrorCode.TOPIC_AUTHORIZATION_FAILED


async def log_in(stream, user="alice"):
    client = Client(stream)
    await client.call(SaslHandshakeRequest(mechanism="PLAIN"), SaslHandshakeResponse)
    login = SaslAuthenticateRequest(auth_bytes=f"\0{user}\0secret".encode())
    assert not (await client.call(login, SaslAuthenticateResponse)).error_code
    return client


@asynccontextmanager
async def running(machine=None, settings=None):
    """Yield a super user and alice, connected to a broker with the topics t and u."""
    machine = machine or Machine()
    listeners = f"PLAINTEXT://broker:9092,IN://broker:{LOGIN_PORT}"
    keys = {**AUTHORIZING, "listeners": listeners, **(settings or {})}
    async with machine.broker(TopicSpec("t"), TopicSpec("u"), settings=keys) as admin:
        yield admin, await log_in(await machine.network.connect("broker", LOGIN_PORT))


def acl(operation, name="t", resource=AclResource.TOPIC, **changes):
    allowed = Acl(
        resource,
        name,
        PatternType.LITERAL,
        "User:alice",
        "*",
        AclOperation[operation],
        Permission.ALLOW,
    )
    return allowed._replace(**changes)


async def add(client, *acls):
    response = await client.call(creation_request(acls), CreateAclsResponse)
    assert [each.error_code for each in response.results] == [0] * len(acls)


async def remove(client, one):
    wanted = DeleteAclsFilter(**dict(zip(DeleteAclsFilter.__slots__, one, strict=True)))
    response = await client.call(DeleteAclsRequest(filters=[wanted]), DeleteAclsResponse)
    assert len(response.filter_results[0].matching_acls) == 1


async def set_quota(client, entity, **values):
    response = await client.call(alteration_request(entity, values), AlterClientQuotasResponse)
    assert not response.entries[0].error_code


def batch(size=1, **more):
    return build_batch([NewRecord(4_000_000_000, None, bytes(size))], **more)


def producing(records, topics=("t",), acks=1, **more):
    parts = [PartitionProduceData(records=records)]
    return ProduceRequest(
        acks=acks,
        timeout_ms=1000,
        topic_data=[TopicProduceData(name=name, partition_data=parts) for name in topics],
        **more,
    )


def fetching(**more):
    partitions = [FetchPartition(partition_max_bytes=1 << 20)]
    return FetchRequest(topics=[FetchTopic(topic="t", partitions=partitions)], **more)


async def create(client, name, version=7, partitions=1):
    request = request_for.create_topic(name, partitions, timeout_ms=10_000)
    response = await client.call(request, CreateTopicsResponse, version)
    return response.topics[0].error_code, response.throttle_time_ms
