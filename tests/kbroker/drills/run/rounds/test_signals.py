"""Which of a service's processes get a signal."""

# needs: node timeout

import shutil
import signal
import sys

import pytest

from kbroker.system.groups import posix as module
from tests.kbroker.drills.run.supervised import Supervised
from tests.kit.processes import processes
from tests.kit.trio_waiting import until_async

# It prints how many signals it got, and what became of its worker.
POOL = """
import signal, subprocess, time
got = []
signal.signal(signal.SIGTERM, lambda *_: got.append(1))
worker = subprocess.Popen(["cat"], stdin=subprocess.PIPE)
print("ready", flush=True)
while not got:
    time.sleep(0.01)
time.sleep(0.1)
worker.communicate()
print("signals", len(got), "worker", worker.returncode, flush=True)
"""
LEAVING = """
import os, sys, time
if "orphan" in sys.argv and os.fork():
    os._exit(0)
os.setsid() if "session" in sys.argv else os.setpgid(0, 0)
print(os.getpid(), "ready", flush=True)
if "quiet" in sys.argv:
    os.close(1), os.close(2)
time.sleep(600)
"""
PYTHON = f"{sys.executable} -S"
ON_LINUX = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")


def needing(program, script):
    return pytest.param(script, marks=pytest.mark.skipif(not shutil.which(program), reason=program))


def state_of(pid):
    return next((e.state[0] for e in processes() if e.pid == pid and e.state[0] != "Z"), None)


@pytest.fixture(autouse=True)
def _programs(tmp_path):
    (tmp_path / "pool.py").write_text(POOL)
    (tmp_path / "leave.py").write_text(LEAVING)
    (tmp_path / "package.json").write_text(f'{{"scripts": {{"start": "{PYTHON} pool.py; true"}}}}')


@pytest.fixture(params=["proc", "ps"])
def _each_listing(request, monkeypatch):
    if request.param == "ps":
        monkeypatch.setattr("kbroker.system.groups.posix_descendants.PROC", "/no/proc")


@pytest.mark.parametrize(
    "script",
    [
        "exec POOL",
        "POOL; echo unreached",
        "sh -c 'POOL; true'; true",
        "while :; do POOL; done",
        "trap 'kill $!; wait $!' TERM; POOL & wait",
        needing("npm", "exec npm start --no-update-notifier"),
    ],
)
async def test_sigterm_reaches_the_main_process_once_and_not_its_workers(marked, script):
    async with Supervised(script.replace("POOL", f"{PYTHON} pool.py"), marked) as service:
        await service.start()
        assert await service.supervisor.begin_stop(1, signal.SIGTERM)
        assert await service.supervisor.wait_stopped(1, 60) is not None
        assert "signals 1 worker 0" in service.supervisor.output


@pytest.mark.usefixtures("_each_listing")
async def test_sigterm_gets_past_a_shell_whose_trap_waits_for_the_service(marked, monkeypatch):
    monkeypatch.setattr(module, "TRAP_S", 0.05)
    async with Supervised(f"trap 'echo bye' TERM; {PYTHON} pool.py; true", marked) as service:
        await service.start()
        await service.supervisor.begin_stop(1, signal.SIGTERM)
        assert await service.supervisor.wait_stopped(1, 60) == 0
        assert "signals 1 worker 0\nbye" in service.supervisor.output


@pytest.mark.usefixtures("_each_listing")
@pytest.mark.parametrize(
    "script",
    [
        needing("timeout", "timeout 600 LEAVE"),
        "env -i LEAVE session quiet",
        "env -i LEAVE orphan quiet",
        "LEAVE orphan session quiet",
    ],
)
async def test_a_freeze_and_a_kill_reach_a_descendant_that_left_the_group(marked, script):
    await assert_is_frozen_and_killed(script, marked)


@ON_LINUX
async def test_a_daemon_without_its_environment_is_found_by_its_output(marked):
    await assert_is_frozen_and_killed("env -i LEAVE orphan session", marked)


async def assert_is_frozen_and_killed(script, environment):
    script = script.replace("LEAVE", f"{PYTHON} leave.py") + "; sleep 600"
    async with Supervised(script, environment) as service:
        await service.start()
        supervisor, pid = service.supervisor, int(service.supervisor.output.split()[0])
        assert await supervisor.send(1, signal.SIGSTOP)
        await until_async(lambda: state_of(pid) == "T")
        assert await supervisor.send(1, signal.SIGCONT)
        assert state_of(pid) != "T"
        assert await supervisor.begin_stop(1, signal.SIGKILL)
        assert await supervisor.wait_stopped(1, 60) == -signal.SIGKILL
        assert state_of(pid) is None


async def test_a_signal_for_one_instance_spares_the_daemon_of_the_other(marked):
    async with Supervised(f"{PYTHON} leave.py orphan session; sleep 600", marked) as service:
        await service.start(1)
        await service.supervisor.start(2)
        await until_async(lambda: service.supervisor.output.count("ready") == 2)
        first, second = map(int, service.supervisor.output.split()[::2])
        await service.supervisor.begin_stop(1, signal.SIGKILL)
        await service.supervisor.wait_stopped(1, 60)
        assert (state_of(first), state_of(second) in ("S", "R")) == (None, True)
    assert state_of(second) is None


@pytest.mark.parametrize("which", [signal.SIGTERM, signal.SIGKILL, signal.SIGSTOP])
async def test_a_signal_for_a_service_that_has_ended_is_reported_as_without_effect(marked, which):
    async with Supervised("echo ready", marked) as service:
        await service.start(is_restarted=False)
        await service.supervisor.wait_stopped(1, 60)
        assert await service.supervisor.send(1, which) is False


async def test_a_freeze_that_one_process_refuses_is_reported_as_without_effect(marked, monkeypatch):
    def refusing(pid, number, kill=module.os.kill):
        if pid == int(service.supervisor.output.split()[0]):
            raise PermissionError
        kill(pid, number)

    async with Supervised("sleep 600 & echo $! ready; wait", marked) as service:
        await service.start()
        with monkeypatch.context() as patch:
            patch.setattr(module.os, "kill", refusing)
            assert await service.supervisor.send(1, signal.SIGSTOP) is False
