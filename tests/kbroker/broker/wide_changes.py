"""Requests that create, alter or delete many things.

Each scenario yields requests of `size` entries, which must be sent in order to one broker. A step
without a name only prepares the next ones. The controller refuses more than 10,000 records in one
request, so state is prepared in parts.
"""

from typing import Any, NamedTuple

from kbroker.common.security.acl import AclOperation, AclResource, PatternType, Permission
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.codes import ResourceType

PART = 2_500
PATIENT = {"timeout_ms": 600_000}


class Step(NamedTuple):
    name: str | None
    request: Any
    version: int


def step(api, note="", version=None, **fields):
    """Build a step from nested dicts. If `note` is None, it has no name."""
    kind = API_TABLE[ApiKey[api]].request
    name = None if note is None else f"{kind.__name__.removesuffix('Request')} {note}".strip()
    return Step(name, _built(kind, fields), kind.MAX_VERSION if version is None else version)


def _built(kind, fields):
    types = {name: type_ for name, type_, *_ in kind.FIELDS}
    nested = {
        name: [_built(types[name][0], each) if type(each) is dict else each for each in value]
        for name, value in fields.items()
        if type(value) is list
    }
    return kind(**fields | nested)


def _names(size):
    return [f"n{size}-{number}" for number in range(size)]


def _in_parts(api, field, entries, **fields):
    for start in range(0, len(entries), PART):
        yield step(api, None, **{field: entries[start : start + PART]}, **fields)


def _topic(name, partitions=1, **fields):
    return {"name": name, "num_partitions": partitions, "replication_factor": 1, **fields}


def acls(size):
    entry = {"operation": AclOperation.READ, "permission_type": Permission.ALLOW}
    for note, pairs, is_named in (
        ("of topics", [(name, "User:bob") for name in _names(size)], True),
        ("of users", [("shared", f"User:{name}") for name in _names(size)], False),
    ):
        creations = [
            dict(
                entry,
                resource_type=AclResource.TOPIC,
                resource_name=name,
                principal=principal,
                host="*",
                resource_pattern_type=PatternType.LITERAL,
            )
            for name, principal in pairs
        ]
        filters = [
            dict(
                entry,
                resource_type_filter=AclResource.TOPIC,
                resource_name_filter=name if is_named else None,
                principal_filter=principal,
                host_filter="*",
                pattern_type_filter=PatternType.LITERAL,
            )
            for name, principal in pairs
        ]
        yield step("CREATE_ACLS", note, creations=creations)
        yield from _in_parts("CREATE_ACLS", "creations", creations)
        yield step("DELETE_ACLS", note, filters=filters)
        yield from _in_parts("DELETE_ACLS", "filters", filters)


def users(size):
    names = _names(size)
    secret = {"iterations": 4096, "salt": b"salt", "salted_password": bytes(32)}
    credentials = [{"name": name, "mechanism": 1} for name in names]
    yield step(
        "ALTER_USER_SCRAM_CREDENTIALS", "to add", upsertions=[each | secret for each in credentials]
    )
    yield step("ALTER_USER_SCRAM_CREDENTIALS", "to delete", deletions=credentials)
    for note, remove in (("to add", False), ("to delete", True)):
        ops = [{"key": "producer_byte_rate", "value": 1e6, "remove": remove}]
        entries = [
            {"entity": [{"entity_type": "user", "entity_name": name}], "ops": ops} for name in names
        ]
        yield step("ALTER_CLIENT_QUOTAS", note, entries=entries)
    updates = [{"feature": name, "max_version_level": 0} for name in names]
    yield step("UPDATE_FEATURES", feature_updates=updates, **PATIENT)


def _configs(api, note, kind, names, key):
    resources = [
        {
            "resource_type": kind,
            "resource_name": name,
            "configs": [{"name": key, "value": str(45_000 + len(api) + number % 10_000)}],
        }
        for number, name in enumerate(names)
    ]
    return step(api, note, resources=resources)


def groups(size):
    names = _names(size)
    yield step("CREATE_TOPICS", None, topics=[_topic(topic := f"read{size}")], **PATIENT)
    offsets = [{"name": topic, "partitions": [{"committed_offset": 1}]}]
    for name in names:
        yield step("OFFSET_COMMIT", None, 8, group_id=name, topics=offsets)
    yield step("LEAVE_GROUP", group_id=names[0], members=[{"member_id": name} for name in names])
    yield step("DELETE_GROUPS", groups_names=names)
    yield _configs(
        "INCREMENTAL_ALTER_CONFIGS",
        "of groups",
        ResourceType.GROUP,
        names,
        "consumer.session.timeout.ms",
    )
    yield _configs(
        "INCREMENTAL_ALTER_CONFIGS",
        "of client metrics",
        ResourceType.CLIENT_METRICS,
        names,
        "interval.ms",
    )


def topics(size):
    names = _names(size)
    configs = [{"name": "retention.ms", "value": "1000000"}]
    configured = [_topic(name, configs=configs) for name in names[: size // 3]]
    yield step("CREATE_TOPICS", "with configs", topics=configured, **PATIENT)
    yield step("CREATE_TOPICS", topics=[_topic(name) for name in names[size // 2 :]], **PATIENT)
    yield from _in_parts("CREATE_TOPICS", "topics", [_topic(name) for name in names], **PATIENT)
    for api in ("INCREMENTAL_ALTER_CONFIGS", "ALTER_CONFIGS"):
        yield _configs(api, "of topics", ResourceType.TOPIC, names, "delete.retention.ms")
    yield from _of_partitions("of topics", {name: [0] for name in names})
    grown = [{"name": name, "count": 2, "assignments": None} for name in names]
    yield step("CREATE_PARTITIONS", "of topics", topics=grown, **PATIENT)
    yield step("DELETE_TOPICS", "of topics", topics=[{"name": name} for name in names], **PATIENT)


def partitions(size):
    name = f"wide{size}"
    yield step("CREATE_TOPICS", None, topics=[_topic(name)], **PATIENT)
    for count in (*range(10_000, size, 10_000), size):
        grown = [{"name": name, "count": count, "assignments": None}]
        yield step("CREATE_PARTITIONS", "of one topic", topics=grown, **PATIENT)
    yield from _of_partitions("of one topic", {name: list(range(size))})
    yield step("DELETE_TOPICS", "of one topic", topics=[{"name": name}], **PATIENT)


def _of_partitions(note, indexes):
    def numbers(name="name", field="partitions"):
        return [{name: topic, field: each} for topic, each in indexes.items()]

    def structs(name="name", **fields):
        return [
            {name: topic, "partitions": [dict(fields, partition_index=index) for index in each]}
            for topic, each in indexes.items()
        ]

    group = f"group-{next(iter(indexes))}"
    marker = {"producer_id": 10**6, "topics": numbers(field="partition_indexes")}
    yield step("WRITE_TXN_MARKERS", note, markers=[marker])
    yield step("DELETE_RECORDS", note, topics=structs(offset=-1), **PATIENT)
    yield step("ELECT_LEADERS", note, topic_partitions=numbers("topic"), **PATIENT)
    yield step("ALTER_PARTITION_REASSIGNMENTS", note, topics=structs(replicas=[1]), **PATIENT)
    yield step("OFFSET_COMMIT", note, 8, group_id=group, topics=structs())
    yield step("OFFSET_DELETE", note, group_id=group, topics=structs())
    shared = {"group_id": f"share-{group}"}
    yield step("ALTER_SHARE_GROUP_OFFSETS", note, topics=structs("topic_name"), **shared)
    yield step(
        "DELETE_SHARE_GROUP_OFFSETS",
        note,
        topics=[{"topic_name": each} for each in indexes],
        **shared,
    )
    granted = yield step(
        "INIT_PRODUCER_ID", None, 4, transactional_id=group, transaction_timeout_ms=600_000
    )
    producer = {
        "transactional_id": group,
        "producer_id": granted.producer_id,
        "producer_epoch": granted.producer_epoch,
    }
    added = {
        f"v3_and_below_{key}": value for key, value in dict(producer, topics=numbers()).items()
    }
    yield step("ADD_PARTITIONS_TO_TXN", note, 3, **added)
    yield step("ADD_OFFSETS_TO_TXN", None, 3, group_id=group, **producer)
    yield step("TXN_OFFSET_COMMIT", note, 3, group_id=group, topics=structs(), **producer)
    yield step("OFFSET_DELETE", f"{note} in a transaction", group_id=group, topics=structs())
    yield step("END_TXN", note, 3, committed=True, **producer)
    described = yield step("DESCRIBE_LOG_DIRS", None, topics=[])
    yield step(
        "ALTER_REPLICA_LOG_DIRS",
        note,
        dirs=[{"path": described.results[-1].log_dir, "topics": numbers()}],
    )


SCENARIOS = (acls, users, groups, topics, partitions)
