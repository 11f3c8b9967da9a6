"""Requests with so many array elements that they are decoded, and responded to, in turns."""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import pairwise

import pytest
import trio
import trio.testing

from kbroker.broker.handlers.produce import refuse
from kbroker.broker.requests.api import OPEN, Handler, serve
from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.broker.requests.services import CloseConnection
from kbroker.broker.server import decoding
from kbroker.broker.server.decoding import WIDE_DECODINGS_MAX
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.compat.kit.frames import request_frame
from kbroker.wire import codec
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.limits import NO_LIMITS, Limits
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseTopic,
)
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
    TopicProduceResponse,
)
from kbroker.wire.records.client_quota_record import ClientQuotaRecord, EntityData
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.kbroker.broker.cluster_image import ClusterImage
from tests.kbroker.broker.turn_probe import at_each_turn

A_TURN = decoding.WIDE_ELEMENTS  # array elements
VERSION = 3
LARGE_BYTES = 1000


@pytest.fixture(autouse=True)
def small_frames_are_large(monkeypatch):
    monkeypatch.setattr(decoding, "DECODED_AT_ONCE_BYTES_MAX", LARGE_BYTES)


def produce(count, records=b"r", acks=1):
    entries = [PartitionProduceData(index=index, records=records) for index in range(count)]
    return ProduceRequest(
        acks=acks, topic_data=[TopicProduceData(name="t", partition_data=entries)]
    )


def echo(request, _ctx=None):
    """Respond with each entry's index, and the first byte of its records as its offset."""
    answers = [
        PartitionProduceResponse(index=each.index, base_offset=each.records[0])
        for each in request.topic_data[0].partition_data
    ]
    return ProduceResponse(responses=[TopicProduceResponse("t", partition_responses=answers)])


async def echo_later(request, _ctx):
    await trio.lowlevel.checkpoint()
    return echo(request)


class Ready(DelayedOperation):
    def __init__(self, request, _ctx):
        super().__init__(0)
        self._response = echo(request)

    def try_end_wait(self, *, is_expired):
        return True

    def on_complete(self):
        return self._response

    def stop_watching(self):
        pass


def new_dispatcher(handle, kind=ProduceRequest, limits=NO_LIMITS, queued_bytes_max=-1, **services):
    api = serve(kind, VERSION, VERSION, handle, rule=OPEN)
    api = replace(api, load=lambda: Handler(handle, refuse))
    return Dispatcher(
        [api],
        1 << 30,
        new_services(**services),
        limits,
        enforces_quotas=True,
        queued_request_bytes_max=queued_bytes_max,
    )


def send(handle, request, *, limits=NO_LIMITS, cut=0):
    return send_to(new_dispatcher(handle, type(request), limits), request, cut)


def send_to(dispatcher, request, cut=0):
    """Dispatch a request, and then overwrite its buffer as a connection does."""
    content = request_frame(request, VERSION, 7, "test")
    buffer = bytearray(content[: len(content) - cut])
    outcome = dispatcher.dispatch(memoryview(buffer), connection())
    buffer[:] = bytes(len(buffer))
    return outcome


def decoded(answer, kind=ProduceResponse):
    answer = answer if isinstance(answer, bytes) else b"".join(answer.chunks)
    assert int.from_bytes(answer[:4]) == len(answer) - 4
    assert int.from_bytes(answer[4:8]) == 7
    return codec.decode(kind, VERSION, answer, 8)


@pytest.mark.parametrize("handle", [echo, echo_later, Ready])
async def test_a_wide_request_gets_its_response_although_the_buffer_is_reused(handle):
    request = produce(2 * A_TURN)
    assert decoded(await send(handle, request)) == echo(request)


@pytest.mark.parametrize("handle", [echo, echo_later, Ready])
async def test_a_wide_request_is_decoded_and_its_response_encoded_in_turns(handle, mock_clock):
    handled = []

    def noted(request, ctx):
        handled.append(ctx.is_wide)
        return handle(request, ctx)

    seen = await at_each_turn(send(noted, produce(4 * A_TURN)), lambda: len(handled))
    assert handled == [True]
    assert seen.count(0) > 4
    assert seen.count(1) > 4


async def test_no_turn_encodes_more_elements_than_its_share(mock_clock):
    encoded = []

    class Counted:
        FIELDS = ()

        def __getattr__(self, name):
            if name == "index":
                encoded.append(self)
            return getattr(PartitionProduceResponse(), name)

    def counted(request, _ctx):
        response = echo(request)
        response.responses[0].partition_responses = [Counted()] * 3 * A_TURN
        return response

    seen = await at_each_turn(send(counted, produce(3 * A_TURN)), lambda: len(encoded))
    assert 0 < max(after - before for before, after in pairwise(seen)) <= A_TURN


@pytest.mark.parametrize(("count", "records"), [(1, b"r" * 10**6), (A_TURN - 3, b"r")])
async def test_a_large_request_with_few_elements_is_served_at_once(count, records):
    def handle(request, ctx):
        assert not ctx.is_wide
        return echo(request)

    request = produce(count, records)
    assert decoded(send(handle, request)) == echo(request)


@pytest.mark.parametrize(("missing", "is_wide"), [(0, False), (1, True)])
async def test_only_a_frame_above_the_limit_is_decoded_in_turns(monkeypatch, missing, is_wide):
    request = produce(A_TURN)
    size = len(request_frame(request, VERSION, 7, "test"))
    monkeypatch.setattr(decoding, "DECODED_AT_ONCE_BYTES_MAX", size - missing)
    outcome = send(echo, request)
    assert isinstance(outcome, DelayedOperation) == is_wide
    assert decoded(await outcome if is_wide else outcome) == echo(request)


async def test_the_handler_of_a_wide_request_may_write_into_its_records():
    def handle(request, _ctx):
        request.topic_data[0].partition_data[0].records[0] = 9
        return echo(request)

    response = decoded(await send(handle, produce(2 * A_TURN)))
    assert response.responses[0].partition_responses[0].base_offset == 9


async def test_a_wide_request_may_have_no_response():
    assert await send(lambda *_: None, produce(2 * A_TURN, acks=0)) == b""


async def test_a_wide_request_that_is_cut_short_closes_the_connection():
    outcome = send(echo, produce(2 * A_TURN), cut=1)
    with pytest.raises(CloseConnection, match="malformed Produce v3"):
        await outcome


async def test_a_large_request_is_decoded_within_the_limits_of_the_release():
    with pytest.raises(CloseConnection, match="malformed Produce v3"):
        send(echo, produce(2 * A_TURN), limits=Limits(elements_max=A_TURN))


async def test_a_wide_request_that_fails_gets_the_error_for_each_entry():
    def handle(_request, _ctx):
        raise RequestError(ErrorCode.INVALID_REQUEST)

    (topic,) = decoded(await send(handle, produce(2 * A_TURN))).responses
    codes = [each.error_code for each in topic.partition_responses]
    assert codes == [ErrorCode.INVALID_REQUEST] * 2 * A_TURN


async def test_wide_metadata_requests_get_their_own_responses():
    def handle(request, _ctx):
        return MetadataResponse(topics=[MetadataResponseTopic(name=t.name) for t in request.topics])

    names = [f"t{number}" for number in range(2 * A_TURN)]
    request = MetadataRequest(topics=[MetadataRequestTopic(name=name) for name in names])
    response = decoded(await send(handle, request), MetadataResponse)
    assert [topic.name for topic in response.topics] == names


@pytest.mark.parametrize("end", ["waiting", "malformed", "cancelled"])
async def test_a_wide_request_holds_its_memory_only_until_it_is_decoded(end, nursery):
    async def wait(_request, _ctx):
        await trio.sleep_forever()

    async def receive():
        with scope, suppress(CloseConnection):
            await outcome

    request, woken, cut = produce(2 * A_TURN), [], end == "malformed"
    size = len(request_frame(request, VERSION, 7, "test")) - cut
    dispatcher = new_dispatcher(wait, queued_bytes_max=size)
    outcome, scope = send_to(dispatcher, request, cut), trio.CancelScope()
    assert not dispatcher.memory.take(1, partial(woken.append, True))
    if end == "cancelled":
        scope.cancel()
    nursery.start_soon(receive)
    await trio.testing.wait_all_tasks_blocked()
    assert woken == [True]


async def test_only_a_few_wide_requests_are_decoded_at_a_time():
    handled = []

    def noted(request, _ctx):
        handled.append(len(request.topic_data[0].partition_data) // A_TURN)

    async def receive(outcome):
        await outcome

    dispatcher = new_dispatcher(noted)
    async with trio.open_nursery() as nursery:
        for _ in range(WIDE_DECODINGS_MAX):
            nursery.start_soon(receive, send_to(dispatcher, produce(9 * A_TURN)))
        await trio.lowlevel.checkpoint()
        await trio.lowlevel.checkpoint()
        await receive(send_to(dispatcher, produce(2 * A_TURN)))
    assert handled[0] == 9


@pytest.mark.parametrize(("decoding_s", "is_throttled"), [(0, False), (10, True)])
async def test_a_request_quota_counts_the_turns_of_decoding_but_not_the_pauses(
    monkeypatch, mock_clock, decoding_s, is_throttled
):
    def slow(*arguments):
        mock_clock.jump(decoding_s)
        return (yield from decode_in_steps(*arguments))

    decode_in_steps, cluster = codec.decode_in_steps, ClusterImage()
    monkeypatch.setattr(codec, "decode_in_steps", slow)
    anybody = EntityData(entity_type="client-id", entity_name=None)
    cluster.replay(ClientQuotaRecord(entity=[anybody], key="request_percentage", value=10.0))
    outcome = send_to(new_dispatcher(echo, image=cluster.image), produce(2 * A_TURN))

    async def receive():
        assert (decoded(await outcome).throttle_time_ms > 0) == is_throttled

    await at_each_turn(receive(), lambda: mock_clock.jump(10))


@pytest.mark.parametrize(("acks", "is_throttled"), [(0, False), (1, True)])
async def test_a_produce_in_turns_is_exempt_from_the_request_quota_only_with_acks_0(
    mock_clock, acks, is_throttled
):
    clients = []

    async def slow(request, ctx):
        clients.append(ctx.connection)
        mock_clock.jump(10)
        return echo(request) if acks else None

    cluster = ClusterImage()
    anybody = EntityData(entity_type="client-id", entity_name=None)
    cluster.replay(ClientQuotaRecord(entity=[anybody], key="request_percentage", value=10.0))
    await send_to(new_dispatcher(slow, image=cluster.image), produce(1, acks=acks))
    assert (clients[0].throttled_until_s > 0) == is_throttled
