"""The connections of a node to the others of its quorum."""

from functools import partial
from typing import TYPE_CHECKING

import pytest
import trio
import trio.testing

from kbroker.broker.node.channels.peers import Peers
from kbroker.compat.kit.frames import sized
from kbroker.controller.raft.effects import Ask, Unanswered
from kbroker.controller.raft.messages import EndQuorumEpoch
from kbroker.controller.raft.voters import Endpoint, ReplicaKey
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.end_quorum_epoch import EndQuorumEpochResponse
from tests.kbroker.client.peer import Peer, api_versions
from tests.sim.simulator.network import MemoryNetwork

if TYPE_CHECKING:
    from kbroker.client.connection import Connect
    from kbroker.common.network.transport import Stream

HERE, THERE = Endpoint("node2", 9092), Endpoint("node2", 9094)
ASK = Ask(7, Endpoint("nowhere", 9093), EndQuorumEpoch(1, 1, (ReplicaKey(2),)))


def peers_on(connect: Connect) -> Peers:
    return Peers(
        connect,
        connect,
        cluster_id="c",
        node_id=1,
        listener="CONTROLLER",
        request_timeout_ms=1000,
        fetch_max_wait_ms=500,
    )


async def test_raft_requests_are_dropped_after_the_peer_connections_have_stopped() -> None:
    """The driver may still finish a turn when its connections are closed already."""
    peers = peers_on(MemoryNetwork().open_stream)
    heard: list[object] = []
    refused: list[Endpoint] = []

    async def receive(event: object) -> None:
        heard.append(event)

    async with trio.open_nursery() as nursery:
        await nursery.start(peers.run, receive, refused.append)
        peers.ask(ASK)
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    peers.ask(ASK)
    assert heard == [Unanswered(7)]
    assert refused == [ASK.to]


@pytest.mark.parametrize(
    ("closes_after_s", "is_refused"), [(None, False), (0.1, True), (0.3, False)]
)
async def test_a_peer_counts_as_dead_only_if_all_its_listeners_refuse_connections_in_time(
    autojump_clock: trio.testing.MockClock, closes_after_s: float | None, is_refused: bool
) -> None:
    """An exiting process closes its listeners one by one. A much later close does not count."""
    network = MemoryNetwork()
    for each in (HERE, THERE):
        network.bind(*each)[0].start(1)
    peers = peers_on(network.open_stream)
    refused: list[float] = []
    accepted = trio.Event()

    async def receive(_event: object) -> None:
        raise AssertionError("nobody was asked")

    async with trio.open_nursery() as nursery:
        await nursery.start(peers.run, receive, lambda _where: None)
        network.forget(HERE)
        peers.look(
            [HERE, THERE],
            accepted=accepted.set,
            refused=lambda: refused.append(trio.current_time()),
            tried=lambda: None,
            patience_s=0.05,
        )
        began_s = trio.current_time()
        if closes_after_s is not None:
            await trio.sleep(closes_after_s)
            network.forget(THERE)
        await trio.sleep(1)
        nursery.cancel_scope.cancel()
    expected = [pytest.approx(closes_after_s, abs=0.02)] if is_refused else []
    assert [at_s - began_s for at_s in refused] == expected
    assert accepted.is_set()


async def test_an_address_that_is_out_of_reach_does_not_hide_one_that_accepts(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """A listener for outside clients may have an address that the controller cannot reach."""
    network = MemoryNetwork()
    network.bind(*THERE)[0].start(1)

    async def connect(host: str, port: int) -> Stream:
        if (host, port) == HERE:
            await trio.sleep_forever()
        return await network.open_stream(host, port)

    async def receive(_event: object) -> None:
        raise AssertionError("nobody was asked")

    peers, accepted, refused = peers_on(connect), trio.Event(), trio.Event()
    async with trio.open_nursery() as nursery:
        await nursery.start(peers.run, receive, lambda _where: None)
        peers.look(
            [HERE, THERE],
            accepted=accepted.set,
            refused=refused.set,
            tried=lambda: None,
            patience_s=0.2,
        )
        await trio.sleep(1)
        nursery.cancel_scope.cancel()
    assert (accepted.is_set(), refused.is_set()) == (True, False)


async def test_a_long_patience_does_not_prolong_a_probe(autojump_clock):
    async def connect(_host, _port):
        await trio.sleep_forever()

    peers, tried = peers_on(connect), trio.Event()
    async with trio.open_nursery() as nursery:
        await nursery.start(peers.run, None, None)
        peers.look([HERE], accepted=pytest.fail, refused=pytest.fail, tried=tried.set, patience_s=5)
        await trio.sleep(0.21)
        nursery.cancel_scope.cancel()
    assert tried.is_set()


async def test_a_busy_node_reaches_a_listener_before_its_probe_has_had_its_time(mock_clock):
    network = MemoryNetwork()
    network.bind(*HERE)[0].start(1)

    async def connect(host, port):
        for _ in range(12):  # as many turns as a real connection takes
            await trio.lowlevel.checkpoint()
        return await network.open_stream(host, port)

    peers, seen = peers_on(connect), []
    notes = {name: partial(seen.append, name) for name in ("accepted", "refused", "tried")}
    async with trio.open_nursery() as nursery:
        await nursery.start(peers.run, None, None)
        peers.look([HERE], patience_s=0.2, **notes)
        for _ in range(100):
            mock_clock.jump(0.1)
            await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    assert seen.index("accepted") < seen.index("tried")


@pytest.mark.parametrize(
    ("served", "connections"), [({ApiKey.END_QUORUM_EPOCH: (0, 1)}, 1), ({}, 2)]
)
async def test_a_peer_that_returns_an_unusable_response_leaks_no_connection(
    served: dict[int, tuple[int, int]], connections: int
) -> None:
    """The peer belongs to another cluster, or is not a controller."""

    def answer(key: int, version: int, correlation_id: int) -> bytes:
        if key == ApiKey.API_VERSIONS:
            return api_versions(correlation_id, version, served)
        response = EndQuorumEpochResponse(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID)
        header = frame.response_header(key, version, correlation_id)
        return sized(header + codec.encode(response, version))

    connected: list[Peer] = []

    async def connect(_host: str, _port: int) -> Stream:
        await trio.lowlevel.checkpoint()
        connected.append(Peer(answer))
        return connected[-1]

    peers = peers_on(connect)
    heard: list[object] = []

    async def receive(event: object) -> None:
        heard.append(event)

    async with trio.open_nursery() as nursery:
        await nursery.start(peers.run, receive, lambda _where: None)
        for _ in range(2):
            peers.ask(ASK)
            await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    assert heard == [Unanswered(7), Unanswered(7)]
    assert [peer.is_closed for peer in connected] == connections * [True]


async def test_a_connection_that_opens_after_its_request_was_superseded_is_used_again(
    autojump_clock,
):
    """Opening takes two seconds, and a new request supersedes the last one every 0.9 seconds."""
    asked, connected, answered = [], [], []

    def answer(key, version, correlation_id):
        if key == ApiKey.API_VERSIONS:
            return api_versions(correlation_id, version, {ApiKey.END_QUORUM_EPOCH: (0, 1)})
        asked.append(trio.current_time())
        header = frame.response_header(key, version, correlation_id)
        return sized(header + codec.encode(EndQuorumEpochResponse(), version))

    async def connect(_host, _port):
        await trio.sleep(2)
        connected.append(Peer(answer))
        return connected[-1]

    async def receive(event):
        answered.append(event.token)

    peers = peers_on(connect)
    async with trio.open_nursery() as nursery:
        await nursery.start(peers.run, receive, lambda _where: None)
        for token in range(4):
            peers.ask(ASK._replace(token=token))
            await trio.sleep(0.9)
        await trio.sleep(5)
        assert asked == [pytest.approx(2.7)]
        assert sorted(answered) == [0, 1, 2, 3]
        assert [peer.is_closed for peer in connected] == [False, True]
        nursery.cancel_scope.cancel()
    assert all(peer.is_closed for peer in connected)


async def test_a_connection_may_take_longer_to_open_than_a_response_to_arrive(autojump_clock):
    """TLS needs several round trips on a link that is just fast enough for a request."""
    opened = []

    async def connect(_host, _port):
        await trio.sleep(4)
        served = {ApiKey.END_QUORUM_EPOCH: (0, 1)}
        opened.append(Peer(lambda _key, version, number: api_versions(number, version, served)))
        return opened[-1]

    async def receive(_event):
        pass

    peers = peers_on(connect)
    async with trio.open_nursery() as nursery:
        await nursery.start(peers.run, receive, lambda _where: None)
        peers.ask(ASK)
        await trio.sleep(5)
        nursery.cancel_scope.cancel()
    assert len(opened) == 1
