import signal

import pytest
import trio.testing

from kbroker.common.inputs import UserError
from kbroker.drills.run.services.supervisor import OUTPUT_BYTES_MAX, Supervisor
from tests.kbroker.drills.run.supervised import Supervised, launching
from tests.kit.processes import processes
from tests.kit.trio_waiting import until_async

FOR_EVER = "while :; do sleep 0.05; done"


async def test_a_command_that_does_not_exist_is_an_error(marked, nursery):
    with pytest.raises(UserError, match="Cannot run no-such-program: No such file"):
        await Supervisor(launching(["no-such-program"], marked), None, nursery, None).start(1)


async def test_a_service_that_exits_is_restarted_without_its_old_children(marked):
    script = "sleep 600 & echo ready $KBROKER_DRILL_INSTANCE; exit 3"
    async with Supervised(script, marked) as service:
        await service.start(2)
        await until_async(lambda: len(service.exits) >= 2)
        assert service.exits[:2] == [(2, "exited with status 3: ready 2")] * 2
        assert service.supervisor.running == [2]


async def test_a_service_is_not_restarted_if_that_is_not_wanted(marked):
    async with Supervised("echo ready", marked) as service:
        await service.start(is_restarted=False)
        assert await service.supervisor.wait_stopped(1, 60) == 0
        assert (len(service.exits), service.supervisor.running) == (1, [])


async def test_a_stop_reaches_the_service_behind_a_wrapper_and_waits_for_it(marked, tmp_path):
    flush = "until [ -e may-flush ]; do sleep 0.01; done; echo flushed"
    inner = f'trap "{flush}; exit" TERM; echo ready; {FOR_EVER}'
    async with Supervised(f"echo $$; sh -c '{inner}'; echo unreached", marked) as service:
        await service.start()
        wrapper = int(service.supervisor.output.split()[0])
        await service.supervisor.begin_stop(1, signal.SIGTERM)
        # The flush ends only after the supervisor has reaped the wrapper, and has acted on that.
        await until_async(lambda: all(each.pid != wrapper for each in processes()))
        await trio.testing.wait_all_tasks_blocked()
        (tmp_path / "may-flush").touch()
        assert await service.supervisor.wait_stopped(1, 60) == -signal.SIGTERM
        assert "flushed" in service.supervisor.output
        assert (service.exits, service.supervisor.running) == ([], [])


async def test_a_service_that_ignores_sigterm_is_killed_after_the_grace(marked):
    async with Supervised(f"trap '' TERM; echo ready; {FOR_EVER}", marked) as service:
        await service.start()
        await service.supervisor.begin_stop(1, signal.SIGTERM)
        assert await service.supervisor.wait_stopped(1, 0.05) is None


async def test_a_frozen_service_is_not_left_behind(marked):
    async with Supervised("echo $$ ready; exec sleep 600", marked) as service:
        await service.start()
        pid = int(service.supervisor.output.split()[0])
        await service.supervisor.send(1, signal.SIGSTOP)
        await until_async(lambda: any(e.pid == pid and "T" in e.state for e in processes()))


@pytest.mark.parametrize("command", [None, "kill -{signal} $(cat pid)"])
async def test_a_frozen_service_runs_in_steps_and_is_frozen_again_after_each(
    marked, tmp_path, monkeypatch, command
):
    monkeypatch.chdir(tmp_path)
    script = "trap 'echo woken' CONT; echo $$ >pid; echo $$ ready; while :; do :; done"
    async with Supervised(script, marked, command) as service:
        await service.start()
        pid = int(service.supervisor.output.split()[0])
        await service.supervisor.send(1, signal.SIGSTOP)
        with trio.fail_after(30):
            while "woken" not in service.supervisor.output:
                await service.supervisor.step(1, 0.002)
                await trio.sleep(0.01)
        await until_async(lambda: any(e.pid == pid and "T" in e.state for e in processes()))


async def test_only_the_end_of_the_output_is_kept(marked):
    async with Supervised("seq 20000; echo ready; exec sleep 600", marked) as service:
        await service.start()
        assert len(service.supervisor.output) == OUTPUT_BYTES_MAX


async def test_with_a_signal_command_only_that_signals_the_service(marked, tmp_path):
    script = "echo ready; until [ -e TERM-2 ]; do sleep 0.01; done; exit 7"
    async with Supervised(script, marked, "touch {signal}-{instance}") as service:
        await service.start(2)
        await service.supervisor.begin_stop(2, signal.SIGTERM)
        assert await service.supervisor.wait_stopped(2, 60) == 7
    assert (tmp_path / "KILL-2").exists()


@pytest.mark.parametrize(
    ("command", "does"),
    [(None, True), ("x {instance}", True), ("x $KBROKER_DRILL_INSTANCE", True), ("x", False)],
)
def test_a_signal_command_tells_instances_apart_only_by_their_number(command, does):
    assert Supervisor(launching(["x"], {}), command, None, None).tells_instances_apart is does


async def test_a_signal_command_that_fails_is_an_error(marked, monkeypatch):
    # The service never ends.
    monkeypatch.setattr("kbroker.drills.run.services.supervisor.DRAIN_S", 0.05)
    async with Supervised("echo ready; exec sleep 600", marked, "echo no; false") as service:
        await service.start()
        with pytest.raises(UserError, match="--signal-command exited with status 1: no"):
            await service.supervisor.send(1, signal.SIGSTOP)
