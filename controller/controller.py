"""One node of the quorum, as a broker uses it.

    controller = Controller(log, settings, schema, bootstrap=..., rng=..., wall_ms=clock.wall_ms)
    controller.add_listener(publisher.apply)         # before run; (delta, offset, epoch)
    await nursery.start(controller.run)              # returns once this node serves
    response = await controller.channel.send(CreateTopicsRequest(...))

`controller.image` is the committed state. Listeners are called when it changes, and requests that
wait for the change are answered after them. A node that is not active refuses requests with
NOT_CONTROLLER. Loading, electing and the first commit take a few milliseconds, not counting the
syncs of the disk. `run` ends by cancellation, or raises if the disk fails or the metadata are
inconsistent. Whoever opened the log closes it afterwards.
"""

import logging
from functools import partial
from typing import TYPE_CHECKING, Final, cast

import trio

from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.uuids import random_uuid

from .active import ActiveController
from .bootstrap import levels_in
from .contacts import Contacts
from .context import QuorumContext
from .decisions import DECISIONS, QuorumQuery, Reconfiguration
from .driver import Driver
from .loader import check_election_state, check_static_voters, load, replay_to
from .own_registration import own_image
from .raft.control import quorum_records
from .raft.log import NoRoom, SnapshotId
from .raft.node import RaftNode
from .raft.roles import NEVER, Follower
from .raft.voters import Endpoint, ReplicaKey

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random

    from kbroker.wire.message import Message, Request
    from kbroker.wire.messages.broker_registration import BrokerRegistrationRequest

    from .applier import Listener
    from .channel import Caller, NodeChannel
    from .image.metadata_image import MetadataImage
    from .image.parts import BrokerImage, ControllerImage
    from .raft.control import ControlType
    from .raft.effects import Answered, Asked, Unanswered
    from .raft.log import ReplicatedLog
    from .raft.voters import VoterSet
    from .settings import ControllerSettings
    from .state.config_schema import ConfigSchema
    from .transport import Lookout


logger = logging.getLogger(__name__)

# Each start and stop of a broker writes records for all its partitions. If more than this many
# follow the latest snapshot, and more than a new one would hold, a snapshot is written so that the
# next start need not replay them.
REPLAYED_RECORDS_MAX: Final = 20_000
REPLAYED_SHARE_MAX: Final = 2
SNAPSHOT_AFTER_START_MS: Final = 10_000
SNAPSHOT_RETRY_MS: Final = 60_000  # on a full disk


class Controller:
    """One node of the quorum: its log, its image, and the active controller while it leads."""

    def __init__(
        self,
        log: ReplicatedLog,
        settings: ControllerSettings,
        schema: ConfigSchema,
        *,
        bootstrap: Sequence[Message],
        voters: VoterSet,
        rng: Random,
        wall_ms: Callable[[], int],
        transport: Lookout | None = None,
    ) -> None:
        """Load the latest snapshot and create the Raft node.

        `bootstrap` holds the first records of a new cluster. `voters` is the static quorum; a voter
        set in the log overrides it. Raises ValueError if there are other voters but no `transport`,
        or if the cluster's feature levels are unsupported. Errors from decoding and from the log
        propagate.
        """
        for name, level in levels_in(bootstrap).items():
            settings.levels.check(name, level)
        loaded = load(log, voters, settings.levels)
        check_static_voters(loaded, log, settings.node_id)
        stored = log.read_election_state()
        check_election_state(loaded, stored, settings.node_id)
        voters = loaded.history.latest.voters
        self._log = log
        self._settings = settings
        self._schema = schema
        self._bootstrap = bootstrap
        self._lacks_bootstrap = loaded.lacks_bootstrap
        self._rng = rng
        self._wall_ms = wall_ms
        self._incarnation_id = random_uuid(rng)
        node = RaftNode(
            local=ReplicaKey(settings.node_id, settings.directory_id),
            history=loaded.history,
            log=loaded.epochs,
            stored=stored,
            config=settings.raft,
            rng=rng,
            endpoints=tuple(
                (name, Endpoint(each.host, each.port)) for name, each in settings.endpoints.items()
            ),
        )
        if transport is None and node.has_others:
            raise ValueError(
                f"the voters of the quorum are {', '.join(str(each.key) for each in voters)}, but "
                f"node {settings.node_id} with directory id {settings.directory_id.hex()} is "
                "configured as a quorum of its own"
            )
        self._driver = Driver(
            log,
            node,
            loaded.image,
            loaded.delta,
            wall_ms,
            on_applied=self._on_applied,
            on_turn=self._on_turn,
            transport=transport,
        )
        self._applier = self._driver.applier
        self._active: ActiveController | None = None
        self._ready = trio.Event()
        self._ready_offset = -1
        self._snapshot_wanted = trio.Event()
        self._snapshotting = trio.Lock()
        self._snapshot_due_ms = NEVER
        self._snapshot_end = loaded.image.offset + 1
        self._contacts = Contacts()
        self._transport = transport
        self._look_due_ms = NEVER
        self.channel: NodeChannel = InProcessChannel(self)

    @property
    def image(self) -> MetadataImage:
        """The committed and applied metadata. Only this controller changes it."""
        return self._applier.image

    def read_stored_image(self) -> MetadataImage:
        """Replay all that this node has stored, for a check before it runs."""
        return replay_to(self.image, self._log, self._log.end_offset)

    @property
    def applied_offset(self) -> int:
        """The last offset that all listeners have seen."""
        return self._applier.applied_end - 1

    @property
    def has_loaded(self) -> bool:
        """Whether the image has caught up with the quorum since this node started."""
        return self._applier.has_loaded

    @property
    def is_active(self) -> bool:
        return self._active is not None

    @property
    def is_stalled(self) -> bool:
        """Whether a full disk keeps this node from following the metadata log."""
        return self._driver.is_stalled

    @property
    def has_quorum(self) -> bool:
        """Whether this node hears from a leader, or leads with a majority connected."""
        node = self._driver.node
        if not node.is_leader:
            return isinstance(node.role, Follower) and node.role.has_fetched
        connected = sum(
            each.key.id == node.local.id or self._contacts.is_connected(each.key.id)
            for each in node.voters
        )
        return 2 * connected > len(node.voters)

    @property
    def follows_metadata(self) -> bool:
        """Whether this node has the quorum, and has applied what was committed while it had not."""
        driver = self._driver
        if not self.has_quorum or driver.is_stalled:
            return False
        if driver.node.is_leader:
            return driver.has_caught_up
        end_offset = driver.node.catch_up_end
        return end_offset is not None and end_offset <= self._applier.applied_end

    @property
    def has_outdated_leader(self) -> bool:
        """Whether the only voter is back in an epoch before that of this node's last record."""
        return self._driver.node.has_outdated_leader

    @property
    def quorum_addresses(self) -> list[Endpoint]:
        """The addresses at which this node looks for the active controller."""
        node = self._driver.node
        voters = (node.voter_view.address_of(each.key.id) for each in node.voters)
        return list(dict.fromkeys(filter(None, (*voters, *node.config.bootstrap_servers))))

    @property
    def leader_id(self) -> int | None:
        """The active controller, as far as this node knows."""
        return self._driver.node.leader_id

    @property
    def leader_endpoint(self) -> Endpoint | None:
        """Where the active controller listens, if it is another node and this one knows."""
        node = self._driver.node
        role = node.role
        return node.voter_view.address(role.endpoints) if isinstance(role, Follower) else None

    @property
    def epoch(self) -> int:
        """The quorum's leader epoch, as far as this node knows."""
        return self._driver.node.epoch

    @property
    def raft_node(self) -> RaftNode:
        """This node's state in the quorum, which the caller must only read."""
        return self._driver.node

    @property
    def kraft_version(self) -> int:
        """The quorum's kraft.version, which is not stored in the image."""
        return self._driver.node.kraft_version

    def add_listener(self, listener: Listener) -> None:
        """Add a listener. Must be called before `run`; see `Applier.add_listener`."""
        self._applier.add_listener(listener)

    @property
    def own_image(self) -> ControllerImage:
        """This controller's registration, as the metadata should have it."""
        return own_image(self._settings, self._incarnation_id)

    @property
    def directory_id(self) -> bytes:
        """The id of the metadata log's directory."""
        return self._settings.directory_id

    @property
    def is_voter(self) -> bool:
        return self._driver.node.is_voter

    @property
    def voter_with_own_id(self) -> bytes | None:
        """The directory of a voter that has this node's id and is not this node."""
        voter = self._driver.node.voters.get(self._settings.node_id)
        return None if voter is None or self.is_voter else voter.key.directory_id

    async def receive(self, event: Asked | Answered | Unanswered) -> None:
        """Pass a request or response from another quorum node to the driver."""
        await self._driver.receive(event)

    def connected(self, node_id: int, *, beats: bool) -> None:
        """Note a connection from another node. Call `disconnected` when it closes.

        `beats` is True if it carries broker heartbeats.
        """
        self._contacts.connected(node_id, beats=beats)

    def disconnected(self, node_id: int, *, beats: bool) -> None:
        """Note that a connection reported to `connected` has closed."""
        driver = self._driver
        if not self._contacts.disconnected(node_id, self.epoch, driver.now_ms(), beats=beats):
            return
        driver.wake()
        broker = self.image.brokers.get(node_id)
        if self.is_active and broker is not None:
            self._look_for(broker)

    def _look_for_all(self) -> None:
        """Probe brokers with no heartbeat yet: they may have died with the last controller."""
        for broker in self.image.brokers.values():
            if (
                not self._contacts.has_heartbeats(broker.broker_id)
                and broker.broker_id != self._settings.node_id
            ):
                self._look_for(broker)

    def _look_for(self, broker: BrokerImage) -> None:
        if self._transport is not None and not broker.fenced:
            addresses = [Endpoint(each.host, each.port) for each in broker.endpoints.values()]
            self._transport.look(
                addresses,
                accepted=partial(self._contacts.accepted, broker.broker_id),
                refused=partial(self._on_vacated, broker.broker_id, broker.epoch),
                tried=partial(self._on_probed, broker.broker_id, self._driver.now_ms()),
                patience_s=self._settings.broker_suspect_ms / 1000,
            )

    def _on_probed(self, broker_id: int, began_ms: int) -> None:
        if self._contacts.probed(broker_id, began_ms):
            self._driver.wake()

    def _look_for_predecessor(self, broker_id: int) -> None:
        """Probe a broker's previous incarnation after refusing to register a new one.

        If the previous one is gone, the next attempt succeeds.
        """
        broker = self.image.brokers.get(broker_id)
        if broker is not None and not self._contacts.has_heartbeats(broker_id):
            self._look_for(broker)

    def _on_vacated(self, broker_id: int, broker_epoch: int) -> None:
        if self._active is not None:
            self._active.sessions.vacate(broker_id, broker_epoch)
        if broker_id != self._settings.node_id:
            self._is_refused(broker_id)

    def refused(self, where: Endpoint) -> None:
        """Note that another voter's address refuses connections."""
        for voter in self._driver.node.voters:
            if any(where == endpoint for _, endpoint in voter.endpoints):
                self._is_refused(voter.key.id)

    def _is_refused(self, node_id: int) -> None:
        driver = self._driver
        if self._contacts.refused(node_id, self.epoch, driver.now_ms()):
            driver.wake()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run this quorum node until cancelled.

        A single voter counts as started once it serves requests, any other node once it accepts
        messages from its peers.
        """
        async with trio.open_nursery() as nursery:
            await nursery.start(self._driver.run)
            nursery.start_soon(self._write_snapshots)
            if self._driver.node.has_others:
                task_status.started()
                return
            await self.until_active()
            if self._lacks_bootstrap:
                # The log's first records precede any feature level. The next start begins at this
                # snapshot instead, and has nothing to fix.
                self._lacks_bootstrap = False
                await self.write_snapshot()
            task_status.started()

    async def until_active(self) -> None:
        """Return when this node is the active controller and has applied its first records."""
        await self._ready.wait()

    async def handle[ResponseT: Message](
        self, request: Request[ResponseT], caller: Caller | None = None
    ) -> ResponseT:
        """Serve a request listed in `DECISIONS`.

        Raises RequestError (NOT_CONTROLLER) if it needs the active controller and this node is not
        active, and KeyError if its type is not listed.
        """
        row = DECISIONS[request.API_KEY]
        if isinstance(row, QuorumQuery):
            answer: ResponseT = row.answer(self._quorum_context(), request)
            return answer
        if isinstance(row, Reconfiguration):
            return cast("ResponseT", await self._reconfigure(row, request))
        active = self._active
        if active is None or not active.can_write:
            raise RequestError(ErrorCode.NOT_CONTROLLER)
        try:
            response = await active.serve(row, request, caller)
        except RequestError as error:
            if error.code is ErrorCode.DUPLICATE_BROKER_REGISTRATION:
                self._look_for_predecessor(cast("BrokerRegistrationRequest", request).broker_id)
            if row.refusal is None:
                raise
            logger.info("%s refused: %s", type(request).__name__, error)
            return cast("ResponseT", row.refusal(error_code=error.code))
        # A read waits too, for whatever it has seen that is not committed yet.
        await self._applier.wait_applied(self._driver.end_offset - 1)
        return response

    async def _reconfigure(self, row: Reconfiguration, request: Message) -> Message:
        """Change the voter set. Raises RequestError if the change is refused."""
        from .voter_changes import Inquiry

        driver, transport = self._driver, self._transport
        change = row.decide(self._quorum_context(), request)
        if isinstance(change, Inquiry):
            offer = None if transport is None else await transport.api_versions(change.address)
            change = change.decide(self._quorum_context(), offer)
        if not driver.can_append:
            raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        driver.change_membership(change.membership)
        if change.waits:
            await self._applier.wait_applied(driver.end_offset - 1)
        return change.response

    def _quorum_context(self) -> QuorumContext:
        return QuorumContext(
            node=self._driver.node,
            settings=self._settings,
            now_ms=self._driver.now_ms(),
            wall_ms=self._wall_ms(),
        )

    # Called by the driver

    def _maybe_activate(self) -> None:
        """Become the active controller once this node leads and knows all that came before."""
        driver = self._driver
        if self._active is None and driver.has_caught_up and driver.can_append:
            active = ActiveController(
                driver,
                self._settings,
                self._schema,
                self._rng,
                self._incarnation_id,
                self._contacts,
                self._wall_ms,
            )
            try:
                self._ready_offset = active.activate(
                    self._bootstrap, lacks_bootstrap=self._lacks_bootstrap
                )
            except RequestError as error:
                if driver.node.is_leader:
                    raise  # no other voter can take over
                logger.error("cannot become the active controller now: %s", error)
                return
            self._active = active
            own = self.image.brokers.get(self._settings.node_id)
            if own is not None and not driver.node.has_others:
                # A lone controller becomes active before the broker in its process can register.
                active.sessions.vacate(own.broker_id, own.epoch)
            self._look_due_ms = driver.now_ms() + self._settings.broker_suspect_ms

    def _on_applied(self) -> None:
        driver = self._driver
        self._maybe_activate()
        if (
            self._active is not None
            and self._applier.applied_end > self._ready_offset
            and not self._ready.is_set()
        ):
            self._ready.set()
            if self._is_replay_long():
                self._snapshot_due_ms = driver.now_ms() + SNAPSHOT_AFTER_START_MS
                driver.wake()
        settings = self._settings
        if self._applier.log_bytes_since_snapshot:
            if self._applier.log_bytes_since_snapshot >= (
                settings.metadata_log_max_record_bytes_between_snapshots
            ):
                self._snapshot_wanted.set()
            elif self._snapshot_due_ms == NEVER and settings.metadata_log_max_snapshot_interval_ms:
                self._snapshot_due_ms = (
                    driver.now_ms() + settings.metadata_log_max_snapshot_interval_ms
                )
                driver.wake()

    def _on_turn(self, now_ms: int) -> int:
        deadline_ms = NEVER
        if self._active is not None and not self._driver.node.is_leader:
            logger.info("no longer the active controller")
            self._active = None
            self._look_due_ms = NEVER
            self._ready = trio.Event()
        if self._active is not None and self._driver.can_append:
            if now_ms >= self._look_due_ms:
                self._look_due_ms = NEVER
                self._look_for_all()
            deadline_ms = min(self._active.on_turn(now_ms), self._look_due_ms)
        if now_ms >= self._snapshot_due_ms:
            self._snapshot_wanted.set()
            return deadline_ms
        return min(deadline_ms, self._snapshot_due_ms)

    # Snapshots

    async def _write_snapshots(self) -> None:
        while True:
            await self._snapshot_wanted.wait()
            self._snapshot_wanted = trio.Event()
            await self.write_snapshot()

    async def condense(self) -> None:
        """Write a snapshot before shutdown if the next start would have much to replay."""
        if self._is_replay_long():
            await self.write_snapshot()

    async def resign(self) -> None:
        """Hand over leadership as the last step of shutdown. See `Driver.resign`."""
        await self._driver.resign(self._contacts.is_connected)

    def _is_replay_long(self) -> bool:
        held = sum(1 + len(topic.partitions) for topic in self._applier.image.topics.values())
        behind = self._applier.applied_end - self._snapshot_end
        return behind > max(REPLAYED_RECORDS_MAX, REPLAYED_SHARE_MAX * held)

    async def write_snapshot(self) -> None:
        """Snapshot the committed metadata and delete the files that become redundant.

        If the disk is full, the snapshot is retried later.
        """
        async with self._snapshotting:
            await self._write_snapshot()

    async def _write_snapshot(self) -> None:
        driver, applier = self._driver, self._applier
        if applier.image.in_transaction or applier.image.offset < 0:
            return
        image = applier.image.copy()
        applier.log_bytes_since_snapshot = 0
        self._snapshot_due_ms = NEVER
        timestamp_ms, wall_ms = applier.last_timestamp_ms, self._wall_ms()
        quorum = quorum_records(driver.node.history.at(image.offset + 1))
        try:
            await trio.to_thread.run_sync(_write, self._log, image, quorum, timestamp_ms, wall_ms)
            self._snapshot_end = image.offset + 1
            for blocking in self._log.clean(wall_ms):
                await driver.note_condensed()
                await trio.to_thread.run_sync(blocking)
            await driver.note_condensed()
        except NoRoom as error:
            logger.warning("cannot write a snapshot of the metadata now: %s", error)
            self._snapshot_due_ms = driver.now_ms() + SNAPSHOT_RETRY_MS
            driver.wake()
            return
        logger.info("wrote a snapshot of the metadata up to offset %d", image.offset)


class InProcessChannel:
    """A channel to a controller in this process. Waits until that controller is active."""

    def __init__(self, controller: Controller) -> None:
        self._controller = controller

    async def send[ResponseT: Message](self, request: Request[ResponseT]) -> ResponseT:
        await self._controller.until_active()
        return await self._controller.handle(request)

    async def send_within[ResponseT: Message](
        self, request: Request[ResponseT], timeout_s: float
    ) -> ResponseT | None:
        with trio.move_on_after(timeout_s):
            return await self.send(request)
        return None

    async def forward[ResponseT: Message](
        self, request: Request[ResponseT], caller: Caller
    ) -> ResponseT:
        await self._controller.until_active()
        return await self._controller.handle(request, caller)


def _write(
    log: ReplicatedLog,
    image: MetadataImage,
    quorum: list[tuple[ControlType, Message]],
    timestamp_ms: int,
    wall_ms: int,
) -> None:
    """Write `image` as a snapshot. Runs in a thread, so `image` must be a private copy."""
    from .snapshot import snapshot_batches, snapshot_records

    writer = log.create_snapshot(SnapshotId(image.offset + 1, image.epoch), wall_ms)
    try:
        for batch in snapshot_batches(
            snapshot_records(image),
            metadata_version=image.metadata_version,
            epoch=image.epoch,
            last_contained_timestamp_ms=timestamp_ms,
            control=quorum,
        ):
            writer.append(batch)
        writer.freeze()
    except BaseException:
        writer.abandon()
        raise
