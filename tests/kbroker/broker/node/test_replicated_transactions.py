"""Transactions whose coordinator and partition leaders are on different nodes, which may fail."""

from contextlib import AsyncExitStack, asynccontextmanager
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdResponse
from kbroker.wire.messages.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from tests.kbroker.broker.transactional import EXPLICIT, Producer, read_committed
from tests.kit.seeds import full_after_first
from tests.sim.simulator.broker import Caller
from tests.sim.simulator.cluster import DATA, PORT, simulate

from .fencing import fence_together
from .replicated import BROKERS, CONTROLLER, TOPIC, create_on, in_sync, others, reassign
from .spread_transactions import (
    assert_markers_arrive,
    begin,
    committed,
    end,
    is_whole,
    led_by_others,
)
from .transacting import LIMIT_S, NAME, calling, coordinator, settings

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from tests.sim.simulator.cluster import SimCluster


@pytest.mark.parametrize("version", [11, 12])
@pytest.mark.parametrize("is_commit", [True, False])
def test_transaction_markers_reach_partition_leaders_on_other_nodes(
    version: int, is_commit: bool
) -> None:
    assert_markers_arrive(version, is_commit=is_commit)


def test_a_record_outside_a_transaction_fails_verification_at_a_remote_coordinator() -> None:

    async def story(cluster: SimCluster) -> None:
        producer = await begin(cluster, 12)
        where = await end(cluster, producer, 12, is_commit=True)
        await trio.sleep(1)  # until then, the coordinator asks for a retry
        for index, leader in (await led_by_others(cluster, where)).items():
            async with calling(cluster, leader) as caller:
                producer.caller = caller
                answer = await producer.send(TOPIC, b"late", index=index, version=11)
            assert answer.error_code == ErrorCode.TRANSACTION_ABORTABLE
            assert (await committed(cluster, where, index, is_whole)).high_watermark == 2

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


@asynccontextmanager
async def writing_elsewhere(cluster: SimCluster) -> AsyncIterator[tuple[Producer, int, int]]:
    """Yield a producer that is connected to the leader, its coordinator's id, and the leader's."""
    await cluster.ready()
    where = await coordinator(cluster, 1)
    leader = others(where)[0]
    await create_on(cluster, [leader])
    async with calling(cluster, where) as caller, calling(cluster, leader) as sender:
        producer = Producer(caller, NAME)
        assert await producer.init() is ErrorCode.NONE
        producer.caller = sender
        yield producer, where, leader


def test_a_topic_created_during_transaction_verification_is_not_written_to() -> None:
    """It was not added to the transaction, so it would never get a marker."""

    async def story(cluster: SimCluster) -> None:
        async with writing_elsewhere(cluster) as (producer, where, leader):
            cluster.node(where).pause()
            async with trio.open_nursery() as nursery:

                async def send() -> None:
                    answers = await producer.send_to([TOPIC, "new"], b"value")
                    assert [each.error_code for each in answers] == [
                        ErrorCode.NONE,
                        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                    ]

                nursery.start_soon(send)
                await trio.sleep(0.1)
                await create_on(cluster, [leader], name="new")
                cluster.node(where).resume()

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_a_produce_gets_a_retriable_error_while_the_coordinator_lacks_the_new_topic() -> None:
    """The other topics of the request must get a retriable error too."""

    async def story(cluster: SimCluster) -> None:
        async with writing_elsewhere(cluster) as (producer, where, leader):
            cluster.network.cut([where], [CONTROLLER])
            await create_on(cluster, [leader], name="new")
            for each in await producer.send_to([TOPIC, "new"], b"value"):
                assert ErrorCode(each.error_code).retriable, ErrorCode(each.error_code)
            cluster.network.heal()
            while True:
                answers = await producer.send_to([TOPIC, "new"], b"value")
                if not any(each.error_code for each in answers):
                    return
                await trio.sleep(0.1)

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_an_abort_gets_concurrent_transactions_until_the_previous_markers_are_written() -> None:
    """A producer with no pending writes sends the abort at once."""

    async def story(cluster: SimCluster) -> None:
        producer = await begin(cluster, 12)
        where = await coordinator(cluster, 1)
        paused = cluster.node(next(iter((await led_by_others(cluster, where)).values())))
        paused.pause()
        async with calling(cluster, where) as caller:
            producer.caller = caller
            assert await producer.end() is ErrorCode.NONE
            assert await producer.end(is_commit=False) is ErrorCode.CONCURRENT_TRANSACTIONS
            paused.resume()
            while (code := await producer.end(is_commit=False)) is not ErrorCode.NONE:
                assert code is ErrorCode.CONCURRENT_TRANSACTIONS
                await trio.sleep(0.1)

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_a_marker_stuck_below_min_isr_does_not_delay_another_transaction() -> None:
    """The leader of both gets their markers together."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1], name=TRANSACTION_STATE)
        await create_on(cluster, [2, 3], name=CONSUMER_OFFSETS)
        await create_on(cluster, [2, 3])
        await create_on(cluster, [2], name="alone")
        async with calling(cluster, 1) as caller, calling(cluster, 2) as leader:
            consuming, producing = Producer(caller, "consuming"), Producer(caller, NAME)
            assert await consuming.init() is ErrorCode.NONE
            assert await add_offsets(consuming) is ErrorCode.NONE
            assert await producing.init() is ErrorCode.NONE
            producing.caller = leader
            assert (await producing.send("alone", b"value")).error_code == 0
            producing.caller = caller
            cluster.node(3).kill()
            await in_sync(cluster, 2, 1)
            assert await consuming.end(version=EXPLICIT) is ErrorCode.NONE
            assert await producing.end() is ErrorCode.NONE
            await trio.sleep(1)
            assert (await producing.state()).transaction_state == "CompleteCommit"
            assert (await consuming.state()).transaction_state == "PrepareCommit"
            cluster.node(3).start()
            await in_sync(cluster, 2, 2)
            await trio.sleep(1)
            assert (await consuming.state()).transaction_state == "CompleteCommit"

    simulate(story, nodes=CONTROLLER, settings=demanding, limit_s=LIMIT_S)


def test_a_transaction_log_partition_below_min_isr_does_not_block_other_producers() -> None:
    """The leader verifies all producers with that coordinator, one request at a time."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1, 3], [1, 2], name=TRANSACTION_STATE)
        await create_on(cluster, [2])
        async with calling(cluster, 2) as caller, calling(cluster, 2) as other:
            served, lacking = Producer(caller, "a"), Producer(other, "b")
            async with calling(cluster, 1) as served.caller:
                lacking.caller = served.caller
                assert await served.init() is ErrorCode.NONE
                assert await lacking.init() is ErrorCode.NONE
            served.caller, lacking.caller = caller, other
            cluster.network.cut([3], [1, 2, CONTROLLER])
            # A write from before node 3 leaves the ISR is not committed either.
            for _ in range(2):
                answer = await lacking.send(TOPIC, b"value")
                assert answer.error_code == ErrorCode.NOT_ENOUGH_REPLICAS
            async with trio.open_nursery() as nursery:
                nursery.start_soon(lacking.send, TOPIC, b"value")
                with trio.fail_after(1):
                    assert (await served.send(TOPIC, b"value")).error_code == 0

    simulate(story, nodes=CONTROLLER, settings=demanding, limit_s=LIMIT_S)


def test_a_lagging_transaction_log_replica_does_not_time_out_other_producers() -> None:
    """A replica may lag for a long time before it leaves the ISR."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1, 3], [1, 2], name=TRANSACTION_STATE)
        await create_on(cluster, [2])
        async with AsyncExitStack() as stack:
            producers = []
            for name in ("b", "d", "a"):  # "a" does not need the third node
                producer = Producer(await stack.enter_async_context(calling(cluster, 1)), name)
                assert await producer.init() is ErrorCode.NONE
                producer.caller = await stack.enter_async_context(calling(cluster, 2))
                producers.append(producer)
            *lacking, served = producers
            cluster.network.cut([3], [1, 2, CONTROLLER])
            async with trio.open_nursery() as nursery:
                for producer in lacking:
                    nursery.start_soon(producer.send, TOPIC, b"value")
                    await trio.sleep(1)
                assert (await served.send(TOPIC, b"value")).error_code == 0

    def patient(node_id: int) -> dict[str, str]:
        return {
            **settings(node_id),
            "broker.session.timeout.ms": "100000",
            "replica.lag.time.max.ms": "100000",
        }

    simulate(story, nodes=CONTROLLER, settings=patient, limit_s=LIMIT_S)


def test_list_and_describe_transactions_show_the_committed_state_without_waiting() -> None:
    """They must not wait for uncommitted changes, because the ISR may be too small for hours."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1, 3], name=TRANSACTION_STATE)
        await create_on(cluster, [2])
        async with calling(cluster, 1) as caller:
            producer = Producer(caller, NAME)
            assert await producer.init() is ErrorCode.NONE
            cluster.network.cut([3], [1, 2, CONTROLLER])
            assert await producer.add(TOPIC, 0) == [ErrorCode.COORDINATOR_NOT_AVAILABLE]
            with trio.fail_after(1):
                listed = await caller.call(ListTransactionsRequest(), ListTransactionsResponse, 1)
                assert [each.transaction_state for each in listed.transaction_states] == ["Empty"]
                assert (await producer.state()).transaction_state == "Empty"
            cluster.network.heal()
            await trio.sleep(5)
            assert (await producer.state()).transaction_state == "Ongoing"

    simulate(story, nodes=CONTROLLER, settings=demanding, limit_s=LIMIT_S)


def demanding(node_id: int) -> dict[str, str]:
    return {**settings(node_id), "min.insync.replicas": "2"}


async def add_offsets(producer: Producer) -> ErrorCode:
    """Send AddOffsetsToTxn for a group and return the error code."""
    request = producer.add_group_request("group")
    answer = await producer.caller.call(request, AddOffsetsToTxnResponse, 3)
    return ErrorCode(answer.error_code)


@pytest.mark.parametrize("seed", full_after_first(range(3)))
def test_a_new_coordinator_completes_a_transaction_that_the_old_one_committed(seed: int) -> None:
    """A leader is paused until the coordinator that would send it the marker is dead."""

    async def story(cluster: SimCluster) -> None:
        producer = await begin(cluster, 12)
        where = await coordinator(cluster, 1)
        led = await led_by_others(cluster, where)
        paused = next(iter(led.values()))
        cluster.node(paused).pause()
        assert await end_through(cluster, producer, where) is ErrorCode.NONE
        cluster.node(where).kill()
        cluster.node(paused).resume()
        for index in led:
            found = await committed(cluster, paused, index, is_whole)
            assert found.records
            assert not found.aborted_transactions
        assert await coordinator(cluster, paused) != where

    simulate(story, nodes=CONTROLLER, settings=settings, seed=seed, limit_s=LIMIT_S)


async def end_through(cluster: SimCluster, producer: Producer, where: int) -> ErrorCode:
    async with calling(cluster, where) as caller:
        producer.caller = caller
        return await producer.end()


def test_a_new_coordinator_aborts_a_transaction_that_times_out() -> None:
    async def story(cluster: SimCluster) -> None:
        await begin(cluster, 12, timeout_ms=5_000)
        where = await coordinator(cluster, 1)
        (through, *_), led = others(where), await led_by_others(cluster, where)
        cluster.node(where).kill()
        for index in led:
            found = await committed(cluster, through, index, is_whole)
            assert len(found.aborted_transactions or ()) == 1

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_a_restarted_coordinator_writes_nothing_in_its_old_leader_epoch() -> None:
    """The metadata names it as the leader until its old session ends, and a timeout falls due.

    If it has lost the tail of its log, its writes would diverge from its followers' logs.
    """

    async def story(cluster: SimCluster) -> None:
        await begin(cluster, 12, timeout_ms=2_000)
        node = cluster.node(await coordinator(cluster, 1))
        path = f"{DATA}/{TRANSACTION_STATE}-0/{0:020}.log"
        before = bytes(node.disk.seen(path))
        node.lose_power(cluster.world.rng("power"))
        node.start()
        await trio.sleep(5)
        assert not node.is_ready
        assert node.disk.seen(path) == before
        assert list(node.partitions) == []
        await cluster.ready()

    def synced(node_id: int) -> dict[str, str]:
        return {**settings(node_id), "log.flush.interval.messages": "1"}

    simulate(story, nodes=CONTROLLER, settings=synced, limit_s=LIMIT_S)


async def init_again(producer: Producer) -> ErrorCode:
    """Send InitProducerId with the current id and epoch, as a producer does after an error."""
    request = producer.init_request(producer=(producer.id, producer.epoch))
    answer = await producer.caller.call(request, InitProducerIdResponse, 5)
    return ErrorCode(answer.error_code)


async def add(producer: Producer) -> ErrorCode:
    return (await producer.add(TOPIC, 0))[0]


async def send_old(producer: Producer) -> ErrorCode:
    """Produce with v11, for which the leader only verifies that the partition was added."""
    return ErrorCode((await producer.send(TOPIC, b"value", version=11)).error_code)


@pytest.mark.parametrize("ask", [add, Producer.end, init_again, send_old])
def test_an_uncommitted_epoch_bump_on_an_isolated_coordinator_fences_no_producer(
    ask: Callable[[Producer], Awaitable[ErrorCode]],
) -> None:
    """The isolated coordinator is still reachable by clients."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        where = await coordinator(cluster, 1)
        await create_on(cluster, [where])
        async with calling(cluster, where) as caller, calling(cluster, where) as other:
            producer = Producer(caller, NAME)
            assert await producer.init() is ErrorCode.NONE
            cluster.network.cut([where], [*others(where), CONTROLLER])
            async with trio.open_nursery() as nursery:
                nursery.start_soon(Producer(other, NAME).init)
                await trio.sleep(0.1)
                code = await ask(producer)
                assert code.retriable, code
        async with calling(cluster, await coordinator(cluster, *others(where))) as caller:
            producer.caller = caller
            assert await add(producer) is ErrorCode.NONE

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_a_deposed_coordinator_does_not_mistake_a_new_commit_for_a_retry() -> None:
    """Before transaction.version 2, the commits of two transactions are the same request."""

    async def story(cluster: SimCluster) -> None:
        producer = await begin(cluster, 11)
        old = await end(cluster, producer, 11, is_commit=True)
        await trio.sleep(1)
        cluster.network.cut([old], [*others(old), CONTROLLER])
        await trio.sleep(15)
        async with calling(cluster, await coordinator(cluster, *others(old))) as producer.caller:
            assert await add(producer) is ErrorCode.NONE
        async with calling(cluster, old) as producer.caller:
            code = await producer.end(is_commit=True, version=EXPLICIT)
        assert code.retriable, code

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_no_marker_is_written_before_the_decision_is_committed() -> None:
    """Otherwise the next coordinator, which does not know the decision, could reverse it."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        where = await coordinator(cluster, 1)
        await create_on(cluster, [where])
        async with calling(cluster, where) as caller, calling(cluster, where) as reader:
            producer = Producer(caller, NAME)
            assert await producer.init() is ErrorCode.NONE
            assert (await producer.send(TOPIC, b"value")).error_code == 0
            for each in others(where):
                cluster.node(each).pause()
            async with trio.open_nursery() as nursery:
                nursery.start_soon(producer.end)
                await trio.sleep(5)
                assert (await read_committed(reader, TOPIC)).last_stable_offset == 0
                for each in others(where):
                    cluster.node(each).resume()
        assert is_whole(await committed(cluster, where, 0, is_whole))

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


PROMPT_S = 12  # a silent broker is fenced after 9 s, and a request to it times out after 30 s


async def producers_on(cluster, caller, *, topic, state):
    """Place the topic and the transaction state, and initialize three producers."""
    await create_on(cluster, topic)
    await create_on(cluster, state, name=TRANSACTION_STATE)
    await trio.sleep(0.5)
    producers = [Producer(caller, name) for name in "abc"]
    for producer in producers:
        assert await producer.init() is ErrorCode.NONE
    return producers


@pytest.mark.parametrize("how", ["fenced", "reassigned"])
def test_waiting_markers_go_to_the_next_leader_as_soon_as_a_silent_one_is_replaced(how):
    async def story(cluster):
        await cluster.ready()
        async with calling(cluster, 1) as coordinator, calling(cluster, 2) as leader:
            producers = await producers_on(cluster, coordinator, topic=[2, 3], state=[1])
            for producer in producers:
                producer.caller = leader
                assert not (await producer.send(TOPIC, b"value")).error_code
            if how == "fenced":
                cluster.node(2).pause()
            else:
                cluster.network.cut([1], [2])
            for producer in producers:
                producer.caller = coordinator
                assert await producer.end() is ErrorCode.NONE
        if how == "reassigned":
            assert await reassign(cluster, 3, [3]) is ErrorCode.NONE
        await trio.sleep(PROMPT_S if how == "fenced" else 1)
        async with calling(cluster, 3) as caller:
            assert (await read_committed(caller, TOPIC)).last_stable_offset == 6

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_waiting_produce_requests_go_on_as_soon_as_a_silent_coordinator_is_replaced():
    async def send(cluster, producer):
        async with calling(cluster, 1) as producer.caller:
            while code := (await producer.send(TOPIC, b"value")).error_code:
                assert ErrorCode(code).retriable
                await trio.sleep(0.1)

    async def story(cluster):
        await cluster.ready()
        async with calling(cluster, 2) as coordinator:
            producers = await producers_on(cluster, coordinator, topic=[1], state=[2, 3, 1])
        cluster.node(2).pause()
        with trio.fail_after(PROMPT_S):
            async with trio.open_nursery() as nursery:
                for producer in producers:
                    nursery.start_soon(send, cluster, producer)

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


@pytest.mark.parametrize("is_bumping", [False, True], ids=["keeping epochs", "bumping epochs"])
def test_no_older_epoch_commits_after_several_producers_are_fenced_at_once(
    is_bumping: bool,
) -> None:
    async def story(cluster: SimCluster) -> None:
        async def connect(node_id: int) -> Caller:
            return Caller(await cluster.here.open_stream(cluster.node(node_id).name, PORT))

        await cluster.ready()
        await create_on(cluster, list(BROKERS))
        assert await fence_together(connect, 1, TOPIC, rounds=3, is_bumping=is_bumping) == []

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)
