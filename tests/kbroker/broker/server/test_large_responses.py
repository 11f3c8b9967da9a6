"""Large responses take turns, and the memory of many at once is bounded."""

import gc
from itertools import pairwise

import pytest
import trio
import trio.testing

from kbroker.broker.requests.api import OPEN, serve
from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.broker.server import large_responses
from kbroker.broker.server.connection import Connection
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.broker.server.large_responses import IDLE_S
from kbroker.system.tuning import PROCESS
from kbroker.turns.steps import LARGE_ENTRIES, converted
from kbroker.wire import codec
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.list_groups import ListedGroup, ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.metadata import MetadataRequest
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.kbroker.broker.turn_probe import at_each_turn
from tests.sim.simulator.network import MemoryStream, link

from .harness import framed, new_shared
from .metadata_broker import METADATA, three_brokers

VERSION = 4
LARGE = 5 * LARGE_ENTRIES
SENT_A_TURN_BYTES = 1 << 20
NAME = "g" * 400  # so that a large response has 2 MB, and fills the socket


class Rig:
    """Serves ListGroups. A request's filter gives the number of groups, and what follows."""

    def __init__(self, nursery):
        self.alive = self.most_alive = 0
        self.gate = trio.Event()
        self.cluster = three_brokers()
        rig = self

        class Counted(ListedGroup):
            __slots__ = ()

            def __del__(self):
                rig.alive -= 1

        self._counted = Counted
        api = serve(ListGroupsRequest, VERSION, VERSION, self._handle, rule=OPEN)
        self.dispatcher = Dispatcher(
            [api, METADATA], 1 << 20, new_services(image=self.cluster.image)
        )
        self._shared = new_shared(self.dispatcher, nursery)

    def _handle(self, request, ctx):
        count, then = request.states_filter
        result = ctx.turns.run_eagerly(self._steps(int(count), then))
        return self._wait_after(result) if then == "wait" else result

    def _steps(self, count, then):
        groups = yield from converted(range(count), self._group)
        if then == "fail":
            raise RequestError(ErrorCode.NOT_COORDINATOR)
        return ListGroupsResponse(groups=groups)

    def _group(self, _):
        self.alive += 1
        self.most_alive = max(self.alive, self.most_alive)
        return self._counted(group_id=NAME)

    async def _wait_after(self, result):
        response = await result
        await self.gate.wait()
        return response

    def dispatch(self, count, then=""):
        return self.dispatcher.dispatch(memoryview(request(count, then))[4:], connection())

    async def send(self, *counts, then=""):
        """Send requests on a new connection, and return its stream."""
        client, server = link()
        Connection(server, connection(), self._shared)
        stream = MemoryStream(client)
        await stream.send_all(b"".join(request(count, then) for count in counts))
        return stream


def request(count, then=""):
    return framed(ListGroupsRequest(states_filter=[str(count), then]), VERSION, count)


async def receive(stream):
    """Return the next response, or None if the connection ends first."""
    content = bytearray()
    while len(content) < 4 or len(content) < 4 + int.from_bytes(content[:4]):
        size = 4 if len(content) < 4 else 4 + int.from_bytes(content[:4])
        if not (part := await stream.receive_some(size - len(content))):
            return None
        content += part
    return codec.decode(ListGroupsResponse, VERSION, bytes(content), 9)


@pytest.fixture
async def rig(nursery, monkeypatch):
    monkeypatch.setattr(PROCESS, "is_own", True)
    threshold = gc.get_threshold()
    yield Rig(nursery)
    assert gc.get_threshold() == threshold


async def test_a_small_response_is_built_and_encoded_at_once(rig, autojump_clock):
    assert type(rig.dispatch(LARGE_ENTRIES // 2)) is bytes
    large = rig.dispatch(LARGE_ENTRIES + 1)
    assert isinstance(large, DelayedOperation)
    await large


async def test_no_turn_builds_or_frees_more_than_its_share(rig, autojump_clock):
    seen = await at_each_turn(rig.dispatch(30 * LARGE_ENTRIES), lambda: rig.alive)
    changes = [after - before for before, after in pairwise(seen)]
    assert (max(seen), seen[-1]) == (30 * LARGE_ENTRIES, 0)
    assert max(changes) == LARGE_ENTRIES
    assert -min(changes) <= 9 * LARGE_ENTRIES
    assert changes.count(0) >= 14  # the turns that encode


@pytest.mark.parametrize("is_own", [True, False])
async def test_a_large_response_postpones_collections_only_in_a_process_of_our_own(
    rig, autojump_clock, monkeypatch, is_own
):
    monkeypatch.setattr(PROCESS, "is_own", is_own)
    alive_at_collections = []

    def note(phase, _):
        alive_at_collections.append(rig.alive)

    threshold = gc.get_threshold()
    gc.set_threshold(700)  # as in a broker's process: the tests' is more than the response has
    gc.callbacks.append(note)
    try:
        await rig.dispatch(LARGE)
    finally:
        gc.set_threshold(*threshold)
        gc.callbacks.remove(note)
    assert any(alive_at_collections) != is_own


async def test_no_turn_sends_more_than_its_share_to_a_fast_client(rig, autojump_clock):
    sent = []

    async def send(piece, has_more):
        sent.append((len(piece), has_more))

    chunks = [bytes(3 * SENT_A_TURN_BYTES), b"end"]
    sending = rig.dispatcher.unsent.send(chunks, send)
    seen = await at_each_turn(sending, lambda: sum(size for size, _ in sent))
    assert max(after - before for before, after in pairwise(seen)) == SENT_A_TURN_BYTES
    assert [size for size, has_more in sent if not has_more] == [len(b"end")]


async def test_responses_keep_their_order_on_a_connection(rig, autojump_clock):
    counts = [1, LARGE, 2, LARGE + 1, 3]
    stream = await rig.send(*counts)
    assert [len((await receive(stream)).groups) for _ in counts] == counts


async def test_many_large_responses_are_built_one_at_a_time_and_a_small_one_passes_them(
    rig, autojump_clock
):
    streams = [await rig.send(LARGE) for _ in range(4)]
    assert len((await receive(await rig.send(1))).groups) == 1
    assert not rig.dispatcher.unsent.size_bytes
    assert [len((await receive(each)).groups) for each in streams] == [LARGE] * 4
    assert LARGE <= rig.most_alive <= LARGE + 1
    assert (trio.current_time(), rig.dispatcher.unsent.size_bytes) == (0, 0)


async def test_a_response_that_fails_in_a_later_turn_is_an_error_and_makes_way(rig, autojump_clock):
    failed = await rig.send(LARGE, then="fail")
    assert len((await receive(await rig.send(LARGE))).groups) == LARGE
    assert (await receive(failed)).error_code == ErrorCode.NOT_COORDINATOR
    assert trio.current_time() == 0


@pytest.mark.parametrize("turns", [1, 3, 9])
async def test_a_cancelled_response_makes_way(rig, autojump_clock, turns):
    async def respond():
        await rig.dispatch(LARGE)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(respond)
        nursery.start_soon(respond)
        for _ in range(turns):
            await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    await respond()
    assert trio.current_time() == 0


async def test_a_response_that_waits_for_something_else_lets_the_next_one_pass(rig, autojump_clock):
    waiting = await rig.send(LARGE, then="wait")
    await trio.testing.wait_all_tasks_blocked()
    assert len((await receive(await rig.send(LARGE))).groups) == LARGE
    assert trio.current_time() == IDLE_S
    rig.gate.set()
    assert len((await receive(waiting)).groups) == LARGE


async def test_clients_that_do_not_read_delay_nobody_and_get_their_responses_later(
    rig, autojump_clock
):
    stalled = [await rig.send(8 * LARGE) for _ in range(5)]
    await trio.testing.wait_all_tasks_blocked()
    assert rig.dispatcher.unsent.size_bytes > 72_000_000
    assert len((await receive(await rig.send(LARGE))).groups) == LARGE
    assert trio.current_time() == 0
    await trio.sleep(300)
    assert len((await receive(stalled[0])).groups) == 8 * LARGE


async def test_at_the_memory_limit_the_client_that_has_not_read_for_longest_is_disconnected(
    rig, autojump_clock, monkeypatch
):
    monkeypatch.setattr(large_responses, "UNSENT_BYTES_MAX", 7 * LARGE * len(NAME) // 2)
    reading, stalled, later = [await rig.send(LARGE) for _ in range(3)]
    await trio.testing.wait_all_tasks_blocked()
    left = int.from_bytes(await reading.receive_some(4))
    while left > LARGE * len(NAME) // 2:
        left -= len(await reading.receive_some())
    await trio.testing.wait_all_tasks_blocked()
    assert len((await receive(await rig.send(LARGE))).groups) == LARGE
    assert await receive(stalled) is None
    assert len((await receive(later)).groups) == LARGE
    while left:
        part = await reading.receive_some()
        assert part
        left -= len(part)
    assert (trio.current_time(), rig.dispatcher.unsent.size_bytes) == (0, 0)


async def test_a_response_above_the_memory_limit_is_still_sent(rig, autojump_clock, monkeypatch):
    monkeypatch.setattr(large_responses, "UNSENT_BYTES_MAX", 1)
    assert len((await receive(await rig.send(LARGE))).groups) == LARGE


@pytest.mark.parametrize("is_cacheable", [False, True])
async def test_a_large_response_does_not_wait_for_those_of_another_api(
    rig, autojump_clock, is_cacheable
):
    rig.cluster.add_topic("b", LARGE, replicas=(1, 2, 3))
    if not is_cacheable:
        rig.dispatcher.intercept(ApiKey.FETCH, print)
    streams = [await rig.send(LARGE, then="wait") for _ in range(2)]
    await trio.testing.wait_all_tasks_blocked()
    frame = memoryview(framed(MetadataRequest(topics=None), 12, 1))[4:]
    answer = await rig.dispatcher.dispatch(frame, connection())
    assert trio.current_time() == 0
    assert answer.is_large
    rig.gate.set()
    assert [len((await receive(each)).groups) for each in streams] == [LARGE] * 2
