"""Registers this broker with the controller, sends heartbeats, and leaves in order.

A broker starts fenced. The controller unfences it when a heartbeat shows that the broker has
replayed its own registration, and no longer asks to be fenced. Source: BrokerLifecycleManager.
"""

import logging
import math
from typing import TYPE_CHECKING

import trio

from kbroker.broker.log_dirs.assignments import send_assignments
from kbroker.broker.log_once import LogOnce
from kbroker.common.containment import contain
from kbroker.config.checks.roles import meets_others
from kbroker.config.parsers.listeners import protocol_code, reachable
from kbroker.controller.features import (
    DIRECTORY_ASSIGNMENT_SINCE,
    METADATA_VERSION,
    levels_of,
)
from kbroker.controller.image.parts import DAMAGED_DIRECTORY
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from kbroker.wire.messages.broker_registration import (
    BrokerRegistrationRequest,
    Feature,
    Listener,
)
from kbroker.wire.uuids import random_uuid

if TYPE_CHECKING:
    import random
    from collections.abc import Awaitable, Callable, Iterable, Mapping

    from kbroker.broker.log_dirs.assignments import Replica
    from kbroker.broker.server.binding import ListenerSettings
    from kbroker.config import BrokerConfig
    from kbroker.controller.channel import TimedChannel
    from kbroker.controller.image.delta import ImageDelta
    from kbroker.controller.image.metadata_image import MetadataImage

    from .directory_status import DirectoryStatus
    from .session import Session

CATCH_UP_POLL_S = 0.005
REGISTRATION_RETRY_S = 0.1
# A controlled shutdown is given up after this long without a response, if there is no quorum.
NO_QUORUM_S = 1.0
# A controller with a full disk hands leadership to another.
RETRIABLE_ERRORS = (
    ErrorCode.DUPLICATE_BROKER_REGISTRATION,
    ErrorCode.KAFKA_STORAGE_ERROR,
    ErrorCode.NOT_CONTROLLER,
    ErrorCode.REQUEST_TIMED_OUT,
)

# The response has only the error code, whose standard message is about API versions.
TOO_OLD = (
    "The cluster runs at a level of metadata.version, or of another feature, that this broker does "
    "not support: it is of an older release, or answers as one (kbroker.release)."
)

log = logging.getLogger("kbroker.registration")


class Registration:
    """One incarnation of one broker."""

    def __init__(
        self,
        controller: TimedChannel,
        node_id: int,
        interval_ms: Callable[[], int],
        applied_offset: Callable[[], int],
        *,
        directories: DirectoryStatus,
        session: Session,
        session_timeout_ms: int,
        is_stalled: Callable[[], bool],
        has_quorum: Callable[[], bool],
        set_suspended: Callable[[bool], None],
    ) -> None:
        """`applied_offset`: up to where (inclusive) this broker follows the metadata log.

        While the metadata log `is_stalled`, the broker asks to be fenced, and then turns its
        clients away with `set_suspended`.
        """
        self._is_stalled = is_stalled
        self._has_quorum = has_quorum
        self._set_suspended = set_suspended
        self._is_suspended = False
        self._controller = controller
        self._node_id = node_id
        self._interval_ms = interval_ms
        self._applied_offset = applied_offset
        self.directories = directories
        self._session = session
        self._session_timeout_ms = session_timeout_ms
        self._heartbeat_due = trio.Event()
        self._heartbeats = trio.CancelScope()
        self._log_once = LogOnce(trio.current_time)
        self._registration: BrokerRegistrationRequest | None = None
        self._is_prepared = False
        self._must_register_again = False
        self._has_left = False
        self._controlled_shutdown: trio.CancelScope | None = None
        self._last_response_s = 0.0  # during the controlled shutdown
        self.broker_epoch = -1

    async def register(
        self,
        request: BrokerRegistrationRequest,
        timeout_ms: int,
        damaged: Mapping[Replica, bytes] | None = None,
        *,
        image: MetadataImage,
        prepare: Callable[[], Awaitable[bool]],
    ) -> None:
        """Register this broker and wait until it is unfenced. Raises RequestError if rejected.

        Transient errors are retried for `timeout_ms`: there may be no controller yet, or an earlier
        incarnation's session may still be alive. That time begins anew after a timeout if the
        quorum has a leader or `image` has the registration: a controller responds only when the
        logs of its own node are open.

        The broker asks to stay fenced until `prepare` has returned True.

        `damaged` has the directory ids of the replicas that have lost records since a clean stop.
        They are in DAMAGED_DIRECTORY while the broker registers, so that our controller takes
        only them out of the ISR and the ELR, as after a crash. Apache Kafka's keeps them eligible.
        """
        self._registration = request
        deadline_s = trio.current_time() + timeout_ms / 1000
        is_registered, again_s = False, math.inf
        while True:
            pause_s = CATCH_UP_POLL_S
            try:
                if not is_registered:
                    if damaged and request.previous_broker_epoch >= 0:
                        lost = dict.fromkeys(damaged, DAMAGED_DIRECTORY)
                        if not await self._assign(request.previous_broker_epoch, lost):
                            request.previous_broker_epoch = -1  # then all replicas are distrusted
                    await self._register(request)
                    is_registered = True
                    again_s = trio.current_time() + self._session_timeout_ms / 1000
                if damaged:
                    # Apache Kafka's controller would not elect them once the broker is unfenced.
                    await self._assign(self.broker_epoch, damaged)
                    damaged = None
                self._is_prepared = self._is_prepared or await prepare()
                response = await self._send_heartbeat()
                if response is not None and not response.is_fenced:
                    return
                if trio.current_time() >= again_s and self._is_missing_from(image):
                    is_registered = False
            except RequestError as error:
                may_be_opening_logs = self._has_quorum() or self.is_in(image)
                if error.code is ErrorCode.REQUEST_TIMED_OUT and may_be_opening_logs:
                    deadline_s = trio.current_time() + timeout_ms / 1000
                elif error.code not in RETRIABLE_ERRORS or trio.current_time() >= deadline_s:
                    raise
                if self._log_once.is_news(str(error)):
                    log.info("this broker cannot register yet: %s", error)
                pause_s = REGISTRATION_RETRY_S
            await trio.sleep(pause_s)

    async def wait_until_unfenced_in(self, image: MetadataImage) -> None:
        """Wait until this node's own metadata list it, so that it can name itself to clients.

        The controller's response can arrive first. Before KIP-1166, a follower learns that a record
        is committed only when its next fetch has timed out. The wait lasts at most one session,
        because a metadata log on a full disk may need retention, which starts afterwards.
        """
        with trio.move_on_after(self._session_timeout_ms / 1000) as waiting:
            # It polls, as `register` does, since this happens once and the limit bounds it.
            while not self.is_in(image) or image.brokers[self._node_id].fenced:  # noqa: ASYNC110
                await trio.sleep(CATCH_UP_POLL_S)
        if waiting.cancelled_caught:
            log.warning("this broker starts, although its own metadata still show it as fenced")

    def _is_missing_from(self, image: MetadataImage) -> bool:
        """Return True if the image lacks the registration at the offset that its epoch names.

        That lasts if it was made at a controller with another log, such as one on an empty volume.
        """
        return not self.is_in(image) and self._applied_offset() >= self.broker_epoch

    async def _assign(self, broker_epoch: int, directories: Mapping[Replica, bytes]) -> bool:
        """Return False if the controller refuses. Raises RequestError if that is retriable."""
        try:
            return not await send_assignments(
                self._controller, self._node_id, broker_epoch, directories
            )
        except RequestError as error:
            if error.code in RETRIABLE_ERRORS:
                raise
            log.info("cannot report damaged replicas to the controller: %s", error)
            return False

    def is_in(self, image: MetadataImage) -> bool:
        """Return True if the image has this incarnation of the broker, not an earlier one."""
        me, request = image.brokers.get(self._node_id), self._registration
        if me is None or request is None:
            return False
        return me.incarnation_id == request.incarnation_id

    def on_metadata(self, delta: ImageDelta, image: MetadataImage) -> None:
        """Schedule an immediate heartbeat or re-registration if the delta calls for one.

        The same incarnation registers again when metadata.version gains log directories
        (BrokerRegistrationTracker). A broker in controlled shutdown waits until the others have
        seen it, so that triggers a heartbeat, as does a change of cordoned.log.dirs.
        """
        if delta.configs_changed and self.directories.has_unreported_cordoning:
            self._heartbeat_due.set()
        if any(
            each != self._node_id
            and (broker := image.brokers.get(each)) is not None
            and broker.in_controlled_shutdown
            for each in delta.brokers_changed
        ):
            self._heartbeat_due.set()
        me = image.brokers.get(self._node_id)
        is_fenced_now = self._node_id in delta.brokers_changed and me is not None and me.fenced
        if is_fenced_now and self._controlled_shutdown is not None:
            # The controller may stop too before it responds to another heartbeat.
            self._controlled_shutdown.cancel()
        if METADATA_VERSION in delta.features_changed and me is not None:
            knows_directories = image.metadata_version >= DIRECTORY_ASSIGNMENT_SINCE
            if knows_directories and not me.log_dirs:
                self._must_register_again = True
                self._heartbeat_due.set()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Send heartbeats until cancelled or until this broker leaves."""
        task_status.started()
        is_fenced = False
        pause_s = self._interval_ms() / 1000
        with self._heartbeats:
            while True:
                with trio.move_on_after(pause_s):
                    await self._heartbeat_due.wait()
                self._heartbeat_due = trio.Event()
                due_s = trio.current_time() + self._interval_ms() / 1000
                try:
                    # Heartbeat first, to keep the session even if the registration fails.
                    response = await self._send_heartbeat()
                    if self._must_register_again:
                        await self._register_with_directories()
                except RequestError as error:
                    if self._log_once.is_news(str(error)):
                        log.warning("a heartbeat to the controller failed: %s", error)
                    response = None
                except Exception as error:
                    contain(error, "a heartbeat to the controller", log)
                    response = None
                self.directories.check_deadline()
                pause_s = max(0.0, due_s - trio.current_time())
                if response is not None:
                    if response.is_fenced and not is_fenced:
                        log.warning("the controller has fenced this broker")
                    is_fenced = response.is_fenced
                    self._update_suspension(response)

    async def _register_with_directories(self) -> None:
        request, offline = self._registration, self.directories.offline
        assert request is not None
        request.log_dirs = [each for each in request.log_dirs if each not in offline]
        await self._register(request)
        self._must_register_again = False

    def _update_suspension(self, response: BrokerHeartbeatResponse) -> None:
        """Turn clients away while this broker is fenced and cannot learn who leads instead."""
        is_suspended = response.is_fenced and (self._is_suspended or self._is_stalled())
        if is_suspended == self._is_suspended:
            return
        self._is_suspended = is_suspended
        self._set_suspended(is_suspended)
        if is_suspended:
            log.error("this broker serves no clients until it can write its metadata log")
        else:
            log.info("this broker follows the metadata log again, and serves clients")

    def on_directory_failed(self, directory_id: bytes) -> None:
        """Report a failed directory to the controller in an immediate heartbeat."""
        self.directories.note_failure(directory_id)
        self._heartbeat_due.set()

    async def leave(self, timeout_s: float) -> None:
        """Request a controlled shutdown, and wait for the controller to move leaders away."""
        if self._has_left:
            return
        self._heartbeats.cancel()  # a normal heartbeat would revoke the shutdown
        self._has_left = True
        self._session.end()
        self._last_response_s = trio.current_time()
        with trio.move_on_after(timeout_s) as self._controlled_shutdown:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._give_up_without_quorum, nursery.cancel_scope)
                await self._request_shutdown()
                nursery.cancel_scope.cancel()

    async def _request_shutdown(self) -> None:
        while True:
            pause_s = CATCH_UP_POLL_S
            try:
                request = self._heartbeat_request(want_shut_down=True)
                if self._checked(request, await self._controller.send(request)).should_shut_down:
                    return
                self._last_response_s = trio.current_time()
            except RequestError as error:
                if self._log_once.is_news(str(error)):
                    log.warning("the request for a controlled shutdown failed: %s", error)
                if error.code not in RETRIABLE_ERRORS:
                    return
                pause_s = REGISTRATION_RETRY_S
            await trio.sleep(pause_s)

    async def _give_up_without_quorum(self, leaving: trio.CancelScope) -> None:
        while True:
            await trio.sleep(REGISTRATION_RETRY_S)
            is_silent = trio.current_time() >= self._last_response_s + NO_QUORUM_S
            if is_silent and not self._has_quorum():
                log.info("stopping without a controlled shutdown: there is no active controller")
                leaving.cancel()

    async def _register(self, request: BrokerRegistrationRequest) -> None:
        response = await self._controller.send(request)
        if response.error_code:
            code = ErrorCode(response.error_code)
            raise RequestError(code, TOO_OLD if code is ErrorCode.UNSUPPORTED_VERSION else None)
        self.broker_epoch = response.broker_epoch

    async def _send_heartbeat(self) -> BrokerHeartbeatResponse | None:
        """Send a heartbeat. Return None after half a session without a response, as in Kafka.

        The response may wait for the controller's disk, but the request alone keeps the session
        alive.
        """
        request = self._heartbeat_request(want_shut_down=False)
        timeout_s = max(self._session_timeout_ms / 2, self._interval_ms()) / 1000
        response, sent_s = None, trio.current_time()
        # Connecting may take long. A heartbeat that begins late still gets its time.
        with trio.move_on_at(max(self.directories.deadline_s, trio.current_time() + timeout_s)):
            response = await self._controller.send_within(request, timeout_s)
        if response is None:
            return None
        if self._checked(request, response).is_fenced:
            self._session.end()
        else:
            self._session.renew(sent_s)
        return response

    def _heartbeat_request(self, *, want_shut_down: bool) -> BrokerHeartbeatRequest:
        return BrokerHeartbeatRequest(
            broker_id=self._node_id,
            broker_epoch=self.broker_epoch,
            current_metadata_offset=self._applied_offset(),
            # The offset alone proves nothing to a controller that has another metadata log.
            want_fence=self._is_stalled() or not self._is_prepared,
            want_shut_down=want_shut_down,
            offline_log_dirs=list(self.directories.offline),
            cordoned_log_dirs=self.directories.cordoned(),
        )

    def _checked(
        self, request: BrokerHeartbeatRequest, response: BrokerHeartbeatResponse
    ) -> BrokerHeartbeatResponse:
        """Note what the controller now knows. Raises RequestError if it refused the heartbeat."""
        if response.error_code:
            raise RequestError(ErrorCode(response.error_code))
        self.directories.note_accepted(request)
        if self.directories.has_unreported_cordoning:
            self._heartbeat_due.set()  # they changed while the heartbeat was under way
        return response


def registration_request(
    config: BrokerConfig,
    cluster_id: str,
    addresses: Iterable[tuple[ListenerSettings, tuple[str, int]]],
    *,
    log_dirs: list[bytes],
    previous_broker_epoch: int,
    rng: random.Random,
) -> BrokerRegistrationRequest:
    """Build a registration from the listeners' bound `addresses` and the ids of `log_dirs`.

    `previous_broker_epoch` comes from the last clean shutdown. Without it the controller assumes a
    crash, and removes this broker from every partition's eligible leaders.
    """
    return BrokerRegistrationRequest(
        broker_id=config.node_id,
        cluster_id=cluster_id,
        incarnation_id=random_uuid(rng),
        previous_broker_epoch=previous_broker_epoch,
        listeners=[_listener(config, each, bound) for each, bound in addresses],
        features=[
            Feature(name=name, min_supported_version=low, max_supported_version=high)
            for name, (low, high) in levels_of(config.release).supported.items()
        ],
        rack=config.broker_rack,
        log_dirs=log_dirs,
    )


def _listener(config: BrokerConfig, listener: ListenerSettings, bound: tuple[str, int]) -> Listener:
    """Build the endpoint that other brokers and their clients use to reach this broker."""
    host, port = listener.address_of(bound)
    if meets_others(config):
        host = reachable(host)
    return Listener(
        name=listener.name,
        host=host,
        port=port,
        security_protocol=protocol_code(config, listener.name),
    )
