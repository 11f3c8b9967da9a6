"""Brings topics and coordinators to the one broker that raw requests go to, in a larger cluster."""

from functools import partial
from itertools import islice
from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import read_until
from kbroker.compat.served import NotServed, Prefer
from kbroker.wire.messages.create_topics import CreatableReplicaAssignment
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.metadata import MetadataResponse

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import Connector, RawClient
    from kbroker.wire.messages.create_topics import CreatableTopic

GROUP, TRANSACTION = 0, 1  # types of coordinator keys
NAMES_TRIED_MAX = 1000


def placed(connector: Connector, topic: CreatableTopic) -> CreatableTopic:
    """Return a topic of one replica, assigned to that broker if the cluster has several."""
    home = connector.home_node
    if home is not None and topic.replication_factor == 1:
        topic.assignments = [
            CreatableReplicaAssignment(partition_index=index, broker_ids=[home])
            for index in range(topic.num_partitions)
        ]
        topic.num_partitions = topic.replication_factor = -1
    return topic


def endpoints(broker: Broker) -> dict[int, tuple[str, int]]:
    """Return the host and port of each broker in Metadata, by node id."""
    with broker.connect() as raw:
        found = raw.ask(request_for.metadata(), Prefer(12), MetadataResponse).brokers
    return {one.node_id: (one.host, one.port) for one in found}


def await_everywhere(broker: Broker, topic: str) -> None:
    """Wait until each broker of a larger cluster knows a new topic, since a client may ask any."""
    if broker.connector.home_node is None:
        return
    request = request_for.metadata(topic, allow_auto_topic_creation=False)

    def ask(host: str, port: int) -> MetadataResponse:
        with broker.connector.connect(host, port) as raw:
            return raw.ask(request, Prefer(12), MetadataResponse)

    for host, port in endpoints(broker).values():
        read_until(partial(ask, host, port), lambda found: found.topics[0].partitions)


def first_coordinated(broker: Broker, names: Iterator[str], *kinds: int) -> str:
    """Return the first name that this broker would coordinate as a key of each of these types."""
    if broker.connector.home_node is None or not kinds:
        return next(names)
    with broker.connect() as raw:
        for name in islice(names, NAMES_TRIED_MAX):
            if all(_is_coordinator(raw, name, kind) for kind in kinds):
                return name
    raise NotServed("the broker at --bootstrap is not the coordinator of any name that was tried")


def _is_coordinator(raw: RawClient, name: str, kind: int) -> bool:
    request = FindCoordinatorRequest(coordinator_keys=[name], key_type=kind)
    found = read_until(
        lambda: raw.ask(request, Prefer(4), FindCoordinatorResponse).coordinators[0],
        lambda found: not found.error_code,
    )
    return not raw.connector.is_elsewhere(found.node_id)
