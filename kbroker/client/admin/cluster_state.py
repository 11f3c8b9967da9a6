"""The cluster as an administrator sees it: brokers, quorum, features, reassignments, elections."""

from dataclasses import dataclass
from enum import IntEnum
from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.connection import api_versions_request
from kbroker.client.errors import ClientError, Unsupported, check, error_code
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.wire.messages.api_versions import ApiVersionsResponse
from kbroker.wire.messages.describe_cluster import (
    DescribeClusterBroker,
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from kbroker.wire.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumRequestPartitionData,
    DescribeQuorumRequestTopicData,
    DescribeQuorumResponse,
)
from kbroker.wire.messages.elect_leaders import (
    ElectLeadersRequest,
    ElectLeadersResponse,
    TopicPartitions,
)
from kbroker.wire.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    ListPartitionReassignmentsTopics,
)
from kbroker.wire.messages.unregister_broker import (
    UnregisterBrokerRequest,
    UnregisterBrokerResponse,
)
from kbroker.wire.messages.unregister_controller import (
    UnregisterControllerRequest,
    UnregisterControllerResponse,
)
from kbroker.wire.messages.update_features import (
    FeatureUpdateKey,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.wire.codes import UpgradeType
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.messages.describe_quorum import DescribeQuorumResponsePartitionData

TIMEOUT_MS = 20_000


class ElectionType(IntEnum):
    PREFERRED = 0
    UNCLEAN = 1


class ClusterDescription(NamedTuple):
    """A cluster and its brokers, sorted by id. Includes fenced brokers if they are reported."""

    cluster_id: str
    controller_id: int
    brokers: list[DescribeClusterBroker]


class Feature(NamedTuple):
    """The levels that a broker supports, and the one in force (0: none)."""

    name: str
    min_level: int
    max_level: int
    level: int


class Reassignment(NamedTuple):
    """An ongoing reassignment of one partition."""

    topic: str
    partition: int
    replicas: list[int]
    adding: list[int]
    removing: list[int]


@dataclass(frozen=True, slots=True)
class Election:
    """The result of one partition's election. `error` is NONE if a leader was elected."""

    topic: str
    partition: int
    error: ErrorCode
    message: str | None


async def describe_cluster(cluster: Cluster) -> ClusterDescription:
    """Describe the cluster and its brokers, including the fenced ones.

    Before Kafka 4.0, a fenced broker is known only by its replicas, and has an empty host.
    """

    async def ask(*, with_fenced: bool) -> DescribeClusterResponse:
        response = await cluster.ask_any(
            DescribeClusterRequest(include_fenced_brokers=with_fenced), DescribeClusterResponse
        )
        check(response.error_code, "Cannot describe the cluster", response.error_message)
        return response

    try:
        response = await cluster.retry(lambda: ask(with_fenced=True))
    except Unsupported:
        response = await cluster.retry(lambda: ask(with_fenced=False))
        await cluster.refresh(None)
        partitions = [each for topic in cluster.topics.values() for each in topic.partitions]
        missing = {node for each in partitions for node in each.replicas}
        response.brokers += [
            DescribeClusterBroker(broker_id=node, host="", port=-1, rack=None, is_fenced=True)
            for node in missing - {each.broker_id for each in response.brokers}
        ]
    brokers = sorted(response.brokers, key=lambda broker: broker.broker_id)
    return ClusterDescription(response.cluster_id, response.controller_id, brokers)


async def fenced_brokers(cluster: Cluster) -> list[int]:
    """Return the ids of fenced brokers, or an empty list if the cluster cannot report them."""
    try:
        described = await describe_cluster(cluster)
    except Unsupported:
        return []
    return [broker.broker_id for broker in described.brokers if broker.is_fenced]


async def check_serves(cluster: Cluster, broker_id: int) -> None:
    """Raise ClientError if the broker is unknown or fenced."""
    if broker_id in cluster.node_ids:
        return
    if broker_id in await fenced_brokers(cluster):
        raise ClientError(f"Broker {broker_id} does not serve now: it is fenced.")
    await cluster.refresh([])  # it may have been unfenced since the last refresh
    if broker_id not in cluster.node_ids:
        raise ClientError(f"There is no broker {broker_id}.")


async def describe_quorum(cluster: Cluster) -> DescribeQuorumResponsePartitionData:
    """Describe the controller quorum. Raises ClientError if the cluster has none."""
    return (await cluster.retry(lambda: ask_quorum(cluster))).topics[0].partitions[0]


async def ask_quorum(cluster: Cluster) -> DescribeQuorumResponse:
    """Send DescribeQuorum once. Raises ClientError unless the response describes the quorum."""
    response = await cluster.ask_any(
        DescribeQuorumRequest(
            topics=[
                DescribeQuorumRequestTopicData(
                    topic_name=CLUSTER_METADATA,
                    partitions=[DescribeQuorumRequestPartitionData(partition_index=0)],
                )
            ]
        ),
        DescribeQuorumResponse,
    )
    check(response.error_code, "Cannot describe the quorum", response.error_message)
    if not (response.topics and response.topics[0].partitions):
        raise ClientError("The broker's description of the quorum is empty.")
    partition = response.topics[0].partitions[0]
    check(partition.error_code, "Cannot describe the quorum", partition.error_message)
    return response


async def api_versions(cluster: Cluster, node_id: int | None = None) -> ApiVersionsResponse:
    """Fetch the API versions and features of a broker, or of any if `node_id` is None."""

    async def ask() -> ApiVersionsResponse:
        request = api_versions_request()
        if node_id is None:
            response = await cluster.ask_any(request, ApiVersionsResponse)
        else:
            response = await cluster.ask(node_id, request, ApiVersionsResponse)
        check(response.error_code, "Cannot get the API versions")
        return response

    return await cluster.retry(ask)


def features(response: ApiVersionsResponse) -> list[Feature]:
    """Return the features in an ApiVersions response, sorted by name."""
    levels = {feature.name: feature.max_version_level for feature in response.finalized_features}
    return sorted(
        Feature(f.name, f.min_version, f.max_version, levels.get(f.name, 0))
        for f in response.supported_features
    )


async def update_features(
    cluster: Cluster,
    levels: Mapping[str, int],
    upgrade_type: UpgradeType,
    *,
    validate_only: bool = False,
) -> None:
    """Set feature levels atomically; 0 disables a feature. Raises BrokerError if refused."""

    async def update() -> None:
        response = await cluster.ask_any(
            UpdateFeaturesRequest(
                timeout_ms=TIMEOUT_MS,
                feature_updates=[
                    FeatureUpdateKey(
                        feature=name, max_version_level=level, upgrade_type=upgrade_type
                    )
                    for name, level in levels.items()
                ],
                validate_only=validate_only,
            ),
            UpdateFeaturesResponse,
        )
        for result in response.results:
            what = f"Cannot change feature {result.feature!r}"
            check(result.error_code, what, result.error_message)
        check(response.error_code, "Cannot change the features", response.error_message)

    await cluster.retry(update)


async def list_reassignments(
    cluster: Cluster, partitions: Sequence[TopicPartition] | None = None
) -> list[Reassignment]:
    """List the ongoing reassignments of `partitions`, or of all partitions if None."""
    topics: dict[str, ListPartitionReassignmentsTopics] = {}
    for topic, index in partitions or ():
        topics.setdefault(
            topic, ListPartitionReassignmentsTopics(name=topic)
        ).partition_indexes.append(index)
    request = ListPartitionReassignmentsRequest(
        timeout_ms=TIMEOUT_MS, topics=None if partitions is None else list(topics.values())
    )

    async def ask() -> ListPartitionReassignmentsResponse:
        response = await cluster.ask_any(request, ListPartitionReassignmentsResponse)
        check(response.error_code, "Cannot list the reassignments", response.error_message)
        return response

    return sorted(
        Reassignment(
            topic.name, p.partition_index, p.replicas, p.adding_replicas, p.removing_replicas
        )
        for topic in (await cluster.retry(ask)).topics
        for p in topic.partitions
    )


async def elect_leaders(
    cluster: Cluster,
    election_type: ElectionType,
    partitions: Sequence[TopicPartition] | None = None,
) -> list[Election]:
    """Elect leaders for `partitions`, or if None, for all that need an election.

    Raises BrokerError if the whole request is refused.
    """
    topics: dict[str, TopicPartitions] = {}
    for topic, index in partitions or ():
        topics.setdefault(topic, TopicPartitions(topic=topic)).partitions.append(index)
    request = ElectLeadersRequest(
        election_type=election_type,
        topic_partitions=None if partitions is None else list(topics.values()),
        timeout_ms=TIMEOUT_MS,
    )

    async def ask() -> ElectLeadersResponse:
        response = await cluster.ask_any(request, ElectLeadersResponse)
        check(response.error_code, "Cannot elect leaders")
        return response

    response = await cluster.retry(ask)
    return [
        Election(topic.topic, p.partition_id, error_code(p.error_code), p.error_message)
        for topic in response.replica_election_results
        for p in topic.partition_result
    ]


async def unregister_broker(cluster: Cluster, broker_id: int) -> None:
    """Unregister a broker that is gone. Raises BrokerError if the controller refuses."""

    async def unregister() -> None:
        response = await cluster.ask_any(
            UnregisterBrokerRequest(broker_id=broker_id), UnregisterBrokerResponse
        )
        check(response.error_code, f"Cannot unregister broker {broker_id}", response.error_message)

    await cluster.retry(unregister)


async def unregister_controller(cluster: Cluster, controller_id: int) -> None:
    """Unregister a controller that is gone. Raises BrokerError if it is unknown or active."""

    async def unregister() -> None:
        response = await cluster.ask_any(
            UnregisterControllerRequest(controller_id=controller_id), UnregisterControllerResponse
        )
        what = f"Cannot unregister controller {controller_id}"
        check(response.error_code, what, response.error_message)

    await cluster.retry(unregister)
