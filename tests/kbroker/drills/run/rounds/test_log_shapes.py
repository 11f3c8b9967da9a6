"""The entries that the faults of logs make of a round's input."""

import pytest

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.definitions import FAULTS, log_transactions, logs
from kbroker.drills.faults.fault import Fault
from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.plan.planning import plan
from kbroker.drills.run.context.feed import RoundFeed
from kbroker.drills.run.context.load import RoundLoad
from kbroker.drills.run.context.round_context import RoundContext
from kbroker.drills.seed.ids import ID_MARK
from kbroker.drills.seed.inputs import NO_POSITION, portions_of, visible
from kbroker.harness.control.batches import Batch, encode
from kbroker.harness.control.entries import Transaction
from kbroker.storage.record import any_format
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.samples import given, profile, scenario

DEFINED = [e for m in (logs, log_transactions) for e in vars(m).values() if isinstance(e, Fault)]
SHAPES = [each for each in DEFINED if each is not logs.DAMAGED_BATCH]  # that one changes a fetch


def orders(count, padding=b""):
    return [given(value=b"%d" % ID_MARK + padding, partition=each % 2) for each in range(count)]


async def inputs_with(fault, seed):
    """Return the inputs of a round in their order, and the records of its copy."""
    live = live_system_of(seed)
    page = live.open_page()
    portions = portions_of(page.copy.inputs)
    feed = RoundFeed(live, page, portions)
    await fault.prepare(RoundContext(live, Scenario(faults=(fault,)), feed))
    return [*portions.before, *feed.during, *feed.meanwhile, *feed.after], page.copy.records


@pytest.mark.parametrize("fault", SHAPES, ids=str)
async def test_a_shape_keeps_each_record_in_its_place_and_ends_its_transactions(fault):
    for seed in ({"in": orders(1)}, {"in": orders(20)}, {"a": orders(9), "b": orders(3)}):
        inputs, records = await inputs_with(fault, seed)
        own = [each for each in inputs if each.first != NO_POSITION]
        assert [at for each in own for at in each.positions] == list(range(len(records)))
        found = visible(each.entry for each in own)
        assert [(*e[:2], e.partition) for e in found] == [(*e[:2], e.partition) for e in records]
        outcomes = {}
        for entry in (e.entry for e in inputs if isinstance(e.entry, Transaction) and e.entry.name):
            if entry.stays_open:
                assert outcomes.setdefault(entry.name, entry.is_committed) == entry.is_committed
            else:
                assert outcomes.pop(entry.name) == entry.is_committed
        assert outcomes == {}
        for entry in (each.entry for each in inputs if isinstance(each.entry, Batch)):
            ((header, content),) = any_format.batches(memoryview(encode(entry, 0)), check_crc=True)
            stored = any_format.records(content, header)
            assert [each.value for each in stored] == [each.value for each in entry.records]


@pytest.mark.parametrize(
    ("name", "field"),
    [
        ("compacted-first", "removed_first"),
        ("compacted-between", "removed_between"),
        ("compacted-last", "removed_last"),
        ("compacted-batches", "skipped"),
    ],
)
async def test_compaction_removes_the_offsets_that_its_name_says(name, field):
    inputs, _ = await inputs_with(scenario(f"idle+{name}:offsets=7").faults[0], {"in": orders(20)})
    batches = [each.entry for each in inputs if isinstance(each.entry, Batch)]
    assert {each.compression for each in batches} == {"none", "gzip"}
    for each in batches:
        assert each == Batch(each.records, compression=each.compression, **{field: 7})


async def test_high_offsets_put_the_next_record_just_below_the_boundary():
    fault = scenario("idle+high-offsets:offset=2147483648").faults[0]
    inputs, _ = await inputs_with(fault, {"in": orders(20)})
    assert [e.entry.skipped for e in inputs if isinstance(e.entry, Batch)] == [2**31 - 1]


async def test_large_records_are_not_put_into_a_batch_beyond_the_limit_of_a_topic():
    inputs, _ = await inputs_with(FAULTS["high-offsets"], {"in": orders(20, b" " * 200_000)})
    assert [len(e.entry.records) for e in inputs if isinstance(e.entry, Batch)] == [1]


async def test_a_load_of_large_records_pads_each_batch_within_the_limit_of_a_topic():
    async def write(_, entries, __):
        sizes.extend(len(encode(each, 0)) for each in entries)

    live, sizes = live_system_of({"in": orders(40)}), []
    page, live.feeder.write = live.open_page(), write
    inputs, records = page.copy.inputs, page.copy.records
    batches = [inputs[at]._replace(entry=Batch(records[at : at + 20])) for at in (0, 20)]
    await RoundLoad(live, scenario("idle+lz4+large"), [page]).send(page, batches)
    assert [500_000 < each <= logs.BATCH_BYTES_MAX for each in sizes] == [True, True]


async def test_a_seed_of_transactions_cannot_get_another_shape():
    with pytest.raises(Unreached, match="too few records outside"):
        await inputs_with(FAULTS["gzip"], {"in": [Transaction(True, orders(5), 0)]})


def test_a_default_run_plans_the_shapes_and_aborts_only_for_a_reader_of_committed_records():
    def names(**seen):
        return {
            each.drill.name
            for each in plan(profile(has_headers=True, **seen), [], [], has_cluster=False)
        }

    wanted = {f"idle+{each}" for each in (*SHAPES, "partial-batch", "mid-batch")}
    wanted |= {"first.idle+late-start", "fetch+short+only-aborted", "fetch+delayed+large-batch"}
    assert wanted <= names(reads_committed=True)
    assert {each for each in wanted - names() if "abort" not in each} == set()
    assert "idle+only-aborted" not in names()
    assert wanted.isdisjoint(names(is_fed=True))
