"""A failure in one item of a request fails only that item. The others succeed.

Each API whose requests list items is sent three. Every broker function that is called for the
middle item is then made to raise, one at a time.
"""

import errno
import logging
import struct
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest
import trio

from kbroker.broker.apis import APIS
from kbroker.broker.coordinators.group.classic.rebalance_rules import RebalanceRules
from kbroker.broker.coordinators.group.shard import GroupShard
from kbroker.broker.coordinators.runtime.driver import CoordinatorRuntime
from kbroker.broker.coordinators.runtime.partition import CoordinatedPartition
from kbroker.compat.kit.batches import batch
from kbroker.config.describe import describe_topic
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.log.unified_log import Log
from kbroker.storage.record.batch import CRC_AT, HEADER, LENGTH_AT, LOG_OVERHEAD, batch_crc
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import (
    incremental_alter_configs,
    metadata,
    produce,
)
from kbroker.wire.schema import fields_of
from tests.sim.simulator.broker import Machine
from tests.sim.simulator.clock import patient_clock

from .cases import (
    APART,
    CASES,
    WHOLE,
    Case,
)
from .requests import (
    commit_request,
    delete_groups_request,
    describe_configs_request,
    group_offsets_request,
    leave_request,
    metadata_request,
)
from .seams import Planted, Seam, Watch
from .world import (
    INDEXES,
    MANY,
    SETTINGS,
    UNKNOWN,
    Parts,
    World,
    codes,
    groups_apart,
    members,
    new_machine,
    topics,
    topics_with_offsets,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterator

    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.config import TopicConfig
    from kbroker.config.describe import DescribedConfig
    from kbroker.wire.message import Message, Struct
    from tests.sim.simulator.clock import BusyThreads


def has_lists(request: type[Struct]) -> bool:
    return any(each.is_array for each in fields_of(request))


def test_every_api_with_per_item_results_has_a_failure_isolation_case() -> None:
    with_parts = {api.name for api in APIS if has_lists(api.request)}
    assert len(with_parts) > 30
    assert {case.api for case in CASES} | set(WHOLE) == with_parts
    assert not {case.api for case in CASES} & set(WHOLE)


@pytest.fixture
def clock(busy_threads: BusyThreads) -> trio.testing.MockClock:
    """Provide a clock that jumps only after tasks and worker threads have been idle for a while."""
    return patient_clock(busy_threads, autojump_threshold=0.003)


# These modules build one atomic batch for all items of a request.
ONE_BATCH = ("controller/records.py", "coordinators/group/encoding.py")


def path_of(seam):
    return Path(seam.code.co_filename).as_posix()


class Asked(NamedTuple):
    """A request's items and its response."""

    parts: Parts
    response: Any
    watch: Watch

    def check(self, case: Case, bad: ErrorCode) -> None:
        """Assert that the good items succeeded and the bad one has the error `bad`."""
        expected = {part: case.expected for part in self.parts.names}
        expected[self.parts.bad] = bad
        assert codes(self.response, self.parts) == expected, self.response
        assert getattr(self.response, "error_code", 0) == 0


async def ask(world: World, case: Case, watch_for: Callable[[Parts], Watch]) -> Asked:
    parts = await case.prepare(world)
    with watch_for(parts) as watch:
        response = await world.ask(case.request(parts), case.version)
    return Asked(parts, response, watch)


async def find_seams(world: World, case: Case) -> list[Seam]:
    asked = await ask(world, case, lambda parts: Watch(parts.all_names(), parts.bad))
    asked.check(case, case.expected)
    return asked.watch.seams


async def fail(world: World, case: Case, seam: Seam, failure: Exception) -> bool:
    """Send the request with `seam` raising and check the response. Return False if it never ran."""
    asked = await ask(world, case, lambda parts: Watch(parts.all_names(), parts.bad, seam, failure))
    if not asked.watch.has_failed:
        assert case.waits, f"{seam} was not called"
        asked.check(case, case.expected)
        return False
    if path_of(seam).endswith(ONE_BATCH) and not case.has_own_batches:
        await refuses_all_and_does_nothing(world, case, asked)
        return True
    asked.check(case, case.refused)
    if case.is_done is not None:
        await case.is_done(world, asked.parts, asked.response)
    return True


async def refuses_all_and_does_nothing(world: World, case: Case, asked: Asked) -> None:
    # The code is either at the top level or on every item.
    found = codes(asked.response, asked.parts)
    if found:
        assert found == dict.fromkeys(asked.parts.names, UNKNOWN)
    else:
        assert asked.response.error_code == UNKNOWN
    again = await world.ask(case.request(asked.parts), case.version)
    assert codes(again, asked.parts) == dict.fromkeys(asked.parts.names, case.expected)


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES, ids=str)
@pytest.mark.logs_tracebacks
async def test_an_unexpected_exception_fails_only_one_item_of_a_request(
    case: Case, clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.ERROR)
    machine = new_machine()
    settings = {**SETTINGS, **case.settings}
    async with machine.broker(TopicSpec(MANY, 39), settings=settings) as client:
        world = World(machine, client)
        await find_seams(world, case)  # warm up, to leave out first-time calls
        seams = await find_seams(world, case)
        if case.has_own_batches:
            # A failed log stays offline, and these groups share a single log.
            seams = [each for each in seams if "/storage/" not in path_of(each)]
        assert seams
        assert not caplog.records, caplog.text
        failed = 0
        for seam in seams:
            failure = Planted(f"{seam}")
            if not await fail(world, case, seam, failure):
                continue
            failed += 1
            told = [record.exc_info for record in caplog.records]
            assert len(told) == 1, caplog.text
            assert told[0]
            assert told[0][1] is failure
            caplog.clear()
        assert failed > len(seams) // 2


# Failures that occur without injection.


HOSTILE_LENGTHS = {
    "never ends": b"\xff" * 10,
    "of more than 32 bits": b"\xff\xff\xff\xff\x7f",
    "below 0": b"\x81\x00",
    "beyond the batch": b"\xc8\x01",
}


def with_length(length: bytes) -> bytes:
    """Build a batch with a valid CRC whose only record claims this length."""
    hostile = bytearray(batch(b"value", key=b"key"))
    hostile[HEADER : HEADER + 1] = length
    struct.pack_into(">i", hostile, LENGTH_AT, len(hostile) - LOG_OVERHEAD)
    struct.pack_into(">I", hostile, CRC_AT, batch_crc(memoryview(hostile)))
    return bytes(hostile)


@pytest.mark.parametrize("length", HOSTILE_LENGTHS.values(), ids=HOSTILE_LENGTHS)
@pytest.mark.parametrize(
    "configs", [{}, {"cleanup.policy": "compact"}, {"compression.type": "gzip"}], ids=str
)
async def test_a_malformed_batch_fails_only_its_own_partition(
    length: bytes,
    configs: dict[str, str],
    clock: trio.testing.MockClock,
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.ERROR)
    async with Machine().broker(TopicSpec("t", 3, configs)) as client:
        records = (batch(b"value", key=b"key"), with_length(length), batch(b"value", key=b"key"))
        response = await client.call(
            produce.ProduceRequest(
                acks=-1,
                timeout_ms=10_000,
                topic_data=[
                    produce.TopicProduceData(
                        name="t",
                        partition_data=[
                            produce.PartitionProduceData(index=index, records=each)
                            for index, each in enumerate(records)
                        ],
                    )
                ],
            ),
            produce.ProduceResponse,
            12,
        )
        (topic,) = response.responses
        assert [
            (each.index, each.error_code, each.base_offset) for each in topic.partition_responses
        ] == [(0, ErrorCode.NONE, 0), (1, ErrorCode.INVALID_RECORD, -1), (2, ErrorCode.NONE, 0)]
        sizes = [len(await client.fetch("t", 0, index=index)) for index in range(3)]
        assert [size > HEADER for size in sizes] == [True, False, True]
    assert not caplog.records


async def test_a_logger_change_succeeds_although_the_controller_cannot_write_a_topic_config(
    clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine = Machine()
    logger = logging.getLogger("kbroker.moves")
    monkeypatch.setattr(logger, "level", logging.NOTSET)  # restored after the test
    async with machine.broker(TopicSpec("t")) as client:
        machine.disk.fail_next("append", errno.ENOSPC, "__cluster_metadata")
        settings = (
            (ResourceType.BROKER_LOGGER, "1", logger.name, "WARN"),
            (ResourceType.TOPIC, "t", "retention.ms", "50000"),
        )
        response = await client.call(
            incremental_alter_configs.IncrementalAlterConfigsRequest(
                resources=[
                    incremental_alter_configs.AlterConfigsResource(
                        resource_type=kind,
                        resource_name=name,
                        configs=[incremental_alter_configs.AlterableConfig(name=key, value=value)],
                    )
                    for kind, name, key, value in settings
                ]
            ),
            incremental_alter_configs.IncrementalAlterConfigsResponse,
            1,
        )
    found = {each.resource_type: each.error_code for each in response.responses}
    assert found[ResourceType.BROKER_LOGGER] == ErrorCode.NONE
    assert logger.level == logging.WARNING
    assert found[ResourceType.TOPIC] == ErrorCode.KAFKA_STORAGE_ERROR


async def test_metadata_returns_existing_topics_although_auto_creation_fails(
    clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("before"), TopicSpec("behind")) as client:
        machine.disk.fail_next("append", errno.ENOSPC, "__cluster_metadata")
        parts = Parts(("before", "absent", "behind"))
        response = await client.call(
            metadata_request(parts, create=True), metadata.MetadataResponse, 12
        )
    assert codes(response, parts) == {
        "before": ErrorCode.NONE,
        "absent": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        "behind": ErrorCode.NONE,
    }


@pytest.mark.parametrize("waits", [False, True])
async def test_offset_commit_reports_unknown_topics_although_the_commit_itself_fails(
    clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch, waits: bool
) -> None:
    """The commit fails either while it is decided or while it waits for a flush."""
    machine = new_machine()
    settings = {**SETTINGS, "log.flush.interval.messages": "1"}
    async with machine.broker(settings=settings) as client:
        world = World(machine, client)
        known = (await topics_with_offsets(world)).names
        parts = Parts((known[0], "absent", known[2]))

        def fail_at_once(*_: object) -> None:
            raise Planted

        async def fail_later(*_: object) -> None:
            raise Planted

        if waits:
            monkeypatch.setattr(CoordinatorRuntime, "wait_committed", fail_later)
        else:
            monkeypatch.setattr(GroupShard, "decide_commit", fail_at_once)
        response = await world.ask(commit_request(parts), 9)
    assert codes(response, parts) == {
        known[0]: UNKNOWN,
        "absent": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        known[2]: UNKNOWN,
    }


@pytest.mark.parametrize(
    "request_of",
    [(group_offsets_request, 9), (delete_groups_request, 2)],
    ids=["OffsetFetch", "DeleteGroups"],
)
async def test_a_failed_wait_for_a_commit_fails_only_the_affected_group(
    clock: trio.testing.MockClock,
    monkeypatch: pytest.MonkeyPatch,
    request_of: tuple[Callable[[Parts], Message], int],
) -> None:
    machine = new_machine()
    async with machine.broker(TopicSpec(MANY, 1), settings={**SETTINGS, **APART}) as client:
        world = World(machine, client)
        parts = await groups_apart(world)
        wait_committed = CoordinatorRuntime.wait_committed

        async def fail_for_one(
            runtime: CoordinatorRuntime[GroupShard],
            partition: CoordinatedPartition[GroupShard],
            last_written: CommitFuture,
            deadline_s: float | None = None,
        ) -> ErrorCode:
            await trio.lowlevel.checkpoint()
            if partition.index == INDEXES[1]:
                raise Planted
            return await wait_committed(runtime, partition, last_written, deadline_s)

        monkeypatch.setattr(CoordinatorRuntime, "wait_committed", fail_for_one)
        monkeypatch.setattr(CoordinatedPartition, "is_all_committed", property(lambda _: False))
        make, version = request_of
        response = await world.ask(make(parts), version)
    expected = dict.fromkeys(parts.names, ErrorCode.NONE)
    assert codes(response, parts) == {**expected, parts.bad: UNKNOWN}


async def test_leave_group_succeeds_although_the_following_rebalance_raises(
    clock: trio.testing.MockClock,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    def fail_at_once(*_: object) -> None:
        raise Planted

    machine = new_machine()
    async with machine.broker(settings=SETTINGS) as client:
        world = World(machine, client)
        parts = await members(world)
        monkeypatch.setattr(RebalanceRules, "prepare_or_complete", fail_at_once)
        response = await world.ask(leave_request(parts), 4)
    assert codes(response, parts) == dict.fromkeys(parts.names, ErrorCode.NONE)
    assert "Planted" in caplog.text


async def test_a_resource_that_fails_halfway_through_describe_configs_returns_no_configs(
    clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    described: list[TopicConfig] = []

    def fail_once(config: TopicConfig, wanted: Container[str]) -> Iterator[DescribedConfig]:
        described.append(config)
        yield from describe_topic(config, wanted)
        if len(described) == 2:
            raise Planted

    monkeypatch.setattr("kbroker.broker.handlers.describe_configs.describe_topic", fail_once)
    async with new_machine().broker(settings=SETTINGS) as client:
        world = World(new_machine(), client)
        parts = await topics(world)
        response = await world.ask(describe_configs_request(parts, ResourceType.TOPIC), 4)
    assert codes(response, parts) == {
        parts.good[0]: ErrorCode.NONE,
        parts.bad: UNKNOWN,
        parts.good[1]: ErrorCode.NONE,
    }
    sizes = [len(result.configs) for result in response.results]
    assert [size > 0 for size in sizes] == [True, False, True]


async def test_an_assertion_error_in_one_request_item_stops_the_broker(
    clock: trio.testing.MockClock,
) -> None:
    broken = AssertionError("broken on purpose")
    case = CASES[0]
    machine = new_machine()

    async def break_one() -> None:
        async with machine.broker(settings=SETTINGS) as client:
            world = World(machine, client)
            seams = await find_seams(world, case)
            (append,) = [each for each in seams if each.code is Log.append.__code__]
            await fail(world, case, append, broken)

    with pytest.raises(BaseExceptionGroup) as stopped:
        await break_one()
    assert stopped.value.subgroup(lambda error: error is broken) is not None
