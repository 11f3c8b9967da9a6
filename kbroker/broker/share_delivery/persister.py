"""Sends requests about share state to the coordinator of each partition, here or elsewhere."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.coordinators.runtime.peers import until_replaced
from kbroker.broker.coordinators.share.apis import DELETE, INITIALIZE, entries_of
from kbroker.broker.coordinators.share.records import ShareKey
from kbroker.broker.errors import refusal
from kbroker.controller.topic_names import SHARE_GROUP_STATE
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from kbroker.broker.coordinators.share.apis import Parts, StateApi
    from kbroker.broker.coordinators.share.coordinator import ShareCoordinator

    from .context import ShareContext

BACKOFF_MIN_S: Final = 0.01
BACKOFF_MAX_S: Final = 0.5
RETRY_FOR_S: Final = 10.0
UNAVAILABLE: Final = (
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.NETWORK_EXCEPTION,
)


@dataclass(slots=True)
class _Outgoing:
    """A request that waits for its connection. More partitions can join it meanwhile."""

    parts: Parts
    results: Parts = field(default_factory=dict)
    is_sent: bool = False
    answered: trio.Event = field(default_factory=trio.Event)


class Persister:
    """One broker's client of all share coordinators."""

    def __init__(self, context: ShareContext, local: ShareCoordinator) -> None:
        self._context = context
        self._local = local
        self._turns: dict[tuple[int, StateApi], trio.Lock] = {}
        self._outgoing: dict[tuple[int, StateApi, str], _Outgoing] = {}

    async def send(self, api: StateApi, group_id: str, parts: Parts) -> Parts:
        """Return a result for each partition. Retries for RETRY_FOR_S at each coordinator."""
        results: Parts = dict.fromkeys(parts)
        deadline_s = trio.current_time() + RETRY_FOR_S
        backoff_s = BACKOFF_MIN_S
        while True:
            if parts and SHARE_GROUP_STATE not in self._context.image.topics:
                await self._local.find(str(ShareKey(group_id, *next(iter(parts)))), deadline_s)
            by_broker: dict[int, Parts] = {}
            turns = Turns()
            for place, part in parts.items():
                await turns.step()
                broker_id = self._local.broker_for(ShareKey(group_id, *place))
                by_broker.setdefault(broker_id, {})[place] = part
            if len(by_broker) == 1:
                await self._collect(results, broker_id, api, group_id, parts)
            else:
                async with trio.open_nursery() as nursery:
                    for broker_id, own in by_broker.items():
                        nursery.start_soon(self._collect, results, broker_id, api, group_id, own)
            parts = {
                place: part
                for place, part in parts.items()
                if self._may_retry(api, place, results[place].error_code)
            }
            if parts and any(
                self._has_moved(group_id, own, each) for each, own in by_broker.items()
            ):
                deadline_s, backoff_s = trio.current_time() + RETRY_FOR_S, BACKOFF_MIN_S
            if not parts or trio.current_time() >= deadline_s:
                return results
            await trio.sleep(backoff_s)
            backoff_s = min(2 * backoff_s, BACKOFF_MAX_S)

    def _may_retry(self, api: StateApi, place: tuple[bytes, int], code: int) -> bool:
        if code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:  # the coordinator's metadata may lag
            topic = self._context.image.topics_by_id.get(place[0])
            return topic is not None and place[1] in topic.partitions
        if code == ErrorCode.NETWORK_EXCEPTION:
            # The unanswered request could arrive after its retry, and erase newer state.
            return api not in (INITIALIZE, DELETE)
        return code in UNAVAILABLE

    def _has_moved(self, group_id: str, parts: Parts, broker_id: int) -> bool:
        return any(self._local.broker_for(ShareKey(group_id, *each)) != broker_id for each in parts)

    async def _collect(
        self, results: Parts, broker_id: int, api: StateApi, group_id: str, parts: Parts
    ) -> None:
        results |= await self._send_to(broker_id, api, group_id, parts)

    async def _send_to(self, broker_id: int, api: StateApi, group_id: str, parts: Parts) -> Parts:
        if broker_id == self._context.config.node_id:
            return await self._local.serve(api, group_id, parts.items())
        if broker_id < 0:
            return {
                each: api.failure(each[1], ErrorCode.COORDINATOR_NOT_AVAILABLE) for each in parts
            }
        outgoing = self._outgoing.get((broker_id, api, group_id))
        if outgoing is None or any(place in outgoing.parts for place in parts):
            outgoing = self._outgoing[broker_id, api, group_id] = _Outgoing({})
            self._context.spawn(self._exchange, broker_id, api, group_id, outgoing)
        outgoing.parts |= parts
        with until_replaced(
            self._context.peers, lambda: self._has_moved(group_id, parts, broker_id)
        ):
            await outgoing.answered.wait()
        if outgoing.answered.is_set():
            code = ErrorCode.INVALID_REQUEST  # of a response that lacks the partition
        elif outgoing.is_sent:
            code = ErrorCode.NETWORK_EXCEPTION
        else:
            code = ErrorCode.NOT_COORDINATOR
            for place in parts:
                del outgoing.parts[place]
        return {each: outgoing.results.get(each) or api.failure(each[1], code) for each in parts}

    async def _exchange(
        self, broker_id: int, api: StateApi, group_id: str, outgoing: _Outgoing
    ) -> None:
        async with self._turns.setdefault((broker_id, api), trio.Lock()):
            if self._outgoing.get((broker_id, api, group_id)) is outgoing:
                del self._outgoing[broker_id, api, group_id]
            if not outgoing.parts:
                return  # all have moved to other coordinators
            outgoing.is_sent = True
            try:
                request = api.request(group_id, outgoing.parts)
                response = await self._context.peers.ask(broker_id, request)
                outgoing.results = dict(entries_of(response.results))
            except Exception as error:
                code = refusal(error, f"a request for the state of share group {group_id!r}").code
                outgoing.results = {each: api.failure(each[1], code) for each in outgoing.parts}
        outgoing.answered.set()


def client_error(code: int) -> ErrorCode:
    """Return the error for a client whose request needed a share coordinator."""
    return ErrorCode.COORDINATOR_NOT_AVAILABLE if code in UNAVAILABLE else ErrorCode(code)
