"""The tap before a leader's real handlers: what a request costs, and what the journal gets."""

import sys
from math import inf

import pytest
import trio
import trio.testing

from kbroker.broker.apis import APIS
from kbroker.broker.requests.fetch_reader import FetchReader
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.client.connection import NODE_CLIENT_ID
from kbroker.common.security.principal import CONTROL
from kbroker.compat.kit.frames import request_frame, sized
from kbroker.harness.control.agent.tap import Tap
from kbroker.harness.control.journal import ITEMS_MAX, body_of
from kbroker.harness.control.rules import REQUEST, Effect, FaultRule
from kbroker.harness.control.targets import Filter
from kbroker.wire import codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from tests.kbroker.broker.broker_parts import connection
from tests.kbroker.broker.cluster_image import topic_id
from tests.kbroker.broker.handlers.fetching import fill, only, request, wanted
from tests.kbroker.broker.server.harness import REQUEST_BYTES_MAX
from tests.kbroker.broker.server.leader import TIMEOUT_S, VERSION, Leader, poll, replicate, write

# The calls of Python functions that the tap may add to a request. Converting it would exceed them.
ADDED_CALLS_MAX = 16


class OpenNetwork:
    """These clients have no sockets, and so never hang up."""

    def is_connected(self, _connection):
        return True


class Tapped(Leader):
    def __init__(self, directory, nursery):
        super().__init__(directory, nursery)
        self.tap = Tap(OpenNetwork(), self._call_hub)
        self.tap.install(self.dispatcher, self.services)

    async def _call_hub(self, name, arguments):
        return 1, True  # every rule hits

    def entries(self):
        return [e.fields() | {"targets": e.targets} for e in self.tap.journal.find(Filter(), None)]

    def outcomes(self):
        return [(each["outcome"], each["errors"]) for each in self.entries()]


@pytest.fixture
async def leader(tmp_path, nursery):
    return Tapped(tmp_path, nursery)


def frame_of(message, version=VERSION, client_id="test"):
    return memoryview(bytearray(request_frame(message, version, 1, client_id)))


def calls_of(dispatcher, message):
    """Return the names of the functions that a request calls, once its codecs are compiled."""
    client, calls = connection(), []
    frames = [frame_of(message) for _ in range(3)]
    for frame in frames[1:]:
        dispatcher.dispatch(frame, client)
    sys.setprofile(lambda at, event, _: event == "call" and calls.append(at.f_code.co_name))
    try:
        dispatcher.dispatch(frames[0], client)
    finally:
        sys.setprofile(None)
    return calls


@pytest.mark.parametrize("message", [write(acks=1, topic="u"), request(wanted(), topic="u")])
async def test_a_request_that_no_rule_wants_costs_only_a_few_calls(leader, message):
    fill(leader.add("u"), 1)
    plain = calls_of(Dispatcher(APIS, REQUEST_BYTES_MAX, leader.services), message)
    tapped = calls_of(leader.dispatcher, message)
    assert 0 < len(tapped) - len(plain) <= ADDED_CALLS_MAX, tapped
    assert leader.outcomes() == [("done", [])] * 3


async def test_a_long_poll_a_replicated_write_and_a_follower_wait_without_a_task(leader):
    consumer, producer, follower = leader.connect(), leader.connect(), leader.connect()
    await consumer.send(poll())
    await producer.send(write())
    leader.add("u", replicas=leader.partition.replicas)
    fetch = poll(topic="u", replica_id=2)
    await follower.stream.send_all(sized(request_frame(fetch, VERSION, 1, NODE_CLIENT_ID)))
    await trio.testing.wait_all_tasks_blocked()
    assert len(leader.shared.purgatory) == 3
    assert leader.outcomes() == [("pending", [])] * 2
    await replicate(leader.partition, 1)
    assert await producer.produced() == [(0, 0)]
    assert only(await consumer.receive(FetchResponse)).records
    assert leader.outcomes() == [("done", [])] * 2


@pytest.mark.parametrize("partitions", [2, ITEMS_MAX + 1])
@pytest.mark.parametrize("version", [7, 13])  # with the topic's name, and with its id
@pytest.mark.parametrize("is_fetch", [False, True])
async def test_an_entry_that_is_read_later_shows_the_request_as_it_arrived(
    leader, is_fetch, version, partitions
):
    leader.add("u")
    if is_fetch:
        message = request(*(wanted(index=index) for index in range(partitions)))
        message.topics[:0] = request(wanted(), topic="u").topics
    else:
        message = write(*range(partitions), acks=1)
        message.topic_data[0].topic_id = topic_id("t")
        message.topic_data[0].partition_data[1].records = None
        message.topic_data[:0] = write(topic="u").topic_data
        message.topic_data[0].topic_id = topic_id("u")
    frame = frame_of(message, version)
    leader.dispatcher.dispatch(frame, connection())
    leader.services.image.topics_by_id.clear()
    (entry,) = leader.entries()
    arrived = codec.decode(type(message), version, codec.encode(message, version))
    assert entry["body"] == body_of(arrived, version)
    targets = [(None, "u", 0, None), *((None, "t", index, None) for index in range(partitions))]
    assert entry["targets"] == targets[:ITEMS_MAX]
    assert entry["errors"] == ["UNKNOWN_TOPIC_OR_PARTITION"]


async def test_an_entry_has_the_error_of_a_whole_fetch_and_its_principal_as_text(leader):
    message = poll()
    message.session_id, message.session_epoch = 7, 1
    await leader.connect().send(message)
    assert leader.outcomes() == [("done", ["FETCH_SESSION_ID_NOT_FOUND"])]
    assert leader.entries()[0]["principal"] == "User:ANONYMOUS"


async def test_an_entry_does_not_keep_the_buffer_of_its_records(leader):
    buffer = frame_of(write(acks=1)).obj
    leader.dispatcher.dispatch(memoryview(buffer), connection())
    buffer.clear()  # raises BufferError while there is a view of it
    assert leader.entries()[0]["body"]["topic_data"][0]["partition_data"][0]["records"]["bytes"]


async def test_an_entry_shows_a_fetch_as_it_was_before_a_rule_changed_it(leader):
    leader.tap.rules = {1: FaultRule(REQUEST, Filter("Fetch"), Effect(max_bytes=1))}
    await leader.connect().send(poll(max_bytes=1000))
    (entry,) = leader.entries()
    assert (entry["faults"], entry["body"]["max_bytes"]) == ([1], 1000)


async def test_the_hubs_own_request_is_served_despite_faults_and_is_not_in_the_journal(leader):
    effect = Effect(error="NOT_ENOUGH_REPLICAS")
    leader.tap.rules = {1: FaultRule(REQUEST, Filter("Produce"), effect)}
    hub = leader.connect(principal=CONTROL)
    await hub.send(write(acks=1))
    assert await hub.produced() == [(ErrorCode.NONE, 0)]
    assert leader.entries() == []


@pytest.mark.parametrize("is_internal_rule", [False, True])
async def test_another_nodes_request_is_hit_only_by_an_internal_rule_and_is_not_in_the_journal(
    leader, is_internal_rule
):
    effect = Effect(error="NOT_ENOUGH_REPLICAS")
    leader.tap.rules = {1: FaultRule(REQUEST, Filter("Produce"), effect, is_internal_rule)}
    leader.tap.is_refusing = True  # only clients are refused
    node = leader.connect()
    await node.stream.send_all(sized(request_frame(write(acks=1), VERSION, 1, NODE_CLIENT_ID)))
    expected = (ErrorCode.NOT_ENOUGH_REPLICAS, -1) if is_internal_rule else (ErrorCode.NONE, 0)
    assert await node.produced() == [expected]
    assert leader.entries() == []


async def test_a_rule_does_not_hit_a_request_that_is_already_waiting(leader):
    client = leader.connect()
    await client.send(write())
    leader.tap.rules = {1: FaultRule(REQUEST, Filter("Produce"), Effect(disconnect="after"))}
    await replicate(leader.partition, 1)
    assert await client.produced() == [(0, 0)]


@pytest.mark.parametrize("is_committed", [True, False])
async def test_a_response_that_becomes_due_in_a_pause_is_sent_unchanged_after_it(
    leader, autojump_clock, is_committed
):
    client = leader.connect()
    await client.send(write())
    leader.tap.pause.set(True)
    await replicate(leader.partition, int(is_committed))
    await trio.sleep(2 * TIMEOUT_S)
    await replicate(leader.partition, 1)
    assert leader.outcomes() == [("pending", [])]
    leader.tap.pause.set(False)
    timed_out = ErrorCode.REQUEST_TIMED_OUT
    assert await client.produced() == [(0, 0) if is_committed else (timed_out, -1)]
    assert leader.outcomes() == [("done", [] if is_committed else [timed_out.name])]
    assert (trio.current_time(), leader.tap.pause.held) == (2 * TIMEOUT_S, {})


@pytest.mark.parametrize("is_held", [True, False])
async def test_a_waiting_request_whose_connection_closes_is_noted_as_disconnected(leader, is_held):
    client = leader.connect()
    await client.send(poll())
    if is_held:
        leader.tap.pause.set(True)
        leader.partition.wake()
        await trio.testing.wait_all_tasks_blocked()
    client.served.close()
    assert leader.outcomes() == [("disconnected", [])]
    assert not leader.partition._listeners
    assert not leader.tap.pause.held


async def test_a_bug_in_a_delayed_response_is_noted_as_its_error(leader, monkeypatch):
    client = leader.connect()
    await client.send(poll())
    monkeypatch.setattr(FetchReader, "respond", lambda _: 1 / 0)
    leader.partition.wake()
    assert (await client.receive(FetchResponse)).error_code == ErrorCode.UNKNOWN_SERVER_ERROR
    assert leader.outcomes() == [("done", ["UNKNOWN_SERVER_ERROR"])]


async def test_a_request_in_a_task_whose_connection_closes_is_noted_as_disconnected(leader):
    leader.tap.pause.set(True)
    client = leader.connect()
    await client.send(write())
    client.served.close()
    await trio.testing.wait_all_tasks_blocked()
    assert leader.outcomes() == [("disconnected", [])]


@pytest.mark.parametrize("client_id", ["test", NODE_CLIENT_ID])
async def test_a_request_that_arrives_in_a_pause_has_no_effect_until_after_it(leader, client_id):
    leader.tap.pause.set(True)
    client = leader.connect()
    await client.stream.send_all(sized(request_frame(write(acks=1), VERSION, 1, client_id)))
    leader.tap.pause.set(True)  # as every change of the hub's state does
    await trio.testing.wait_all_tasks_blocked()
    assert leader.partition.log_end_offset == 0
    leader.tap.pause.set(False)
    assert await client.produced() == [(0, 0)]


@pytest.mark.parametrize("is_held", [True, False])
async def test_a_response_that_must_wait_longer_is_neither_due_nor_late(leader, is_held):
    """Otherwise a task that waits for it, as with a quota, would never yield."""
    fill(leader.partition, 1, 1)
    message = poll(min_bytes=leader.partition.log_size)
    delayed = leader.dispatcher.dispatch(frame_of(message), connection())
    deadline_s = inf if is_held else delayed.deadline_s
    leader.tap.pause.set(is_held)
    await replicate(leader.partition, 1)
    assert delayed.is_due
    assert not delayed.try_complete(is_expired=is_held)
    assert (delayed.is_due, delayed.deadline_s) == (False, deadline_s)


async def test_an_entry_of_a_produce_names_its_transactional_id(leader):
    message = write(acks=1)
    message.transactional_id = "copier"
    await leader.connect().send(message)
    (entry,) = leader.tap.journal.find(Filter(transactional_id="copier"), None)
    assert entry.body["transactional_id"] == "copier"


@pytest.mark.parametrize(("partitions", "is_converted"), [(10, False), (50, True)])
@pytest.mark.parametrize("api", ["Fetch", "Produce"])
async def test_only_a_request_for_few_partitions_is_left_for_the_reader_to_convert(
    leader, api, partitions, is_converted
):
    if api == "Fetch":
        message = request(*(wanted(index=index) for index in range(partitions)))
    else:
        message = write(*range(partitions), acks=1)
    leader.dispatcher.dispatch(frame_of(message), connection())
    assert isinstance(leader.tap.journal.newest(api).request, bytes) is is_converted
