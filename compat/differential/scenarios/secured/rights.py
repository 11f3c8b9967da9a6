"""Every API of the broker and of the controller, sent by users with no rights or with some.

The responses to the requests of `rights_requests` are compared whole. Every other API gets a
generated request, and its response is compared only if it is a refusal. At the end a super user
looks at what has changed.
"""

import re
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from kbroker.common.security.acl import (
    CLUSTER_NAME,
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.compat.compare import NOT_REFUSED
from kbroker.compat.differential.classic_members import await_coordinator
from kbroker.compat.differential.rights_requests import Names, requests
from kbroker.compat.differential.scenarios import Scenario
from kbroker.compat.differential.scenarios.boundaries import whole
from kbroker.compat.differential.secured import (
    CONTROLLER_LOGIN,
    User,
    add_acls,
    await_metadata,
    build,
    is_foreign,
    user_name,
)
from kbroker.compat.differential.topic_requests import batch, fill, make_topic
from kbroker.compat.differential.transactional_producer import await_transactions
from kbroker.compat.marks import Access
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
)
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.create_acls import CreateAclsRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

Rights = list[tuple[AclResource, AclOperation]]
NAMED = (AclResource.TOPIC, AclResource.GROUP, AclResource.TRANSACTIONAL_ID)
ON_BOTH = ("CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS")
PROFILES: dict[str, Rights] = {
    "nothing": [],
    "everything": [(kind, AclOperation.ALL) for kind in NAMED],
    **{f"only_{kind.name.lower()}": [(kind, AclOperation.ALL)] for kind in NAMED},
    **{
        name.lower(): [(kind, AclOperation[name]) for kind in NAMED]
        for name in ("READ", "WRITE", *ON_BOTH)
    },
    **{
        f"cluster_{name.lower()}": [(AclResource.CLUSTER, AclOperation[name])]
        for name in ("CLUSTER_ACTION", "IDEMPOTENT_WRITE", *ON_BOTH)
    },
}
# The other users send the first and the last version of each API.
AT_EVERY_VERSION = ("nothing", "everything")
# These profiles also see the groups of other scenarios.
SEE_ALL_GROUPS = ("cluster_describe", "cluster_alter", "cluster_delete")
# Kafka's controller advertises these two, but has no handler for them. kbroker serves them.
NOT_AT_CONTROLLER = (ApiKey.DESCRIBE_DELEGATION_TOKEN, ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS)
AUTO_CREATING = (2, 3)  # the Metadata requests that name missing topics
LOGINS = (ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)
# Kafka prints the whole request there, with its connection and its buffers.
REQUEST_TEXT = re.compile(r"Request .* (needs \w+ permission\.|is not authorized\.)", re.DOTALL)


def _run_scenario(profile: str, peer: Peer) -> None:
    user = User.of(peer, _user_of(peer, profile))
    names = _prepare(peer)
    patterns = dict.fromkeys(NAMED, (peer.name("mine"), PatternType.PREFIXED))
    patterns[AclResource.CLUSTER] = (CLUSTER_NAME, PatternType.LITERAL)
    add_acls(
        peer,
        [
            Acl(kind, *patterns[kind], f"User:{user.user}", "*", operation, Permission.ALLOW)
            for kind, operation in PROFILES[profile]
        ],
    )
    table = requests(names)
    with closing(user):
        for key in dict.fromkeys([*table, *peer.versions]):
            versions = list(reversed(peer.versions.get(key, ())))
            if profile not in AT_EVERY_VERSION:
                del versions[1:-1]
            for version in versions:
                _send(user, peer, key, version, table.get(ApiKey(key)), "")
    if is_foreign():
        return  # its controller is out of reach
    reachable = len(peer.transcript)
    await_metadata(peer)
    with closing(User.of(peer, user.user, CONTROLLER_LOGIN)) as user:
        del table[ApiKey.FETCH], table[ApiKey.DESCRIBE_CLUSTER]  # other APIs at a controller
        for api in user.quietly(ApiVersionsRequest(), 0, ApiVersionsResponse).api_keys:
            if api.api_key not in API_TABLE:
                continue  # ControlledShutdown, which 3.9 advertises but has no handler for
            _send(
                user,
                peer,
                api.api_key,
                api.max_version,
                table.get(ApiKey(api.api_key)),
                "controller ",
            )
    _look_at_changes(peer, names)
    peer.mark(Access.LEFT_OUT, since=reachable)


def _user_of(peer: Peer, profile: str) -> str:
    return user_name(peer, list(PROFILES).index(profile))


def _prepare(peer: Peer) -> Names:
    """Create topics with a record, groups with offsets, and open transactions."""
    texts = [owner + use for owner in ("theirs", "mine") for use in ("", "-spare", "-doomed")]
    topics = {text: make_topic(peer, text) for text in texts}
    names = Names(peer, topics)
    await_coordinator(peer, *names.ids)
    await_transactions(peer)
    for text, name in zip(("theirs", "mine"), names.ids, strict=True):
        fill(peer, topics[text], batch(peer, b"first"))
        commit = {"group_id": name, "topics": names.topics(partitions=[{"committed_offset": 1}])}
        peer.quietly(build(OffsetCommitRequest, 8, commit), 8, OffsetCommitResponse)
        init = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=900_000)
        producer = peer.until(init, 4, InitProducerIdResponse, lambda found: not found.error_code)
        addition = {
            "v3_and_below_transactional_id": name,
            "v3_and_below_producer_id": producer.producer_id,
            "v3_and_below_topics": names.topics(partitions=[0])[:2],
        }
        peer.quietly(build(AddPartitionsToTxnRequest, 3, addition), 3, AddPartitionsToTxnResponse)
    return names


def _send(
    user: User, peer: Peer, key: int, version: int, table: list[dict[str, Any]] | None, where: str
) -> None:
    if key in LOGINS or (where and key in NOT_AT_CONTROLLER):
        return
    api = API_TABLE[key]
    if table is None:
        sent = [whole(replace(peer, prefix=peer.name("mine")), key, version)]
    else:
        sent = [
            build(api.request, version, each) for each in table if version >= each.get("since", 0)
        ]
    sees_all_groups = any(user.user == _user_of(peer, profile) for profile in SEE_ALL_GROUPS)
    for number, request in enumerate(sent):
        user.probe(f"{where}{api.name} v{version} #{number}", request, version)
        if key == ApiKey.METADATA and number in AUTO_CREATING:
            peer.mark(Access.AUTO_CREATING)
        answer = _comparable(peer.transcript[-1].answer, user, peer)
        if not isinstance(answer, dict):
            continue
        _sort_hashed(peer.transcript[-1].step, answer)
        if key == ApiKey.LIST_GROUPS and sees_all_groups:
            answer["groups"] = [
                each
                for each in answer["groups"]
                if each["group_id"] in (peer.name("mine"), peer.name("theirs"))
            ]
        if table is None and "AUTHORIZATION_FAILED" not in str(answer):
            answer = NOT_REFUSED
        peer.transcript[-1] = replace(peer.transcript[-1], answer=answer)


def _sort_hashed(step: str, answer: Any) -> None:
    """Sort the lists that Kafka fills from a hash set in these scenarios only."""
    if step.removeprefix("controller ").startswith(("DescribeTopicPartitions", "CreateTopics")):
        answer["topics"].sort(key=lambda each: each["name"])
    elif step.startswith("controller") and "AlterConfigs" in step:
        answer["responses"].sort(key=lambda each: (each["resource_type"], each["resource_name"]))


def _comparable(value: Any, user: User, peer: Peer) -> Any:
    """Replace the port of the user's listener, and the text of a request in a message."""
    if isinstance(value, dict):
        return {
            name: peer.port
            if (name, each) == ("port", user.port)
            else _comparable(each, user, peer)
            for name, each in value.items()
        }
    if isinstance(value, list):
        return [_comparable(each, user, peer) for each in value]
    return REQUEST_TEXT.sub(r"Request \1", value) if isinstance(value, str) else value


def _look_at_changes(peer: Peer, names: Names) -> None:
    await_metadata(peer)
    table = requests(names)
    table[ApiKey.LIST_OFFSETS].append(
        {"replica_id": -1, "topics": names.topics(partitions=[{"timestamp": -2}])}
    )
    for key in (
        ApiKey.LIST_OFFSETS,
        ApiKey.OFFSET_FETCH,
        ApiKey.DESCRIBE_CONFIGS,
        ApiKey.DESCRIBE_TRANSACTIONS,
    ):
        request = API_TABLE[key].request
        for number, each in enumerate(table[key]):
            peer.probe(
                f"afterwards {key.name}" + (f" #{number}" if number else ""),
                build(request, peer.last(request), each),
                peer.last(request),
            )
    peer.ask_own(
        "afterwards topics", MetadataRequest(topics=None), 9, MetadataResponse, "topics", "name"
    )


def _scenario(profile: str) -> Scenario:
    is_shared = any(kind is AclResource.CLUSTER for kind, _ in PROFILES[profile])
    marks = frozenset((Access.REFUSALS, Access.SHARED) if is_shared else (Access.REFUSALS,))
    # The suffix keeps one name from being a prefix of another, whose topics `ask_own` would list.
    name = f"rights.{profile}_user"
    return Scenario(name, (CreateAclsRequest,), partial(_run_scenario, profile), marks=marks)


globals().update({profile: _scenario(profile) for profile in PROFILES})
