"""The records that a load writes, and the evidence that it leaves."""

import zlib

import pytest

from kbroker.drills.run.context import load
from kbroker.drills.run.context.load import PADDING_HEADER, RoundLoad
from kbroker.drills.run.system.progress import ResultCount
from kbroker.drills.seed.ids import ID_MARK
from kbroker.drills.seed.inputs import visible
from kbroker.harness.control.batches import Batch
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.samples import given, scenario

TRACE = ("trace", b"1")
SEED = {"in": [given(value=b"%d" % ID_MARK)._replace(headers=[TRACE])] * 4}


class Round:
    def __init__(self, name):
        self.live, self.written, self.insisted = live_system_of(SEED), [], []
        self.live.feeder.send = self._send
        self.page = self.live.open_page()
        self.inputs, self.pages = self.page.copy.inputs, [self.page]
        self.load = RoundLoad(self.live, scenario(name), self.pages)

    async def _send(self, page, inputs, *, insists):
        self.written += visible(each.entry for each in inputs)
        self.insisted.append(insists)

    @property
    def padded(self):
        return [PADDING_HEADER in dict(each.headers) for each in self.written]

    @property
    def evidence(self):
        return [each.fault.name for each in self.live.log.steps()]


@pytest.mark.parametrize("size", [1000, 1001])
async def test_the_padding_has_the_named_size_follows_the_own_headers_and_resists_compression(size):
    made = Round(f"idle+large:bytes={size}")
    await made.load.send(made.page, made.inputs[:1])
    own, (name, padding) = made.written[0].headers
    assert (own, name, len(padding)) == (TRACE, "kbroker-drill-padding", size)
    assert len(zlib.compress(padding)) > size / 3


@pytest.mark.parametrize("name", ["large", "trickle"])
async def test_a_load_is_noted_once_however_many_portions_it_has(name):
    made = Round(f"idle+{name}")
    for each in made.inputs:
        await made.load.send(made.page, [each])
    assert made.evidence == [name]


@pytest.mark.parametrize("name", ["large", "trickle"])
async def test_a_load_has_not_happened_if_its_round_ended_before_the_input(name):
    made = Round(f"idle+{name}")
    made.live.progress.end = "stuck"
    await made.load.send(made.page, made.inputs[:2])
    await made.load.write_last(made.page, made.inputs[2:])
    assert (made.written, made.evidence) == ([], [])


async def test_the_usual_input_is_no_evidence_of_a_backlog():
    made = Round("write+down+backlog")
    await made.load.send(made.page, made.inputs[:2])
    await made.load.write_last(made.page, made.inputs[2:])
    assert (made.padded, made.evidence) == ([False] * 4, [])


@pytest.mark.parametrize(("count", "padded"), [(0, [True] * 4), (1, [True, False, False, False])])
async def test_the_last_portion_is_padded_only_if_no_record_was_before(count, padded):
    made = Round("idle+large")
    await made.load.send(made.page, made.inputs[:count])
    await made.load.write_last(made.page, made.inputs[count:])
    assert (made.padded, made.evidence) == (padded, ["large"])


async def test_the_limit_of_a_round_holds_for_batches_too(monkeypatch):
    monkeypatch.setattr(load, "PADDING_BYTES_MAX", 2000)
    made = Round("idle+large:bytes=1000")
    await made.load.send(made.page, [made.inputs[0]._replace(entry=Batch(made.page.copy.records))])
    assert made.padded == [True, True, False, False]


async def test_each_record_at_the_end_of_a_trickle_must_be_acknowledged(autojump_clock):
    made = Round("idle+trickle:gap=7s")
    await made.load.write_last(made.page, made.inputs)
    assert (len(made.written), made.insisted, made.evidence) == (4, [True] * 3, ["trickle"])


async def test_a_gap_of_a_trickle_does_not_count_as_a_stall_of_the_service(autojump_clock):
    made = Round("idle+trickle:gap=47s")
    progress = made.live.progress
    progress.begin(ResultCount, 60, None)
    await progress.wait(lambda state: state.stalled_s > 5)
    await made.load.wait_gap()
    assert (await progress.look()).stalled_s < 5


@pytest.mark.parametrize(("name", "copies"), [("write+down", 3), ("idle+sigkill", 0)])
async def test_a_backlog_is_added_once_unless_the_round_has_begun_with_it(name, copies):
    made = Round(f"{name}+backlog:copies=3")
    for _ in range(2):
        await made.load.flood()
    assert (len(made.pages), len(made.written)) == (1 + copies, 4 * copies)
