"""The API table. Each row is one API that the broker serves.

No other place says which APIs are served: ApiVersions, dispatch, the README's table and the tests
read this table. A broker that answers as an older release serves what that release has of it.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING

from kbroker.handlers import (
    add_offsets_to_txn,
    add_partitions_to_txn,
    add_raft_voter,
    alter_client_quotas,
    alter_configs,
    alter_partition_reassignments,
    alter_replica_log_dirs,
    alter_share_group_offsets,
    alter_user_scram_credentials,
    api_versions,
    consumer_group_describe,
    consumer_group_heartbeat,
    create_acls,
    create_delegation_token,
    create_partitions,
    create_topics,
    delete_acls,
    delete_groups,
    delete_records,
    delete_share_group_offsets,
    delete_topics,
    describe_acls,
    describe_client_quotas,
    describe_cluster,
    describe_configs,
    describe_delegation_token,
    describe_groups,
    describe_log_dirs,
    describe_producers,
    describe_quorum,
    describe_share_group_offsets,
    describe_topic_partitions,
    describe_transactions,
    describe_user_scram_credentials,
    elect_leaders,
    end_txn,
    expire_delegation_token,
    fetch,
    find_coordinator,
    get_telemetry_subscriptions,
    heartbeat,
    incremental_alter_configs,
    init_producer_id,
    join_group,
    leave_group,
    list_config_resources,
    list_groups,
    list_offsets,
    list_partition_reassignments,
    list_transactions,
    metadata,
    offset_commit,
    offset_delete,
    offset_fetch,
    offset_for_leader_epoch,
    produce,
    push_telemetry,
    remove_raft_voter,
    renew_delegation_token,
    sasl_authenticate,
    sasl_handshake,
    share_acknowledge,
    share_fetch,
    share_group_describe,
    share_group_heartbeat,
    share_group_state,
    streams_group_describe,
    streams_group_heartbeat,
    streams_group_topology_description_update,
    sync_group,
    txn_offset_commit,
    unregister_broker,
    unregister_controller,
    update_features,
    write_txn_markers,
)
from kbroker.requests.api import IN_HANDLER, OPEN, Api, serve
from kbroker.requests.share_checks import refuse_with_message, refuse_without_message
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnRequest
from kbroker.wire.messages.add_raft_voter import AddRaftVoterRequest
from kbroker.wire.messages.alter_client_quotas import AlterClientQuotasRequest
from kbroker.wire.messages.alter_configs import AlterConfigsRequest
from kbroker.wire.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from kbroker.wire.messages.alter_replica_log_dirs import AlterReplicaLogDirsRequest
from kbroker.wire.messages.alter_share_group_offsets import AlterShareGroupOffsetsRequest
from kbroker.wire.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.create_acls import CreateAclsRequest
from kbroker.wire.messages.create_delegation_token import CreateDelegationTokenRequest
from kbroker.wire.messages.create_partitions import CreatePartitionsRequest
from kbroker.wire.messages.create_topics import CreateTopicsRequest
from kbroker.wire.messages.delete_acls import DeleteAclsRequest
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from kbroker.wire.messages.delete_records import DeleteRecordsRequest
from kbroker.wire.messages.delete_share_group_offsets import DeleteShareGroupOffsetsRequest
from kbroker.wire.messages.delete_share_group_state import DeleteShareGroupStateRequest
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.describe_acls import DescribeAclsRequest
from kbroker.wire.messages.describe_client_quotas import DescribeClientQuotasRequest
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest
from kbroker.wire.messages.describe_configs import DescribeConfigsRequest
from kbroker.wire.messages.describe_delegation_token import DescribeDelegationTokenRequest
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsRequest
from kbroker.wire.messages.describe_producers import DescribeProducersRequest
from kbroker.wire.messages.describe_quorum import DescribeQuorumRequest
from kbroker.wire.messages.describe_share_group_offsets import DescribeShareGroupOffsetsRequest
from kbroker.wire.messages.describe_topic_partitions import DescribeTopicPartitionsRequest
from kbroker.wire.messages.describe_transactions import DescribeTransactionsRequest
from kbroker.wire.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
)
from kbroker.wire.messages.elect_leaders import ElectLeadersRequest
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.expire_delegation_token import ExpireDelegationTokenRequest
from kbroker.wire.messages.fetch import FetchRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.get_telemetry_subscriptions import GetTelemetrySubscriptionsRequest
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.initialize_share_group_state import InitializeShareGroupStateRequest
from kbroker.wire.messages.join_group import JoinGroupRequest
from kbroker.wire.messages.leave_group import LeaveGroupRequest
from kbroker.wire.messages.list_config_resources import ListConfigResourcesRequest
from kbroker.wire.messages.list_groups import ListGroupsRequest
from kbroker.wire.messages.list_offsets import ListOffsetsRequest
from kbroker.wire.messages.list_partition_reassignments import ListPartitionReassignmentsRequest
from kbroker.wire.messages.list_transactions import ListTransactionsRequest
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.messages.offset_commit import OffsetCommitRequest
from kbroker.wire.messages.offset_delete import OffsetDeleteRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest
from kbroker.wire.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest
from kbroker.wire.messages.produce import ProduceRequest
from kbroker.wire.messages.push_telemetry import PushTelemetryRequest
from kbroker.wire.messages.read_share_group_state import ReadShareGroupStateRequest
from kbroker.wire.messages.read_share_group_state_summary import ReadShareGroupStateSummaryRequest
from kbroker.wire.messages.remove_raft_voter import RemoveRaftVoterRequest
from kbroker.wire.messages.renew_delegation_token import RenewDelegationTokenRequest
from kbroker.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest
from kbroker.wire.messages.share_acknowledge import ShareAcknowledgeRequest
from kbroker.wire.messages.share_fetch import ShareFetchRequest
from kbroker.wire.messages.share_group_describe import ShareGroupDescribeRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from kbroker.wire.messages.streams_group_describe import StreamsGroupDescribeRequest
from kbroker.wire.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest
from kbroker.wire.messages.streams_group_topology_description_update import (
    StreamsGroupTopologyDescriptionUpdateRequest,
)
from kbroker.wire.messages.sync_group import SyncGroupRequest
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest
from kbroker.wire.messages.unregister_broker import UnregisterBrokerRequest
from kbroker.wire.messages.unregister_controller import UnregisterControllerRequest
from kbroker.wire.messages.update_features import UpdateFeaturesRequest
from kbroker.wire.messages.write_share_group_state import WriteShareGroupStateRequest
from kbroker.wire.messages.write_txn_markers import WriteTxnMarkersRequest

if TYPE_CHECKING:
    from kbroker.releases.release import Release

# Versions are those that the newest release advertises on a broker's listener.
APIS: tuple[Api, ...] = (
    # Kafka advertises Produce from v0, which it refuses: old librdkafka needs to see it
    # (KAFKA-18659).
    serve(
        ProduceRequest,
        3,
        13,
        produce.handle,
        produce.refuse,
        advertised_min_version=0,
        rule="records:produce",
    ),
    serve(FetchRequest, 4, 18, fetch.handle, fetch.refuse, rule=IN_HANDLER),
    serve(
        ListOffsetsRequest,
        1,
        11,
        list_offsets.handle,
        list_offsets.refuse,
        rule="records:list_offsets",
    ),
    serve(MetadataRequest, 0, 13, metadata.handle, metadata.refuse, rule="metadata:metadata"),
    serve(
        OffsetCommitRequest,
        2,
        10,
        offset_commit.handle,
        offset_commit.refuse,
        rule="offsets:commit",
    ),
    serve(
        OffsetFetchRequest, 1, 10, offset_fetch.handle, offset_fetch.refuse, rule="offsets:fetch"
    ),
    serve(
        FindCoordinatorRequest,
        0,
        6,
        find_coordinator.handle,
        find_coordinator.refuse,
        rule="groups:find_coordinator",
    ),
    serve(JoinGroupRequest, 0, 9, join_group.handle, join_group.refuse, rule="groups:read"),
    serve(HeartbeatRequest, 0, 4, heartbeat.handle, rule="groups:read"),
    serve(LeaveGroupRequest, 0, 5, leave_group.handle, rule="groups:read"),
    serve(SyncGroupRequest, 0, 5, sync_group.handle, rule="groups:read"),
    serve(
        DescribeGroupsRequest,
        0,
        6,
        describe_groups.handle,
        describe_groups.refuse,
        rule="groups:describe_groups",
    ),
    serve(ListGroupsRequest, 0, 5, list_groups.handle, rule="groups:list_groups"),
    serve(SaslHandshakeRequest, 0, 1, sasl_handshake.handle, rule=OPEN),
    serve(ApiVersionsRequest, 0, 5, api_versions.handle, rule=OPEN),
    serve(
        CreateTopicsRequest,
        2,
        7,
        create_topics.handle,
        create_topics.refuse,
        rule="topics:create_topics",
    ),
    serve(
        DeleteTopicsRequest,
        1,
        6,
        delete_topics.handle,
        delete_topics.refuse,
        rule="topics:delete_topics",
    ),
    serve(
        DeleteRecordsRequest,
        0,
        2,
        delete_records.handle,
        delete_records.refuse,
        rule="records:delete_records",
    ),
    serve(
        InitProducerIdRequest,
        0,
        5,
        init_producer_id.handle,
        init_producer_id.refuse,
        rule="transactions:init_producer_id",
    ),
    serve(
        AddPartitionsToTxnRequest,
        0,
        5,
        add_partitions_to_txn.handle,
        add_partitions_to_txn.refuse,
        rule="transactions:add_partitions",
    ),
    serve(AddOffsetsToTxnRequest, 0, 4, add_offsets_to_txn.handle, rule="transactions:add_offsets"),
    serve(EndTxnRequest, 0, 5, end_txn.handle, rule="transactions:write"),
    serve(
        WriteTxnMarkersRequest,
        1,
        2,
        write_txn_markers.handle,
        write_txn_markers.refuse,
        rule="cluster:alter_or_action",
    ),
    serve(
        TxnOffsetCommitRequest,
        0,
        6,
        txn_offset_commit.handle,
        txn_offset_commit.refuse,
        rule="offsets:commit_in_transaction",
    ),
    serve(
        OffsetForLeaderEpochRequest,
        2,
        4,
        offset_for_leader_epoch.handle,
        offset_for_leader_epoch.refuse,
        rule="records:offset_for_leader_epoch",
    ),
    serve(DescribeAclsRequest, 1, 3, describe_acls.handle, rule="cluster:describe"),
    serve(CreateAclsRequest, 1, 3, create_acls.handle, create_acls.refuse, rule="cluster:alter"),
    serve(DeleteAclsRequest, 1, 3, delete_acls.handle, delete_acls.refuse, rule="cluster:alter"),
    serve(
        DescribeConfigsRequest,
        1,
        4,
        describe_configs.handle,
        describe_configs.refuse,
        rule="configs:describe",
    ),
    serve(
        AlterConfigsRequest, 0, 2, alter_configs.handle, alter_configs.refuse, rule="configs:alter"
    ),
    serve(
        AlterReplicaLogDirsRequest,
        1,
        2,
        alter_replica_log_dirs.handle,
        alter_replica_log_dirs.refuse,
        rule="cluster:alter",
    ),
    serve(DescribeLogDirsRequest, 1, 5, describe_log_dirs.handle, rule="cluster:describe"),
    serve(SaslAuthenticateRequest, 0, 2, sasl_authenticate.handle, rule=OPEN),
    serve(
        CreatePartitionsRequest,
        0,
        3,
        create_partitions.handle,
        create_partitions.refuse,
        rule="topics:create_partitions",
    ),
    serve(CreateDelegationTokenRequest, 1, 3, create_delegation_token.handle, rule=IN_HANDLER),
    serve(RenewDelegationTokenRequest, 1, 2, renew_delegation_token.handle, rule=OPEN),
    serve(ExpireDelegationTokenRequest, 1, 2, expire_delegation_token.handle, rule=OPEN),
    serve(DescribeDelegationTokenRequest, 1, 3, describe_delegation_token.handle, rule=IN_HANDLER),
    serve(
        DeleteGroupsRequest,
        0,
        3,
        delete_groups.handle,
        delete_groups.refuse,
        rule="groups:delete_groups",
    ),
    serve(
        ElectLeadersRequest, 0, 2, elect_leaders.handle, elect_leaders.refuse, rule="cluster:alter"
    ),
    serve(
        IncrementalAlterConfigsRequest,
        0,
        1,
        incremental_alter_configs.handle,
        incremental_alter_configs.refuse,
        rule="configs:alter",
    ),
    serve(
        AlterPartitionReassignmentsRequest,
        0,
        1,
        alter_partition_reassignments.handle,
        alter_partition_reassignments.refuse,
        rule="cluster:alter",
    ),
    serve(
        ListPartitionReassignmentsRequest,
        0,
        0,
        list_partition_reassignments.handle,
        list_partition_reassignments.refuse,
        rule="cluster:describe",
    ),
    serve(OffsetDeleteRequest, 0, 0, offset_delete.handle, rule="offsets:delete"),
    serve(
        DescribeClientQuotasRequest,
        0,
        1,
        describe_client_quotas.handle,
        describe_client_quotas.refuse,
        rule="cluster:describe_configs",
    ),
    serve(
        AlterClientQuotasRequest,
        0,
        1,
        alter_client_quotas.handle,
        alter_client_quotas.refuse,
        rule="cluster:alter_configs",
    ),
    serve(
        DescribeUserScramCredentialsRequest,
        0,
        0,
        describe_user_scram_credentials.handle,
        describe_user_scram_credentials.refuse,
        rule="cluster:describe",
    ),
    serve(
        AlterUserScramCredentialsRequest,
        0,
        0,
        alter_user_scram_credentials.handle,
        alter_user_scram_credentials.refuse,
        rule="cluster:alter",
    ),
    serve(DescribeQuorumRequest, 0, 2, describe_quorum.handle, rule="cluster:describe"),
    serve(UpdateFeaturesRequest, 0, 2, update_features.handle, rule="cluster:alter"),
    serve(DescribeClusterRequest, 0, 2, describe_cluster.handle, rule="cluster:describe_cluster"),
    serve(
        DescribeProducersRequest,
        0,
        0,
        describe_producers.handle,
        describe_producers.refuse,
        rule="records:describe_producers",
    ),
    serve(UnregisterBrokerRequest, 0, 0, unregister_broker.handle, rule="cluster:alter"),
    serve(
        DescribeTransactionsRequest,
        0,
        0,
        describe_transactions.handle,
        describe_transactions.refuse,
        rule="transactions:describe",
    ),
    serve(
        ListTransactionsRequest,
        0,
        2,
        list_transactions.handle,
        rule="transactions:list_transactions",
    ),
    serve(
        ConsumerGroupHeartbeatRequest,
        0,
        1,
        consumer_group_heartbeat.handle,
        rule="consumer_groups:heartbeat",
    ),
    serve(
        ConsumerGroupDescribeRequest,
        0,
        1,
        consumer_group_describe.handle,
        consumer_group_describe.refuse,
        rule="consumer_groups:describe",
    ),
    # Kafka advertises these two only with a client metrics reporter, but always serves them.
    serve(
        GetTelemetrySubscriptionsRequest,
        0,
        0,
        get_telemetry_subscriptions.handle,
        is_advertised=False,
        rule=OPEN,
    ),
    serve(PushTelemetryRequest, 0, 0, push_telemetry.handle, is_advertised=False, rule=OPEN),
    serve(
        ListConfigResourcesRequest,
        0,
        1,
        list_config_resources.handle,
        rule="cluster:describe_configs",
    ),
    serve(
        DescribeTopicPartitionsRequest,
        0,
        0,
        describe_topic_partitions.handle,
        describe_topic_partitions.refuse,
        rule="metadata:topic_partitions",
    ),
    serve(
        ShareGroupHeartbeatRequest,
        1,
        1,
        share_group_heartbeat.handle,
        rule="share_groups:heartbeat",
    ),
    serve(
        ShareGroupDescribeRequest,
        1,
        1,
        share_group_describe.handle,
        share_group_describe.refuse,
        rule="share_groups:describe",
    ),
    serve(ShareFetchRequest, 1, 2, share_fetch.handle, refuse_without_message, rule=IN_HANDLER),
    serve(
        ShareAcknowledgeRequest,
        1,
        2,
        share_acknowledge.handle,
        refuse_without_message,
        rule=IN_HANDLER,
    ),
    serve(AddRaftVoterRequest, 0, 1, add_raft_voter.handle, rule="cluster:alter"),
    serve(RemoveRaftVoterRequest, 0, 0, remove_raft_voter.handle, rule="cluster:alter"),
    serve(
        InitializeShareGroupStateRequest,
        0,
        0,
        share_group_state.handle,
        share_group_state.refuse,
        rule="cluster:action",
    ),
    serve(
        ReadShareGroupStateRequest,
        0,
        0,
        share_group_state.handle,
        share_group_state.refuse,
        rule="cluster:action",
    ),
    serve(
        WriteShareGroupStateRequest,
        0,
        1,
        share_group_state.handle,
        share_group_state.refuse,
        rule="cluster:action",
    ),
    serve(
        DeleteShareGroupStateRequest,
        0,
        0,
        share_group_state.handle,
        share_group_state.refuse,
        rule="cluster:action",
    ),
    serve(
        ReadShareGroupStateSummaryRequest,
        0,
        1,
        share_group_state.handle,
        share_group_state.refuse,
        rule="cluster:action",
    ),
    serve(
        StreamsGroupHeartbeatRequest,
        0,
        1,
        streams_group_heartbeat.handle,
        rule="streams_groups:heartbeat",
    ),
    serve(
        StreamsGroupDescribeRequest,
        0,
        1,
        streams_group_describe.handle,
        streams_group_describe.refuse,
        rule="streams_groups:describe",
    ),
    serve(
        DescribeShareGroupOffsetsRequest,
        0,
        1,
        describe_share_group_offsets.handle,
        describe_share_group_offsets.refuse,
        rule="share_groups:describe_offsets",
    ),
    serve(
        AlterShareGroupOffsetsRequest,
        0,
        0,
        alter_share_group_offsets.handle,
        refuse_with_message,
        rule="share_groups:alter_offsets",
    ),
    serve(
        DeleteShareGroupOffsetsRequest,
        0,
        0,
        delete_share_group_offsets.handle,
        refuse_with_message,
        rule="share_groups:delete_offsets",
    ),
    serve(
        StreamsGroupTopologyDescriptionUpdateRequest,
        0,
        0,
        streams_group_topology_description_update.handle,
        rule="groups:read",
    ),
    serve(UnregisterControllerRequest, 0, 0, unregister_controller.handle, rule="cluster:alter"),
)


@cache
def apis_of(release: Release) -> tuple[Api, ...]:
    """Return the APIs that `release` has, each capped at that release's latest version."""
    return tuple(
        replace(api, max_version=min(api.max_version, versions[1]))
        for api in sorted(APIS, key=lambda row: row.key)  # the order of Kafka's ApiVersions
        if (versions := release.api_versions(api.key)) is not None
    )
