"""Connections between the nodes of the quorum, and the requests that arrive on them.

Each request type has its own connection to a node, so that a vote does not queue behind a waiting
fetch. Nor does a request wait for the one that it supersedes. One superseded request of a type runs
on, so that its connection can be used again: on a slow link, opening one can take longer than an
election. Source: KafkaNetworkChannel, RaftManager.
"""

import logging
from math import inf
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.client.connection import (
    NODE_CLIENT_ID,
    REQUEST_TIMEOUT_S,
    Connection,
    accepts,
    api_versions_request,
    node_versions,
)
from kbroker.client.errors import ClientError, Refused
from kbroker.common.containment import contain
from kbroker.common.jobs import run_contained
from kbroker.common.releases.release import DEFAULT
from kbroker.controller.raft.effects import Answered, Asked, Unanswered
from kbroker.controller.raft.messages import FetchReply, Known, Refusal, Vote, VoteReply
from kbroker.controller.raft.roles import PRE_VOTE_SINCE
from kbroker.controller.rpcs.table import BY_QUESTION, BY_REQUEST, question_of
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.api_versions import ApiVersionsResponse

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.client.connection import Connect
    from kbroker.common.releases.release import Release
    from kbroker.controller.raft.effects import Answer, Ask
    from kbroker.controller.raft.messages import Reply
    from kbroker.controller.raft.voters import Endpoint
    from kbroker.wire.message import Message

    Event = Answered | Asked | Unanswered
    # The destination and the request type.
    Lane = tuple[Endpoint, type]

log = logging.getLogger("kbroker.quorum")

# Added to the time a response may take, before a hung connection is abandoned.
PATIENCE_S: Final = 1.0
# How long and how often to probe whether a node still listens. An exiting process may close its
# connections just before its listeners.
LOOK_S: Final = 0.2
LOOK_AGAIN_S: Final = 0.01
# Connecting takes about ten turns of the event loop, and on a busy node those outlast LOOK_S.
LOOK_TURNS: Final = 25


class _Asker:
    """A peer that is waiting for this node's response."""

    __slots__ = ("answered", "reply")

    def __init__(self) -> None:
        self.answered = trio.Event()
        self.reply: Reply | None = None


class Peers:
    """A node's transport to its peers. `run` must start before the driver and last as long."""

    def __init__(
        self,
        connect: Connect,
        connect_plain: Connect,
        *,
        cluster_id: str,
        node_id: int,
        listener: str,
        request_timeout_ms: int,
        fetch_max_wait_ms: int,
        release: Release = DEFAULT,
    ) -> None:
        self.connect = connect  # to the listeners of controllers
        self._connect_plain = connect_plain  # without TLS or a login, to probe any listener
        self._cluster_id = cluster_id
        self._node_id = node_id
        self._release = release
        self._listener = listener
        self._timeout_s = (request_timeout_ms + fetch_max_wait_ms) / 1000 + PATIENCE_S
        self._receive: Callable[[Event], Awaitable[None]]
        self._refused: Callable[[Endpoint], None]
        self._nursery: trio.Nursery
        self._is_running = False
        self._idle: dict[Lane, Connection] = {}
        self._asking: dict[Lane, trio.CancelScope] = {}
        self._superseded: dict[Lane, trio.CancelScope] = {}
        self._log_once = LogOnce(trio.current_time)

    async def run(
        self,
        receive: Callable[[Event], Awaitable[None]],
        refused: Callable[[Endpoint], None],
        *,
        task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Pass peers' messages to `receive`, and endpoints that refuse connections to `refused`."""
        self._receive = receive
        self._refused = refused
        try:
            async with trio.open_nursery() as self._nursery:
                self._is_running = True
                task_status.started()
                try:
                    await trio.sleep_forever()
                finally:
                    self._is_running = False
        finally:
            for connection in self._idle.values():
                await connection.close()
            self._idle.clear()

    # The driver's Transport

    def ask(self, ask: Ask) -> None:
        if not self._is_running:
            return  # the node is stopping while the driver finishes a step
        lane = (ask.to, type(ask.message))
        given_up = self._asking.pop(lane, None)
        if given_up is not None and self._superseded.setdefault(lane, given_up) is not given_up:
            given_up.cancel()
        self._asking[lane] = scope = trio.CancelScope()
        self._nursery.start_soon(self._exchange, lane, ask, scope)

    def answer(self, answer: Answer) -> None:
        asker = answer.to
        assert isinstance(asker, _Asker)
        asker.reply = answer.message
        asker.answered.set()

    def look(
        self,
        addresses: Sequence[Endpoint],
        *,
        accepted: Callable[[], None],
        refused: Callable[[], None],
        tried: Callable[[], None],
        patience_s: float,
    ) -> None:
        if self._is_running:
            self._nursery.start_soon(
                run_contained,
                "probing a node",
                self._look,
                addresses,
                accepted,
                refused,
                tried,
                patience_s,
            )

    async def api_versions(self, address: Endpoint) -> ApiVersionsResponse | None:
        problem = "it does not respond"
        with trio.move_on_after(self._timeout_s):
            try:
                connection = await self._open(address)
                try:
                    # The version that opens a connection omits features whose range begins at 0.
                    return await connection.ask(api_versions_request(), ApiVersionsResponse)
                finally:
                    await connection.close()
            except ClientError as error:
                problem = str(error)
        log.info("the node at %s:%d cannot become a voter: %s", *address, problem)
        return None

    # Incoming requests

    async def answer_peer(self, request: Message, listener: str, version: int) -> Message:
        """Handle a peer's request and return the response.

        Raises RequestError if it is rejected.
        """
        asker = _Asker()
        question = question_of(request, self._cluster_id, self._node_id)
        await self._receive(Asked(asker, question))
        await asker.answered.wait()
        return BY_REQUEST[type(request)].response_of(asker.reply, listener, version)

    # Connections

    async def _look(
        self,
        addresses: Sequence[Endpoint],
        accepted: Callable[[], None],
        refused: Callable[[], None],
        tried: Callable[[], None],
        patience_s: float,
    ) -> None:
        async def until_refused(address: Endpoint) -> None:
            while (is_accepted := await accepts(*address, self._connect_plain)) is not False:
                if is_accepted:
                    accepted()
                await trio.sleep(LOOK_AGAIN_S)

        async def until_all_refuse() -> None:
            async with trio.open_nursery() as probes:  # together, since one may be out of reach
                for each in addresses:
                    probes.start_soon(until_refused, each)
            refused()
            nursery.cancel_scope.cancel()

        async def attempt(until_s: float) -> bool:
            """Start to connect, and give that its turns. Return False if `until_s` comes first."""
            nursery.start_soon(until_all_refuse)
            with trio.move_on_at(until_s) as scope:
                for _ in range(LOOK_TURNS):
                    await trio.sleep(min(patience_s, LOOK_S) / LOOK_TURNS)
            return not scope.cancelled_caught

        ends_s = trio.current_time() + LOOK_S
        async with trio.open_nursery() as nursery:
            if not await attempt(ends_s + LOOK_S / 2):
                await attempt(inf)  # this node was held up, and the network may have healed since
            tried()
            await trio.sleep_until(ends_s)
            nursery.cancel_scope.cancel()

    async def _exchange(self, lane: Lane, ask: Ask, scope: trio.CancelScope) -> None:
        """Send a request, and deliver its response or an Unanswered event to the driver."""
        event: Event = Unanswered(ask.token)
        with scope:
            try:
                connection = await self._connection(lane)
                try:
                    if self._asking.get(lane) is scope:
                        event = Answered(ask.token, await self._asked(connection, ask))
                finally:
                    await self._keep(lane, connection)
            except (ClientError, RequestError) as error:
                if isinstance(error, Refused):
                    self._refused(ask.to)
                if self._log_once.is_news((ask.to, str(error))):
                    self._complain(ask, error)
            except Exception as error:
                contain(error, "a request to a voter", log)
        for exchanges in (self._asking, self._superseded):
            if exchanges.get(lane) is scope:
                del exchanges[lane]
        await self._receive(event)

    def _complain(self, ask: Ask, error: ClientError | RequestError) -> None:
        if isinstance(error, RequestError) and error.code is ErrorCode.INCONSISTENT_CLUSTER_ID:
            # Permanent: one of the two nodes has another cluster's directory.
            log.error(
                "%s:%d belongs to another cluster than this node, whose cluster id is %s",
                *(*ask.to, self._cluster_id),
            )
        elif (
            isinstance(error, RequestError) and error.code is ErrorCode.CLUSTER_AUTHORIZATION_FAILED
        ):
            log.error(
                "the authorizer of %s:%d denies this node. Add its principal to super.users on all "
                "nodes; without a login or a certificate that is User:ANONYMOUS",
                *ask.to,
            )
        else:
            log.info(
                "%s to the controller at %s:%d failed: %s",
                type(ask.message).__name__,
                *ask.to,
                error,
            )

    async def _connection(self, lane: Lane) -> Connection:
        """Take the lane's idle connection, or open one. Raises ClientError if that fails."""
        kept = self._idle.pop(lane, None)
        if kept is not None and await kept.is_reusable():
            return kept
        return await self._open(lane[0])

    async def _open(self, address: Endpoint) -> Connection:
        return await Connection.open(
            *address,
            self.connect,
            spoken=node_versions(self._release),
            # TLS and a login take several round trips, of which each may be as slow as a request.
            timeout_s=max(self._timeout_s, REQUEST_TIMEOUT_S),
            client_id=NODE_CLIENT_ID,
        )

    async def _keep(self, lane: Lane, connection: Connection) -> None:
        """Keep an open connection for the next request, or close it if the lane has one."""
        if connection.is_open and self._idle.setdefault(lane, connection) is not connection:
            await connection.close()

    async def _asked(self, connection: Connection, ask: Ask) -> Reply:
        """Send a request and return the reply.

        Raises ClientError if the connection fails, and RequestError if the response has no quorum
        state.
        """
        message, rpc = ask.message, BY_QUESTION[type(ask.message)]
        request = rpc.request_of(message, self._cluster_id)
        assert request.API_KEY is not None
        response: type[Any] = API_TABLE[request.API_KEY].response
        try:
            if (
                isinstance(message, Vote)
                and message.pre_vote
                and connection.version(ApiKey.VOTE) < PRE_VOTE_SINCE
            ):
                # An older voter has no pre-vote. Count it as granted, or this node might never
                # become a candidate.
                return VoteReply(Known(message.epoch), Refusal.NONE, granted=True)
            answer = await connection.ask(request, response, timeout_s=self._timeout_s)
        except ClientError:
            await connection.close()  # still open if the peer lacks the API
            raise
        reply: Reply = rpc.reply_of(answer, self._listener)
        return reply._replace(connection=connection) if isinstance(reply, FetchReply) else reply
