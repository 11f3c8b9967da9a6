"""Writes and observes users, ACLs, quotas, tokens, the newer group types and schemas."""

import json
from base64 import b64encode
from contextlib import asynccontextmanager
from urllib.request import ProxyHandler, Request, build_opener

from kbroker.client.admin.acls import creation_request
from kbroker.client.admin.quotas import alteration_request
from kbroker.client.connection import Connection
from kbroker.client.security import secured
from kbroker.common.network.transport import open_stream
from kbroker.common.security.acl import Permission
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.security.authentication.scram_users import parse_users
from kbroker.security.authentication.sides import client_security
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.share_fetch import AcknowledgementBatch
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request
from tests.kbroker.security.authentication.secured_broker import PASSWORD, SCRAM, jaas, login
from tests.kbroker.security.authorization.authorizing_broker import acl
from tests.kit.messages import error_codes, filled
from tests.kit.trio_waiting import until_async

HOST = "127.0.0.1"
CENTURY_MS = str(100 * 365 * 86_400_000)
TOPICS = ("in:1",)
# Release a967a02 stores this dynamic value, and would create the user at its next start.
FORBIDDEN = {"name": "kbroker.scram.users", "value": f"{SCRAM}=[name=mallory,password=secret]"}


def settings(port, login_port):
    return {
        "listeners": f"PLAINTEXT://{HOST}:{port},IN://{HOST}:{login_port}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": SCRAM,
        "listener.name.in.scram-sha-256.sasl.jaas.config": jaas(SCRAM),
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "super.users": "User:ANONYMOUS",
        "delegation.token.secret.key": "secret",
        "delegation.token.max.lifetime.ms": CENTURY_MS,
        "delegation.token.expiry.time.ms": CENTURY_MS,
        "share.coordinator.state.topic.num.partitions": "1",
        "group.streams.initial.rebalance.delay.ms": "0",
        # The members stay in their groups until they have been observed.
        **{
            f"group.{kind}.{bound}session.timeout.ms": "3600000"
            for kind in ("consumer", "share", "streams")
            for bound in ("", "max.")
        },
    }


@asynccontextmanager
async def asking(port, credentials=None):
    """Yield a function that sends a request until it succeeds, and returns the response."""

    async def ask(request, **fields):
        if isinstance(request, ApiKey):
            request = filled(API_TABLE[request].request, connection.version(request), {}, fields)
        found = []

        async def is_served():
            found[:] = [await connection.ask(request, API_TABLE[request.API_KEY].response)]
            return error_codes(found) <= {ErrorCode.NONE}

        await until_async(is_served, lambda: found)
        return found[0]

    connect = open_stream
    if credentials is not None:
        properties = {"security.protocol": "SASL_PLAINTEXT", **credentials}
        connect = secured(open_stream, client_security(properties, None))
    connection = await Connection.open(HOST, port, connect)
    try:
        yield ask
    finally:
        await connection.close()


def registry(url, content=None):
    body = None if content is None else json.dumps(content).encode()
    login, _, address = url.removeprefix("http://").rpartition("@")
    request = Request(f"http://{address}", body, {"Content-Type": "application/json"})
    request.add_header("Authorization", f"Basic {b64encode(login.encode()).decode()}")
    with build_opener(ProxyHandler({})).open(request, timeout=120) as response:
        return json.load(response)


async def fill(port, login_port, *, has_new_groups):
    async with asking(port) as ask:
        users = parse_users(f"{SCRAM}=[name=alice,password={PASSWORD}]")
        await ask(ApiKey.ALTER_USER_SCRAM_CREDENTIALS, upsertions=users, deletions=[])
        denial = acl("READ", "latest", permission_type=Permission.DENY)
        await ask(creation_request([acl("READ", "*"), denial]))
        await ask(alteration_request({"user": "alice"}, {"producer_byte_rate": 1e6}))
        if has_new_groups:
            await _fill_groups(ask)
    async with asking(login_port, login(SCRAM)) as ask:
        owner = {"owner_principal_type": None, "owner_principal_name": None}
        await ask(ApiKey.CREATE_DELEGATION_TOKEN, renewers=[], **owner)


async def store_forbidden_value(port):
    async with asking(port) as ask:
        await ask(ApiKey.INCREMENTAL_ALTER_CONFIGS, resource_type=4, resource_name="1", **FORBIDDEN)


async def _fill_groups(ask):
    member = {"member_id": "m", "subscribed_topic_names": ["orders"]}
    join = {"rebalance_timeout_ms": 60_000, "topic_partitions": []}
    await ask(ApiKey.CONSUMER_GROUP_HEARTBEAT, group_id="consumers", **member, **join)

    async def has_tasks():
        return (await ask(join_request("m", group_id="streams"))).active_tasks

    await until_async(has_tasks)

    async def assigned():
        response = await ask(ApiKey.SHARE_GROUP_HEARTBEAT, **worker)
        return response.assignment and response.assignment.topic_partitions

    earliest = {"name": "share.auto.offset.reset", "value": "earliest"}
    await ask(
        ApiKey.INCREMENTAL_ALTER_CONFIGS, resource_type=32, resource_name="workers", **earliest
    )
    worker = {"group_id": "workers", **member}
    (topic,) = await until_async(assigned)
    worker |= {"topic_id": topic.topic_id, "forgotten_topics_data": [], "max_wait_ms": 5000}
    limits = {"max_records": 100, "batch_size": 100, "min_bytes": 1}
    await ask(ApiKey.SHARE_FETCH, acknowledgement_batches=[], **worker, **limits)
    accepted = [AcknowledgementBatch(each, each, [1]) for each in (0, 1, 3)]
    await ask(
        ApiKey.SHARE_ACKNOWLEDGE, share_session_epoch=1, acknowledgement_batches=accepted, **worker
    )


def fill_registry(url):
    for schema in ('"int"', '"long"'):
        registry(f"{url}/subjects/orders-value/versions", {"schema": schema})


def observe_registry(url):
    return [registry(f"{url}/subjects/orders-value/versions/{each}") for each in (1, 2)]


async def observe(port, login_port):
    """Return the state as JSON. Raises AuthenticationFailed if alice or her token cannot log in."""
    async with asking(port) as ask:
        users = await ask(ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS, users=None)
        any_acl = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
        any_acl |= dict.fromkeys(
            ("resource_type_filter", "pattern_type_filter", "operation", "permission_type"), 1
        )
        acls = await ask(ApiKey.DESCRIBE_ACLS, **any_acl)
        quotas = await ask(ApiKey.DESCRIBE_CLIENT_QUOTAS, components=[])
        seen = {
            "users": [each.user for each in users.results],
            "acls": sorted(
                [resource.resource_name, each.principal, each.operation, each.permission_type]
                for resource in acls.resources
                for each in resource.acls
            ),
            "quotas": [
                [entry.entity[0].entity_name, each.key, each.value]
                for entry in quotas.entries
                for each in entry.values
            ],
            **await _observe_groups(ask),
        }
    async with asking(login_port, login(SCRAM)) as ask:
        (token,) = (await ask(ApiKey.DESCRIBE_DELEGATION_TOKEN, owners=None)).tokens
    holder = login(SCRAM, token.token_id, b64encode(token.hmac).decode(), tokenauth="true")
    async with asking(login_port, holder) as ask:
        visible = await ask(ApiKey.METADATA, name="orders")
    return seen | {"token": [token.token_id, token.expiry_timestamp, visible.topics[0].name]}


async def _observe_groups(ask):
    listed = await ask(ApiKey.LIST_GROUPS)
    seen = {"groups": sorted([each.group_id, each.group_type] for each in listed.groups)}
    if all(kind == "classic" for _, kind in seen["groups"]):  # data of Kafka 3.9
        return seen
    for key, name in (
        (ApiKey.CONSUMER_GROUP_DESCRIBE, "consumers"),
        (ApiKey.SHARE_GROUP_DESCRIBE, "workers"),
        (ApiKey.STREAMS_GROUP_DESCRIBE, "streams"),
    ):
        (group,) = (await ask(key, group_ids=[name])).groups
        (member,) = group.members
        held = member.assignment
        parts = held.active_tasks if name == "streams" else held.topic_partitions
        seen[name] = [member.member_id, member.member_epoch, [sorted(p.partitions) for p in parts]]
    seen["topology"] = [each.source_topics for each in group.topology.subtopologies]
    offsets = await ask(
        ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS, group_id="workers", topic_name="orders", partitions=[0]
    )
    (partition,) = offsets.groups[0].topics[0].partitions
    return seen | {"share offsets": [partition.start_offset, partition.lag]}
