"""`kbroker run` wraps a command as `env` does."""

import os
import subprocess

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.local.interpreter import kbroker_command
from tests.kit.processes import python
from tests.kit.signals import needs_file

pytestmark = [pytest.mark.slow, needs_file("/proc/self/environ")]

UNUSUAL_PARENT = """
import resource, signal
for each in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGTERM, signal.SIGCHLD):
    signal.signal(each, signal.SIG_IGN)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP, signal.SIGUSR2])
resource.setrlimit(resource.RLIMIT_NOFILE, (500, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
os.umask(0o027)
os.nice(1)
os.dup2(1, 3)
os.dup2(1, 63)
os.close(0)
os.execvpe(sys.argv[1], sys.argv[1:], {"PATH": os.environ["PATH"], "odd.name": "\\udcff"})
"""
REPORT = """
variables = open("/proc/self/environ", "rb").read().split(bytes(1))
facts = [
    *sorted(each for each in variables if b"KAFKA_BOOTSTRAP_SERVERS=" not in each),
    *(each for each in open("/proc/self/status") if each.startswith(("SigBlk", "SigIgn", "Umask"))),
    *open("/proc/self/limits"),
    (os.listdir("/proc/self/fd"), os.getcwd(), os.getpgrp(), os.getsid(0), os.nice(0)),
]
print(*facts, sep=os.linesep, file=open(3, "w"), flush=True)
sys.exit(7)
"""


def outcome(*words):
    done = subprocess.run(words, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_S)
    return done.returncode, done.stdout.splitlines()


@pytest.mark.parametrize("options", [[], ["--nodes=1", "--control=0"]])
def test_a_command_inherits_the_same_as_under_env(options):
    expected = outcome(*python(UNUSUAL_PARENT), "env", *python(REPORT))
    run = kbroker_command("run", *options, "--")
    status, facts = outcome(*python(UNUSUAL_PARENT), *run, *python(REPORT))
    assert (status, [each for each in facts if "KBROKER_CONTROL" not in each]) == expected
    assert status == 7


def test_a_script_without_an_interpreter_line_runs_and_gets_user_signals(tmp_path, monkeypatch):
    script = tmp_path / "true"  # it must hide the program of that name
    script.write_text(
        "trap 'kill -9 $!; echo $1; exit 7' USR1; sleep 30 & kill -USR1 $PPID; wait", "utf-8"
    )
    script.chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    assert outcome(*kbroker_command("run", "true", "word")) == (7, ["word"])
