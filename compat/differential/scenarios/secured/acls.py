"""The three ACL APIs, and how ACLs combine."""

from contextlib import closing
from itertools import product
from typing import TYPE_CHECKING, Any

from kbroker.client.admin.acls import creation_request
from kbroker.common.security.acl import (
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.compat.access import delete_acls
from kbroker.compat.differential.peer import WITHHELD
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.fetch import IDLE_MS, fetch, fetch_topic, part
from kbroker.compat.differential.secured import (
    COMBINED_ACLS_USER,
    FETCH_SESSION_USER,
    User,
    acl_filter,
    add_acls,
    await_metadata,
    build,
    is_foreign,
    user_name,
)
from kbroker.compat.differential.topic_requests import make_topic
from kbroker.compat.guard import Unsafe
from kbroker.compat.marks import Access
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_acls import CreateAclsRequest
from kbroker.wire.messages.delete_acls import DeleteAclsRequest
from kbroker.wire.messages.describe_acls import DescribeAclsRequest
from kbroker.wire.messages.fetch import FetchRequest, FetchResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.compat.differential.peer import Peer

PREFIXED = {"pattern_type": PatternType.PREFIXED}
DENY = {"permission_type": Permission.DENY}
# Kafka added these values and validations over time, without a new version of CreateAcls.
LATER_VALUES: dict[str, Sequence[object]] = {
    "operation": (13, 14, 15),
    "resource_type": (7,),
    "principal": ("", "alice"),
    "host": ("",),
}


def reading(name: str, user: str, **changes: Any) -> Acl:
    """Allow a user to read a topic, except as `changes` say."""
    acl = Acl(
        AclResource.TOPIC,
        name,
        PatternType.LITERAL,
        f"User:{user}",
        "*",
        AclOperation.READ,
        Permission.ALLOW,
    )
    return acl._replace(**changes)


@scenario(CreateAclsRequest, marks=[Access.NO_USERS])
def created(peer: Peer) -> None:
    good = reading(peer.name("t"), peer.name("u"))
    values: dict[str, Sequence[Any]] = {
        "resource_type": (*range(9), -1),
        "resource_name": ("", "*", "ü b"),
        "pattern_type": range(6),
        "principal": ("", "alice", ":", "Group:a:b"),
        "host": (
            "",
            "name",
            "::1",
            "10.1.2.3/8",
            "::1/64",
            "10.0.0.0/33",
            "::/129",
            "a/b",
            "10.0.0.0/255.0.0.0",
            "::ffff:1.2.3.4/120",
        ),
        "operation": range(17),
        "permission_type": range(5),
    }
    for version, field in product(peer.shared(CreateAclsRequest), values):
        for value in values[field]:
            request = creation_request([good, good._replace(**{field: value}), good])
            peer.probe(f"v{version} {field}={value}", request, version)
            if value in LATER_VALUES.get(field, ()) or (field == "host" and "/" in value):
                peer.mark(Access.LEFT_OUT)
    await_metadata(peer)
    peer.probe(
        "stored",
        build(DescribeAclsRequest, 3, acl_filter(principal_filter=good.principal, host_filter="*")),
        3,
    )
    peer.mark(Access.LEFT_OUT)  # it needs every earlier step, and the guard withholds some


@scenario(DescribeAclsRequest, DeleteAclsRequest, marks=[Access.NO_USERS, Access.SHARED])
def filtered(peer: Peer) -> None:
    user, name = peer.name("u"), peer.name("ab")
    acls = [
        reading(name, user),
        reading(name, user, **DENY),
        reading(name, user, host="10.0.0.1", operation=AclOperation.ALL),
        reading(name, user, resource_type=AclResource.GROUP),
        reading(name[:-1], user, **PREFIXED),
        reading(name, user, **PREFIXED),
        reading("*", user),
    ]
    filters: list[dict[str, Any]] = [
        *(
            {"pattern_type_filter": pattern, "resource_name_filter": each}
            for pattern, each in product((0, 1, 2, 3, 4, 9), (None, name, "*"))
        ),
        *(
            {field: code}
            for field, code in product(
                ("resource_type_filter", "operation", "permission_type"), (0, 2, 3, 99)
            )
        ),
        *({"host_filter": host} for host in ("*", "10.0.0.1", "")),
    ]
    for number, each in enumerate(filters):
        add_acls(peer, acls)
        wanted, version = acl_filter(principal_filter=f"User:{user}", **each), 1 + number % 3
        peer.probe(f"describe {each}", build(DescribeAclsRequest, version, wanted), version)
        peer.probe(
            f"delete {each}", build(DeleteAclsRequest, version, {"filters": [wanted] * 2}), version
        )
    # Version 0 has no pattern types, and must neither show nor delete a prefixed ACL.
    for version, sought in product(peer.shared(DescribeAclsRequest, last=0), (None, name, "*")):
        add_acls(peer, acls)
        wanted = acl_filter(principal_filter=f"User:{user}", resource_name_filter=sought)
        peer.probe(f"v0 describe {sought}", build(DescribeAclsRequest, version, wanted), version)
        deletion = build(DeleteAclsRequest, version, {"filters": [wanted]})
        peer.probe(f"v0 delete {sought}", deletion, version)


@scenario(CreateAclsRequest)
def combined(peer: Peer) -> None:
    """Compare the authorized operations, and the right to a producer id, under sets of ACLs."""
    name, who = peer.name("ab"), user_name(peer, COMBINED_ACLS_USER)
    write, everything = {"operation": AclOperation.WRITE}, {"operation": AclOperation.ALL}
    cases = {
        "a denied prefix": [
            reading(name, who, **write),
            reading(name[:-1], who, **write, **PREFIXED, **DENY),
        ],
        "a denied name": [
            reading(name, who, **everything, **PREFIXED),
            reading(name, who, **write, **DENY),
        ],
        "a denied wildcard": [
            reading(name, who, **everything, **PREFIXED),
            reading("*", who, **write, **DENY),
        ],
        "an allowed wildcard": [
            reading("*", who, **write),
            reading(name, who, **everything, **DENY),
        ],
        "describe denied": [
            reading(name, who),
            reading(name, who, operation=AclOperation.DESCRIBE, **DENY),
        ],
        "a star as prefix": [reading("*", who, **PREFIXED)],
        "a longer prefix": [reading(f"{name}c", who, **write, **PREFIXED)],
        **{
            f"from {host}": [reading(name, who, host=host)]
            for host in ("127.0.0.1", "127.0.0.2", "localhost")
        },
        **{
            f"from {host}": [reading(name, who, host=host)]
            for host in ("127.9.9.9/8", "127.0.0.1/32", "10.0.0.0/8", "::/0")
        },
        "all users": [reading(name, "*")],
    }
    asked = {
        "topics": [{"name": name}],
        "allow_auto_topic_creation": False,
        "include_topic_authorized_operations": True,
    }
    with closing(User.of(peer, who)) as user:
        for step, acls in cases.items():
            names_a_host = acls[0].host != "*"
            if is_foreign() and names_a_host:
                continue  # we do not know which address the broker sees
            try:
                add_acls(peer, acls)
            except Unsafe:
                peer.note(step, WITHHELD)
                continue
            (topic,) = user.quietly(build(MetadataRequest, 9, asked), 9, MetadataResponse).topics
            producer = user.quietly(
                InitProducerIdRequest(transactional_id=None), 4, InitProducerIdResponse
            )
            is_refused = producer.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
            peer.note(step, [topic.error_code, topic.topic_authorized_operations, is_refused])
            if names_a_host:
                peer.mark(Access.LEFT_OUT)
            revoke(peer, who)


@scenario(CreateAclsRequest, FetchRequest)
def idle_fetch_session(peer: Peer) -> None:
    topic, who = make_topic(peer, "t"), user_name(peer, FETCH_SESSION_USER)
    add_acls(peer, [reading(topic.name, who)])
    with closing(User.of(peer, who)) as user:
        first = fetch(fetch_topic(topic, 12, part()), epoch=0, max_wait_ms=IDLE_MS)
        session_id = user.ask("open", first, 12, FetchResponse).session_id
        for epoch, step in enumerate(("idle", "revoked", "still revoked", "granted"), 1):
            if step == "revoked":
                revoke(peer, who)
            elif step == "granted":
                add_acls(peer, [reading(topic.name, who)])
            user.probe(step, fetch(session=session_id, epoch=epoch, max_wait_ms=IDLE_MS), 12)


def revoke(peer: Peer, user: str) -> None:
    with peer.connector.connect(peer.host, peer.port) as raw:
        delete_acls(raw, lambda name: name == f"User:{user}")
    await_metadata(peer)
