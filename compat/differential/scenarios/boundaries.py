"""Every field of every request at its limits, one field at a time.

The requests are made from the protocol's definitions: each list has one element, and each field in
turn is empty, null, the smallest, the largest, -1 or a name that does not exist.
"""

from typing import TYPE_CHECKING

from kbroker.compat.differential.classic_members import await_coordinator
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.topic_requests import batch, make_topic
from kbroker.compat.differential.transactional_producer import await_transactions
from kbroker.compat.marks import Needs, Unsent
from kbroker.compat.tree import fields_in
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.schema import FIXED, Field

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.differential.peer import Peer
    from kbroker.wire.message import Message, Struct

# APIs that are varied field by field. Those where that does harm have their own scenarios.
BY_FIELD = (
    ApiKey.PRODUCE,
    ApiKey.FETCH,
    ApiKey.LIST_OFFSETS,
    ApiKey.METADATA,
    ApiKey.OFFSET_COMMIT,
    ApiKey.OFFSET_FETCH,
    ApiKey.FIND_COORDINATOR,
    ApiKey.JOIN_GROUP,
    ApiKey.HEARTBEAT,
    ApiKey.LEAVE_GROUP,
    ApiKey.SYNC_GROUP,
    ApiKey.DESCRIBE_GROUPS,
    ApiKey.LIST_GROUPS,
    ApiKey.API_VERSIONS,
    ApiKey.CREATE_TOPICS,
    ApiKey.DELETE_RECORDS,
    ApiKey.INIT_PRODUCER_ID,
    ApiKey.OFFSET_FOR_LEADER_EPOCH,
    ApiKey.DESCRIBE_CONFIGS,
    ApiKey.ALTER_CONFIGS,
    ApiKey.DESCRIBE_LOG_DIRS,
    ApiKey.CREATE_PARTITIONS,
    ApiKey.DELETE_GROUPS,
    ApiKey.ELECT_LEADERS,
    ApiKey.INCREMENTAL_ALTER_CONFIGS,
    ApiKey.ALTER_PARTITION_REASSIGNMENTS,
    ApiKey.LIST_PARTITION_REASSIGNMENTS,
    ApiKey.OFFSET_DELETE,
    ApiKey.DESCRIBE_QUORUM,
    ApiKey.DESCRIBE_CLUSTER,
    ApiKey.DESCRIBE_PRODUCERS,
    ApiKey.UNREGISTER_BROKER,
    ApiKey.UNREGISTER_CONTROLLER,
    ApiKey.LIST_CONFIG_RESOURCES,
    ApiKey.DESCRIBE_TOPIC_PARTITIONS,
    ApiKey.UPDATE_FEATURES,
    ApiKey.ADD_RAFT_VOTER,
    ApiKey.REMOVE_RAFT_VOTER,
    ApiKey.ALTER_REPLICA_LOG_DIRS,
    ApiKey.ADD_PARTITIONS_TO_TXN,
    ApiKey.ADD_OFFSETS_TO_TXN,
    ApiKey.END_TXN,
    ApiKey.TXN_OFFSET_COMMIT,
    ApiKey.DESCRIBE_TRANSACTIONS,
    ApiKey.LIST_TRANSACTIONS,
    ApiKey.WRITE_TXN_MARKERS,
    ApiKey.CONSUMER_GROUP_HEARTBEAT,
    ApiKey.CONSUMER_GROUP_DESCRIBE,
    ApiKey.SASL_HANDSHAKE,
    ApiKey.CREATE_DELEGATION_TOKEN,
    ApiKey.RENEW_DELEGATION_TOKEN,
    ApiKey.EXPIRE_DELEGATION_TOKEN,
    ApiKey.DESCRIBE_DELEGATION_TOKEN,
    ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS,
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS,
    ApiKey.DESCRIBE_ACLS,
    ApiKey.CREATE_ACLS,
    ApiKey.DELETE_ACLS,
    ApiKey.DESCRIBE_CLIENT_QUOTAS,
    ApiKey.ALTER_CLIENT_QUOTAS,
    ApiKey.DELETE_TOPICS,  # the last, as the others ask for the topic
)
OF_STREAMS = (
    ApiKey.STREAMS_GROUP_HEARTBEAT,
    ApiKey.STREAMS_GROUP_DESCRIBE,
    ApiKey.STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE,
)
# (API, field=value as in the step's name): why it is left out.
LEFT_OUT = {
    ("Metadata", "allow_auto_topic_creation=True"): "metadata.auto_created asks it",
    ("FindCoordinator", "key_type=1"): "makes an internal topic; groups.coordinators asks it",
    ("FindCoordinator", "key_type=2"): "makes an internal topic; groups.coordinators asks it",
    ("ListGroups", "states_filter=[]"): "all groups of all scenarios",
    ("ListGroups", "types_filter=[]"): "all groups of all scenarios",
    ("ListConfigResources", "resource_types=[]"): "all resources of all scenarios",
    ("CreateTopics", "topics.num_partitions=2147483647"): "Apache Kafka runs out of memory",
    ("CreatePartitions", "topics.count=2147483647"): "Apache Kafka's controller hangs",
    ("Produce", "acks=0"): "is not answered",
    ("Produce", "acks=1"): "the default here",
    ("Produce", "topic_data.partition_data.records=None"): "is not answered",
    ("Fetch", "max_wait_ms=2147483647"): "is not answered for as long",
    ("AddPartitionsToTxn", "transactions=[]"): "is not answered",
    ("ListTransactions", "state_filters=[]"): "all transactions of all scenarios",
    ("ListTransactions", "producer_id_filters=[]"): "all transactions of all scenarios",
    ("DescribeClientQuotas", "components=[]"): "all quotas of all scenarios",
    ("UnregisterBroker", "broker_id=1"): "the broker itself",
    ("ElectLeaders", "topic_partitions=None"): "all topics of all scenarios",
    ("ElectLeaders", "topic_partitions=[]"): "all topics of all scenarios",
}
# A timeout of 1 ms may or may not have expired when the controller starts on the request.
LEFT_OUT |= {
    (api, "timeout_ms=1"): "a race"
    for api in (
        "CreateTopics",
        "CreatePartitions",
        "DeleteTopics",
        "ElectLeaders",
        "AlterPartitionReassignments",
    )
}
# Fields that make a request valid, keep it from waiting, and limit its effects.
WHOLE: dict[int, dict[str, object]] = {
    ApiKey.PRODUCE: {"acks": 1, "transactional_id": None},
    ApiKey.METADATA: {"allow_auto_topic_creation": False},
    ApiKey.CREATE_TOPICS: {"validate_only": True},
    ApiKey.CREATE_PARTITIONS: {"validate_only": True},
    ApiKey.ALTER_CONFIGS: {"validate_only": True},
    ApiKey.INCREMENTAL_ALTER_CONFIGS: {"validate_only": True},
    ApiKey.API_VERSIONS: {"client_software_name": "a", "client_software_version": "1"},
    ApiKey.STREAMS_GROUP_HEARTBEAT: {"instance_id": None, "member_epoch": 1},
    ApiKey.INIT_PRODUCER_ID: {"transactional_id": None},
}
# Limits that no client leaves at 0. The wait is short, since many of these fetches get nothing.
USUAL = {
    "timeout_ms": 10_000,
    "max_wait_ms": 10,
    "min_bytes": 1,
    "max_records": 500,
    "partition_max_bytes": 1 << 20,
}
# Fields in which the default, 0, makes a request malformed, or any name is refused.
CODES: dict[str, object] = {
    **dict.fromkeys(("resource_type_filter", "permission_type", "operation"), 2),
    "entity_type": "user",
}
# With an empty name, these mean everything, or the group whose id is empty.
NAMED = ("group_id", "groups", "groups_names", "topics")
SIGNED = {"int8": 7, "int16": 15, "int32": 31, "int64": 63}
MARKS = [Unsent.EXTREME, Needs.DISPOSABLE, Needs.ONE_BROKER]


def filled(peer: Peer, struct: Struct, version: int) -> None:
    """Give each list one element, each string a name that does not exist, and usual limits."""
    for field in fields(struct, version):
        if field.name in CODES:
            setattr(struct, field.name, CODES[field.name])
        elif field.name in USUAL:
            setattr(struct, field.name, getattr(struct, field.name) or USUAL[field.name])
        elif field.is_array:
            setattr(struct, field.name, [sample(peer, field, version)])
        elif field.element in ("string", "records") or not isinstance(field.element, str):
            setattr(struct, field.name, sample(peer, field, version))


def whole(peer: Peer, key: int, version: int) -> Message:
    """Build a harmless request with one element in each list."""
    request: Message = API_TABLE[key].request()
    filled(peer, request, version)
    there = {field.name for field in fields(request, version)}
    for name, value in WHOLE.get(key, {}).items():
        if name in there:
            setattr(request, name, value)
    if key == ApiKey.CREATE_ACLS:
        request.creations[0].resource_type = 2  # type: ignore[attr-defined]
    if key == ApiKey.METADATA and "allow_auto_topic_creation" not in there:
        request.topics[0].name = "a b"  # type: ignore[attr-defined]  # else the topic is created
    return request


def sample(peer: Peer, field: Field, version: int) -> object:
    if not isinstance(field.element, str):
        made = field.element()
        filled(peer, made, version)
        return made
    if field.element == "string":
        return peer.name("none")
    if field.element == "records":
        return batch(peer, b"value")
    if field.element == "uuid":
        return bytes(16)
    return 0 if field.element in SIGNED else field.default


def fields(struct: Struct, version: int) -> tuple[Field, ...]:
    cls: type = type(struct)  # mypy takes a type[Struct] for unhashable
    return fields_in(cls, version)


def limits(kind: str) -> list[int]:
    bits = SIGNED[kind]
    return [-1, -2, 1, 2**bits - 1, -(2**bits)]


def variations(
    peer: Peer, struct: Struct, version: int, path: str = ""
) -> Iterator[tuple[str, Struct, str, object]]:
    """Yield (description, struct, field name, value) for each boundary value of each field."""
    for field in fields(struct, version):
        here = f"{path}{field.name}"
        values: list[object] = []
        if version in field.nullable:
            values.append(None)
        if field.is_array:
            values.append([])
            if isinstance(field.element, str) and field.element in SIGNED:
                values += [[value] for value in limits(field.element)]
            elif field.element == "string":
                values += [[peer.name("a b")], [peer.name("x" * 300)]]
        elif field.element == "string":
            values += ["", peer.name("a b"), peer.name("x" * 300)]
        elif field.element == "bool":
            values += [True, False]
        elif isinstance(field.element, str) and field.element in FIXED and field.element in SIGNED:
            values += limits(field.element)
        for value in values:
            if not (field.name in NAMED and not path and value in ("", [], None)):
                shown = str(value).replace(peer.prefix, "@")[:22]
                yield f"{here}={shown}", struct, field.name, value
        below = getattr(struct, field.name)
        inner = below[0] if field.is_array and below else below
        if not isinstance(field.element, str) and inner is not None:
            yield from variations(peer, inner, version, f"{here}.")


@scenario()
def nothing_there(peer: Peer) -> None:
    """Vary the fields of requests that name an unknown topic and group."""
    one_field_at_a_time(peer)


@scenario()
def there(peer: Peer) -> None:
    """Vary the fields of requests that name an existing topic and, after a commit, group."""
    make_topic(peer, "none", 2)
    one_field_at_a_time(peer)


@scenario()
def streams_apis(peer: Peer) -> None:
    one_field_at_a_time(peer, OF_STREAMS)


def one_field_at_a_time(peer: Peer, keys: tuple[ApiKey, ...] = BY_FIELD) -> None:
    await_coordinator(peer, peer.coordinated("none"))
    await_transactions(peer)
    for key in keys:
        api = API_TABLE[key].name
        for version in peer.versions.get(key, range(0)):
            request = whole(peer, key, version)
            if not fields(request, version):
                continue  # nothing to vary; frames.damaged sends bytes behind it
            peer.probe(f"{api} v{version} whole", request, version)
            peer.mark(Unsent.NOTHING)
            for step, struct, field, value in variations(peer, request, version):
                if (api, step) in LEFT_OUT:
                    continue
                before = getattr(struct, field)
                setattr(struct, field, value)
                peer.probe(f"{api} v{version} {step}", request, version)
                setattr(struct, field, before)
