"""The error codes that Apache Kafka returns to applications, and the fields of its responses.

A key is "Api: ERROR". The lists follow KafkaApis, ReplicaManager, Partition, the coordinators and
the comments of the response classes in Apache Kafka's source, and kbroker's own handlers for the
newest versions. An API or an error that no such pair has is a key by itself, as is each field.
"""

import re
from importlib import import_module
from typing import NamedTuple

from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode

READS = "Fetch ListOffsets OffsetForLeaderEpoch"
SHARES = "ShareFetch ShareAcknowledge"
LEADERS = f"Produce {READS} {SHARES} DeleteRecords DescribeProducers"
CLASSIC = "JoinGroup SyncGroup Heartbeat LeaveGroup"
HEARTBEATS = "ConsumerGroupHeartbeat StreamsGroupHeartbeat ShareGroupHeartbeat"
COMMITS = "OffsetCommit TxnOffsetCommit"
GROUPS = f"{CLASSIC} {HEARTBEATS} OffsetFetch {COMMITS}"
ADDS = "AddPartitionsToTxn AddOffsetsToTxn"
TRANSACTIONS = f"InitProducerId {ADDS} EndTxn"
DESCRIBES = "DescribeGroups ConsumerGroupDescribe DescribeTransactions"
LISTS = "ListGroups ListTransactions"
COORDINATORS = f"{GROUPS} {TRANSACTIONS} {DESCRIBES}"
CREATIONS = "CreateTopics CreatePartitions"
ALTERATIONS = "AlterConfigs IncrementalAlterConfigs"
OF_TOPICS = "DescribeConfigs DescribeTopicPartitions"
TELEMETRY = "GetTelemetrySubscriptions PushTelemetry"
MOVED = "NOT_LEADER_OR_FOLLOWER"
UNKNOWN = "UNKNOWN_TOPIC_OR_PARTITION"


class Entry(NamedTuple):
    """Keys that a client must treat alike, with either their faults or a reason to have none."""

    keys: tuple[str, ...]
    faults: tuple[str, ...] = ()
    reason: str = ""


def covered(keys, *faults):
    """Name the faults that put a service through one key, or through each of a list."""
    return Entry((keys,) if isinstance(keys, str) else tuple(keys), faults)


def ruled_out(keys, reason):
    """Say in a sentence why no application can meet these, or their source cannot cause them."""
    return covered(keys)._replace(reason=reason)


def pairs(apis, errors):
    return [f"{api}: {error}" for api in apis.split() for error in errors.split()]


def words(text):
    return text.split()


def fields(names):
    return [f"field {each}" for each in names.split()]


# The faults cause these very errors.
CAUSED = [
    covered(pairs(LEADERS, MOVED), "old-leader", "no-leader", "lagging-leader", "failed-disk"),
    covered(pairs("Metadata", "LEADER_NOT_AVAILABLE"), "no-leader"),
    covered(pairs(READS, "UNKNOWN_LEADER_EPOCH"), "lagging-leader"),
    covered(pairs("Fetch", "FENCED_LEADER_EPOCH"), "move", "preferred-election"),
    covered(pairs("ListOffsets", "OFFSET_NOT_AVAILABLE LEADER_NOT_AVAILABLE"), "no-end-offset"),
    covered(pairs(LEADERS, "KAFKA_STORAGE_ERROR"), "failed-disk"),
    covered(
        pairs(f"{LEADERS} {COMMITS} AddPartitionsToTxn", UNKNOWN),
        "unknown-topic",
        "unknown-partition",
    ),
    covered(pairs(OF_TOPICS, UNKNOWN), "unknown-topic"),
    covered(pairs(f"Produce Fetch {SHARES} {COMMITS}", "UNKNOWN_TOPIC_ID"), "unknown-topic"),
    covered(pairs("Metadata", UNKNOWN), "cold", "recreated-input", "recreated-output"),
    covered(pairs("AddPartitionsToTxn", "OPERATION_NOT_ATTEMPTED"), "unknown-partition"),
    covered(pairs("Produce Fetch ShareFetch", "CORRUPT_MESSAGE"), "corrupt"),
    covered(pairs("Produce", "NOT_ENOUGH_REPLICAS"), "down", "too-few-replicas"),
    covered(pairs("Produce", "NOT_ENOUGH_REPLICAS_AFTER_APPEND"), "long-down"),
    covered(pairs("Produce", "REQUEST_TIMED_OUT"), "timed-out", "isolated-node"),
    covered(pairs("Produce", "MESSAGE_TOO_LARGE"), "size-limit"),
    covered(pairs("Produce", "INVALID_TIMESTAMP"), "timestamp-limit"),
    # For the batches that are in flight behind the one that is refused.
    covered(pairs("Produce", "OUT_OF_ORDER_SEQUENCE_NUMBER"), "corrupt", "server-error"),
    covered(pairs("Fetch", "OFFSET_OUT_OF_RANGE"), "retention", "deleted-records"),
    covered(pairs("Fetch", "FETCH_SESSION_ID_NOT_FOUND"), "evicted-session"),
    covered(pairs(SHARES, "SHARE_SESSION_NOT_FOUND"), "lost-share-session"),
    covered(pairs("ShareFetch", "SHARE_SESSION_LIMIT_REACHED"), "full-share-sessions"),
    covered(pairs(SHARES, "INVALID_RECORD_STATE"), "expired-locks"),
    covered(pairs(SHARES, "UNKNOWN_SERVER_ERROR"), "server-error"),
    covered(pairs(SHARES, "TOPIC_AUTHORIZATION_FAILED"), "denied", "revoked-read"),
    covered(pairs(SHARES, "GROUP_AUTHORIZATION_FAILED"), "revoked-group"),
    covered(pairs("ShareGroupHeartbeat", "UNKNOWN_MEMBER_ID"), "eviction", "freeze"),
    covered(pairs(COORDINATORS, "NOT_COORDINATOR"), "old-coordinator"),
    covered(
        pairs(f"{COORDINATORS} FindCoordinator", "COORDINATOR_NOT_AVAILABLE"),
        "no-coordinator",
        "loading-coordinator",
    ),
    covered(
        pairs(
            f"JoinGroup LeaveGroup {HEARTBEATS} OffsetFetch {COMMITS} {TRANSACTIONS} "
            f"{DESCRIBES} {LISTS}",
            "COORDINATOR_LOAD_IN_PROGRESS",
        ),
        "loading-coordinator",
    ),
    covered(pairs("SyncGroup", "REBALANCE_IN_PROGRESS"), "loading-coordinator"),
    covered(pairs("Heartbeat OffsetCommit", "REBALANCE_IN_PROGRESS"), "second-instance"),
    covered(pairs(COMMITS, "ILLEGAL_GENERATION"), "second-instance"),
    covered(pairs("OffsetCommit", "STALE_MEMBER_EPOCH"), "second-instance"),
    covered(
        pairs(
            f"{CLASSIC} ConsumerGroupHeartbeat OffsetFetch {COMMITS}",
            "UNKNOWN_MEMBER_ID",
        ),
        "eviction",
        "freeze",
    ),
    covered(pairs("StreamsGroupHeartbeat", "UNKNOWN_MEMBER_ID"), "freeze"),
    covered(pairs(f"JoinGroup {HEARTBEATS}", "GROUP_MAX_SIZE_REACHED"), "full-group"),
    covered(pairs("OffsetFetch", "UNSTABLE_OFFSET_COMMIT"), "unstable-offsets"),
    covered(pairs(TRANSACTIONS, "CONCURRENT_TRANSACTIONS"), "busy-transaction"),
    covered(
        pairs(f"{ADDS} EndTxn", "PRODUCER_FENCED")
        + pairs(f"Produce TxnOffsetCommit {ADDS} EndTxn", "INVALID_PRODUCER_EPOCH"),
        "fencing",
        "transaction-timeout",
    ),
    covered(pairs("Produce", "TRANSACTION_ABORTABLE INVALID_TXN_STATE"), "abortable"),
    covered(pairs("EndTxn", "INVALID_TXN_STATE"), "transaction-timeout"),
    covered(pairs(f"Produce {ADDS}", "INVALID_PRODUCER_ID_MAPPING"), "expired-transactional-id"),
    covered(
        pairs(
            f"Produce Fetch ListOffsets Metadata FindCoordinator {COORDINATORS} {LISTS} "
            f"{CREATIONS} {ALTERATIONS} {OF_TOPICS} DescribeCluster DeleteRecords "
            "DescribeProducers",
            "UNKNOWN_SERVER_ERROR",
        ),
        "server-error",
    ),
    covered(pairs("Produce", "TOPIC_AUTHORIZATION_FAILED"), "rejection", "revoked-write"),
    covered(pairs("Fetch", "TOPIC_AUTHORIZATION_FAILED"), "denied", "revoked-read"),
    covered(pairs(COMMITS, "GROUP_AUTHORIZATION_FAILED"), "revoked-group"),
    covered(pairs("EndTxn", "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"), "revoked-transactional-id"),
    covered(
        pairs(f"Heartbeat {COMMITS} ConsumerGroupHeartbeat", "FENCED_INSTANCE_ID"),
        "fenced-instance",
    ),
    covered(pairs("ConsumerGroupHeartbeat", "UNRELEASED_INSTANCE_ID"), "unreleased-instance"),
    covered(pairs("JoinGroup", "INCONSISTENT_GROUP_PROTOCOL"), "other-assignor"),
    covered(
        pairs(f"{CREATIONS} {ALTERATIONS}", "REQUEST_TIMED_OUT"), "no-controller", "slow-controller"
    ),
    covered(
        pairs("CreateTopics", "TOPIC_ALREADY_EXISTS")
        + pairs("CreatePartitions", "INVALID_PARTITIONS"),
        "created-meanwhile",
    ),
    covered(pairs(CREATIONS, "THROTTLING_QUOTA_EXCEEDED"), "mutation-quota"),
]

# The faults cause another error, or the same in another API, which a client must treat alike.
ALIKE = [
    # It asks for metadata, and tries again.
    covered(
        pairs("ListOffsets OffsetForLeaderEpoch ShareFetch", "FENCED_LEADER_EPOCH")
        + pairs(READS, "REPLICA_NOT_AVAILABLE"),
        "old-leader",
    ),
    covered(pairs("Metadata", "LISTENER_NOT_FOUND REPLICA_NOT_AVAILABLE"), "no-leader"),
    covered(
        pairs("Fetch", "INCONSISTENT_TOPIC_ID")
        + pairs("Metadata OffsetFetch", "UNKNOWN_TOPIC_ID")
        + pairs("OffsetFetch", UNKNOWN),
        "unknown-topic",
        "recreated-input",
    ),
    # It tries again.
    covered(pairs("ListOffsets", "REQUEST_TIMED_OUT"), "no-end-offset"),
    covered(pairs(f"InitProducerId {COMMITS}", "REQUEST_TIMED_OUT"), "timed-out", "no-coordinator"),
    covered(
        pairs("Produce TxnOffsetCommit", "CONCURRENT_TRANSACTIONS"), "down", "busy-transaction"
    ),
    covered(pairs(LISTS, "COORDINATOR_NOT_AVAILABLE"), "loading-coordinator"),
    covered(pairs("DeleteRecords", "REQUEST_TIMED_OUT"), "no-leader"),
    # It begins a new session.
    covered(
        pairs("Fetch", "INVALID_FETCH_SESSION_EPOCH FETCH_SESSION_TOPIC_ID_ERROR"),
        "evicted-session",
    ),
    covered(pairs(SHARES, "INVALID_SHARE_SESSION_EPOCH"), "lost-share-session"),
    # It fails the acknowledgement. A new leader says so of offsets that it has not sent.
    covered(pairs(SHARES, "INVALID_REQUEST"), "expired-locks", "move"),
    # It fails the batch, and must not send it again as it is.
    covered(pairs("Produce", "RECORD_LIST_TOO_LARGE"), "size-limit"),
    covered(pairs("Produce", "INVALID_RECORD"), "timestamp-limit", "server-error"),
    # It reports the failure to the application.
    covered(
        pairs(COMMITS, "INVALID_COMMIT_OFFSET_SIZE")
        + pairs("OffsetForLeaderEpoch", "UNKNOWN_SERVER_ERROR"),
        "server-error",
    ),
    covered(
        pairs(
            f"Metadata ListOffsets OffsetForLeaderEpoch OffsetFetch {HEARTBEATS} {COMMITS}",
            "TOPIC_AUTHORIZATION_FAILED",
        ),
        "revoked-read",
    ),
    covered(
        pairs("Produce InitProducerId", "CLUSTER_AUTHORIZATION_FAILED")
        + pairs("AddPartitionsToTxn", "TOPIC_AUTHORIZATION_FAILED"),
        "revoked-write",
    ),
    covered(
        pairs(
            f"{CLASSIC} {HEARTBEATS} OffsetFetch FindCoordinator AddOffsetsToTxn",
            "GROUP_AUTHORIZATION_FAILED",
        ),
        "revoked-group",
        "server-error",
    ),
    covered(
        pairs(
            f"Produce TxnOffsetCommit FindCoordinator InitProducerId {ADDS}",
            "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
        ),
        "revoked-transactional-id",
        "server-error",
    ),
    # An admin request fails without an effect: too few brokers have registered, an operator has
    # changed a topic, a policy or a right, or a group or a transactional id has expired.
    covered(
        pairs(CREATIONS, "INVALID_REPLICATION_FACTOR INVALID_REPLICA_ASSIGNMENT")
        + pairs(f"CreateTopics {ALTERATIONS}", "POLICY_VIOLATION")
        + pairs(f"CreatePartitions {ALTERATIONS}", UNKNOWN)
        + pairs("DeleteRecords", "OFFSET_OUT_OF_RANGE POLICY_VIOLATION")
        + pairs(
            f"{CREATIONS} {ALTERATIONS} {OF_TOPICS} DeleteRecords DescribeProducers",
            "TOPIC_AUTHORIZATION_FAILED",
        )
        + pairs(f"{ALTERATIONS} DescribeConfigs", "CLUSTER_AUTHORIZATION_FAILED")
        + pairs(
            "DescribeGroups ConsumerGroupDescribe", "GROUP_AUTHORIZATION_FAILED GROUP_ID_NOT_FOUND"
        )
        + pairs(
            "DescribeTransactions",
            "TRANSACTIONAL_ID_AUTHORIZATION_FAILED TRANSACTIONAL_ID_NOT_FOUND",
        ),
        "server-error",
    ),
    # Its consumer fails for good.
    covered(pairs("JoinGroup SyncGroup LeaveGroup", "FENCED_INSTANCE_ID"), "fenced-instance"),
    # So does a stream thread. Kafka refuses a changed topology with INVALID_REQUEST.
    covered(
        pairs("StreamsGroupHeartbeat", "FENCED_INSTANCE_ID UNRELEASED_INSTANCE_ID INVALID_REQUEST"),
        "server-error",
    ),
    # It gives up its partitions, and joins again.
    covered(
        pairs("SyncGroup Heartbeat", "ILLEGAL_GENERATION")
        + pairs("JoinGroup", "REBALANCE_IN_PROGRESS")
        + pairs(HEARTBEATS, "FENCED_MEMBER_EPOCH")
        + pairs("OffsetFetch TxnOffsetCommit", "STALE_MEMBER_EPOCH"),
        "eviction",
        "second-instance",
    ),
    covered(pairs(f"{HEARTBEATS} {COMMITS}", "GROUP_ID_NOT_FOUND"), "eviction", "deleted-group"),
    # It aborts the transaction, or makes a new producer.
    covered(
        pairs(f"TxnOffsetCommit {ADDS}", "INVALID_TXN_STATE")
        + pairs("TxnOffsetCommit", "TRANSACTION_ABORTABLE PRODUCER_FENCED")
        + pairs("InitProducerId", "INVALID_PRODUCER_EPOCH PRODUCER_FENCED"),
        "abortable",
        "fencing",
    ),
    covered(
        pairs("TxnOffsetCommit EndTxn", "INVALID_PRODUCER_ID_MAPPING"), "expired-transactional-id"
    ),
]

OTHER_ERRORS = [
    ruled_out(
        pairs("Produce", "INVALID_REQUIRED_ACKS")
        + pairs("Produce Metadata", "INVALID_TOPIC_EXCEPTION")
        + pairs("Produce Fetch", "UNSUPPORTED_COMPRESSION_TYPE")
        + pairs(COMMITS, "OFFSET_METADATA_TOO_LARGE")
        + pairs(f"{CLASSIC} {COMMITS}", "INVALID_GROUP_ID")
        + pairs("JoinGroup", "INVALID_SESSION_TIMEOUT")
        + pairs("InitProducerId", "INVALID_TRANSACTION_TIMEOUT")
        + pairs("ConsumerGroupHeartbeat", "UNSUPPORTED_ASSIGNOR INVALID_REGULAR_EXPRESSION")
        + pairs("StreamsGroupHeartbeat", "STREAMS_INVALID_TOPOLOGY")
        + pairs("SaslHandshake SaslAuthenticate", "ILLEGAL_SASL_STATE")
        + pairs(
            f"ApiVersions Metadata FindCoordinator ListOffsets ConsumerGroupHeartbeat "
            f"{TRANSACTIONS} {CREATIONS} {ALTERATIONS} {OF_TOPICS}",
            "INVALID_REQUEST",
        )
        + pairs("SyncGroup", "INCONSISTENT_GROUP_PROTOCOL")
        + pairs("CreateTopics", "INVALID_PARTITIONS INVALID_TOPIC_EXCEPTION")
        + pairs(f"CreateTopics {ALTERATIONS}", "INVALID_CONFIG")
        + pairs(
            "ApiVersions Produce Fetch ListOffsets OffsetCommit OffsetFetch", "UNSUPPORTED_VERSION"
        ),
        "It follows from the service's own request and the brokers' settings, and not from an "
        "event. So it comes in the baseline run, or never.",
    ),
    ruled_out(
        pairs("JoinGroup", "MEMBER_ID_REQUIRED"),
        "Each first join gets it, also in the baseline run.",
    ),
    ruled_out(
        pairs("Produce", "DUPLICATE_SEQUENCE_NUMBER"),
        "Since Kafka 1.0, a broker acknowledges a known batch again, without an error.",
    ),
    ruled_out(
        pairs("Produce ListOffsets TxnOffsetCommit", "UNSUPPORTED_FOR_MESSAGE_FORMAT"),
        "It needs a topic in a message format from before Kafka 0.11.",
    ),
    ruled_out(
        pairs("Metadata", "REBOOTSTRAP_REQUIRED"),
        "Only proxies send it, and Apache Kafka does not.",
    ),
    ruled_out(
        pairs(TELEMETRY, "INVALID_REQUEST THROTTLING_QUOTA_EXCEEDED")
        + pairs(
            "PushTelemetry",
            "UNKNOWN_SUBSCRIPTION_ID TELEMETRY_TOO_LARGE INVALID_RECORD "
            "UNSUPPORTED_COMPRESSION_TYPE",
        )
        + pairs(
            "StreamsGroupTopologyDescriptionUpdate", "STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED"
        ),
        "Clients send these only to a broker with a plugin that asks for them, and the responses "
        "concern no records.",
    ),
    ruled_out(
        pairs("StreamsGroupHeartbeat", "STREAMS_INVALID_TOPOLOGY_EPOCH STREAMS_TOPOLOGY_FENCED"),
        "KIP-1071 reserves them for updates of a topology, and Kafka 4.4 never returns them.",
    ),
    ruled_out(
        pairs("Produce", "UNKNOWN_PRODUCER_ID"),
        "Since Kafka 2.5, a partition accepts a producer that it has forgotten (KIP-360).",
    ),
    covered(
        pairs("SaslAuthenticate", "SASL_AUTHENTICATION_FAILED"), "refused-login", "refused-renewal"
    ),
    # An operator removes a mechanism, and the next login fails for good.
    covered(pairs("SaslHandshake", "UNSUPPORTED_SASL_MECHANISM"), "refused-login"),
    # An operator turns off the feature of that type of group, and the member fails for good.
    covered(pairs(HEARTBEATS, "UNSUPPORTED_VERSION"), "group-version", "server-error"),
    covered(pairs("ApiVersions", "REBOOTSTRAP_REQUIRED"), "swapped-addresses", "mirror-failover"),
]

OTHER_APIS = [
    ruled_out(
        ["NOT_CONTROLLER", "REASSIGNMENT_IN_PROGRESS", "BROKER_NOT_AVAILABLE"],
        "Only brokers with ZooKeeper return them to applications. With KRaft, a broker looks for "
        "the active controller itself.",
    ),
    ruled_out(
        words("""
        DeleteTopics DescribeAcls CreateAcls DeleteAcls AlterReplicaLogDirs DescribeLogDirs
        CreateDelegationToken RenewDelegationToken ExpireDelegationToken DescribeDelegationToken
        DeleteGroups ElectLeaders AlterPartitionReassignments ListPartitionReassignments
        OffsetDelete DescribeClientQuotas AlterClientQuotas DescribeUserScramCredentials
        AlterUserScramCredentials DescribeQuorum UpdateFeatures UnregisterBroker
        UnregisterController ListConfigResources ShareGroupDescribe StreamsGroupDescribe
        AddRaftVoter RemoveRaftVoter DescribeShareGroupOffsets AlterShareGroupOffsets
        DeleteShareGroupOffsets
        SECURITY_DISABLED LOG_DIR_NOT_FOUND DELEGATION_TOKEN_AUTH_DISABLED
        DELEGATION_TOKEN_NOT_FOUND DELEGATION_TOKEN_OWNER_MISMATCH
        DELEGATION_TOKEN_REQUEST_NOT_ALLOWED DELEGATION_TOKEN_AUTHORIZATION_FAILED
        DELEGATION_TOKEN_EXPIRED INVALID_PRINCIPAL_TYPE NON_EMPTY_GROUP TOPIC_DELETION_DISABLED
        PREFERRED_LEADER_NOT_AVAILABLE ELIGIBLE_LEADERS_NOT_AVAILABLE ELECTION_NOT_NEEDED
        NO_REASSIGNMENT_IN_PROGRESS GROUP_SUBSCRIBED_TO_TOPIC RESOURCE_NOT_FOUND DUPLICATE_RESOURCE
        UNACCEPTABLE_CREDENTIAL INVALID_UPDATE_VERSION FEATURE_UPDATE_FAILED
        MISMATCHED_ENDPOINT_TYPE UNSUPPORTED_ENDPOINT_TYPE DUPLICATE_VOTER VOTER_NOT_FOUND
        GROUP_DELETION_FAILED CONTROLLER_ID_NOT_REGISTERED
        """),
        "It belongs to an operator's tools. No producer, consumer or transaction uses it.",
    ),
    ruled_out(
        words("""
        WriteTxnMarkers Vote BeginQuorumEpoch EndQuorumEpoch AlterPartition Envelope FetchSnapshot
        BrokerRegistration BrokerHeartbeat AllocateProducerIds ControllerRegistration
        AssignReplicasToDirs UpdateRaftVoter InitializeShareGroupState ReadShareGroupState
        WriteShareGroupState DeleteShareGroupState ReadShareGroupStateSummary
        STALE_CONTROLLER_EPOCH TRANSACTION_COORDINATOR_FENCED STALE_BROKER_EPOCH
        INCONSISTENT_VOTER_SET PRINCIPAL_DESERIALIZATION_FAILURE SNAPSHOT_NOT_FOUND
        POSITION_OUT_OF_RANGE DUPLICATE_BROKER_REGISTRATION BROKER_ID_NOT_REGISTERED
        INCONSISTENT_CLUSTER_ID INELIGIBLE_REPLICA NEW_LEADER_ELECTED
        OFFSET_MOVED_TO_TIERED_STORAGE UNKNOWN_CONTROLLER_ID INVALID_REGISTRATION
        FENCED_STATE_EPOCH INVALID_VOTER_KEY
        """),
        "It passes only between nodes.",
    ),
    ruled_out(
        ["INVALID_FETCH_SIZE", "NETWORK_EXCEPTION"],
        "Brokers convert it to another error before they respond to a client.",
    ),
]

FIELDS = [
    covered(fields("error_code error_message"), "server-error", "evicted-session"),
    covered(fields("partition_error_code"), "unknown-partition"),
    covered("an error for only some partitions of a request", "unknown-partition", "split"),
    covered("an error for the whole request, with none in its parts", "old-coordinator"),
    covered("an error after the request was carried out", "timed-out", "split"),
    covered(fields("record_errors batch_index batch_index_error_message"), "timestamp-limit"),
    covered(fields("throttle_time_ms"), "request-quota"),
    covered(fields("session_id"), "evicted-session", "no-sessions"),
    covered(fields("current_leader node_endpoints leader_epoch"), "move", "preferred-election"),
    covered(fields("preferred_read_replica"), "read-replica"),
    covered(fields("leader_id"), "no-leader", "move"),
    covered(fields("diverging_epoch epoch end_offset"), "unclean-election"),
    covered(fields("committed_leader_epoch"), "lagging-leader", "unclean-election"),
    covered(fields("brokers node_id host port controller_id"), "node-gone", "new-address"),
    covered(fields("replica_nodes isr_nodes offline_replicas"), "node-crash", "reassignment"),
    covered(fields("topic_id"), "recreated-input", "recreated-output"),
    covered(fields("partitions"), "more-partitions", "more-output-partitions"),
    covered(fields("records high_watermark"), "short", "gaps", "backlog"),
    covered(fields("log_start_offset"), "retention", "deleted-records"),
    covered(fields("last_stable_offset aborted_transactions first_offset"), "aborted-input"),
    covered(fields("log_append_time_ms"), "append-time"),
    covered(fields("base_offset"), "lost-response"),
    covered(fields("committed_offset"), "expired-offsets", "rewound-offsets"),
    covered(fields("producer_id producer_epoch"), "fencing", "expired-transactional-id"),
    covered(
        fields(
            "generation_id member_id member_epoch leader members assignment topic_partitions "
            "active_tasks standby_tasks warmup_tasks endpoint_information_epoch "
            "partitions_by_user_endpoint user_endpoint active_partitions standby_partitions"
        ),
        "second-instance",
        "freeze",
    ),
    covered(fields("skip_assignment"), "sigkill"),
    covered(fields("status status_code status_detail"), "cold", "recreated-input"),
    covered(fields("heartbeat_interval_ms"), "heartbeat-interval"),
    covered(
        fields("task_offset_interval_ms acceptable_recovery_lag acceptable_recovery_lag_legacy"),
        "standby-tasks",
    ),
    covered(fields("session_lifetime_ms"), "expired-login"),
    covered(fields("acquisition_lock_timeout_ms delivery_count"), "expired-locks"),
    covered(fields("acknowledge_error_code acknowledge_error_message"), "expired-locks", "refused"),
    covered(fields("acquired_records last_offset"), "expired-locks", "gaps", "lone-markers"),
    ruled_out(
        fields(
            "responses name partition_responses index topic topics partition partition_index "
            "groups group_id coordinators key group_instance_id transactional_id subtopology_id "
            "results_by_transaction topic_results results_by_partition "
            "results_by_topic_v3_and_below"
        ),
        "It only names or holds the parts of a response.",
    ),
    ruled_out(
        fields(
            "offset old_style_offsets timestamp metadata is_internal rack protocol_type "
            "protocol_name mechanisms auth_bytes ongoing_txn_producer_id "
            "ongoing_txn_producer_epoch topic_authorized_operations cluster_authorized_operations"
        ),
        "It is plain data, to which a client reacts as it does in the baseline run.",
    ),
    ruled_out(
        fields(
            "active_producers assignment_epoch assignor_name authorized_operations broker_id "
            "client_host client_id config_source config_type configs coordinator_epoch "
            "current_txn_start_offset documentation eligible_leader_replicas endpoint_type "
            "group_epoch group_state group_type instance_id is_default is_fenced is_sensitive "
            "last_known_elr last_sequence last_timestamp low_watermark member_assignment "
            "member_metadata member_type num_partitions protocol_data rack_id read_only "
            "replication_factor resource_name resource_type results source subscribed_topic_names "
            "subscribed_topic_regex synonyms target_assignment topic_name "
            "transaction_start_time_ms transaction_state transaction_states "
            "transaction_timeout_ms value"
        ),
        "It is a part of a description, which an admin client only passes to the application.",
    ),
    ruled_out(
        fields("next_cursor topic_config_error_code unknown_state_filters"),
        "It follows from the service's own request, its rights and the size of its topics. So it "
        "comes in the baseline run, or never.",
    ),
    ruled_out(fields("snapshot_id zk_migration_ready"), "Only nodes read it."),
    ruled_out(
        fields(
            "client_instance_id subscription_id accepted_compression_types push_interval_ms "
            "telemetry_max_bytes delta_temporality requested_metrics topology_description_required"
        ),
        "It needs a plugin in the broker, and concerns no records.",
    ),
    covered(
        fields("api_keys api_key min_version max_version supported_features"),
        *("upgrade", "minor-upgrade", "rollback"),
    ),
    covered(
        fields("finalized_features finalized_features_epoch min_version_level max_version_level"),
        *("upgrade", "transaction-version", "group-version"),
    ),
    covered(fields("cluster_id"), "mirror-failover"),
]

ENTRIES = [*CAUSED, *ALIKE, *OTHER_ERRORS, *OTHER_APIS, *FIELDS]
PAIRS = [tuple(key.split(": ")) for each in ENTRIES for key in each.keys if ": " in key]


def names():
    """Return the names of all APIs and errors."""
    return {*(each.name for each in API_TABLE.values()), *(each.name for each in ErrorCode if each)}


def table():
    apis = {api for api, _ in PAIRS}
    found = names() - apis - {error for _, error in PAIRS}
    for api in apis:
        module = re.sub(r"(?<!^)[A-Z]", r"_\g<0>", api).lower()
        response = getattr(import_module(f"kbroker.wire.messages.{module}"), f"{api}Response")
        found.update(f"field {each}" for each in _fields_of(response))
    return found


def _fields_of(struct):
    for name, kind, *_ in struct.FIELDS:
        yield name
        element = kind[0] if isinstance(kind, tuple) else kind
        if hasattr(element, "FIELDS"):
            yield from _fields_of(element)
