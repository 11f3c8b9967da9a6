"""`kafka-metadata-quorum describe`: shows the state of the controllers' quorum."""

import json
import sys
import time
from typing import TYPE_CHECKING

import trio

from kbroker.cli.shared.remote import run_client
from kbroker.client.admin.cluster_state import ask_quorum, describe_cluster
from kbroker.client.errors import ClientError, Disconnected, check, is_retriable
from kbroker.common.inputs import UserError, address_text
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from kbroker.wire.uuids import uuid_text

from .options import Syntax, parse_action
from .session import RETRY_S, admin_target, client_properties, cluster_of, target_of, with_cluster

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.client.cluster import Cluster
    from kbroker.wire.messages.describe_quorum import (
        DescribeQuorumResponse,
        DescribeQuorumResponsePartitionData,
        Node,
        ReplicaState,
    )

    from .session import Target

ACTIONS = {
    "describe": Syntax(
        "kafka-metadata-quorum describe",
        flags="status replication human-readable",
        values="bootstrap-server bootstrap-controller command-config",
    )
}
_KAFKAS_ACTIONS = ("describe", "add-controller", "remove-controller")
_CONTROLLER_ENDPOINT = 2
_HEADINGS = (
    *("NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp"),
    *("LastCaughtUpTimestamp", "Status"),
)


def run(words: Sequence[str]) -> int:
    # This tool has the options for the connection before the action.
    at = next((index for index, word in enumerate(words) if word in _KAFKAS_ACTIONS), 0)
    _, options = parse_action(ACTIONS, [*words[at : at + 1], *words[:at], *words[at + 1 :]])
    wants_status = options.one_of("status", "replication") == "status"
    options.exclude("human-readable", "status")
    options.exclude("bootstrap-controller", "bootstrap-server")
    if (controllers := options.get("bootstrap-controller")) is None:
        cluster_id, response = with_cluster(admin_target(options), _ask_broker)
    else:
        target = target_of(controllers, client_properties(options))
        cluster_id, response = run_client(lambda: _wait_for_controller(target))
    quorum = response.topics[0].partitions[0]
    leader = next((r for r in quorum.current_voters if r.replica_id == quorum.leader_id), None)
    if leader is None:
        raise UserError(f"The leader {quorum.leader_id} is not among the voters.")
    if wants_status:
        _print_status(cluster_id, quorum, leader, response.nodes)
    else:
        _print_replication(quorum, leader, is_relative="human-readable" in options)
    return 0


async def _ask_broker(cluster: Cluster) -> tuple[str, DescribeQuorumResponse]:
    cluster_id = (await describe_cluster(cluster)).cluster_id
    return cluster_id, await cluster.retry(lambda: ask_quorum(cluster))


async def _wait_for_controller(target: Target) -> tuple[str, DescribeQuorumResponse]:
    """Ask the active controller. `Cluster.retry` needs Metadata, which controllers do not serve."""
    said = ""
    with trio.move_on_after(target.patience_s):
        while True:
            try:
                return await _ask_controller(target)
            except ClientError as error:
                if not is_retriable(error):
                    raise
                if str(error) != said:
                    said = str(error)
                    print(f"{said} Trying again.", file=sys.stderr)
            await trio.sleep(RETRY_S)
    raise ClientError(f"Timed out waiting for a node assignment. {said}".strip())


async def _ask_controller(target: Target) -> tuple[str, DescribeQuorumResponse]:
    async with cluster_of(target) as cluster:
        request = DescribeClusterRequest(endpoint_type=_CONTROLLER_ENDPOINT)
        found = await cluster.ask_any(request, DescribeClusterResponse)
    check(found.error_code, "Cannot describe the controllers", found.error_message)
    active = [(e.host, e.port) for e in found.brokers if e.broker_id == found.controller_id]
    if not active:
        raise Disconnected("There is no active controller.")
    async with cluster_of(target._replace(addresses=active)) as cluster:
        return found.cluster_id, await ask_quorum(cluster)


def _print_status(
    cluster_id: str,
    quorum: DescribeQuorumResponsePartitionData,
    leader: ReplicaState,
    nodes: Sequence[Node],
) -> None:
    last = min(quorum.current_voters, key=lambda each: each.log_end_offset)
    lag_ms = leader.last_caught_up_timestamp - last.last_caught_up_timestamp
    if last is not leader and -1 in (
        leader.last_caught_up_timestamp,
        last.last_caught_up_timestamp,
    ):
        lag_ms = -1
    for name, value in (
        ("ClusterId", cluster_id),
        ("LeaderId", quorum.leader_id),
        ("LeaderEpoch", quorum.leader_epoch),
        ("HighWatermark", quorum.high_watermark),
        ("MaxFollowerLag", leader.log_end_offset - last.log_end_offset),
        ("MaxFollowerLagTimeMs", lag_ms),
        ("CurrentVoters", _replicas_text(quorum.current_voters, nodes)),
        ("CurrentObservers", _replicas_text(quorum.observers, nodes)),
    ):
        print(f"{name + ':':24}{value}")


def _replicas_text(replicas: Iterable[ReplicaState], nodes: Sequence[Node]) -> str:
    listeners = {node.node_id: node.listeners for node in nodes}
    described = []
    for replica in replicas:
        fields: dict[str, object] = {"id": replica.replica_id}
        if any(replica.replica_directory_id):
            fields["directoryId"] = uuid_text(replica.replica_directory_id)
        if own := listeners.get(replica.replica_id):
            fields["endpoints"] = [f"{e.name}://{address_text(e.host, e.port)}" for e in own]
        described.append(fields)
    return json.dumps(described)


def _print_replication(
    quorum: DescribeQuorumResponsePartitionData, leader: ReplicaState, *, is_relative: bool
) -> None:
    now_ms = time.time_ns() // 1_000_000

    def row(replica: ReplicaState, status: str) -> list[str]:
        times = (replica.last_fetch_timestamp, replica.last_caught_up_timestamp)
        return [
            str(replica.replica_id),
            uuid_text(replica.replica_directory_id),
            str(replica.log_end_offset),
            str(leader.log_end_offset - replica.log_end_offset),
            *(f"{now_ms - t} ms ago" if is_relative and t != -1 else str(t) for t in times),
            status,
        ]

    rows = [list(_HEADINGS), row(leader, "Leader")]
    rows += [row(each, "Follower") for each in quorum.current_voters if each is not leader]
    rows += [row(each, "Observer") for each in quorum.observers]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for cells in rows:
        print("".join(f"{cell:{width}}\t" for cell, width in zip(cells, widths, strict=True)))
