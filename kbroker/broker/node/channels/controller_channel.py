"""How a broker reaches the active controller, whichever node that is.

Requests that clients may send to any broker travel in an Envelope (KIP-590). It says whose they
are, and its response says if that controller is not the active one. A node's own requests are
sent as they are, with the rights of its connection.
Source: NodeToControllerChannelManager, ForwardingManager.
"""

import ipaddress
import math
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.client.connection import NODE_CLIENT_ID, Connection, node_versions
from kbroker.client.errors import ClientError, Disconnected
from kbroker.common.releases.release import DEFAULT
from kbroker.common.security.serialization import encode_principal
from kbroker.controller.decisions import DECISIONS, Decision
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.turns.driver import Turns
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.limits import NO_LIMITS
from kbroker.wire.messages.allocate_producer_ids import AllocateProducerIdsRequest
from kbroker.wire.messages.alter_partition import AlterPartitionRequest
from kbroker.wire.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest
from kbroker.wire.messages.broker_registration import BrokerRegistrationRequest
from kbroker.wire.messages.controller_registration import ControllerRegistrationRequest
from kbroker.wire.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumRequestPartitionData,
    DescribeQuorumRequestTopicData,
    DescribeQuorumResponse,
)
from kbroker.wire.messages.envelope import EnvelopeRequest, EnvelopeResponse

if TYPE_CHECKING:
    from kbroker.client.connection import Connect
    from kbroker.common.releases.release import Release
    from kbroker.controller.channel import Caller
    from kbroker.controller.controller import Controller
    from kbroker.controller.raft.voters import Endpoint
    from kbroker.wire.message import Message, Request


RETRY_S: Final = 0.05
# Requests that only nodes send. Each response has one error code.
OF_NODES: Final = frozenset(
    (
        AllocateProducerIdsRequest,
        AlterPartitionRequest,
        AssignReplicasToDirsRequest,
        BrokerHeartbeatRequest,
        BrokerRegistrationRequest,
        ControllerRegistrationRequest,
    )
)
# How long a response waits for the change to reach this broker's image.
CATCH_UP_S: Final = 2.0
# How long a client's request is sent again and again. Kafka has no key for this.
FORWARDING_S: Final = 60.0


class QuorumChannel:
    """The ForwardingChannel for a quorum that has other nodes."""

    def __init__(
        self,
        controller: Controller,
        connect: Connect,
        *,
        request_timeout_ms: int,
        release: Release = DEFAULT,
    ) -> None:
        """Create a channel that waits `request_timeout_ms` for each response.

        A node's own request is given up after that time, since its sender tries again.
        """
        self._controller = controller
        self._connect = connect
        self._release = release
        self._timeout_s = request_timeout_ms / 1000
        self._connections: dict[Endpoint, list[Connection]] = {}
        controller.add_listener(self._on_metadata)
        self._moved = trio.Event()
        self._asking: dict[trio.CancelScope, int] = {}  # requests in flight, with their epochs
        self._last_leader: tuple[int, Endpoint | None] = (-1, None)  # with its epoch

    def _on_metadata(self, *_: object) -> None:
        self._moved.set()
        self._moved = trio.Event()
        epoch = self._controller.epoch
        for scope, asked_in in self._asking.items():
            if asked_in < epoch:
                scope.cancel()

    async def send[ResponseT: Message](self, request: Request[ResponseT]) -> ResponseT:
        """Send a request. Raises RequestError (REQUEST_TIMED_OUT) if no controller takes it."""
        return await self._send(request, None, trio.CancelScope())

    async def send_within[ResponseT: Message](
        self, request: Request[ResponseT], timeout_s: float
    ) -> ResponseT | None:
        """Send a request, and return None after `timeout_s`, not counting the time to connect."""
        with trio.move_on_after(timeout_s) as limit:
            return await self._send(request, None, limit)
        return None

    async def forward[ResponseT: Message](
        self, request: Request[ResponseT], caller: Caller
    ) -> ResponseT:
        """Forward a client's request. Raises the same errors as `send`."""
        return await self._send(request, caller, trio.CancelScope())

    async def _send[ResponseT: Message](
        self, request: Request[ResponseT], caller: Caller | None, limit: trio.CancelScope
    ) -> ResponseT:
        """Retry until a controller responds. The caller's `limit` pauses while connecting."""
        with trio.move_on_after(max(self._timeout_s, 0 if caller is None else FORWARDING_S)):
            while True:
                try:
                    return await self._try(request, caller, limit)
                except RequestError as error:
                    if error.code is not ErrorCode.NOT_CONTROLLER:
                        raise
                except Disconnected:
                    pass  # it may have been applied; as in Kafka, the retry will say so
                await trio.sleep(RETRY_S)
        raise RequestError(ErrorCode.REQUEST_TIMED_OUT)

    async def close(self) -> None:
        """Close the pooled connections. Call when the channel is no longer in use."""
        for pool in self._connections.values():
            while pool:
                await pool.pop().close()

    async def _try[ResponseT: Message](
        self, request: Request[ResponseT], caller: Caller | None, limit: trio.CancelScope
    ) -> ResponseT:
        """Make one attempt. Raises Disconnected or RequestError (NOT_CONTROLLER) if retriable."""
        controller = self._controller
        if controller.is_active:
            return await controller.handle(request, caller)
        leader = self._leader()
        if leader is None:
            raise RequestError(ErrorCode.NOT_CONTROLLER)
        pool = self._connections.setdefault(leader, [])
        connection = pool.pop() if pool else None
        is_useful = False
        try:
            # A frozen leader keeps its connections but never responds. A new epoch cancels the
            # wait.
            with trio.CancelScope() as scope:
                self._asking[scope] = controller.epoch
                try:
                    if connection is None or not await connection.is_reusable():
                        connection = await self._connected(leader, limit)
                    response = await _ask(connection, request, caller)
                finally:
                    del self._asking[scope]
            if scope.cancelled_caught:
                raise Disconnected("Another controller leads.")
            assert connection is not None
            is_decision = isinstance(DECISIONS[request.API_KEY], Decision)
            if is_decision and type(request) not in OF_NODES:
                await self._catch_up(connection)
            is_useful = True
        except Disconnected:
            # The other pooled connections are older and so dead too. Each would cost an attempt.
            while pool:
                await pool.pop().close()
            raise
        except RequestError:
            is_useful = True
            raise
        except ClientError as error:
            raise RequestError(ErrorCode.UNKNOWN_SERVER_ERROR, str(error)) from error
        finally:
            if connection is not None and connection.is_open:
                if is_useful:
                    pool.append(connection)
                else:
                    await connection.close()
        return response

    def _leader(self) -> Endpoint | None:
        """Return the address of this epoch's leader, if this node has ever known it.

        A slow link or disk makes this node's fetches time out, while the leader may be well and
        must go on getting heartbeats.
        """
        controller = self._controller
        if controller.has_outdated_leader:
            return None  # it would decide without metadata that this node has
        if controller.leader_endpoint is not None:
            self._last_leader = (controller.epoch, controller.leader_endpoint)
        epoch, leader = self._last_leader
        return leader if epoch == controller.epoch else None

    async def _connected(self, leader: Endpoint, limit: trio.CancelScope) -> Connection:
        deadline_s, began_s = limit.deadline, trio.current_time()
        limit.deadline = math.inf
        try:
            connection = await Connection.open(
                leader.host,
                leader.port,
                self._connect,
                spoken=node_versions(self._release),
                timeout_s=self._timeout_s,
                client_id=NODE_CLIENT_ID,
            )
            deadline_s += trio.current_time() - began_s
        finally:
            limit.deadline = deadline_s
        return connection

    async def _catch_up(self, connection: Connection) -> None:
        """Wait until this broker's image has everything that the controller has committed.

        The client that made a change may query this broker next. If the controller fails before it
        reports its high watermark, its response still stands.
        """
        asked = DescribeQuorumRequest(
            topics=[
                DescribeQuorumRequestTopicData(
                    topic_name=CLUSTER_METADATA,
                    partitions=[DescribeQuorumRequestPartitionData(partition_index=0)],
                )
            ]
        )
        with suppress(ClientError), trio.move_on_after(CATCH_UP_S):
            answer = await connection.ask(asked, DescribeQuorumResponse)
            if not answer.topics:  # this broker may not describe the cluster
                return
            committed_end = answer.topics[0].partitions[0].high_watermark
            while self._controller.applied_offset < committed_end - 1:
                await self._moved.wait()


async def _ask[ResponseT: Message](
    connection: Connection, request: Request[ResponseT], caller: Caller | None
) -> ResponseT:
    """Send a request to a controller, in an Envelope if it is a client's.

    Raises RequestError NOT_CONTROLLER if that controller is not active, and what `ask` raises.
    """
    assert request.API_KEY is not None
    response_class: Any = API_TABLE[request.API_KEY].response
    if caller is None:
        response: Any = await connection.ask(request, response_class)
        for part in (response, *_first_results(response)):
            _check_active(getattr(part, "error_code", ErrorCode.NONE))
        return response  # type: ignore[no-any-return]
    latest = connection.version(request.API_KEY)
    version = latest if caller.version is None else min(caller.version, latest)
    chunks: list[Any] = await Turns().run(codec.encode_in_steps(request, version))
    enveloped = EnvelopeRequest(
        request_data=frame.request_header(request.API_KEY, version, 0, caller.client_id)
        + b"".join(chunks),
        request_principal=encode_principal(caller.principal),
        client_host_address=ipaddress.ip_address(caller.host).packed,
    )
    answer = await connection.ask(enveloped, EnvelopeResponse)
    _check_active(answer.error_code)
    if answer.error_code or answer.response_data is None:
        raise RequestError(ErrorCode(answer.error_code))
    view = memoryview(answer.response_data)
    _, position = frame.parse_response_header(request.API_KEY, version, view)
    steps = codec.decode_in_steps(response_class, version, view, position, NO_LIMITS)
    decoded: ResponseT = await Turns().run(steps)
    return decoded


def _first_results(response: Message) -> list[object]:
    """Return the first entry of each array. Some responses have error codes only in those."""
    values = [getattr(response, str(name)) for name, *_ in response.FIELDS]
    return [value[0] for value in values if isinstance(value, list) and value]


def _check_active(code: int) -> None:
    if code == ErrorCode.NOT_CONTROLLER:
        raise RequestError(ErrorCode.NOT_CONTROLLER)
