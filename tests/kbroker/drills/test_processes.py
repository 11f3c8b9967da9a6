import os
import signal
import subprocess
import sys

import pytest
import trio

from kbroker.compat.kit.waiting import until
from kbroker.drills.processes import ending_text, run_shell, shell_command
from kbroker.system.groups.posix import ProcessGroup
from tests.kit.processes import processes_with

FOR_EVER = "while :; do sleep 0.05; done"


@pytest.mark.parametrize(
    ("status", "printed", "text"),
    [
        (0, b"", "exited with status 0"),
        (3, b"first\r\nlast \x1b\r\n\n", "exited with status 3: last \\x1b"),
        (-9, b"", "was ended by SIGKILL"),
    ],
)
def test_the_text_for_an_exit_has_its_status_and_the_last_printed_line(status, printed, text):
    assert ending_text(status, printed) == text


async def test_a_shell_command_gives_its_output_or_its_failure(marked):
    assert await run_shell("echo a; echo noise >&2", marked, 60) == (b"a\n", None, 0)
    failed = await run_shell("echo a; echo why >&2; exit 2", marked, 60)
    assert (failed.failure, failed.status) == ("exited with status 2: why", 2)
    assert (await run_shell("sleep 600", marked, 0.05)).failure == "did not finish within 0.05 s"


async def test_a_shell_commands_background_process_runs_until_the_block_ends(marked):
    async with shell_command("sleep 600 & echo $!", marked, 60) as ran:
        assert int(ran.printed) in processes_with(f"MARK={marked['MARK']}")


async def test_a_shell_command_leaves_no_process_that_has_its_own_group(marked):
    leaving = "import os, time; os.setpgid(0, 0); open('up', 'w'); time.sleep(600)"
    script = f'{sys.executable} -c "{leaving}" & until [ -e up ]; do sleep 0.01; done'
    assert (await run_shell(script, marked, 60)).failure is None
    assert not processes_with(f"MARK={marked['MARK']}")


async def test_a_shell_command_without_background_processes_leaves_no_guard_process(marked):
    async with shell_command("true", marked, 60):
        assert not processes_with(f"MARK={marked['MARK']}")


async def test_another_group_that_got_the_id_of_an_ended_one_is_not_signalled():
    ended = await trio.lowlevel.open_process(["true"])
    await ended.wait()
    other = await trio.lowlevel.open_process(["sleep", "600"], start_new_session=True)
    try:
        ended.pid = other.pid
        ProcessGroup(ended).send(signal.SIGKILL)
    finally:
        other.terminate()
    assert await other.wait() == -signal.SIGTERM


KILLED = """
import os, signal, sys, trio
from kbroker.system.groups import open_group
async def main():
    daemon = "import os, time; os.fork() and exit(); os.setsid(); open('up', 'w'); time.sleep(600)"
    words = ["sh", "-c", '"$0" -c "$1"; sleep 600', sys.executable, daemon]
    resort = "touch last-resort; exit"
    async with open_group(words, os.environ, None, None, resort, with_daemons=True) as group:
        while not os.path.exists("up"):
            await trio.sleep(0.01)
        group.send(signal.SIGSTOP)
        os.kill(os.getpid(), signal.SIGKILL)
trio.run(main)
"""


def test_nothing_is_left_when_kbroker_itself_is_killed(marked, tmp_path):
    ran = subprocess.run([sys.executable, "-c", KILLED], env=os.environ | marked, check=False)
    assert ran.returncode == -signal.SIGKILL
    until(lambda: not processes_with(f"MARK={tmp_path}"))
    assert (tmp_path / "last-resort").exists()
