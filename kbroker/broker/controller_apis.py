"""The API table for controller listeners, the counterpart of `apis.py`.

Requests that brokers forward to the controller use the same handlers as there. The others come from
brokers and quorum nodes.
"""

from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING, Any, cast

from kbroker.broker.apis import APIS
from kbroker.broker.handlers import api_versions, describe_cluster, envelope
from kbroker.broker.requests.api import OPEN, Api, Handler, serve
from kbroker.broker.requests.forward import forward
from kbroker.broker.requests.quorum import ask_quorum, fetch_metadata, forward_heartbeat
from kbroker.controller.decisions import DECISIONS
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.allocate_producer_ids import AllocateProducerIdsRequest
from kbroker.wire.messages.alter_partition import AlterPartitionRequest
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest
from kbroker.wire.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest
from kbroker.wire.messages.broker_registration import BrokerRegistrationRequest
from kbroker.wire.messages.controller_registration import ControllerRegistrationRequest
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest
from kbroker.wire.messages.end_quorum_epoch import EndQuorumEpochRequest
from kbroker.wire.messages.envelope import EnvelopeRequest
from kbroker.wire.messages.fetch import FetchRequest
from kbroker.wire.messages.fetch_snapshot import FetchSnapshotRequest
from kbroker.wire.messages.update_raft_voter import UpdateRaftVoterRequest
from kbroker.wire.messages.vote import VoteRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from kbroker.broker.requests.services import ControllerContext
    from kbroker.common.releases.release import Release
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.message import Message


def _serve[RequestT: Message](
    request: type[RequestT],
    min_version: int,
    max_version: int,
    handle: Callable[[RequestT, ControllerContext], Message | Coroutine[Any, Any, Message]],
    *,
    rule: str,
) -> Api:
    """Build a table row whose handler receives a ControllerContext."""
    return serve(request, min_version, max_version, cast("Any", handle), rule=rule)


def _refuse_fetch(
    request: FetchRequest, version: int, code: ErrorCode, message: str | None
) -> Message:
    """Refuse as a broker does: before v13, each partition is listed with the error."""
    from kbroker.broker.handlers.fetch import (
        refuse,  # a controller needs nothing else of that module
    )

    return refuse(request, version, code, message)


# These need only what every node has. Kafka's controller lists the last two, but fails on them.
_AS_AT_A_BROKER = (
    *(ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE),
    *(ApiKey.DESCRIBE_ACLS, ApiKey.DESCRIBE_CONFIGS),
    *(ApiKey.DESCRIBE_DELEGATION_TOKEN, ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS),
)

CONTROLLER_APIS: tuple[Api, ...] = (
    *(api for api in APIS if api.key in DECISIONS or api.key in _AS_AT_A_BROKER),
    _serve(ApiVersionsRequest, 0, 5, api_versions.handle, rule=OPEN),
    _serve(
        DescribeClusterRequest,
        0,
        2,
        describe_cluster.handle_at_controller,
        rule="cluster:describe_cluster",
    ),
    _serve(EnvelopeRequest, 0, 0, envelope.handle, rule="cluster:action"),
    # From brokers and controllers, for themselves.
    _serve(AllocateProducerIdsRequest, 0, 0, forward, rule="cluster:action"),
    _serve(AlterPartitionRequest, 2, 3, forward, rule="cluster:action"),
    _serve(AssignReplicasToDirsRequest, 0, 0, forward, rule="cluster:action"),
    _serve(BrokerHeartbeatRequest, 0, 2, forward_heartbeat, rule="cluster:action"),
    _serve(BrokerRegistrationRequest, 0, 5, forward, rule="cluster:action"),
    _serve(ControllerRegistrationRequest, 0, 0, forward, rule="cluster:action"),
    # Within the quorum.
    _serve(VoteRequest, 0, 2, ask_quorum, rule="cluster:action"),
    _serve(BeginQuorumEpochRequest, 0, 1, ask_quorum, rule="cluster:action"),
    _serve(EndQuorumEpochRequest, 0, 1, ask_quorum, rule="cluster:action"),
    replace(
        _serve(FetchRequest, 4, 18, fetch_metadata, rule="cluster:action"),
        load=lambda: Handler(cast("Any", fetch_metadata), _refuse_fetch),
    ),
    _serve(FetchSnapshotRequest, 0, 1, ask_quorum, rule="cluster:action"),
    _serve(UpdateRaftVoterRequest, 0, 0, ask_quorum, rule="cluster:action"),
)


@cache
def controller_apis_of(release: Release) -> tuple[Api, ...]:
    """Return the APIs that `release` has, each with that release's versions."""
    return tuple(
        api.within(*versions)
        for api in sorted(CONTROLLER_APIS, key=lambda row: row.key)  # as in Kafka's ApiVersions
        if (versions := release.api_versions(api.key, "CONTROLLER")) is not None
    )
