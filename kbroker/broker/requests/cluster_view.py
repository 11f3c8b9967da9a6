"""The cluster as the clients of one listener see it: the brokers that they can reach, and the
replicas that are offline (KRaftMetadataCache).

A view is made for one request, and looks each broker up once. The image changes in place, so a
response that takes several turns is built from copies (`freeze`, `copies`, `at_one_offset`).
"""

from copy import copy
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, NamedTuple

from kbroker.controller.image.parts import LOST_DIRECTORY, MIGRATING_DIRECTORY, UNASSIGNED_DIRECTORY
from kbroker.turns.steps import at_once

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.broker.requests.services import Services
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.controller.image.metadata_image import BrokerImage, MetadataImage, PartitionImage
    from kbroker.turns.steps import Steps


NO_NODE = -1
READS_IN_STEPS_MAX = 3


class BrokerNode(NamedTuple):
    """Where clients of this listener find a broker."""

    node_id: int
    host: str
    port: int
    rack: str | None
    is_fenced: bool


class PartitionCopy(NamedTuple):
    """The fields of a PartitionImage that clients see. Its lists never change in place."""

    replicas: list[int]
    isr: list[int]
    leader: int
    leader_epoch: int
    directories: list[bytes]
    elr: list[int]
    last_known_elr: list[int]


def copies(partitions: Iterable[PartitionImage]) -> list[PartitionCopy]:
    """Copy partitions, at a small fraction of the cost of describing them."""
    fields = map(attrgetter(*PartitionCopy._fields), partitions)
    return list(map(partial(tuple.__new__, PartitionCopy), fields))


def at_one_offset[T](image: MetadataImage, read: Callable[[], Steps[T]]) -> Steps[T]:
    """Return the result of steps during which the image has not changed.

    A change starts them again. After READS_IN_STEPS_MAX attempts, they run without a pause.
    """
    for _ in range(READS_IN_STEPS_MAX):
        offset, steps = image.offset, read()
        try:
            while image.offset == offset:
                yield next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
    return at_once(read())


class ClusterView:
    """One listener's view of the image at one moment."""

    def __init__(self, services: Services, connection: ConnectionInfo) -> None:
        self._services = services
        self._connection = connection
        self._brokers = services.image.brokers
        self._nodes: dict[int, BrokerNode | None] = {}

    def freeze(self) -> None:
        """Keep showing the brokers as they are now."""
        self._brokers = {
            node_id: copy(each) for node_id, each in self._services.image.brokers.items()
        }
        self._nodes = {node_id: self._look_up(node_id) for node_id in self._brokers}

    def node(self, node_id: int) -> BrokerNode | None:
        """Return the broker's address, or None if it is unknown or lacks this listener."""
        try:
            return self._nodes[node_id]
        except KeyError:
            node = self._nodes[node_id] = self._look_up(node_id)
            return node

    def is_registered(self, node_id: int) -> bool:
        return node_id in self._brokers

    def nodes(self, *, fenced: bool = False) -> list[BrokerNode]:
        """Return the brokers with this listener, by id. `fenced` includes fenced ones.

        If there is none, as when all brokers stop together, this broker is returned. librdkafka
        forgets the brokers that a response omits, and may never reconnect once it has none.
        """
        found = (self.node(node_id) for node_id in sorted(self._brokers))
        nodes = [node for node in found if node is not None and (fenced or not node.is_fenced)]
        return nodes or [self._own_node()]

    def controller_id(self) -> int:
        """Pick a live broker, which forwards to the controller."""
        return self._services.rng.choice(self.nodes()).node_id

    def reachable(self, node_ids: list[int]) -> list[int]:
        """Return those of the brokers that have this listener and are not fenced."""
        nodes = map(self.node, node_ids)
        return [node.node_id for node in nodes if node is not None and not node.is_fenced]

    def offline_replicas(self, partition: PartitionImage | PartitionCopy) -> list[int]:
        return [
            node_id
            for node_id, directory in zip(partition.replicas, partition.directories, strict=True)
            if not self._is_online(node_id, directory)
        ]

    def _is_online(self, node_id: int, directory: bytes) -> bool:
        node = self.node(node_id)
        return (
            node is not None
            and not node.is_fenced
            and _has_online(self._brokers[node_id], directory)
        )

    def _own_node(self) -> BrokerNode:
        """Describe this broker as live, even if it is fenced or no longer registered."""
        services = self._services
        rack = services.config.broker_rack
        return BrokerNode(services.node_id, *self._connection.advertised, rack, is_fenced=False)

    def _look_up(self, node_id: int) -> BrokerNode | None:
        endpoint = self._services.endpoint(node_id, self._connection)
        if endpoint is None or node_id not in self._brokers:
            return None
        return BrokerNode(node_id, *endpoint, self._brokers[node_id].fenced)


def _has_online(broker: BrokerImage, directory: bytes) -> bool:
    if not broker.log_dirs or directory in (UNASSIGNED_DIRECTORY, MIGRATING_DIRECTORY):
        return True
    return directory != LOST_DIRECTORY and directory in broker.log_dirs
