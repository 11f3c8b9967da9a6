"""Throttle times. The quotas are so small that the times are compared to the nearest 1,000 s."""

from contextlib import closing
from typing import TYPE_CHECKING, Any

from kbroker.client.admin.quotas import Entity, alteration_request
from kbroker.common.security.acl import (
    AclOperation,
)
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.secured import (
    QUOTAS_USER,
    USERS,
    User,
    add_acls,
    await_metadata,
    build,
)
from kbroker.compat.differential.topic_requests import batch, fill, make_topic, produce_request
from kbroker.compat.kit import request_for
from kbroker.compat.marks import Access
from kbroker.wire.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
)
from kbroker.wire.messages.create_partitions import CreatePartitionsRequest
from kbroker.wire.messages.create_topics import CreateTopicsRequest
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.fetch import FetchRequest

from .acls import reading

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer
    from kbroker.wire.message import Message

MARKS = [Access.LEFT_OUT]


def set_quota(peer: Peer, entity: Entity, **values: float | None) -> None:
    response = peer.quietly(alteration_request(entity, values), 1, AlterClientQuotasResponse)
    assert not response.entries[0].error_code, response
    await_metadata(peer)


def send(peer: Peer, step: str, request: Message, version: int, client_id: str) -> None:
    """Send a request on a connection of its own, which may stay muted."""
    peer.send(step, request, version, client_id=client_id).outcome()
    peer.drop("main")
    answer: Any = peer.transcript[-1].answer
    throttle_ms = answer["throttle_time_ms"]
    answer["throttle_time_ms"] = throttle_ms and f"{round(throttle_ms / 1e6)},000 s"


@scenario(AlterClientQuotasRequest, alone=True)
def precedence(peer: Peer) -> None:
    """Remove the eight quotas that apply to a client one by one, the most specific first."""
    topic, who, client = make_topic(peer, "t"), USERS[QUOTAS_USER], peer.name("c")
    add_acls(peer, [reading(topic.name, who, operation=AclOperation.WRITE)])
    users: list[Entity] = [{"user": who}, {"user": None}, {}]
    clients: list[Entity] = [{"client-id": client}, {"client-id": None}, {}]
    entities = [{**user, **each} for user in users for each in clients][:-1]
    # Each rate divides 120,000 bytes into whole thousands of seconds.
    for entity, rate in zip(entities, (4, 5, 6, 8, 10, 12, 15, 20), strict=True):
        set_quota(peer, entity, producer_byte_rate=rate)
    request = produce_request(topic, batch(peer, bytes(119_850)), version=9)
    with closing(User.of(peer, who)) as user:
        for entity in entities:
            for client_id in (client, peer.name("d"), ""):
                send(user, f"{entity} {client_id}", request, 9, client_id)
            set_quota(peer, entity, producer_byte_rate=None)
        send(user, "none", request, 9, client)


@scenario(AlterClientQuotasRequest)
def fetching(peer: Peer) -> None:
    topic, client = make_topic(peer, "t"), peer.name("c")
    fill(peer, topic, batch(peer, bytes(900)), batch(peer, bytes(9_800)))
    set_quota(peer, {"client-id": client}, consumer_byte_rate=2)
    for step, offset in (("throttled", 1), ("not charged", 1), ("allowed", 0), ("used up", 0)):
        topics = [
            {
                "topic": topic.name,
                "partitions": [{"fetch_offset": offset, "partition_max_bytes": 1}],
            }
        ]
        send(
            peer, step, build(FetchRequest, 12, {"topics": topics, "session_epoch": 0}), 12, client
        )


@scenario(AlterClientQuotasRequest)
def mutations(peer: Peer) -> None:
    client = peer.name("c")
    set_quota(peer, {"client-id": client}, controller_mutation_rate=0.001)

    def mutate(request: type[Message], version: int, texts: str, **more: bool) -> None:
        names = [peer.name(text) for text in texts]
        each = {"num_partitions": 2, "replication_factor": 1, "count": 3, "assignments": None}
        values = {
            "topics": [{"name": name, **each} for name in names],
            "topic_names": names,
            "timeout_ms": 30_000,
        }
        step = f"{request.__name__} v{version} {texts} {more}"
        send(peer, step, build(request, version, {**values, **more}), version, client)

    mutate(CreateTopicsRequest, 7, "ab")
    mutate(CreateTopicsRequest, 6, "ab")
    mutate(CreateTopicsRequest, 6, "b", validate_only=True)
    mutate(CreateTopicsRequest, 5, "b")
    mutate(CreatePartitionsRequest, 3, "ax", validate_only=True)
    for version in (3, 2):
        mutate(CreatePartitionsRequest, version, "ax")
    for version in (6, 5, 4):
        mutate(DeleteTopicsRequest, version, "ax")
    # A client from before KIP-219 is not held back either: the response comes at once.
    for version in peer.shared(CreateTopicsRequest, last=1):
        request = request_for.create_topic(peer.name(f"old-{version}"), 2, timeout_ms=30_000)
        peer.send(f"CreateTopicsRequest v{version}", request, version, client_id=client).outcome()
        peer.drop("main")
