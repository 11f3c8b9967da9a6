"""The table of the requests that a controller serves, whoever sends them.

Most requests are decided by the active controller alone: `decide(context, request)` returns the
records to write and the response, which is sent when the records are committed and applied. A
request that only reads the metadata is decided in the same way, and has no records. If a client
can ask for many changes at once, the function is a generator that yields its costs (`Steps`).

Some requests ask about the quorum itself. Any node of the quorum answers them at once. Others
change who votes, which is written into the log beside the metadata.

A row names its API and its function, which is imported when the first such request comes: to import
all of them and their messages would make a start slower.
"""

from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.alter_partition import AlterPartitionResponse
from kbroker.wire.messages.assign_replicas_to_dirs import AssignReplicasToDirsResponse
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatResponse
from kbroker.wire.messages.broker_registration import BrokerRegistrationResponse

from .state.brokers import note_heartbeat, note_registration

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message

    from .context import DecisionContext, QuorumContext
    from .state.result import Result
    from .voter_changes import Inquiry, VoterChange

    Decide = Callable[[DecisionContext, Any], Result[Any] | Steps[Result[Any]]]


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
    def decide(self) -> Decide:
        """The decision function, which raises RequestError to refuse a request."""
        found: Decide = _function(self.function)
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
    def decide(self) -> Callable[[QuorumContext, Any], VoterChange | Inquiry]:
        """The decision function, which raises RequestError to refuse a request."""
        found: Callable[[QuorumContext, Any], VoterChange | Inquiry] = _function(self.function)
        return found


@cache
def _function(name: str) -> Any:
    module, _, function = name.partition(":")
    return getattr(import_module(f".{module}", __package__), function)


DECISIONS: Final[Mapping[int | None, Decision | QuorumQuery | Reconfiguration]] = {
    # Clients send these to any broker, which forwards them.
    ApiKey.ALTER_CLIENT_QUOTAS: Decision(function="state.client_quotas:decide_alter_client_quotas"),
    ApiKey.ALTER_CONFIGS: Decision(function="state.configs:decide_alter_configs"),
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: Decision(
        function="state.reassignments:decide_alter_partition_reassignments"
    ),
    ApiKey.CREATE_ACLS: Decision(function="state.acls:decide_create_acls"),
    ApiKey.CREATE_PARTITIONS: Decision(function="state.create_partitions:decide_create_partitions"),
    ApiKey.CREATE_TOPICS: Decision(function="state.create_topics:decide_create_topics"),
    ApiKey.DELETE_ACLS: Decision(function="state.acls:decide_delete_acls"),
    ApiKey.DELETE_TOPICS: Decision(function="state.delete_topics:decide_delete_topics"),
    ApiKey.ELECT_LEADERS: Decision(function="state.elect_leaders:decide_elect_leaders"),
    ApiKey.INCREMENTAL_ALTER_CONFIGS: Decision(
        function="state.configs:decide_incremental_alter_configs"
    ),
    ApiKey.LIST_PARTITION_REASSIGNMENTS: Decision(
        function="state.reassignments:decide_list_partition_reassignments"
    ),
    ApiKey.UNREGISTER_BROKER: Decision(function="state.brokers:decide_unregister_broker"),
    ApiKey.UNREGISTER_CONTROLLER: Decision(
        function="state.controllers:decide_unregister_controller"
    ),
    ApiKey.UPDATE_FEATURES: Decision(function="state.features:decide_update_features"),
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS: Decision(
        function="state.scram:decide_alter_user_scram_credentials"
    ),
    ApiKey.CREATE_DELEGATION_TOKEN: Decision(
        function="state.delegation_tokens:decide_create_delegation_token"
    ),
    ApiKey.RENEW_DELEGATION_TOKEN: Decision(
        function="state.delegation_tokens:decide_renew_delegation_token"
    ),
    ApiKey.EXPIRE_DELEGATION_TOKEN: Decision(
        function="state.delegation_tokens:decide_expire_delegation_token"
    ),
    # Requests about the quorum, also forwarded by brokers.
    ApiKey.ADD_RAFT_VOTER: Reconfiguration(function="voter_changes:decide_add_raft_voter"),
    ApiKey.DESCRIBE_QUORUM: QuorumQuery(function="describe_quorum:answer_describe_quorum"),
    ApiKey.REMOVE_RAFT_VOTER: Reconfiguration(function="voter_changes:decide_remove_raft_voter"),
    # Brokers send these for themselves.
    ApiKey.ALLOCATE_PRODUCER_IDS: Decision(
        function="state.producer_ids:decide_allocate_producer_ids"
    ),
    ApiKey.ALTER_PARTITION: Decision(
        function="state.alter_partition:decide_alter_partition",
        is_atomic=False,
        refusal=AlterPartitionResponse,
    ),
    ApiKey.ASSIGN_REPLICAS_TO_DIRS: Decision(
        function="state.directories:decide_assign_replicas_to_dirs",
        is_atomic=False,
        refusal=AssignReplicasToDirsResponse,
    ),
    ApiKey.BROKER_HEARTBEAT: Decision(
        function="state.cluster_stop:decide_broker_heartbeat",
        is_atomic=False,
        refusal=BrokerHeartbeatResponse,
        note=note_heartbeat,
    ),
    ApiKey.BROKER_REGISTRATION: Decision(
        function="state.brokers:decide_broker_registration",
        is_atomic=False,
        refusal=BrokerRegistrationResponse,
        note=note_registration,
    ),
    ApiKey.CONTROLLER_REGISTRATION: Decision(
        function="state.controllers:decide_controller_registration"
    ),
}
