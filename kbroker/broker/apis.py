"""The API table. Each row is one API that the broker serves.

No other place says which APIs are served: ApiVersions, dispatch, docs/apis.md and the tests
read this table. A broker that answers as an older release serves what that release has of it,
and the versions below a row's minimum that Kafka has removed since (KIP-896).

An API's handler and messages are imported at its first request, which keeps the start short.
"""

from dataclasses import replace
from functools import cache, partial
from importlib import import_module
from typing import TYPE_CHECKING

from kbroker.broker.requests.api import IN_HANDLER, OPEN, Api, Handler
from kbroker.broker.requests.refusal import refuse
from kbroker.wire.api_keys import API_TABLE, ApiKey

if TYPE_CHECKING:
    from kbroker.common.releases.release import Release


def _row(
    key: ApiKey,
    min_version: int,
    max_version: int,
    *,
    rule: str,
    module: str | None = None,
    advertised_min_version: int | None = None,
    is_advertised: bool = True,
    is_read_only: bool = False,
) -> Api:
    """Build a row that a module of `handlers` serves, by default the one named after the API."""
    return Api(
        key=key,
        min_version=min_version,
        max_version=max_version,
        load=partial(_import_handler, module or API_TABLE[key].module),
        advertised_min_version=(
            min_version if advertised_min_version is None else advertised_min_version
        ),
        is_advertised=is_advertised,
        rule=rule,
        is_read_only=is_read_only,
    )


def _import_handler(name: str) -> Handler:
    """Import a handler. Without a `refuse` of its own, its response has a single error code."""
    module = import_module(f"kbroker.broker.handlers.{name}")
    return Handler(
        module.handle, getattr(module, "refuse", refuse), getattr(module, "may_overlap", None)
    )


# Versions are those that the newest release advertises on a broker's listener.
APIS: tuple[Api, ...] = (
    # Kafka advertises Produce from v0, which it refuses: old librdkafka needs to see it
    # (KAFKA-18659).
    _row(ApiKey.PRODUCE, 3, 13, advertised_min_version=0, rule="records:produce"),
    _row(ApiKey.FETCH, 4, 18, rule=IN_HANDLER, is_read_only=True),
    _row(ApiKey.LIST_OFFSETS, 1, 11, rule="records:list_offsets", is_read_only=True),
    _row(ApiKey.METADATA, 0, 13, rule="metadata:metadata", is_read_only=True),
    _row(ApiKey.OFFSET_COMMIT, 2, 10, rule="offsets:commit"),
    _row(ApiKey.OFFSET_FETCH, 1, 10, rule="offsets:fetch", is_read_only=True),
    _row(ApiKey.FIND_COORDINATOR, 0, 6, rule="groups:find_coordinator", is_read_only=True),
    _row(ApiKey.JOIN_GROUP, 0, 9, rule="groups:read"),
    _row(ApiKey.HEARTBEAT, 0, 4, rule="groups:read"),
    _row(ApiKey.LEAVE_GROUP, 0, 5, rule="groups:read"),
    _row(ApiKey.SYNC_GROUP, 0, 5, rule="groups:read"),
    _row(ApiKey.DESCRIBE_GROUPS, 0, 6, rule="groups:describe_groups", is_read_only=True),
    _row(ApiKey.LIST_GROUPS, 0, 5, rule="groups:list_groups", is_read_only=True),
    _row(ApiKey.SASL_HANDSHAKE, 0, 1, rule=OPEN),
    _row(ApiKey.API_VERSIONS, 0, 5, rule=OPEN, is_read_only=True),
    _row(ApiKey.CREATE_TOPICS, 2, 7, rule="topics:create_topics"),
    _row(ApiKey.DELETE_TOPICS, 1, 6, rule="topics:delete_topics"),
    _row(ApiKey.DELETE_RECORDS, 0, 2, rule="records:delete_records"),
    _row(ApiKey.INIT_PRODUCER_ID, 0, 5, rule="transactions:init_producer_id"),
    _row(ApiKey.ADD_PARTITIONS_TO_TXN, 0, 5, rule="transactions:add_partitions"),
    _row(ApiKey.ADD_OFFSETS_TO_TXN, 0, 4, rule="transactions:add_offsets"),
    _row(ApiKey.END_TXN, 0, 5, rule="transactions:write"),
    _row(ApiKey.WRITE_TXN_MARKERS, 1, 2, rule="cluster:alter_or_action"),
    _row(ApiKey.TXN_OFFSET_COMMIT, 0, 6, rule="offsets:commit_in_transaction"),
    _row(
        ApiKey.OFFSET_FOR_LEADER_EPOCH,
        2,
        4,
        rule="records:offset_for_leader_epoch",
        is_read_only=True,
    ),
    _row(ApiKey.DESCRIBE_ACLS, 1, 3, rule="cluster:describe", is_read_only=True),
    _row(ApiKey.CREATE_ACLS, 1, 3, rule="cluster:alter"),
    _row(ApiKey.DELETE_ACLS, 1, 3, rule="cluster:alter"),
    _row(ApiKey.DESCRIBE_CONFIGS, 1, 4, rule="configs:describe", is_read_only=True),
    _row(ApiKey.ALTER_CONFIGS, 0, 2, rule="configs:alter"),
    _row(ApiKey.ALTER_REPLICA_LOG_DIRS, 1, 2, rule="cluster:alter"),
    _row(ApiKey.DESCRIBE_LOG_DIRS, 1, 5, rule="cluster:describe", is_read_only=True),
    _row(ApiKey.SASL_AUTHENTICATE, 0, 2, rule=OPEN),
    _row(ApiKey.CREATE_PARTITIONS, 0, 3, rule="topics:create_partitions"),
    _row(ApiKey.CREATE_DELEGATION_TOKEN, 1, 3, rule=IN_HANDLER),
    _row(ApiKey.RENEW_DELEGATION_TOKEN, 1, 2, rule=OPEN),
    _row(ApiKey.EXPIRE_DELEGATION_TOKEN, 1, 2, rule=OPEN),
    _row(ApiKey.DESCRIBE_DELEGATION_TOKEN, 1, 3, rule=IN_HANDLER, is_read_only=True),
    _row(ApiKey.DELETE_GROUPS, 0, 3, rule="groups:delete_groups"),
    _row(ApiKey.ELECT_LEADERS, 0, 2, rule="cluster:alter"),
    _row(ApiKey.INCREMENTAL_ALTER_CONFIGS, 0, 1, rule="configs:alter"),
    _row(ApiKey.ALTER_PARTITION_REASSIGNMENTS, 0, 1, rule="cluster:alter"),
    _row(ApiKey.LIST_PARTITION_REASSIGNMENTS, 0, 0, rule="cluster:describe", is_read_only=True),
    _row(ApiKey.OFFSET_DELETE, 0, 0, rule="offsets:delete"),
    _row(ApiKey.DESCRIBE_CLIENT_QUOTAS, 0, 1, rule="cluster:describe_configs", is_read_only=True),
    _row(ApiKey.ALTER_CLIENT_QUOTAS, 0, 1, rule="cluster:alter_configs"),
    _row(ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS, 0, 0, rule="cluster:describe", is_read_only=True),
    _row(ApiKey.ALTER_USER_SCRAM_CREDENTIALS, 0, 0, rule="cluster:alter"),
    _row(ApiKey.DESCRIBE_QUORUM, 0, 2, rule="cluster:describe", is_read_only=True),
    _row(ApiKey.UPDATE_FEATURES, 0, 2, rule="cluster:alter"),
    _row(ApiKey.DESCRIBE_CLUSTER, 0, 2, rule="cluster:describe_cluster", is_read_only=True),
    _row(ApiKey.DESCRIBE_PRODUCERS, 0, 0, rule="records:describe_producers", is_read_only=True),
    _row(ApiKey.UNREGISTER_BROKER, 0, 0, rule="cluster:alter"),
    _row(ApiKey.DESCRIBE_TRANSACTIONS, 0, 0, rule="transactions:describe", is_read_only=True),
    _row(ApiKey.LIST_TRANSACTIONS, 0, 2, rule="transactions:list_transactions", is_read_only=True),
    _row(ApiKey.CONSUMER_GROUP_HEARTBEAT, 0, 1, rule="consumer_groups:heartbeat"),
    _row(ApiKey.CONSUMER_GROUP_DESCRIBE, 0, 1, rule="consumer_groups:describe", is_read_only=True),
    # Kafka advertises these two only with a client metrics reporter, but always serves them.
    _row(ApiKey.GET_TELEMETRY_SUBSCRIPTIONS, 0, 0, is_advertised=False, rule=OPEN),
    _row(ApiKey.PUSH_TELEMETRY, 0, 0, is_advertised=False, rule=OPEN),
    _row(ApiKey.LIST_CONFIG_RESOURCES, 0, 1, rule="cluster:describe_configs", is_read_only=True),
    _row(
        ApiKey.DESCRIBE_TOPIC_PARTITIONS, 0, 0, rule="metadata:topic_partitions", is_read_only=True
    ),
    _row(ApiKey.SHARE_GROUP_HEARTBEAT, 1, 1, rule="share_groups:heartbeat"),
    _row(ApiKey.SHARE_GROUP_DESCRIBE, 1, 1, rule="share_groups:describe", is_read_only=True),
    _row(ApiKey.SHARE_FETCH, 1, 2, rule="share_groups:exchange"),
    _row(ApiKey.SHARE_ACKNOWLEDGE, 1, 2, rule="share_groups:exchange"),
    _row(ApiKey.ADD_RAFT_VOTER, 0, 1, rule="cluster:alter"),
    _row(ApiKey.REMOVE_RAFT_VOTER, 0, 0, rule="cluster:alter"),
    _row(
        ApiKey.INITIALIZE_SHARE_GROUP_STATE, 0, 0, rule="cluster:action", module="share_group_state"
    ),
    _row(ApiKey.READ_SHARE_GROUP_STATE, 0, 0, rule="cluster:action", module="share_group_state"),
    _row(ApiKey.WRITE_SHARE_GROUP_STATE, 0, 1, rule="cluster:action", module="share_group_state"),
    _row(ApiKey.DELETE_SHARE_GROUP_STATE, 0, 0, rule="cluster:action", module="share_group_state"),
    _row(
        ApiKey.READ_SHARE_GROUP_STATE_SUMMARY,
        0,
        1,
        rule="cluster:action",
        module="share_group_state",
        is_read_only=True,
    ),
    _row(ApiKey.STREAMS_GROUP_HEARTBEAT, 0, 1, rule="streams_groups:heartbeat"),
    _row(ApiKey.STREAMS_GROUP_DESCRIBE, 0, 1, rule="streams_groups:describe", is_read_only=True),
    _row(
        ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS,
        0,
        1,
        rule="share_groups:describe_offsets",
        is_read_only=True,
    ),
    _row(ApiKey.ALTER_SHARE_GROUP_OFFSETS, 0, 0, rule="share_groups:alter_offsets"),
    _row(ApiKey.DELETE_SHARE_GROUP_OFFSETS, 0, 0, rule="share_groups:delete_offsets"),
    _row(ApiKey.STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE, 0, 0, rule="groups:read"),
    _row(ApiKey.UNREGISTER_CONTROLLER, 0, 0, rule="cluster:alter"),
)

# Running clients send these all the time, and a task would add a third to the cost of a small one.
# So their handlers may return either a response or something to await. No other handler does.
HOT_APIS = (
    *(ApiKey.PRODUCE, ApiKey.FETCH, ApiKey.LIST_OFFSETS, ApiKey.METADATA),
    *(ApiKey.OFFSET_COMMIT, ApiKey.OFFSET_FETCH, ApiKey.HEARTBEAT, ApiKey.CONSUMER_GROUP_HEARTBEAT),
    *(ApiKey.ADD_PARTITIONS_TO_TXN, ApiKey.ADD_OFFSETS_TO_TXN, ApiKey.END_TXN),
)


@cache
def apis_of(release: Release) -> tuple[Api, ...]:
    """Return the APIs that `release` has, each with that release's versions."""
    return tuple(
        _within(api, *versions)
        for api in sorted(APIS, key=lambda row: row.key)  # the order of Kafka's ApiVersions
        if (versions := release.api_versions(api.key)) is not None
    )


def _within(api: Api, oldest: int, latest: int) -> Api:
    row = api.within(oldest, latest)
    if api.key is ApiKey.PRODUCE and oldest < api.min_version:
        # Other releases then pay nothing for the old record formats.
        return replace(row, load=partial(_import_handler, "old_produce"))
    return row


def load_handlers() -> None:
    """Import the handlers and messages of all APIs now, instead of at their first requests."""
    for api in APIS:
        _ = api.handle, api.request
