import pytest
import trio

from kbroker.compat.kit.waiting import until_async
from kbroker.testing.drills.processes import Ran
from kbroker.testing.drills.service.events.trace import Trace
from kbroker.testing.drills.service.run import feeding
from kbroker.testing.drills.service.run.feeding import CommandFeeder
from kbroker.testing.drills.service.seed.inputs import Input
from tests.kbroker.testing.drills.service.samples import given, page_with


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

    values, page, feeder = [], page_with([]), CommandFeeder("post", {}, Trace())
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
    page, feeder = page_with([]), CommandFeeder(command, marked, Trace())
    async with trio.open_nursery() as nursery:
        nursery.start_soon(feeder.run)
        await feeder.send(page, [Input("in", given(b"$(k)\0\xff", b"\0\xff\n"))], insists=False)
        await until_async(lambda: feeder.is_idle)
        nursery.cancel_scope.cancel()
    assert (tmp_path / "value").read_bytes() == b"\0\xff\n"
    assert (tmp_path / "key").read_bytes() == b"in $(k)\xff"
    assert (feeder.acknowledged, feeder.failure) == (0, "exited with status 3")
