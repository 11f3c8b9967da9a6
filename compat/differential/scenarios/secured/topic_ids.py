"""A zero and an unknown topic id in every API that takes ids, from a user with no topic rights."""

from contextlib import closing
from typing import TYPE_CHECKING, Any

from kbroker.common.security.acl import Acl, AclOperation, AclResource, PatternType, Permission
from kbroker.compat.differential.classic_members import await_coordinator
from kbroker.compat.differential.rights_requests import PRODUCER, TIMEOUT
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.secured import TOPIC_IDS_USER, User, add_acls, build, user_name
from kbroker.compat.differential.topic_requests import NO_SUCH_ID, batch
from kbroker.compat.marks import Access
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.create_acls import CreateAclsRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

# Earlier versions have names. The last of them gets the empty name, which is no id.
FIRST_WITH_IDS = {
    ApiKey.PRODUCE: 13,
    ApiKey.FETCH: 13,
    ApiKey.METADATA: 12,
    ApiKey.OFFSET_COMMIT: 10,
    ApiKey.OFFSET_FETCH: 10,
    ApiKey.DELETE_TOPICS: 6,
    ApiKey.TXN_OFFSET_COMMIT: 6,
    ApiKey.SHARE_FETCH: 1,
    ApiKey.SHARE_ACKNOWLEDGE: 1,
}
MARKS = [Access.REFUSALS]


@scenario(CreateAclsRequest)
def unknown(peer: Peer) -> None:
    name, who = peer.name("mine"), user_name(peer, TOPIC_IDS_USER)
    add_acls(
        peer,
        [
            Acl(
                kind,
                name,
                PatternType.LITERAL,
                f"User:{who}",
                "*",
                AclOperation.ALL,
                Permission.ALLOW,
            )
            for kind in (AclResource.GROUP, AclResource.TRANSACTIONAL_ID)
        ],
    )
    await_coordinator(peer, name)
    with closing(User.of(peer, who)) as user:
        for kind, topic_id in (("zero", ZERO_UUID), ("unknown", NO_SUCH_ID)):
            for number, (key, fields) in enumerate(_requests(peer, name, topic_id)):
                api = API_TABLE[key]
                for version in peer.shared(api.request, FIRST_WITH_IDS[key] - 1):
                    request = build(api.request, version, fields)
                    user.probe(f"{kind} {api.name} v{version} #{number}", request, version)
                    if isinstance(answer := peer.transcript[-1].answer, dict):
                        answer.pop("brokers", None)  # with the port of the user's listener


def _requests(peer: Peer, name: str, topic_id: bytes) -> list[tuple[ApiKey, dict[str, Any]]]:
    def topics(**fields: Any) -> list[dict[str, Any]]:
        return [{"topic_id": topic_id, **fields}]

    produced = {"acks": -1, "topic_data": topics(partition_data=[{"records": batch(peer, b"v")}])}
    offsets = {"group_id": name, "topics": topics(partitions=[{}], partition_indexes=[0])}
    member = {"group_id": name, "member_id": "m"}
    accepted = topics(partitions=[{"acknowledgement_batches": [{"acknowledge_types": [1]}]}])
    return [
        (ApiKey.PRODUCE, {**produced, "transactional_id": None, **TIMEOUT}),
        (ApiKey.PRODUCE, {**produced, "transactional_id": name, **TIMEOUT}),
        (ApiKey.FETCH, {"topics": topics(partitions=[{"partition_max_bytes": 1}])}),
        (ApiKey.METADATA, {"topics": topics(name=""), "allow_auto_topic_creation": False}),
        (ApiKey.OFFSET_COMMIT, offsets),
        (ApiKey.OFFSET_FETCH, {"groups": [offsets]}),
        (ApiKey.DELETE_TOPICS, {"topics": topics(name=None), "topic_names": [""], **TIMEOUT}),
        (ApiKey.TXN_OFFSET_COMMIT, {**offsets, "transactional_id": name, **PRODUCER}),
        (ApiKey.SHARE_FETCH, {**member, "topics": topics(partitions=[{}])}),
        (ApiKey.SHARE_ACKNOWLEDGE, {**member, "share_session_epoch": -1, "topics": accepted}),
    ]
