"""The dead letter queue of share groups."""

import pytest
import trio

from kbroker.broker.share_delivery import dead_letters
from kbroker.broker.share_delivery.partition import DEAD_LETTER_RETRY_S
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from tests.kbroker.broker.context import NOW_MS
from tests.sim.clients.share_session import REJECT, RELEASE
from tests.sim.simulator.broker import Machine

from .share_group import running

KEY = "errors.deadletterqueue."
CONFIG = {KEY + "topic.name": "dlq.t", KEY + "copy.record.enable": "true"}
QUEUE = TopicSpec("dlq.t", 1, {KEY + "group.enable": "true", "max.message.bytes": "1000"})


async def reject(rig, *sizes):
    for size in sizes:
        await rig.produce(1, size=size)
    session = await rig.session()
    await session.fetch()
    await session.acknowledge((0, len(sizes) - 1, REJECT))
    await trio.sleep(1)


async def test_dead_letters_are_split_into_batches_and_an_oversized_one_keeps_its_headers(
    autojump_clock,
):
    async with running(config=CONFIG, topics=[QUEUE]) as rig:
        await reject(rig, 400, 400, 2000, 1)
        letters = await rig.records("dlq.t")
        assert [len(each.value or b"") for each in letters] == [400, 400, 0, 1]
        assert [int(dict(each.headers)["__dlq.errors.offset"]) for each in letters] == [0, 1, 2, 3]
        assert await rig.lag() == 0


@pytest.mark.parametrize(
    ("limit", "copied"), [(400, None), (500, bytes(400))], ids=["over", "within"]
)
async def test_a_dead_letter_omits_a_value_that_exceeds_the_decompression_limit(
    autojump_clock, limit, copied
):
    settings = {"kbroker.max.decompressed.batch.bytes": str(limit)}
    machine = Machine()
    async with running(machine=machine) as rig:  # the lower limit would refuse it
        batch = build_batch([NewRecord(NOW_MS, None, bytes(400))], codec=Codec.GZIP)
        await rig.client.produce("t", batch)
    async with running(settings, CONFIG, machine, [QUEUE]) as rig:
        session = await rig.session()
        await session.fetch()
        await session.acknowledge((0, 0, REJECT))
        await trio.sleep(1)
        assert [each.value for each in await rig.records("dlq.t")] == [copied]


async def test_the_dead_letter_topic_is_created_if_auto_creation_is_enabled(autojump_clock):
    async with running(config={KEY + "topic.name": "bad-t"}) as rig:
        await rig.configure(
            {KEY + "auto.create.topics.enable": "true", KEY + "topic.name.prefix": "bad-"},
            ResourceType.BROKER,
            "",
        )
        await reject(rig, 1)
        assert [(each.key, each.value) for each in await rig.records("bad-t")] == [(None, None)]


@pytest.mark.parametrize(
    ("name", "problem"),
    [("dlq.plain", "does not have"), ("dlq.absent", "does not exist"), ("t", "must begin")],
)
async def test_a_record_is_not_finished_until_its_dead_letter_is_written(
    autojump_clock, caplog, name, problem
):
    async with running(
        config={KEY + "topic.name": name}, topics=[TopicSpec("dlq.plain", 1), QUEUE]
    ) as rig:
        await reject(rig, 1)
        await trio.sleep(20)
        assert await rig.lag() == 1
        assert caplog.text.count(f"dead letters are written: topic {name!r} {problem}") == 1
        await rig.configure(CONFIG)
        await trio.sleep(DEAD_LETTER_RETRY_S)
        assert (await rig.lag(), len(await rig.records("dlq.t"))) == (0, 1)


async def test_records_that_wait_for_a_queue_are_finished_when_the_group_has_none(autojump_clock):
    async with running(config=CONFIG) as rig:
        await reject(rig, 1)
        assert await rig.lag() == 1
        await rig.configure({KEY + "topic.name": ""})
        await trio.sleep(DEAD_LETTER_RETRY_S)
        assert await rig.lag() == 0


async def test_dead_letters_outlast_a_long_failure_of_the_queue_and_are_written_once(
    autojump_clock, monkeypatch
):
    produce, until_s = dead_letters._produce, trio.current_time() + 40
    batches = []

    async def fail_after_one_batch(*arguments):
        if batches and trio.current_time() < until_s:
            raise RequestError(ErrorCode.NOT_ENOUGH_REPLICAS)
        batches.append(await produce(*arguments))

    monkeypatch.setattr(dead_letters, "_produce", fail_after_one_batch)
    async with running(config=CONFIG, topics=[QUEUE]) as rig:
        await reject(rig, 600, 600, 600)
        await trio.sleep(30)
        assert await rig.lag() == 2
        await trio.sleep(30)
        assert (await rig.lag(), len(await rig.records("dlq.t"))) == (0, 3)


async def test_an_idle_group_with_a_broken_queue_is_unloaded_and_keeps_its_dead_letters(
    autojump_clock,
):
    async with running(config=CONFIG | {KEY + "topic.name": "t"}, topics=[QUEUE]) as rig:
        await rig.produce(1)
        session = await rig.session()
        await session.fetch()
        await session.acknowledge((0, 0, REJECT))
        await session.caller.stream.aclose()
        await trio.sleep(1)
        await rig.configure(CONFIG)
        await trio.sleep(2 * DEAD_LETTER_RETRY_S)
        assert (await rig.lag(), await rig.records("dlq.t")) == (1, [])
        assert await (await rig.session()).fetch() == []
        assert (await rig.lag(), len(await rig.records("dlq.t"))) == (0, 1)


async def test_no_dead_letters_are_written_at_share_version_1(autojump_clock):
    async with running(config=CONFIG, topics=[QUEUE]) as rig:
        update = FeatureUpdateKey(feature="share.version", max_version_level=1, upgrade_type=2)
        await rig.call(UpdateFeaturesRequest(feature_updates=[update]))
        await reject(rig, 1)
        assert (await rig.lag(), await rig.records("dlq.t")) == (0, [])


async def test_pending_dead_letters_are_written_after_a_restart(autojump_clock, monkeypatch):
    async def hang(*_):
        await trio.sleep_forever()

    machine = Machine()
    with monkeypatch.context() as patch:
        patch.setattr(dead_letters, "_produce", hang)
        async with running(config=CONFIG, machine=machine, topics=[QUEUE]) as rig:
            await reject(rig, 1)
            assert await rig.lag() == 1
    async with running(machine=machine) as rig:
        assert await (await rig.session()).fetch() == []
        assert (await rig.lag(), len(await rig.records("dlq.t"))) == (0, 1)


@pytest.mark.parametrize("log_start", [9, 10])
@pytest.mark.parametrize("ending", [REJECT, RELEASE, "expiry"])
async def test_locked_records_become_dead_letters_after_the_log_start_has_passed_them(
    autojump_clock, ending, log_start
):
    config = CONFIG | {"share.delivery.count.limit": "2"}
    async with running(config=config, topics=[QUEUE]) as rig:
        session, other = await rig.session(), await rig.session("other")
        await rig.produce(10)
        await session.fetch()
        await session.acknowledge((0, 9, RELEASE))
        assert await session.fetch() == [(0, 9, 2)]
        await rig.delete_before(log_start)
        assert await other.fetch() == []
        await other.acknowledge((0, 8, REJECT))  # ignored, because it does not hold them
        assert await rig.records("dlq.t") == []
        if ending != "expiry":
            await session.acknowledge((0, 9, ending))
        await trio.sleep(31 if ending == "expiry" else 1)
        letters = await rig.records("dlq.t")
        assert [int(dict(each.headers)["__dlq.errors.offset"]) for each in letters] == [*range(10)]
        assert [each.value for each in letters[:log_start]] == [None] * log_start
        assert await rig.lag() == 0
