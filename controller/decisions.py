"""The table of the requests that a controller serves, whoever sends them.

Most requests are decided by the active controller alone: `decide(context, request)` returns the
records to write and the response, which is sent when the records are committed and applied. A
request that only reads the metadata is decided in the same way, and has no records.

Some requests ask about the quorum itself. Any node of the quorum answers them at once. Others
change who votes, which is written into the log beside the metadata.

A row names its function, which is imported when the first such request comes: to import all of them
would make a start slower.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.wire.messages.add_raft_voter import AddRaftVoterRequest
from kbroker.wire.messages.allocate_producer_ids import AllocateProducerIdsRequest
from kbroker.wire.messages.alter_client_quotas import AlterClientQuotasRequest
from kbroker.wire.messages.alter_configs import AlterConfigsRequest
from kbroker.wire.messages.alter_partition import AlterPartitionRequest, AlterPartitionResponse
from kbroker.wire.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from kbroker.wire.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse,
)
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from kbroker.wire.messages.broker_registration import (
    BrokerRegistrationRequest,
    BrokerRegistrationResponse,
)
from kbroker.wire.messages.controller_registration import ControllerRegistrationRequest
from kbroker.wire.messages.create_acls import CreateAclsRequest
from kbroker.wire.messages.create_delegation_token import CreateDelegationTokenRequest
from kbroker.wire.messages.create_partitions import CreatePartitionsRequest
from kbroker.wire.messages.create_topics import CreateTopicsRequest
from kbroker.wire.messages.delete_acls import DeleteAclsRequest
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.describe_quorum import DescribeQuorumRequest
from kbroker.wire.messages.elect_leaders import ElectLeadersRequest
from kbroker.wire.messages.expire_delegation_token import ExpireDelegationTokenRequest
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from kbroker.wire.messages.list_partition_reassignments import ListPartitionReassignmentsRequest
from kbroker.wire.messages.remove_raft_voter import RemoveRaftVoterRequest
from kbroker.wire.messages.renew_delegation_token import RenewDelegationTokenRequest
from kbroker.wire.messages.unregister_broker import UnregisterBrokerRequest
from kbroker.wire.messages.unregister_controller import UnregisterControllerRequest
from kbroker.wire.messages.update_features import UpdateFeaturesRequest

from .state.brokers import note_heartbeat, note_registration

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.wire.message import Message

    from .context import DecisionContext, QuorumContext
    from .state.result import Result
    from .voter_changes import VoterChange


class Decision(NamedTuple):
    """A request that the active controller decides. `function` has the form `module:name`."""

    function: str
    # If False, the records may span several batches, because one broker's state affects many
    # partitions.
    is_atomic: bool = True
    # Builds the error response for a RequestError, for senders that expect one. If None, the
    # RequestError is raised to the sender.
    refusal: Callable[..., Message] | None = None
    # Applies the decision's effect on broker sessions, which no record stores.
    note: Callable[[DecisionContext, Any, Result[Any]], None] | None = None

    @property
    def decide(self) -> Callable[[DecisionContext, Any], Result[Any]]:
        """The decision function, which raises RequestError to refuse a request."""
        found: Callable[[DecisionContext, Any], Result[Any]] = _function(self.function)
        return found


class QuorumQuery(NamedTuple):
    """A read-only request about the quorum itself. `function` is as in `Decision`."""

    function: str

    @property
    def answer(self) -> Callable[[QuorumContext, Any], Any]:
        """The function that builds the response, or raises RequestError to refuse."""
        found: Callable[[QuorumContext, Any], Any] = _function(self.function)
        return found


class Reconfiguration(NamedTuple):
    """A request to the leader to change the voter set. `function` is as in `Decision`."""

    function: str

    @property
    def decide(self) -> Callable[[QuorumContext, Any], VoterChange]:
        """The decision function, which raises RequestError to refuse a request."""
        found: Callable[[QuorumContext, Any], VoterChange] = _function(self.function)
        return found


@cache
def _function(name: str) -> Any:
    module, _, function = name.partition(":")
    return getattr(import_module(f".{module}", __package__), function)


DECISIONS: Final[Mapping[type[Message], Decision | QuorumQuery | Reconfiguration]] = {
    # Clients send these to any broker, which forwards them.
    AlterClientQuotasRequest: Decision(function="state.client_quotas:decide_alter_client_quotas"),
    AlterConfigsRequest: Decision(function="state.configs:decide_alter_configs"),
    AlterPartitionReassignmentsRequest: Decision(
        function="state.reassignments:decide_alter_partition_reassignments"
    ),
    CreateAclsRequest: Decision(function="state.acls:decide_create_acls"),
    CreatePartitionsRequest: Decision(function="state.create_partitions:decide_create_partitions"),
    CreateTopicsRequest: Decision(function="state.create_topics:decide_create_topics"),
    DeleteAclsRequest: Decision(function="state.acls:decide_delete_acls"),
    DeleteTopicsRequest: Decision(function="state.delete_topics:decide_delete_topics"),
    ElectLeadersRequest: Decision(function="state.elect_leaders:decide_elect_leaders"),
    IncrementalAlterConfigsRequest: Decision(
        function="state.configs:decide_incremental_alter_configs"
    ),
    ListPartitionReassignmentsRequest: Decision(
        function="state.reassignments:decide_list_partition_reassignments"
    ),
    UnregisterBrokerRequest: Decision(function="state.brokers:decide_unregister_broker"),
    UnregisterControllerRequest: Decision(
        function="state.controllers:decide_unregister_controller"
    ),
    UpdateFeaturesRequest: Decision(function="state.features:decide_update_features"),
    AlterUserScramCredentialsRequest: Decision(
        function="state.scram:decide_alter_user_scram_credentials"
    ),
    CreateDelegationTokenRequest: Decision(
        function="state.delegation_tokens:decide_create_delegation_token"
    ),
    RenewDelegationTokenRequest: Decision(
        function="state.delegation_tokens:decide_renew_delegation_token"
    ),
    ExpireDelegationTokenRequest: Decision(
        function="state.delegation_tokens:decide_expire_delegation_token"
    ),
    # Requests about the quorum, also forwarded by brokers.
    AddRaftVoterRequest: Reconfiguration(function="voter_changes:decide_add_raft_voter"),
    DescribeQuorumRequest: QuorumQuery(function="describe_quorum:answer_describe_quorum"),
    RemoveRaftVoterRequest: Reconfiguration(function="voter_changes:decide_remove_raft_voter"),
    # Brokers send these for themselves.
    AllocateProducerIdsRequest: Decision(
        function="state.producer_ids:decide_allocate_producer_ids"
    ),
    AlterPartitionRequest: Decision(
        function="state.alter_partition:decide_alter_partition",
        is_atomic=False,
        refusal=AlterPartitionResponse,
    ),
    AssignReplicasToDirsRequest: Decision(
        function="state.directories:decide_assign_replicas_to_dirs",
        is_atomic=False,
        refusal=AssignReplicasToDirsResponse,
    ),
    BrokerHeartbeatRequest: Decision(
        function="state.cluster_stop:decide_broker_heartbeat",
        is_atomic=False,
        refusal=BrokerHeartbeatResponse,
        note=note_heartbeat,
    ),
    BrokerRegistrationRequest: Decision(
        function="state.brokers:decide_broker_registration",
        is_atomic=False,
        refusal=BrokerRegistrationResponse,
        note=note_registration,
    ),
    ControllerRegistrationRequest: Decision(
        function="state.controllers:decide_controller_registration"
    ),
}
