"""Produce requests that are appended while an earlier one of their connection waits."""

from dataclasses import replace

import pytest
import trio
import trio.testing

from kbroker.broker.apis import APIS
from kbroker.broker.requests.memory import POOLED_BUFFER_BYTES
from kbroker.broker.server.buffers import LENT_BUFFERS_MAX
from kbroker.broker.server.connection import Connection
from kbroker.broker.server.connection_state import CLOSED
from kbroker.broker.server.decoding import DECODED_AT_ONCE_BYTES_MAX
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.broker.server.sasl_session import SaslSession
from kbroker.client.connection import NODE_CLIENT_ID
from kbroker.compat.kit.frames import next_frame, request_frame, sized
from kbroker.config import BrokerConfig
from kbroker.security.authentication.sasl.servers import SaslServer
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import INT32_MAX
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.messages.produce import PartitionProduceData
from kbroker.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest
from kbroker.wire.records.client_quota_record import ClientQuotaRecord, EntityData
from tests.kbroker.broker.broker_parts import connection
from tests.kbroker.broker.cluster_image import NODE_ID
from tests.kbroker.broker.handlers.data_path import batch, partition_state
from tests.kbroker.broker.handlers.fetching import only, request, wanted
from tests.sim.simulator.network import MemoryStream, link

from .harness import REQUEST_BYTES_MAX, framed
from .leader import REPLICAS, TIMEOUT_S, VERSION, Client, Leader, poll, replicate, write

JAVA = "apache-kafka-java"
PRODUCER_ID = 7
BROKER_EPOCH = 3
SESSION_S = 2


@pytest.fixture
async def leader(tmp_path, nursery):
    leader = Leader(tmp_path, nursery)
    follow(leader)
    return leader


def follow(leader, topic="t", index=0, follower=2, client_id=NODE_CLIENT_ID):
    """Let a follower fetch a partition from its start."""
    leader.isrs.epochs[follower] = BROKER_EPOCH
    fetch = request(wanted(0, index=index), topic=topic)
    fetch.replica_state.replica_id, fetch.replica_state.replica_epoch = follower, BROKER_EPOCH
    leader.dispatcher.dispatch(memoryview(request_frame(fetch, 17, 1, client_id)), connection())


def producer(leader, software=JAVA):
    client = leader.connect()
    client.served.info.client_software_name = software
    return client


def numbered(sequence, *, values=(b"x",), producer_id=PRODUCER_ID, epoch=0, **options):
    """Build a request. `sequence` is that of partition 0, or a dict of them by partition."""
    made = write(**options)
    made.topic_data[0].partition_data = [
        PartitionProduceData(index, batch(*values, producer=(producer_id, epoch, each)))
        for index, each in (sequence if isinstance(sequence, dict) else {0: sequence}).items()
    ]
    return made


def in_transaction(made):
    made.transactional_id = "id"
    return made


def series(count, **options):
    return [numbered(sequence, **options) for sequence in range(count)]


async def results(client, count):
    return [result for _ in range(count) for result in await client.produced()]


def stored_at(offsets):
    return [(ErrorCode.NONE, offset) for offset in offsets]


@pytest.mark.parametrize("software", [JAVA, "kgo"])
@pytest.mark.parametrize("is_together", [True, False])
@pytest.mark.parametrize(("sent", "stored"), [(1, 1), (2, 1), (3, 2), (4, 3), (5, 4), (9, 4)])
async def test_a_received_batch_stays_unstored_and_at_most_four_lack_a_response(
    leader, software, is_together, sent, stored
):
    client = producer(leader, software)
    for requests in [series(sent)] if is_together else [[each] for each in series(sent)]:
        await client.send(*requests)
    assert leader.partition.log_end_offset == stored

    for answered in range(1, sent + 1):
        await replicate(leader.partition, answered)
        assert await client.produced() == stored_at([answered - 1])
        in_turn = min(answered + 1, sent)
        assert leader.partition.log_end_offset == max(in_turn, min(answered + 4, sent - 1))
    assert len(leader.shared.purgatory) == leader.shared.buffers.lent == 0


async def test_a_batch_is_stored_early_only_once_its_successor_has_arrived_whole(leader):
    client = producer(leader)
    third = framed(numbered(2), VERSION, 1)
    await client.send(*series(2))
    for byte in third:
        assert leader.partition.log_end_offset == 1
        await client.send(then=bytes([byte]))
    assert leader.partition.log_end_offset == 2


async def test_responses_that_are_ready_together_are_sent_in_one_call(leader, monkeypatch):
    client = producer(leader)
    await client.send(*series(5))
    transport, sends = type(client.served._transport), []
    send = transport.send_nowait
    monkeypatch.setattr(
        transport, "send_nowait", lambda *args, **more: sends.append(1) or send(*args, **more)
    )
    await replicate(leader.partition, 3)
    assert (await results(client, 3), len(sends)) == (stored_at(range(3)), 1)
    assert leader.partition.log_end_offset == 4


@pytest.mark.parametrize(
    "third",
    [
        numbered(3),
        numbered(1),
        numbered(2, epoch=1),
        numbered(2, producer_id=PRODUCER_ID + 1),
        numbered({1: 2}),
        numbered(2, topic="other"),
        numbered(2, acks=1),
        in_transaction(numbered(2)),
        numbered(2, values=[bytes(DECODED_AT_ONCE_BYTES_MAX)]),
        write(),
        MetadataRequest(),
    ],
    ids=[
        *("a later sequence", "the same sequence", "another epoch", "another producer"),
        *("another partition", "another topic", "acks=1", "a transaction", "a large request"),
        *("no idempotence", "another API"),
    ],
)
async def test_a_batch_waits_for_its_turn_if_what_follows_is_not_its_successor(leader, third):
    await producer(leader).send(*series(2), third)
    assert leader.partition.log_end_offset == 1


@pytest.mark.parametrize("first", [0, INT32_MAX - 3, INT32_MAX - 2])
async def test_a_successor_begins_behind_the_last_record_also_when_sequences_wrap(leader, first):
    client = producer(leader)
    await client.send(numbered(0))  # a producer that is new to an empty log must start at 0
    await replicate(leader.partition, 1)
    sequences = [(first + step) & INT32_MAX for step in (0, 2, 4)]
    await client.send(*(numbered(each, values=[b"a", b"b"], producer_id=8) for each in sequences))
    assert leader.partition.log_end_offset == 5


@pytest.mark.parametrize(
    ("later", "stored"),
    [
        ([{0: 2}], [1, 1]),
        ([{0: 2}, {0: 3}, {0: 4}], [1, 1]),
        ([{0: 2}, {1: 2}], [2, 2]),
        ([{0: 2}, {0: 3}, {1: 2}], [3, 2]),
        ([{0: 2}, {0: 3}, {0: 4}, {1: 2}], [1, 1]),  # more than a producer has in flight
    ],
)
async def test_each_batch_of_a_request_needs_a_successor_in_any_of_the_next_three(
    leader, later, stored
):
    other = leader.add("t", 1, replicas=REPLICAS)
    follow(leader, index=1)
    await producer(leader).send(*map(numbered, [{0: 0, 1: 0}, {0: 1, 1: 1}, *later]))
    assert [leader.partition.log_end_offset, other.log_end_offset] == stored


async def test_a_request_behind_another_api_waits_for_it(leader):
    await producer(leader).send(numbered(0), MetadataRequest(), *series(5)[1:])
    assert leader.partition.log_end_offset == 1


@pytest.mark.parametrize("software", ["", "librdkafka", "confluent-kafka-python"])
async def test_a_client_that_may_resend_under_a_new_epoch_is_served_in_turn(leader, software):
    await producer(leader, software).send(*series(5))
    assert leader.partition.log_end_offset == 1


async def test_a_producer_without_idempotence_has_one_request_decoded_twice(leader, monkeypatch):
    decode, decoded = leader.dispatcher.decode_produce, []
    monkeypatch.setattr(
        leader.dispatcher, "decode_produce", lambda *args: decoded.append(1) or decode(*args)
    )
    await producer(leader).send(*[write()] * 5)
    for offset in range(1, 6):
        assert leader.partition.log_end_offset == offset
        await replicate(leader.partition, offset)
    assert len(decoded) == 1


def follow_as_apache_kafka(leader):
    follow(leader, client_id="broker-2-fetcher-0")


def register_again(leader):
    leader.isrs.epochs[2] += 1  # it may be Apache Kafka now


def fence_follower(leader):
    del leader.isrs.epochs[2]


def add_replica(leader):
    leader.isrs.epochs[3] = BROKER_EPOCH
    state = partition_state(NODE_ID, (*REPLICAS, 3))
    leader.partition.apply(
        replace(
            state,
            isr=list(REPLICAS),
            partition_epoch=leader.partition.followers.partition_epoch + 1,
        )
    )


def add_fault_rule(leader):
    leader.dispatcher.intercept(ApiKey.PRODUCE, lambda asked, ctx, handle: handle(asked, ctx))


def add_quota(leader):
    entity = [EntityData(entity_type="client-id", entity_name="test")]
    leader.cluster.replay(ClientQuotaRecord(entity=entity, key="producer_byte_rate", value=1e9))


def be_strict(leader):
    leader.services.config = BrokerConfig({"node.id": str(NODE_ID), "kbroker.strict": "true"})


@pytest.mark.parametrize("sent_before", [0, 2])
@pytest.mark.parametrize(
    "change",
    [
        *(follow_as_apache_kafka, register_again, fence_follower, add_replica),
        *(add_fault_rule, add_quota, be_strict),
    ],
)
async def test_requests_take_turns_as_soon_as_a_replica_or_a_feature_needs_that(
    leader, change, sent_before
):
    client, requests = producer(leader), series(5)
    await client.send(*requests[:sent_before])
    change(leader)
    await client.send(*requests[sent_before:])
    assert leader.partition.log_end_offset == 1


async def test_one_partition_with_an_unknown_replica_keeps_its_whole_request_in_turn(leader):
    leader.add("t", 1, replicas=REPLICAS)
    await producer(leader).send(*(numbered({0: each, 1: each}) for each in range(5)))
    assert leader.partition.log_end_offset == 1


async def test_requests_take_turns_under_a_memory_limit(leader):
    dispatcher = Dispatcher(
        APIS, REQUEST_BYTES_MAX, leader.services, queued_request_bytes_max=1 << 30
    )
    leader.shared = replace(leader.shared, dispatcher=dispatcher, memory=dispatcher.memory)
    await producer(leader).send(*series(5))
    assert leader.partition.log_end_offset == 1


async def test_a_waiting_connection_reads_no_more_than_one_pooled_buffer(leader):
    client = producer(leader)
    for each in series(7, values=[bytes(POOLED_BUFFER_BYTES // 3)]):
        await client.send(each)
    assert (client.served._received.size, client.served._is_muted) == (POOLED_BUFFER_BYTES, True)
    for offset in range(7):
        await replicate(leader.partition, offset + 1)
        assert await client.produced() == stored_at([offset])


async def test_a_waiting_connection_does_not_read_while_buffers_are_scarce(leader):
    for _ in range(LENT_BUFFERS_MAX + 1):
        leader.shared.buffers.take()
    client = producer(leader)
    for each in series(5):
        await client.send(each)
    assert client.served._received.size == 0


async def logged_in(leader):
    texts = {
        "sasl.enabled.mechanisms": "PLAIN",
        "connections.max.reauth.ms": str(SESSION_S * 1000),
        "plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule "
        'required user_a="b";',
    }
    server = SaslServer(
        "SASL", SecuritySettings(texts), lambda: leader.services.image, leader.clock
    )
    near, far = link()
    shared = replace(leader.shared, dispatcher=SaslSession(server, leader.dispatcher, far))
    info = replace(connection(), client_software_name=JAVA)
    client = Client(MemoryStream(near), Connection(far, info, shared))
    await client.send(then=LOGIN)
    for _ in range(2):
        assert await next_frame(client.stream)
    return client


LOGIN = framed(SaslHandshakeRequest("PLAIN"), 1, 1) + framed(
    SaslAuthenticateRequest(b"\0a\0b"), 1, 1
)


async def test_requests_are_stored_early_after_a_login_but_not_past_a_new_one(leader):
    client, requests = await logged_in(leader), series(7)
    await client.send(*requests[:3], then=LOGIN)
    await client.send(*requests[3:])
    assert leader.partition.log_end_offset == 2
    await replicate(leader.partition, 2)
    assert leader.partition.log_end_offset == 3
    await replicate(leader.partition, 3)
    assert leader.partition.log_end_offset == 6


async def test_a_session_that_expires_during_a_wait_still_gets_its_response(leader, mock_clock):
    client, requests = await logged_in(leader), series(5)
    await client.send(*requests[:2])
    mock_clock.jump(SESSION_S)
    await client.send(*requests[2:])
    await replicate(leader.partition, 1)
    assert await client.produced() == stored_at([0])
    assert (await next_frame(client.stream), leader.partition.log_end_offset) == (None, 1)


async def test_an_early_batch_is_checked_as_usual_and_its_error_keeps_its_place(leader):
    client, requests = producer(leader), series(5)
    requests[2].topic_data[0].partition_data[0].records[-1] ^= 1
    await client.send(*requests)
    await replicate(leader.partition, 1)
    assert await client.produced() == stored_at([0])
    await replicate(leader.partition, 2)
    assert [code for code, _ in await results(client, 4)] == [
        ErrorCode.NONE,
        ErrorCode.CORRUPT_MESSAGE,
        *[ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER] * 2,
    ]


@pytest.mark.parametrize(
    "bad", [b"\xff" * 4, b"\x7f\0\0\0", sized(b"\0\0\0\x0c"), sized(bytes(11))]
)
async def test_a_malformed_request_closes_the_connection_only_after_the_earlier_responses(
    leader, bad
):
    client = producer(leader)
    await client.send(*series(3), then=bad)
    for offset in range(3):
        await replicate(leader.partition, offset + 1)
        assert await client.produced() == stored_at([offset])
    assert await next_frame(client.stream) is None


async def test_early_batches_fail_when_the_leader_changes_and_the_last_is_not_stored(leader):
    client = producer(leader)
    await client.send(*series(5))
    await replicate(leader.partition, 2)
    leader.partition.apply(partition_state(2, REPLICAS, leader_epoch=6))
    codes = [code for code, _ in await results(client, 5)]
    assert codes == [ErrorCode.NONE] * 2 + [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 3
    assert leader.partition.log_end_offset == 4


async def test_each_early_request_times_out_from_its_own_append(leader, autojump_clock):
    client, requests = producer(leader), series(3)
    await client.send(requests[0])
    await trio.sleep(1)
    await client.send(*requests[1:])
    for waited_s in (TIMEOUT_S, 1 + TIMEOUT_S, 1 + 2 * TIMEOUT_S):
        ((code, _),) = await client.produced()
        assert (code, trio.current_time()) == (ErrorCode.REQUEST_TIMED_OUT, waited_s)


async def test_followers_wait_for_no_further_batch_in_bursts_of_one_producer(
    leader, autojump_clock
):
    client, follower, requests = producer(leader), leader.connect(), series(20)
    session_id = epoch = offset = 0

    async def fetch_up_to(end_offset):
        nonlocal session_id, epoch, offset
        while offset < end_offset:
            fetch = poll(offset, session=(session_id, epoch), replica_id=2)
            await follower.stream.send_all(sized(request_frame(fetch, VERSION, 1, NODE_CLIENT_ID)))
            response = await follower.receive(FetchResponse)
            session_id, epoch = response.session_id, epoch + 1
            offset += len(only(response).records) // len(batch(b"x"))
        await replicate(leader.partition, offset)

    for first in range(0, 20, 5):
        await client.send(requests[first])
        await fetch_up_to(first + 1)
        await client.send(*requests[first + 1 : first + 5])
        assert leader.partition.log_end_offset == first + 4
        await fetch_up_to(first + 5)
    assert (await results(client, 20), trio.current_time()) == (stored_at(range(20)), 0)


async def with_a_roll_at_the_third(leader):
    """Send five requests, of which the third needs a new segment, and so the slow path."""
    leader.partition.reconfigure(LogConfig(segment_bytes=2 * len(batch(b"x"))))
    client, has_rolled = producer(leader), trio.Event()
    leader.partition.request_flush = lambda _: has_rolled.set()
    await client.send(*series(5))
    with trio.fail_after(TIMEOUT_S):
        await has_rolled.wait()  # a thread saves the leader epochs first
    await trio.testing.wait_all_tasks_blocked()
    return client


@pytest.mark.parametrize("committed", [[3], [1, 2, 3]])
async def test_nothing_is_stored_behind_an_early_request_on_the_slow_path(leader, committed):
    client = await with_a_roll_at_the_third(leader)
    for end_offset in committed:
        assert leader.partition.log_end_offset == 3
        await replicate(leader.partition, end_offset)
    assert await results(client, 3) == stored_at(range(3))
    assert leader.partition.log_end_offset == 4


async def test_a_closed_connection_leaves_no_wait_and_no_buffer_behind(leader):
    client = await with_a_roll_at_the_third(leader)
    client.served.close()
    await trio.testing.wait_all_tasks_blocked()
    assert len(leader.shared.purgatory) == leader.shared.buffers.lent == 0
    assert not any(callback.is_open for *_, callback in leader.partition._commits._heap)


async def test_a_client_that_closes_during_a_wait_does_not_free_the_buffer_of_another(leader):
    leaving, staying = producer(leader), producer(leader)
    await leaving.send(write())
    await leaving.stream.aclose()
    await trio.testing.wait_all_tasks_blocked()
    await staying.send(*series(2))
    leaving.served.close()
    assert leader.shared.buffers.lent == 1


async def test_a_stopping_connection_responds_to_its_early_requests_and_takes_no_more(leader):
    client = producer(leader)
    await client.send(*series(9))
    client.served.stop()
    for offset in range(4):
        await replicate(leader.partition, offset + 1)
        assert await client.produced() == stored_at([offset])
    assert (client.served.state, leader.partition.log_end_offset) == (CLOSED, 4)
