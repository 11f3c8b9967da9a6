"""Broker registration, heartbeats, and controlled shutdown."""

import random
import socket
import threading
from typing import TYPE_CHECKING, Any

import pytest
import trio

from kbroker.broker.log_dirs.store import LogStore
from kbroker.broker.node.addresses import listeners
from kbroker.broker.node.directory_status import DirectoryStatus
from kbroker.broker.node.registration import Registration, registration_request
from kbroker.broker.node.session import Session
from kbroker.client.admin.cluster_state import check_serves
from kbroker.client.admin.topics import create_topic
from kbroker.client.errors import ClientError
from kbroker.common.clock import SystemClock
from kbroker.config import BrokerConfig
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.controller.image.delta import ImageDelta
from kbroker.controller.image.parts import DAMAGED_DIRECTORY
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse,
)
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from kbroker.wire.messages.broker_registration import (
    BrokerRegistrationRequest,
    BrokerRegistrationResponse,
)
from tests.controller.parts import Cluster
from tests.kbroker.broker.broker_requests import metadata, one
from tests.sim.simulator.broker import Machine
from tests.sim.simulator.cluster import DATA, simulate
from tests.sim.simulator.disk import SimDisk

from .replicated import TOPIC, create_on, produce
from .several import brokers_of, start
from .several import settings as combined

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.controller.channel import TimedChannel
    from kbroker.wire.message import Request


class SlowDisk(SimDisk):
    """Every fsync in a thread takes `fsync_s` of the tests' time."""

    fsync_s = 0.0

    def __init__(self, rng) -> None:
        super().__init__(rng)
        self._token = trio.lowlevel.current_trio_token()  # which the flusher's threads lack

    def call(self, operation: str, path: str, part: Callable[[], object] | None = None) -> None:
        if operation == "fsync" and threading.current_thread() is not threading.main_thread():
            trio.from_thread.run(trio.sleep, self.fsync_s, trio_token=self._token)
        super().call(operation, path, part)


async def test_a_broker_that_takes_long_to_start_is_not_fenced_meanwhile(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """The session is 9 s, and each of these topics takes 3 s."""
    machine = Machine()
    machine.disk = SlowDisk(machine.rng)
    machine.disk.make_dir("/data")
    machine.disk.fsync_s = 3.0
    async with machine.broker(*(TopicSpec(f"t{i}", 1) for i in range(6))) as client:
        response = await metadata(client, "t5")
        assert response.topics[0].partitions[0].leader_id == 1
        assert (await client.produce("t5", one(b"x"), acks=1))[0] is ErrorCode.NONE


async def test_a_broker_starts_even_if_one_fsync_outlasts_its_session(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    machine.disk = disk = SlowDisk(machine.rng)
    disk.make_dir("/data")
    disk.fsync_s = 10.0
    async with machine.broker(TopicSpec("t", 1)) as client:
        response = await metadata(client, "t")
        assert response.topics[0].partitions[0].leader_epoch == 0
        disk.fsync_s = 0.0


async def test_a_broker_whose_controller_waits_for_its_disk_is_not_fenced_meanwhile(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """One fsync of the metadata log takes longer than the session timeout."""
    machine = Machine()
    machine.disk = disk = SlowDisk(machine.rng)
    disk.make_dir("/data")
    async with machine.broker(TopicSpec("t", 1)) as client:
        disk.fsync_s = 60.0
        await metadata(client, "new", create=True)
        disk.fsync_s = 0.0
        response = await metadata(client, "t")
        assert response.topics[0].partitions[0].leader_epoch == 0


def test_opening_the_logs_does_not_count_against_the_registration_timeout(monkeypatch):
    """The node's own controller responds to the registration only when the logs are open."""
    forget_predecessor = LogStore.forget_predecessor

    async def take_long(*args):
        await trio.sleep(6)
        await forget_predecessor(*args)

    def settings(node_id):
        timeouts = {
            "initial.broker.registration.timeout.ms": "3000",
            "controller.socket.timeout.ms": "2000",
        }
        listeners = {"listeners": "PLAINTEXT://node1:9092,CONTROLLER://node1:9093"}
        roles = listeners if node_id == 1 else {"process.roles": "broker"}
        return {"controller.quorum.voters": "1@node1:9093", **roles, **timeouts}

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1])
        cluster.node(1).kill()
        monkeypatch.setattr(LogStore, "forget_predecessor", take_long)
        await start(cluster, 1)
        assert not (await produce(cluster, 1, b"a")).error_code

    simulate(story, nodes=2, settings=settings)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("release", ["3.9", "4.4"])
def test_a_node_that_has_just_become_ready_lists_itself_among_the_brokers(release, seed):
    """A follower of 3.9 can learn half a second late that its unfencing is committed."""

    async def check(cluster, node_id):
        await cluster.ready(node_id)
        async with cluster.client(node_id) as client:
            assert node_id in client.node_ids

    async def story(cluster):
        async with trio.open_nursery() as nursery:
            for node in cluster.nodes:
                nursery.start_soon(check, cluster, node.id)

    def settings(node_id):
        return combined(node_id) | {"kbroker.release": release}

    simulate(story, nodes=3, seed=seed, settings=settings)


def test_a_broker_that_is_fenced_before_it_learns_of_its_unfencing_still_becomes_ready():
    """It replays both records at once, so its heartbeats must run while it waits."""

    def is_unfenced_on(node):
        return 1 in node.image.brokers and not node.image.brokers[1].fenced

    async def start_until_it_learns_late(broker, controller):
        for _ in range(50):
            broker.start()
            while not is_unfenced_on(controller):  # noqa: ASYNC110  # the image has no event
                await trio.sleep(0.01)
            await trio.sleep(0.02)  # for the response to the heartbeat
            if not is_unfenced_on(broker):
                return
            broker.stop()
            await broker.ended()
        pytest.fail("the broker always learns of its unfencing at once")

    async def story(cluster):
        broker, controller = cluster.nodes
        await cluster.ready(2)
        await start_until_it_learns_late(broker, controller)
        cluster.network.cut({1}, {2})
        await trio.sleep(15)
        assert not is_unfenced_on(controller)
        cluster.network.heal()
        await cluster.ready(1)
        await trio.sleep(5)
        assert is_unfenced_on(broker)

    def settings(node_id):
        return brokers_of(2)(node_id) | {"kbroker.release": "3.9"}

    simulate(story, nodes=2, settings=settings, started=[2])


def test_a_broker_whose_disk_fills_just_before_its_unfencing_frees_space_and_serves(
    monkeypatch, caplog
):
    """Its metadata cannot show the unfencing until retention has run."""
    send_heartbeat = Registration._send_heartbeat

    async def story(cluster):
        broker = cluster.node(1)
        await cluster.ready()
        async with cluster.client(1) as client:
            configs = {"retention.ms": "1000", "segment.bytes": "1048576"}
            await create_topic(client, TOPIC, 1, 1, configs)
        await trio.sleep(1)
        for _ in range(4):
            assert not (await produce(cluster, 1, bytes(600_000))).error_code
        broker.stop()
        await broker.ended()

        async def fill_disk_first(self):
            if self._is_prepared:
                broker.disk.limit(DATA, broker.disk.used(DATA))
                monkeypatch.setattr(Registration, "_send_heartbeat", send_heartbeat)
            return await send_heartbeat(self)

        monkeypatch.setattr(Registration, "_send_heartbeat", fill_disk_first)
        broker.start()
        await trio.sleep(150)
        assert broker.is_ready
        assert not (await produce(cluster, 1, b"a")).error_code

    simulate(story, nodes=2, settings=brokers_of(2))
    assert "its own metadata still show it as fenced" in caplog.text


def test_a_broker_that_joins_after_the_client_has_connected_is_not_called_unknown():
    async def story(cluster):
        await cluster.ready(1, 2)
        await trio.sleep(1)
        async with cluster.client(1) as client:
            await start(cluster, 3)
            await trio.sleep(1)
            assert client.node_ids == [1, 2]
            await check_serves(client, 3)
            with pytest.raises(ClientError, match="There is no broker 4"):
                await check_serves(client, 4)

    simulate(story, nodes=3, settings=combined, started=[1, 2])


class _Prompt:
    """A fake controller that never runs out of time."""

    async def send_within(self, request, timeout_s):
        return await self.send(request)


class _Controller(_Prompt):
    """A fake controller that allows a shutdown at the third request."""

    def __init__(self) -> None:
        self.wishes: list[bool] = []  # want_shut_down

    async def send(self, request: Request[Any]) -> Any:
        assert isinstance(request, BrokerHeartbeatRequest)
        self.wishes.append(request.want_shut_down)
        return BrokerHeartbeatResponse(
            is_fenced=False, should_shut_down=self.wishes.count(True) == 3
        )


class _StrictController(_Prompt):
    """Fences the broker, or refuses its heartbeats, for as long as the test likes."""

    is_fenced = is_refusing = False
    registrations = 0

    async def send(self, request: Request[Any]) -> Any:
        if self.is_refusing:
            raise RequestError(ErrorCode.BROKER_ID_NOT_REGISTERED)
        if isinstance(request, BrokerRegistrationRequest):
            self.registrations += 1
            return BrokerRegistrationResponse()
        return BrokerHeartbeatResponse(is_fenced=self.is_fenced)


class _ShortController(_Prompt):
    """A fake controller that fails every other request with a storage error."""

    def __init__(self) -> None:
        self.has_room = True

    async def send(self, request: Request[Any]) -> Any:
        self.has_room = not self.has_room
        if not self.has_room:
            raise RequestError(ErrorCode.KAFKA_STORAGE_ERROR)
        if isinstance(request, BrokerRegistrationRequest):
            return BrokerRegistrationResponse(broker_epoch=5)
        assert isinstance(request, BrokerHeartbeatRequest)
        return BrokerHeartbeatResponse(is_fenced=False, should_shut_down=request.want_shut_down)


def registration(controller: TimedChannel, *, interval_ms: int = 1000) -> Registration:
    """Build the Registration of broker 1, with a heartbeat every `interval_ms`."""
    return Registration(
        controller,
        1,
        lambda: interval_ms,
        lambda: 0,
        directories=DirectoryStatus(list, 30_000),
        session=Session(9000, SystemClock(), lambda: True),
        session_timeout_ms=9000,
        is_stalled=lambda: False,
        has_quorum=lambda: True,
        set_suspended=lambda _: None,
    )


async def register(lifecycle, request=None, damaged=None):
    """Register a broker that has no logs to open."""

    async def prepare():
        return True

    request = request or BrokerRegistrationRequest(broker_id=1)
    await lifecycle.register(request, 60_000, damaged, image=Cluster().image, prepare=prepare)


async def test_registration_and_shutdown_are_retried_after_a_controller_storage_error(
    autojump_clock: trio.testing.MockClock,
) -> None:
    lifecycle = registration(_ShortController())
    await register(lifecycle)
    assert lifecycle.broker_epoch == 5
    before_s = trio.current_time()
    await lifecycle.leave(10.0)
    assert trio.current_time() < before_s + 1


async def test_a_broker_too_old_for_the_metadata_version_fails_with_an_explanation() -> None:
    """This happens after a downgrade. The controller returns only an error code."""

    class Newer:
        async def send(self, request: Request[Any]) -> Any:
            return BrokerRegistrationResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)

    with pytest.raises(RequestError, match=r"metadata\.version.* older release"):
        await register(registration(Newer()))


async def test_a_broker_retries_registering_its_log_directories_after_an_upgrade(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    """The cluster has reached the metadata.version that records directories."""
    controller = _StrictController()
    lifecycle = registration(controller)
    await register(lifecycle)
    await nursery.start(lifecycle.run)
    cluster = Cluster()
    cluster.image.brokers[1].log_dirs = []
    controller.is_refusing = True
    lifecycle.on_metadata(ImageDelta(features_changed=cluster.image.features), cluster.image)
    await trio.sleep(10.0)
    controller.is_refusing = False
    await trio.sleep(10.0)
    assert controller.registrations == 2


async def test_being_fenced_or_refused_is_logged_once_and_not_for_every_heartbeat(
    nursery: trio.Nursery,
    autojump_clock: trio.testing.MockClock,
    caplog: pytest.LogCaptureFixture,
) -> None:
    controller = _StrictController()
    lifecycle = registration(controller)
    await nursery.start(lifecycle.run)
    for controller.is_fenced in (True, False, True):
        await trio.sleep(100.0)
    controller.is_refusing = True
    await trio.sleep(100.0)
    assert caplog.messages == [
        *["the controller has fenced this broker"] * 2,
        "a heartbeat to the controller failed: The given broker ID was not registered.",
    ]


async def test_every_heartbeat_during_a_controlled_shutdown_asks_to_shut_down(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    """The regular heartbeats, which are always due here, must stop first."""
    controller = _Controller()
    lifecycle = registration(controller, interval_ms=1)
    await nursery.start(lifecycle.run)
    await trio.sleep(0.01)
    assert controller.wishes
    controller.wishes.clear()
    await lifecycle.leave(1.0)
    await trio.sleep(0.1)
    assert controller.wishes == [True] * 3


@pytest.mark.parametrize(
    ("listener", "advertised", "found"),
    [
        ("PLAINTEXT://a:9092", None, ("a", 9092)),
        ("PLAINTEXT://:9092", None, ("this.machine", 9092)),
        ("PLAINTEXT://:9092", "PLAINTEXT://gateway:29092", ("gateway", 29092)),
        ("PLAINTEXT://:9092", "PLAINTEXT://gateway:0", ("gateway", 9092)),
    ],
)
def test_a_broker_registers_with_its_advertised_or_fully_qualified_host(
    monkeypatch: pytest.MonkeyPatch, listener: str, advertised: str | None, found: tuple[str, int]
) -> None:
    """Other brokers give that address to their clients."""
    monkeypatch.setattr(socket, "getfqdn", lambda: "this.machine")
    settings = {"listeners": f"{listener},CONTROLLER://a:9093"}
    if advertised is not None:
        settings["advertised.listeners"] = advertised
    config = BrokerConfig(settings)
    (own,) = listeners(config)
    request = registration_request(
        config,
        "a cluster",
        [(own, (own.host or "0.0.0.0", own.port))],
        log_dirs=[],
        previous_broker_epoch=-1,
        rng=random.Random(1),
    )
    assert [(each.host, each.port) for each in request.listeners] == [found]


TOPIC_ID, DIRECTORY_ID = b"t" * 16, b"d" * 16
OLD_EPOCH, NEW_EPOCH = 5, 9


class RecordingController:
    """A fake controller that responds to each assignment with `code`."""

    def __init__(self, code):
        self._code = code
        self.told = []

    async def send(self, request):
        if isinstance(request, AssignReplicasToDirsRequest):
            self.told.append((request.broker_epoch, request.directories[0].id))
            return AssignReplicasToDirsResponse(error_code=self._code)
        if isinstance(request, BrokerRegistrationRequest):
            self.told.append(request.previous_broker_epoch)
            return BrokerRegistrationResponse(broker_epoch=NEW_EPOCH)
        return BrokerHeartbeatResponse(is_fenced=False)

    async def send_within(self, request, timeout_s):
        return await self.send(request)


@pytest.mark.parametrize(
    ("code", "clean_epoch"), [(ErrorCode.NONE, OLD_EPOCH), (ErrorCode.UNSUPPORTED_VERSION, -1)]
)
async def test_a_damaged_broker_claims_a_clean_stop_only_if_the_controller_knows_the_damage(
    code, clean_epoch
):
    controller = RecordingController(code)
    request = BrokerRegistrationRequest(broker_id=1, previous_broker_epoch=OLD_EPOCH)
    await register(registration(controller), request, {(TOPIC_ID, 0): DIRECTORY_ID})
    assert controller.told == [
        (OLD_EPOCH, DAMAGED_DIRECTORY),
        clean_epoch,
        (NEW_EPOCH, DIRECTORY_ID),
    ]
