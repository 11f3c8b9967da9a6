"""Runs pytest with the plugin in a child process, and finds the processes that it starts."""

import os
import socket
import subprocess
import sys
from typing import TYPE_CHECKING

from kbroker.compat.kit.waiting import comes_to, until
from tests.kit.processes import processes
from tests.kit.signals import APART, IS_WINDOWS

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from pathlib import Path

    from kbroker.testing import Kafka

TIMEOUT_S = 300


class Session:
    """An inner pytest run, with its test file and a temporary directory for its brokers."""

    def __init__(self, folder: Path, source: str, ini: str = "") -> None:
        self.folder = folder
        self.temporary = folder / "tmp"
        self.temporary.mkdir()
        (folder / "test_it.py").write_text(source, "utf-8")
        (folder / "pytest.ini").write_text(f"[pytest]\n{ini}\n", "utf-8")

    def popen(self, *arguments: str, plugins: Sequence[str] = ()) -> subprocess.Popen[str]:
        words = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider"]
        for plugin in ("kbroker.pytest_plugin", *plugins):
            words += ["-p", plugin]
        return subprocess.Popen(
            [*words, *arguments, "--rootdir", str(self.folder), str(self.folder)],
            cwd=self.folder,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            # so that a signal to its process group does not reach this process
            **APART,
            env={
                **os.environ,
                "PYTHONPATH": os.pathsep.join(filter(None, sys.path)),
                "TMPDIR": str(self.temporary),
                # Otherwise an installed plugin would also be loaded by its entry point.
                "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            },
        )

    def run(self, *arguments: str, plugins: Sequence[str] = ()) -> str:
        """Run pytest to its end and return its output."""
        with self.popen(*arguments, plugins=plugins) as process:
            try:
                return process.communicate(timeout=TIMEOUT_S)[0]
            finally:
                process.kill()

    def data_directories(self) -> list[str]:
        return sorted(each.name for each in self.temporary.glob("kbroker-*"))


def templates_of(pid: int) -> list[int]:
    """Return the pids of the template processes that `pid` has started."""
    return [
        each.pid
        for each in processes()
        if each.parent == pid and "kbroker.testing.template" in each.command
    ]


def brokers_of(pid: int) -> list[int]:
    """Return the pids of the brokers that were forked for `pid`, including zombies."""
    templates = templates_of(pid)
    return [
        each.pid for each in processes() if each.parent in templates and not _is_spare(each.pid)
    ]


def _is_spare(pid: int) -> bool:
    """Return True for a process that waits for its broker. A broker has the test's directory."""
    if not IS_WINDOWS:
        return False
    import psutil

    try:
        return os.path.samefile(psutil.Process(pid).cwd(), os.path.dirname(sys.executable))
    except psutil.Error, OSError:  # it is starting or ending
        return True


def wait_until_gone(folder: Path) -> None:
    """Wait until no command line contains `folder`, as that of a session's template does."""
    comes_to(
        lambda: [each for each in processes() if str(folder) in each.command], [], interval_s=0.05
    )


def wait_until_ended(pids: Iterable[int]) -> None:
    """Wait until the processes have exited, including those that have lost their command line."""
    waited = set(pids)
    comes_to(
        lambda: [each for each in processes() if each.pid in waited and each.state[0] != "Z"],
        [],
        interval_s=0.05,
    )


def answers(kafka: Kafka) -> bool:
    """Return True if the broker responds to ApiVersions. An open port alone does not show that."""
    api_versions = bytes.fromhex("0000000a 0012 0000 00000007 ffff")
    try:
        with socket.create_connection((kafka.host, kafka.port), timeout=60) as client:
            client.sendall(api_versions)
            return client.recv(8)[4:] == bytes.fromhex("00000007")
    except ConnectionRefusedError:
        return False
    except ConnectionResetError:
        if IS_WINDOWS:  # Wine closes a port a moment after it has reported the end of its process
            return False
        raise


def wait_for(pid: int) -> None:
    """Wait until a broker process, which is not a child of this one, has been reaped."""
    until(lambda: pid not in brokers_of(os.getpid()), f"broker {pid} still runs")
