"""The context of a handler: the node's parts, the request header and the connection.

Handlers never import the node. A node builds `Services` once for its broker listeners, and
`ControllerServices` for its controller listeners. Dispatch builds a `RequestContext` for each
request.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar, Protocol

import trio

from .memory import RequestMemory
from .refused_batches import RefusedBatches
from .response_turns import Queue, ResponseTurns

if TYPE_CHECKING:
    import random
    from collections.abc import Awaitable, Callable, Mapping

    from kbroker.broker.controller_requests import ControllerRequests
    from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.broker.coordinators.runtime.lazy import LazyCoordinator
    from kbroker.broker.coordinators.transaction.coordinator import TransactionCoordinator
    from kbroker.broker.coordinators.transaction.gate import TransactionGate
    from kbroker.broker.coordinators.transaction.marker_writer import MarkerWriter
    from kbroker.broker.log_dirs.moves import Moves
    from kbroker.broker.log_dirs.store import LogStore
    from kbroker.broker.partitions.fetch_sessions import FetchSessionCache
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.partitions.producer_ids import ProducerIdPool
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.broker.partitions.throttles import Throttle
    from kbroker.broker.share_delivery.host import ShareHost
    from kbroker.broker.telemetry import Telemetry
    from kbroker.common.clock import Clock
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.config import BrokerConfig, DynamicConfigs
    from kbroker.controller.channel import ForwardingChannel
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.security.authorization.authorizer import Authorizer
    from kbroker.turns.driver import Turns
    from kbroker.wire.message import Message
    from kbroker.wire.messages.api_versions import ApiVersion

    from .usage import Usage

# The requests that convert between record formats at a time. Each needs much memory.
CONVERSIONS_MAX = 2
# The large batches that are validated at a time, each of which holds a decompressor.
# More would cost CPU: their buffers must fit into the memory that glibc keeps (`tuning.py`).
VALIDATIONS_MAX = 2


class CloseConnection(Exception):
    """The connection must be closed instead of responding. The message says why."""

    is_event: ClassVar[bool] = True  # whether a test's report lists it among the rare events


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class NodeServices:
    """The services available to handlers on every listener."""

    is_broker: ClassVar[bool] = True  # False on a controller listener

    node_id: int
    cluster_id: str
    config: BrokerConfig
    configs: DynamicConfigs
    image: MetadataImage
    controller: ForwardingChannel
    api_versions: tuple[ApiVersion, ...]  # for ApiVersions, from the API table
    kraft_version: Callable[[], int]  # the quorum's level, which the image does not hold
    supported_features: Mapping[str, tuple[int, int]]  # name -> lowest and highest level (KIP-584)
    authorizer: Authorizer | None = None
    # The dispatcher replaces it with one that has its limit.
    request_memory: RequestMemory = field(default_factory=lambda: RequestMemory(-1))


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ControllerServices(NodeServices):
    """The services on controller listeners, where `controller` never forwards."""

    is_broker: ClassVar[bool] = False

    leader_id: Callable[[], int | None]  # the active controller, as far as this node knows
    connected: Callable[..., object]  # as in Controller
    disconnected: Callable[..., object]
    # Handles a quorum peer's request, given its listener and version.
    answer_peer: Callable[[Message, str, int], Awaitable[Message]]
    # Handles a forwarded frame and returns the response, both without size prefix. Raises
    # RequestError to reject the whole envelope.
    answer_enveloped: Callable[[memoryview, ConnectionInfo], Awaitable[bytes]]


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class Services(NodeServices):
    """The parts of one broker. Nothing here is shared between brokers of a process."""

    partitions: PartitionTable
    log_store: LogStore
    moves: Moves
    lazy_groups: LazyCoordinator[GroupCoordinator]
    lazy_transactions: LazyCoordinator[TransactionCoordinator]
    transaction_gate: TransactionGate
    marker_writer: MarkerWriter
    shares: ShareHost
    fetch_sessions: FetchSessionCache
    producer_ids: ProducerIdPool
    controller_requests: ControllerRequests
    await_cordoning: Callable[[], Awaitable[None]]  # as in DirectoryStatus
    clock: Clock
    rng: random.Random
    leader_throttle: Throttle
    telemetry: Telemetry
    stopping: trio.Event  # set when the broker begins to stop: long polls answer at once
    conversions: trio.CapacityLimiter = field(
        default_factory=lambda: trio.CapacityLimiter(CONVERSIONS_MAX)
    )
    validations: trio.CapacityLimiter = field(
        default_factory=lambda: trio.CapacityLimiter(VALIDATIONS_MAX)
    )
    refused_batches: RefusedBatches = field(default_factory=RefusedBatches)
    # Each is called with the id and name of a topic that was created automatically.
    on_auto_creation: list[Callable[[bytes, str], None]] = field(default_factory=list)

    @property
    def groups(self) -> GroupCoordinator:
        return self.lazy_groups.get()

    @property
    def transactions(self) -> TransactionCoordinator:
        return self.lazy_transactions.get()

    def endpoint(
        self, node_id: int, connection: ConnectionInfo
    ) -> tuple[str, int, str | None] | None:
        """Return a broker's host, port and rack on this listener (KIP-951, Metadata)."""
        broker = self.image.brokers.get(node_id)
        if broker is None:
            return None
        if node_id == self.node_id:
            return (*connection.advertised, broker.rack)
        endpoint = broker.endpoints.get(connection.listener)
        if endpoint is None:
            return None
        if str(node_id) not in self.config.kbroker_local_node_ids:
            return endpoint.host, endpoint.port, broker.rack
        # Brokers on every interface register their machine's name, which a client may not resolve.
        # The name alone proves nothing: another broker may listen on its address only.
        own = self.image.brokers.get(self.node_id)
        ours = None if own is None else own.endpoints.get(connection.listener)
        is_beside = ours is not None and ours.host == endpoint.host
        return connection.advertised[0] if is_beside else endpoint.host, endpoint.port, broker.rack


class RequestContext:
    """One request: its header fields, its connection and the broker's services."""

    __slots__ = (
        "_large_responses",
        "_turns",
        "api_key",
        "api_version",
        "client_id",
        "connection",
        "correlation_id",
        "is_wide",
        "on_appended",
        "partition_checks",
        "services",
        "usage",
    )

    def __init__(
        self,
        services: Services,
        connection: ConnectionInfo,
        api_key: int,
        api_version: int,
        correlation_id: int,
        client_id: str | None,
        large_responses: Queue | None = None,
    ) -> None:
        self.services = services
        self.connection = connection
        self.api_key = api_key
        self.api_version = api_version
        self.correlation_id = correlation_id
        self.client_id = client_id
        # It was decoded in turns, so its records lie in a buffer that the connection won't reuse.
        self.is_wide = False
        self.usage: Usage | None = None  # set while quotas exist
        self.partition_checks: tuple[Callable[[str, int], None], ...] = ()
        # Is told the partition and the first offset of each batch that a Produce stores.
        self.on_appended: Callable[[Partition, int], None] | None = None
        self._turns: ResponseTurns | None = None  # `turns`, if anything has used them
        self._large_responses = large_responses

    @property
    def turns(self) -> Turns:
        """The turns in which to build a response that grows with the node's state."""
        if self._turns is None:
            self._turns = ResponseTurns(self._large_responses)
        return self._turns

    @property
    def has_large_response(self) -> bool:
        """Whether `turns` have counted so many entries that the response is large."""
        return self._turns is not None and self._turns.is_large

    def add_partition_check(self, check: Callable[[str, int], None]) -> None:
        """Let `check(topic, index)` refuse partitions, by raising RequestError.

        A wrapper of a handler cannot take a partition out of a request if a session remembers it.
        The check that was added last runs first.
        """
        self.partition_checks = (check, *self.partition_checks)

    def check_partition(self, topic: str, index: int) -> None:
        for check in self.partition_checks:
            check(topic, index)


class NodeContext(Protocol):
    """The part of a RequestContext that handlers of every listener may use."""

    @property
    def services(self) -> NodeServices: ...

    @property
    def connection(self) -> ConnectionInfo: ...

    @property
    def api_version(self) -> int: ...

    @property
    def client_id(self) -> str | None: ...

    @property
    def turns(self) -> Turns: ...


class ControllerContext(NodeContext, Protocol):
    """A request that came to a controller's listener."""

    @property
    def services(self) -> ControllerServices: ...
