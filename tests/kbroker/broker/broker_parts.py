"""Build a broker's real parts on a simulated disk and network, without starting a broker."""

import random
from typing import TYPE_CHECKING, Any

import trio

from kbroker.broker.controller_requests import PATIENCE_S, ControllerRequests
from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
from kbroker.broker.coordinators.runtime.lazy import LazyCoordinator
from kbroker.broker.coordinators.transaction.coordinator import TransactionCoordinator
from kbroker.broker.coordinators.transaction.gate import TransactionGate
from kbroker.broker.coordinators.transaction.marker_writer import MarkerWriter
from kbroker.broker.log_dirs.assignments import Assignments
from kbroker.broker.log_dirs.moves import Moves
from kbroker.broker.log_dirs.store import LogStore
from kbroker.broker.partitions.fetch_sessions import FetchSessionCache
from kbroker.broker.partitions.producer_ids import ProducerIdPool
from kbroker.broker.partitions.table import PartitionTable
from kbroker.broker.partitions.throttles import follower_throttle, leader_throttle
from kbroker.broker.replication.dependencies import FetcherDependencies
from kbroker.broker.replication.fetchers import Fetchers
from kbroker.broker.requests.services import Services
from kbroker.broker.share_delivery.host import ShareHost
from kbroker.broker.telemetry import Telemetry
from kbroker.common.network.connection_info import ConnectionInfo
from kbroker.config import BrokerConfig, DynamicConfigs
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.storage.checkpoint.checkpoint_files import MetaProperties
from kbroker.storage.log_dir.startup import open_log_dir

from .cluster_image import LISTENER, NODE_ID, directory_id

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.broker.partitions.followers import IsrChange
    from kbroker.broker.partitions.partition import Partition
    from kbroker.client.connection import Connect
    from kbroker.common.clock import Clock
    from kbroker.controller.channel import ForwardingChannel
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_dir.log_dir import LogDir
    from kbroker.wire.message import Request

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
DIALLED = ("dialled.example", 19092)
NOW_MS = 1_700_000_000_000


class WallClock:
    """A wall clock that moves only when the test moves it."""

    def __init__(self) -> None:
        self.now_ms = NOW_MS

    def wall_ms(self) -> int:
        return self.now_ms


class Isrs:
    """The broker as partition leaders see it: broker epochs and a clock that the test sets.

    It records the ISR changes that leaders request.
    """

    def __init__(self) -> None:
        self.time_ms = 1_000_000
        self.epochs: dict[int, int] = {}
        self.asked: list[tuple[Partition, IsrChange]] = []

    def now_ms(self) -> int:
        return self.time_ms

    def lag_ms_max(self) -> int:
        return 30_000

    def broker_epoch(self, broker_id: int) -> int | None:
        return self.epochs.get(broker_id)

    def ask(self, partition: Partition, change: IsrChange) -> None:
        self.asked.append((partition, change))


class NobodyThere:
    """A controller channel that fails the test if it is used."""

    async def send(self, request: Request[Any]) -> Any:
        raise AssertionError(f"nobody answers {request}")

    async def forward(self, request: Request[Any], caller: object) -> Any:
        return await self.send(request)


class NoPeers:
    """A cluster without other brokers."""

    async def ask(self, broker_id: int, request: Request[Any]) -> Any:
        raise AssertionError(f"there is no broker {broker_id} to answer {request}")

    def watching(self, on_change):
        raise AssertionError("there is no other broker to wait for")


async def _create_no_topic(name: str) -> None:
    raise AssertionError(f"nobody creates {name}")


def connection(peer_host: str = "client") -> ConnectionInfo:
    return ConnectionInfo("c", LISTENER, *DIALLED, peer_host, DIALLED)


def new_directory(disk: Disk, path: str = "/data") -> LogDir:
    """Open and format a log directory for this broker."""
    directory = open_log_dir(disk, path, rng=random.Random(2), now_ms=NOW_MS)
    directory.format(MetaProperties(CLUSTER_ID, NODE_ID, directory_id(NODE_ID)))
    return directory


def new_groups(config: BrokerConfig, image: MetadataImage, clock: Clock) -> GroupCoordinator:
    """Create a group coordinator that leads no partition and must not create its topic."""
    return GroupCoordinator(
        node_id=NODE_ID,
        config=config,
        clock=clock,
        rng=random.Random(1),
        image=image,
        ensure_topic=_create_no_topic,
        has_session=lambda: True,
    )


def new_controller_requests() -> ControllerRequests:
    """Create controller requests that need no nursery, and so no running broker."""
    controller_requests = ControllerRequests(PATIENCE_S)
    controller_requests.start(trio.lowlevel.spawn_system_task)
    return controller_requests


def new_services(
    *,
    config: BrokerConfig | None = None,
    image: MetadataImage | None = None,
    controller: ForwardingChannel | None = None,
    clock: Clock | None = None,
    directories: Sequence[LogDir] = (),
) -> Services:
    """Create the services that handlers use, with no APIs and no features registered."""
    config = config or BrokerConfig({"node.id": str(NODE_ID)})
    image = image or MetadataImage()
    controller = controller or NobodyThere()
    clock = clock or WallClock()
    configs = DynamicConfigs(config, lambda: image.configs)
    store = LogStore(directories, clock, cordoned=lambda: config.cordoned_log_dirs)
    assignments = Assignments(controller, NODE_ID, lambda: 1)
    table = PartitionTable(image)
    groups = new_groups(config, image, clock)
    controller_requests = new_controller_requests()
    producer_ids = ProducerIdPool(controller, controller_requests, NODE_ID, lambda: 1)
    lazy_groups = LazyCoordinator(lambda: groups)
    writer = MarkerWriter(table, lazy_groups, clock, config)
    transactions = TransactionCoordinator(
        node_id=NODE_ID,
        config=config,
        clock=clock,
        image=image,
        ensure_topic=_create_no_topic,
        producer_ids=producer_ids,
        writer=writer,
        peers=NoPeers(),
    )
    lazy_transactions = LazyCoordinator(lambda: transactions)
    return Services(
        await_cordoning=trio.lowlevel.checkpoint,
        node_id=NODE_ID,
        cluster_id=CLUSTER_ID,
        config=config,
        configs=configs,
        image=image,
        controller=controller,
        partitions=table,
        log_store=store,
        moves=Moves(store, assignments, config, configs, clock),
        lazy_groups=lazy_groups,
        lazy_transactions=lazy_transactions,
        transaction_gate=TransactionGate(NODE_ID, config, lazy_transactions, NoPeers()),
        marker_writer=writer,
        shares=ShareHost(
            config=config,
            configs=configs,
            image=image,
            clock=clock,
            table=table,
            groups=lazy_groups,
            peers=NoPeers(),
            create_topic=lambda topic: _create_no_topic(topic.name),
            ensure_topic=_create_no_topic,
        ),
        fetch_sessions=FetchSessionCache(
            config.max_incremental_fetch_session_cache_slots, random.Random(1)
        ),
        producer_ids=producer_ids,
        controller_requests=controller_requests,
        clock=clock,
        rng=random.Random(1),
        api_versions=(),
        kraft_version=lambda: 0,
        supported_features={},
        leader_throttle=leader_throttle(configs),
        telemetry=Telemetry(image, random.Random(1), lambda: config.telemetry_max_bytes),
        stopping=trio.Event(),
    )


async def connect_nowhere(host: str, port: int) -> Any:
    raise AssertionError(f"nobody is at {host}:{port}")


def new_fetchers(services: Services, connect: Connect = connect_nowhere) -> Fetchers:
    """Create replica fetchers that reach other brokers through `connect`."""
    return Fetchers(
        FetcherDependencies(
            config=services.config,
            clock=services.clock,
            connect=connect,
            store=services.log_store,
            moves=services.moves,
            rolls=services.partitions.rolls,
            throttle=follower_throttle(services.configs),
            own_epoch=lambda: 1,
            address_of=lambda broker_id: (
                None if connect is connect_nowhere else (f"broker {broker_id}", 9092)
            ),
        )
    )
