"""A Metadata response that takes several turns shows one moment, and is never cached stale."""

from itertools import count

import pytest
import trio

from kbroker.broker.handlers import metadata
from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.turns import driver
from kbroker.turns.steps import LARGE_ENTRIES
from kbroker.wire import codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from kbroker.wire.records.partition_change_record import PartitionChangeRecord
from kbroker.wire.records.unregister_broker_record import UnregisterBrokerRecord
from tests.kbroker.broker.cluster_image import topic_id
from tests.kbroker.broker.turn_probe import at_each_turn

from .harness import framed
from .metadata_broker import CLIENTS, Broker, three_brokers

PARTITIONS = 2 * LARGE_ENTRIES


@pytest.fixture(autouse=True)
def turns_of_16_steps(monkeypatch):
    monkeypatch.setattr(driver, "current_time", count(step=driver.TURN_S / 15.5).__next__)


def large_cluster():
    cluster = three_brokers()
    for name in "bc":
        cluster.add_topic(name, PARTITIONS, replicas=(1, 2, 3))
    return cluster


async def response_to(outcome):
    answer = await outcome if isinstance(outcome, DelayedOperation) else outcome
    content = answer if isinstance(answer, bytes) else b"".join(answer.chunks)
    assert int.from_bytes(content[:4]) == len(content) - 4
    return codec.decode(MetadataResponse, 12, content, 9)


async def response_during(outcome, change):
    """Return a response, and the number of its turns. `change(turn)` runs before each."""
    responses, turns = [], count()

    async def wait():
        responses.append(await response_to(outcome))

    await at_each_turn(wait(), lambda: change(next(turns)))
    return responses[0], next(turns)


def elect(cluster, leader):
    """Change the leader of the very first and the very last partition in one batch."""
    cluster.replay(
        PartitionChangeRecord(partition_id=0, topic_id=topic_id("b"), leader=leader),
        PartitionChangeRecord(partition_id=PARTITIONS - 1, topic_id=topic_id("c"), leader=leader),
    )


def leaders(response):
    return {
        (each.leader_id, each.leader_epoch)
        for each in (response.topics[1].partitions[0], response.topics[-1].partitions[-1])
    }


@pytest.mark.parametrize("turn", range(1, 8))
async def test_a_change_in_any_turn_is_shown_whole_or_not_at_all_and_the_next_response_has_it(turn):
    cluster = large_cluster()
    broker = Broker(cluster)
    during, turns = await response_during(broker.ask(""), lambda n: n == turn and elect(cluster, 2))
    assert turns > turn + 1
    assert leaders(during) in ({(1, 7)}, {(2, 8)})
    assert leaders(await response_to(broker.ask(""))) == {(2, 8)}


async def test_an_outdated_response_is_not_cached_after_another_request_has_seen_the_change():
    cluster = large_cluster()
    broker = Broker(cluster)

    def change(turn):
        if turn == 6:
            elect(cluster, 2)
            assert type(broker.ask("a")) is bytes

    assert leaders((await response_during(broker.ask(""), change))[0]) == {(1, 7)}
    assert leaders(await response_to(broker.ask(""))) == {(2, 8)}


async def test_a_response_is_of_one_moment_although_the_metadata_change_in_every_turn(monkeypatch):
    monkeypatch.setattr(driver, "TURN_S", 0)  # so that even copying them takes several turns
    cluster = large_cluster()
    response, _ = await response_during(
        Broker(cluster).ask(""), lambda n: elect(cluster, 1 + n % 3)
    )
    assert len(leaders(response)) == 1


async def test_a_topic_and_a_broker_that_go_while_a_response_is_built_are_still_in_it():
    cluster = large_cluster()
    expected = await response_to(Broker(cluster).ask(""))

    def remove(turn):
        if turn == 6:
            cluster.remove_topic("c")
            epoch = cluster.image.brokers[3].epoch
            cluster.replay(UnregisterBrokerRecord(broker_id=3, broker_epoch=epoch))

    assert (await response_during(Broker(cluster).ask(""), remove))[0] == expected
    assert 3 not in cluster.image.brokers


async def test_an_id_that_the_access_rule_saw_as_unknown_stays_unknown():
    cluster = large_cluster()
    request = MetadataRequest(topics=[MetadataRequestTopic(topic_id=topic_id(n)) for n in "bx"])
    dispatcher = Broker(cluster, has_authorizer=True).dispatcher
    outcome = dispatcher.dispatch(memoryview(framed(request, 12, 1))[4:], CLIENTS[0])
    cluster.add_topic("x")
    response = await response_to(outcome)
    assert [(each.name, each.error_code) for each in response.topics] == [
        (None, ErrorCode.UNKNOWN_TOPIC_ID),
        ("b", ErrorCode.NONE),
    ]


@pytest.mark.parametrize("has_authorizer", [False, True])
async def test_metadata_that_many_clients_request_at_once_is_built_once(
    has_authorizer, monkeypatch
):
    built, found = [], []
    respond = metadata._Answer.response
    monkeypatch.setattr(metadata._Answer, "response", lambda self: built.append(1) or respond(self))
    cluster = large_cluster()
    broker = Broker(cluster, has_authorizer)

    async def receive(outcome):
        found.append(await response_to(outcome))

    async with trio.open_nursery() as nursery:
        for _ in range(4):
            nursery.start_soon(receive, broker.ask(""))
        elect(cluster, 3)
    await receive(broker.ask(""))
    assert [each.topics for each in found] == [found[0].topics] * 5
    assert leaders(found[0]) == {(3, 8)}
    assert len(built) == 1


async def test_a_small_response_that_is_filtered_in_turns_is_cached_unless_stale(monkeypatch):
    monkeypatch.setattr(driver, "TURN_S", 0)
    cluster = three_brokers()
    for number in range(LARGE_ENTRIES - 100):
        cluster.add_topic(f"t{number}", 1, replicas=(1,))
    broker = Broker(cluster, has_authorizer=True)
    filtering = broker.ask("")
    cluster.add_topic("new", 1, replicas=(1,))
    await response_to(filtering)
    assert "new" in {topic.name for topic in (await response_to(broker.ask(""))).topics}
    again = broker.ask("")
    assert len((await response_to(again)).topics) == len(cluster.image.topics)
    assert isinstance(again, bytes)
