"""The rights that each API needs in Apache Kafka, with a request that needs them.

A right is "OPERATION RESOURCE NAME", and " or " joins rights of which one is enough. A request has
one element in each array, and names the topic t, the group g and the transactional id x, unless its
row gives other values for fields of that name. Rows run in their order, so deletions come last.
"""

from kbroker.wire.codes import ResourceType
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request
from tests.kbroker.security.authorization.authorizing_broker import batch


class Row:
    """`shows` is for APIs that leave out what the last right protects, instead of refusing."""

    def __init__(self, api, *rights, version=None, shows=None, code=None, **fields):
        self.api = api
        self.rights = rights
        self.version = version
        self.shows = shows
        self.code = code  # if it is not the one of the missing right's resource
        self.fields = fields


def each(apis, *rights, **more):
    return [Row(api, *rights, **more) for api in apis.split()]


def configs(apis, operation):
    return [
        row
        for kind, name, resource in (
            (ResourceType.TOPIC, "t", "TOPIC t"),
            (ResourceType.GROUP, "g", "GROUP g"),
            (ResourceType.BROKER, "1", "CLUSTER"),
            (ResourceType.BROKER, "", "CLUSTER"),
            (ResourceType.CLIENT_METRICS, "m", "CLUSTER"),
        )
        for row in each(apis, f"{operation} {resource}", resource_type=kind, resource_name=name)
    ]


READ_T, WRITE_T, DESCRIBE_T = "READ TOPIC t", "WRITE TOPIC t", "DESCRIBE TOPIC t"
READ_G, DESCRIBE_G = "READ GROUP g", "DESCRIBE GROUP g"
WRITE_X, DESCRIBE_X = "WRITE TRANSACTIONAL_ID x", "DESCRIBE TRANSACTIONAL_ID x"
ACTION, ALTER = "CLUSTER_ACTION CLUSTER", "ALTER CLUSTER"
LOGGER = {"resource_type": ResourceType.BROKER_LOGGER, "resource_name": "1"}
TRANSACTIONAL = batch(producer_id=99, producer_epoch=0, base_sequence=0, is_transactional=True)

OF_BOTH = [
    Row("DescribeUserScramCredentials", "DESCRIBE CLUSTER"),
    Row(
        "DescribeDelegationToken",
        "DESCRIBE_TOKENS USER User:carol or DESCRIBE DELEGATION_TOKEN *",
        shows=lambda response: "carol" in [token.principal_name for token in response.tokens],
        owners=None,
    ),
    *each("ApiVersions SaslHandshake SaslAuthenticate RenewDelegationToken ExpireDelegationToken"),
    *each("DescribeAcls DescribeQuorum ListPartitionReassignments", "DESCRIBE CLUSTER"),
    *each("CreateAcls DeleteAcls ElectLeaders AlterPartitionReassignments UpdateFeatures", ALTER),
    *each("AlterUserScramCredentials AddRaftVoter RemoveRaftVoter", ALTER),
    *each("UnregisterBroker UnregisterController", ALTER),
    Row("AlterClientQuotas", "ALTER_CONFIGS CLUSTER"),
    *configs("DescribeConfigs", "DESCRIBE_CONFIGS"),
    *configs("AlterConfigs IncrementalAlterConfigs", "ALTER_CONFIGS"),
    Row("DescribeConfigs", "DESCRIBE_CONFIGS CLUSTER", **LOGGER),
    Row(
        "CreateDelegationToken",
        "CREATE_TOKENS USER User:bob",
        owner_principal_type="User",
        owner_principal_name="bob",
        renewers=[],
    ),
    Row("CreatePartitions", "ALTER TOPIC t", validate_only=True),
    Row(
        "CreateTopics",
        "CREATE TOPIC new or CREATE CLUSTER",
        "DESCRIBE_CONFIGS TOPIC new",
        shows=lambda response: response.topics[0].configs,
        **{"name": "new", "assignments": [], "configs": [], "validate_only": True},
        **{"num_partitions": 1, "replication_factor": 1},
    ),
]
DELETE_TOPICS = [
    Row("DeleteTopics", "DELETE TOPIC u or DELETE CLUSTER", version=5, topic_names=["u"]),
    Row("DeleteTopics", "DELETE TOPIC t or DELETE CLUSTER", name=None),
]

OF_A_CONTROLLER = [
    *OF_BOTH,
    Row("DescribeCluster", ALTER),
    Row("IncrementalAlterConfigs", ACTION, **LOGGER),
    *each("Envelope AllocateProducerIds AlterPartition AssignReplicasToDirs", ACTION),
    *each("BrokerHeartbeat BrokerRegistration ControllerRegistration UpdateRaftVoter", ACTION),
    *each("Vote BeginQuorumEpoch EndQuorumEpoch Fetch FetchSnapshot", ACTION),
    Row("Fetch", ACTION, version=4),  # only its partitions have an error code
    *DELETE_TOPICS,
]

OF_A_BROKER = [
    *OF_BOTH,
    *each("GetTelemetrySubscriptions PushTelemetry DescribeCluster"),
    Row("DescribeLogDirs", "DESCRIBE CLUSTER"),
    *each("DescribeClientQuotas ListConfigResources", "DESCRIBE_CONFIGS CLUSTER"),
    Row("AlterReplicaLogDirs", ALTER),
    Row("IncrementalAlterConfigs", "ALTER_CONFIGS CLUSTER", **LOGGER),
    # Records
    *(Row("Produce", WRITE_T, version=v, acks=1, records=batch()) for v in (12, None)),
    Row("Produce", WRITE_X, WRITE_T, acks=1, records=TRANSACTIONAL),
    *(Row("Fetch", READ_T, version=v, replica_id=-1, forgotten_topics_data=[]) for v in (12, None)),
    Row("Fetch", ACTION, code="TOPIC", version=12, replica_id=2, forgotten_topics_data=[]),
    Row("ListOffsets", DESCRIBE_T, replica_id=-1),
    *each("Metadata DescribeTopicPartitions", DESCRIBE_T, cursor=None),
    Row("Metadata", DESCRIBE_T, version=9),
    Row("Metadata", DESCRIBE_T, shows=lambda response: "'t'" in repr(response), topics=None),
    Row(
        "Metadata",
        "DESCRIBE TOPIC auto",
        "CREATE TOPIC auto or CREATE CLUSTER",
        version=9,
        name="auto",
    ),
    Row("OffsetForLeaderEpoch", f"{DESCRIBE_T} or {ACTION}"),
    Row("DescribeProducers", READ_T),
    Row("DeleteRecords", "DELETE TOPIC t"),
    # Transactions
    Row("FindCoordinator", DESCRIBE_X, key_type=1, coordinator_keys=["x"]),
    Row(
        "DescribeTransactions",
        DESCRIBE_X,
        DESCRIBE_T,
        shows=lambda response: response.transaction_states[0].topics,
    ),
    Row("ListTransactions", DESCRIBE_X, shows=lambda response: response.transaction_states),
    Row("InitProducerId", WRITE_X, transaction_timeout_ms=-1),
    Row("InitProducerId", "IDEMPOTENT_WRITE CLUSTER or WRITE TOPIC *", transactional_id=None),
    Row("AddPartitionsToTxn", WRITE_X, WRITE_T, version=3),
    Row("AddPartitionsToTxn", ACTION),
    Row("AddOffsetsToTxn", WRITE_X, READ_G),
    Row("TxnOffsetCommit", WRITE_X, READ_G, READ_T),
    Row("EndTxn", WRITE_X),
    Row("WriteTxnMarkers", f"{ALTER} or {ACTION}"),
    # Classic groups and offsets
    Row("FindCoordinator", DESCRIBE_G, coordinator_keys=["g"]),
    Row("FindCoordinator", DESCRIBE_G, version=3, key="g"),
    *each("JoinGroup SyncGroup Heartbeat LeaveGroup", READ_G),
    Row("DescribeGroups", DESCRIBE_G, groups=["g"]),
    Row(
        "ListGroups",
        f"{DESCRIBE_G} or DESCRIBE CLUSTER",
        shows=lambda response: "g" in [group.group_id for group in response.groups],
    ),
    *(Row("OffsetCommit", READ_G, READ_T, version=v) for v in (9, None)),
    *(Row("OffsetFetch", DESCRIBE_G, DESCRIBE_T, version=v, member_id=None) for v in (7, 9, None)),
    Row("OffsetDelete", "DELETE GROUP g", READ_T),
    Row("DeleteGroups", "DELETE GROUP g", groups_names=["g"]),
    # Consumer groups. In "moving", t is only in an assignment, and u only in a target assignment.
    Row("ConsumerGroupHeartbeat", READ_G, DESCRIBE_T),
    Row(
        "ConsumerGroupDescribe",
        "DESCRIBE GROUP moving",
        DESCRIBE_T,
        "DESCRIBE TOPIC u",
        group_ids=["moving"],
    ),
    # Streams groups
    Row(
        "StreamsGroupHeartbeat",
        *(READ_G, "DESCRIBE TOPIC in", "DESCRIBE TOPIC log"),
        topology=join_request("m").topology,
    ),
    Row(
        "StreamsGroupDescribe",
        *("DESCRIBE GROUP streams", "DESCRIBE TOPIC in", "DESCRIBE TOPIC log"),
        group_ids=["streams"],
    ),
    Row("StreamsGroupTopologyDescriptionUpdate", READ_G),
    # Share groups
    Row("FindCoordinator", ACTION, key_type=2, coordinator_keys=["g"]),
    *each("InitializeShareGroupState ReadShareGroupState WriteShareGroupState", ACTION),
    *each("DeleteShareGroupState ReadShareGroupStateSummary", ACTION),
    Row("ShareGroupHeartbeat", READ_G, DESCRIBE_T, member_epoch=5),
    Row("ShareGroupDescribe", "DESCRIBE GROUP share", DESCRIBE_T, group_ids=["share"]),
    Row("ShareFetch", READ_G, READ_T, acknowledgement_batches=[], forgotten_topics_data=[]),
    Row("ShareAcknowledge", READ_G, READ_T, share_session_epoch=1, acknowledge_types=[1]),
    Row("AlterShareGroupOffsets", "READ GROUP idle", READ_T, group_id="idle"),
    Row("DescribeShareGroupOffsets", "DESCRIBE GROUP idle", DESCRIBE_T, group_id="idle"),
    Row("DeleteShareGroupOffsets", "DELETE GROUP idle", READ_T, group_id="idle"),
    *DELETE_TOPICS,
]
