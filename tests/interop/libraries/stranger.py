"""Runs commands as a developer who has only built files: no Python, no checkout, and no root."""

import faulthandler
import os
import pwd
import shutil
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

from kbroker.compat.kit.waiting import comes_to
from tests.kit.processes import processes_with

ROOT = Path(__file__).resolve().parents[3]
# What shell scripts, such as Maven's and npm's, expect on the PATH.
BASICS = ("sh", "bash", "env", "cat", "dirname", "basename", "expr", "ls", "readlink", "sed")
BASICS += ("tr", "uname", "which", "sleep", "xargs")


class Stranger:
    """A home directory, a PATH and a TMPDIR of one's own. Root's commands run as `nobody`."""

    def __init__(self) -> None:
        self.home = Path(tempfile.mkdtemp(prefix="kbroker-user-"))
        self.bin, self.tmp = self.home / "bin", self.home / "tmp"
        self.bin.mkdir()
        self.tmp.mkdir()
        self.environment = {"HOME": str(self.home), "PATH": str(self.bin), "TMPDIR": str(self.tmp)}
        self._user = pwd.getpwnam("nobody") if os.geteuid() == 0 else None
        self.add_programs(*BASICS)

    def __enter__(self) -> Stranger:
        return self

    def __exit__(self, *_: object) -> None:
        for pid in self.processes():
            with suppress(ProcessLookupError):
                os.kill(pid, 9)
        shutil.rmtree(self.home, ignore_errors=True)

    def add_programs(self, *programs: str | Path) -> None:
        """Put programs on the user's PATH, each given by its path or by its name on ours."""
        for each in programs:
            found = shutil.which(each)
            assert found, f"{each} is not installed"
            (self.bin / Path(each).name).symlink_to(os.path.realpath(found))

    def start(self, *command: str | Path, env=None, **options) -> subprocess.Popen:
        """Give the user all files in the home directory, and start a command."""
        if self._user is not None:
            owner = f"{self._user.pw_uid}:{self._user.pw_gid}"
            subprocess.run(["chown", "-hR", owner, self.home], check=True)
            options |= {"user": self._user.pw_uid, "group": self._user.pw_gid, "extra_groups": []}
        options.setdefault("cwd", self.home)
        return subprocess.Popen(command, env=self.environment | (env or {}), text=True, **options)

    def run(self, *command: str | Path, timeout=900, **options) -> subprocess.CompletedProcess:
        """Run a command. The result's `stdout` has its standard error too."""
        faulthandler.cancel_dump_traceback_later()  # pytest's watchdog; a first run downloads much
        pipes = {
            "stdin": subprocess.DEVNULL,
            "stdout": subprocess.PIPE,
            "stderr": subprocess.STDOUT,
        }
        with self.start(*command, **pipes, **options) as process:
            try:
                output, _ = process.communicate(timeout=timeout)
            finally:
                process.kill()
        return subprocess.CompletedProcess(command, process.returncode, output)

    def processes(self) -> list[int]:
        """List the live processes that descend from this user's commands."""
        return processes_with(f"HOME={self.home}")

    def wait_until_nothing_is_left(self) -> None:
        """Fail unless all of the user's processes end, and kbroker's directories disappear."""
        comes_to(lambda: [*self.processes(), *self.tmp.glob("kbroker-tmp-*")], [])
