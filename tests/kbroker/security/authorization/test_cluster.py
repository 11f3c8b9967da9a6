"""A broker and a controller on different nodes."""

from contextlib import suppress

from kbroker.broker.controller_apis import controller_apis_of
from kbroker.client.admin.acls import creation_request
from kbroker.common.releases.release import NEWEST
from kbroker.common.security.principal import ANONYMOUS
from kbroker.common.security.serialization import encode_principal
from kbroker.wire import codec, frame
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.envelope import EnvelopeRequest, EnvelopeResponse
from kbroker.wire.schema import fields_of
from tests.kbroker.security.authorization.authorizing_broker import (
    DENIED,
    LOGIN_PORT,
    acl,
    add,
    create,
    log_in,
    set_quota,
)
from tests.kbroker.security.authorization.separate_controller import settings
from tests.sim.simulator.broker import Client, ConnectionEnded
from tests.sim.simulator.cluster import simulate


def test_the_controller_applies_the_clients_acls_and_quota_to_a_forwarded_request():
    async def story(cluster):
        await cluster.ready()
        admin = Client(await cluster.here.open_stream("node2", 9092))
        alice = await log_in(await cluster.here.open_stream("node2", LOGIN_PORT))
        assert await create(alice, "t") == (DENIED, 0)
        await add(admin, acl("CREATE", "*"))
        await set_quota(admin, {"user": "alice", "client-id": "sim"}, controller_mutation_rate=0.01)
        assert await create(alice, "t") == (0, 0)
        assert (await create(alice, "u"))[0] == ErrorCode.THROTTLING_QUOTA_EXCEEDED

    simulate(story, nodes=2, settings=settings)


def test_an_envelope_needs_cluster_action_and_a_valid_principal():
    async def story(cluster):
        await cluster.ready()
        alice = await log_in(await cluster.here.open_stream("node1", LOGIN_PORT))
        inner = creation_request([acl("ALL")])
        envelope = EnvelopeRequest(
            request_data=frame.request_header(inner.API_KEY, 3, 0, "") + codec.encode(inner, 3),
            request_principal=encode_principal(ANONYMOUS),
            client_host_address=bytes(4),
        )
        refused = await alice.call(envelope, EnvelopeResponse, 0)
        assert refused.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
        broker = Client(await cluster.here.open_stream("node1", 9093))
        for envelope.request_principal in (None, b"\0\1", b"\0\0\x7f"):
            refused = await broker.call(envelope, EnvelopeResponse, 0)
            assert refused.error_code == ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE
        assert not cluster.node(1).image.kept.acls

    simulate(story, nodes=2, settings=settings)


def with_arrays(struct, version, depth):
    """Build a message whose arrays have one element down to `depth`, and none below."""
    made = struct()
    for field in fields_of(struct):
        if version not in field.versions:
            continue
        if depth and field.is_array and not isinstance(field.element, str):
            setattr(made, field.name, [with_arrays(field.element, version, depth - 1)])
        elif field.name in ("name", "topic", "topic_name"):
            setattr(made, field.name, "__cluster_metadata")
    return made


def test_requests_with_empty_arrays_do_not_crash_a_controller():
    """CVE-2026-83525."""

    async def story(cluster):
        await cluster.ready()
        for api in controller_apis_of(NEWEST):
            for depth in range(3):
                client = Client(await cluster.here.open_stream("node1", 9093))
                with suppress(ConnectionEnded):
                    await client.call(
                        with_arrays(api.request, api.max_version, depth),
                        api.response,
                        api.max_version,
                    )
                assert cluster.node(1).is_running, api.name
        assert await create(Client(await cluster.here.open_stream("node2", 9092)), "t") == (0, 0)

    simulate(story, nodes=2, settings=settings)
