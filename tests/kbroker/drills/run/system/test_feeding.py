from functools import partial

import pytest
import trio

from kbroker.drills.events.log import EventLog
from kbroker.drills.judge.compare.ledger import Page
from kbroker.drills.processes import Ran
from kbroker.drills.run.system import feeding
from kbroker.drills.run.system.feeding import CommandFeeder, TopicFeeder
from kbroker.drills.seed.inputs import Input
from tests.kbroker.drills.samples import copy_of, given, page_with
from tests.kit.trio_waiting import until_async


@pytest.mark.parametrize(
    ("insists", "tried", "acknowledged", "unacknowledged"),
    [(False, b"123", 2, {1}), (True, b"1223", 3, set())],
)
async def test_a_failed_command_leaves_its_record_unacknowledged_unless_it_is_repeated(
    autojump_clock, nursery, monkeypatch, insists, tried, acknowledged, unacknowledged
):
    async def run_shell(command, environment, limit_s, value):
        await trio.sleep(1)
        values.append(value)
        return Ran(b"", "exited with status 7" if len(values) == 2 else None)

    values, page, feeder = [], page_with([]), CommandFeeder("post", {}, EventLog())
    monkeypatch.setattr(feeding, "run_shell", run_shell)
    nursery.start_soon(feeder.run)
    for inputs in (page.copy.inputs[:1], page.copy.inputs[1:]):
        await feeder.send(page, inputs, insists=insists)
        assert not feeder.is_idle
        await trio.sleep(10)
    assert (b"".join(values), feeder.acknowledged, feeder.is_idle) == (tried, acknowledged, True)
    assert (page.unacknowledged, page.doubtful) == (unacknowledged, {1})


async def test_the_command_gets_the_value_as_its_input_and_the_key_as_a_variable(marked, tmp_path):
    command = 'cat > value; printf %s "$KBROKER_RECORD_TOPIC $KBROKER_RECORD_KEY" > key; exit 3'
    page, feeder = page_with([]), CommandFeeder(command, marked, EventLog())
    async with trio.open_nursery() as nursery:
        nursery.start_soon(feeder.run)
        await feeder.send(page, [Input("in", given(b"$(k)\0\xff", b"\0\xff\n"))], insists=False)
        await until_async(lambda: feeder.is_idle)
        nursery.cancel_scope.cancel()
    assert (tmp_path / "value").read_bytes() == b"\0\xff\n"
    assert (tmp_path / "key").read_bytes() == b"in $(k)\xff"
    assert (feeder.acknowledged, feeder.failure) == (0, "exited with status 3")


@pytest.mark.parametrize("through_command", [True, False])
async def test_a_portion_that_is_sent_early_does_not_overtake_the_records_before_it(
    autojump_clock, nursery, monkeypatch, through_command
):
    async def run_shell(command, environment, limit_s, value):
        values.append(value)
        return Ran(b"", None)

    async def write(topic, entries, on_locations):
        await trio.sleep(len(entries))
        values.extend(each.value for each in entries)

    values, page = [], Page(copy_of(range(5)))
    if through_command:
        feeder = CommandFeeder("post", {}, EventLog())
        monkeypatch.setattr(feeding, "run_shell", run_shell)
        nursery.start_soon(feeder.run)
    else:
        feeder = TopicFeeder(None, None)
        feeder.write = write
    for start, stop in ((0, 1), (3, 4), (1, 3), (4, 5)):
        nursery.start_soon(partial(feeder.send, page, page.copy.inputs[start:stop], insists=False))
        await trio.sleep(0.1)
    await trio.sleep(10)
    assert b"".join(values) == b"01234"
