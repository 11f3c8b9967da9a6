"""A replaced transaction coordinator that does not know it yet refuses no live producer."""

import pytest
import trio

from kbroker.broker.coordinators.runtime.leadership_check import UNCOMMITTED_PROOFS_MAX
from kbroker.controller.topic_names import TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.init_producer_id import InitProducerIdResponse
from tests.kbroker.broker.transactional import EXPLICIT, Producer

from .replacing import (
    NEW,
    OLD,
    add,
    add_offsets,
    create,
    replace_coordinator,
    replica,
    run,
    until_done,
    verify,
)
from .transacting import NAME, calling


async def recover(producer):
    request = producer.init_request(producer=(producer.id, producer.epoch))
    return ErrorCode((await producer.caller.call(request, InitProducerIdResponse, 5)).error_code)


async def end_in_epoch(producer):
    return await producer.end(version=EXPLICIT)


PRODUCER_REQUESTS = [add, add_offsets, verify, end_in_epoch, Producer.end]


async def codes_at(cluster, node_id, producer, requests):
    async with calling(cluster, node_id) as producer.caller:
        return {ask.__name__: await ask(producer) for ask in requests}


@pytest.mark.parametrize("release", [None, "3.9"])
def test_a_deposed_coordinator_does_not_fence_the_newest_producer(release):
    requests = PRODUCER_REQUESTS[: -1 if release else None]

    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        known, unknown = Producer(None, NAME), Producer(None, "unknown")
        await until_done(cluster, OLD, known, Producer.init)
        await replace_coordinator(cluster)
        for producer, last in ((known, [recover]), (unknown, [])):
            await until_done(cluster, NEW, producer, Producer.init)
            codes = await codes_at(cluster, OLD, producer, [*requests, *last])
            assert codes == dict.fromkeys(codes, ErrorCode.COORDINATOR_NOT_AVAILABLE)

    run(story, release)


def test_a_deposed_coordinator_does_not_refuse_a_transaction_that_began_after_it():
    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        producer = Producer(None, NAME)
        await until_done(cluster, OLD, producer, Producer.init)
        await replace_coordinator(cluster)
        await until_done(cluster, NEW, producer, add)
        codes = await codes_at(cluster, OLD, producer, [verify, end_in_epoch, Producer.end])
        assert codes == dict.fromkeys(codes, ErrorCode.COORDINATOR_NOT_AVAILABLE)

    run(story)


def test_a_fenced_producer_gets_kafkas_error_without_a_write():
    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        zombie = Producer(None, NAME)
        await until_done(cluster, OLD, zombie, Producer.init)
        await until_done(cluster, OLD, Producer(None, NAME), Producer.init)
        log = replica(cluster, OLD, TRANSACTION_STATE)
        end_offset = log.log_end_offset
        codes = await codes_at(cluster, OLD, zombie, [*PRODUCER_REQUESTS, recover])
        assert codes == dict.fromkeys(codes, ErrorCode.PRODUCER_FENCED)
        assert log.log_end_offset == end_offset

    run(story)


def test_many_requests_at_once_share_their_proofs_and_do_not_grow_a_deposed_coordinators_log():
    async def refusals(cluster):
        codes = set()

        async def ask():
            producer = Producer(None, "unknown")
            codes.update((await codes_at(cluster, OLD, producer, [add])).values())

        async with trio.open_nursery() as nursery:
            for _ in range(5 * UNCOMMITTED_PROOFS_MAX):
                nursery.start_soon(ask)
        return codes

    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        await until_done(cluster, OLD, Producer(None, NAME), Producer.init)
        assert await refusals(cluster) == {ErrorCode.INVALID_PRODUCER_ID_MAPPING}
        await replace_coordinator(cluster)
        for _ in range(2):
            assert await refusals(cluster) == {ErrorCode.COORDINATOR_NOT_AVAILABLE}
        log = replica(cluster, OLD, TRANSACTION_STATE)
        assert log.log_end_offset - log.high_watermark == UNCOMMITTED_PROOFS_MAX

    run(story)


def test_a_request_beyond_the_limit_of_proofs_does_not_share_one_from_before_its_decision():
    async def ask(cluster):
        codes = await codes_at(cluster, OLD, Producer(None, "unknown"), [add])
        assert codes == {"add": ErrorCode.INVALID_PRODUCER_ID_MAPPING}

    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        log = replica(cluster, OLD, TRANSACTION_STATE)
        cluster.network.cut([OLD], [NEW])
        async with trio.open_nursery() as nursery:
            for _ in range(UNCOMMITTED_PROOFS_MAX + 3):
                nursery.start_soon(ask, cluster)
            await trio.sleep(0.1)
            assert log.log_end_offset == UNCOMMITTED_PROOFS_MAX
            cluster.network.heal()
        assert log.high_watermark == UNCOMMITTED_PROOFS_MAX + 1

    run(story)
