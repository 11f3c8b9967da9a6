"""The removal of temporary directories whose owner is gone."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.common.temporary import TemporaryDirectory, remove_if_abandoned
from kbroker.compat.kit.waiting import comes_to
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.testing import broker
from tests.kit.signals import needs_posix


def abandoned(root):
    directory = TemporaryDirectory(str(root))
    path = Path(directory.path)
    (path / "node1").mkdir()
    OsDisk().lock(str(path / "node1")).release()
    directory.release()
    return path


def left_by_the_next_start(root):
    TemporaryDirectory(str(root)).remove()
    return set(root.iterdir())


def test_a_broker_start_removes_only_temporary_directories_whose_process_is_gone(tmp_path):
    owned = TemporaryDirectory(str(tmp_path))
    abandoned(tmp_path)
    assert left_by_the_next_start(tmp_path) == {Path(owned.path)}
    owned.remove()


def test_a_temporary_directory_is_not_removed_while_a_hand_started_broker_uses_it(tmp_path):
    path = abandoned(tmp_path)
    lock = OsDisk().lock(str(path / "node1"))
    assert left_by_the_next_start(tmp_path) == {path}
    lock.release()
    assert left_by_the_next_start(tmp_path) == set()


@needs_posix("user ids")
def test_cleanup_of_abandoned_directories_keeps_those_of_another_user(tmp_path, monkeypatch):
    path = abandoned(tmp_path)
    monkeypatch.setattr(os, "geteuid", lambda: path.stat().st_uid + 1)
    assert left_by_the_next_start(tmp_path) == {path}


@needs_posix("symbolic links")
def test_cleanup_of_abandoned_directories_keeps_symlinks_and_other_names(tmp_path):
    for name in ("kbroker-0123456789ab", "kbroker-secure", "kbroker-tmp-mine"):
        (tmp_path / name).mkdir()
    (tmp_path / "kbroker-secure" / "file").touch()
    (tmp_path / "kbroker-tmp-0123456789ab").symlink_to("kbroker-secure")
    before = set(tmp_path.iterdir())
    for path in before:
        remove_if_abandoned(str(path))
    assert left_by_the_next_start(tmp_path) == before
    assert (tmp_path / "kbroker-secure" / "file").exists()


FIXTURE = """
from kbroker.testing import broker, cluster
with broker(), cluster(1):
    print("ready", flush=True)
    input()
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "words", [["-c", FIXTURE], ["-m", "kbroker", "serve", "--port=0"]], ids=["fixture", "serve"]
)
@needs_posix("process groups")
def test_a_broker_removes_the_directories_of_a_killed_process_group(tmp_path, monkeypatch, words):
    monkeypatch.setenv("TMPDIR", str(tmp_path))

    def left_by_a_broker():
        with broker():
            pass
        return set(tmp_path.iterdir())

    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, *words], start_new_session=True, **pipes) as process:
        try:
            assert process.stdout.readline().startswith(b"ready")
            in_use = set(tmp_path.iterdir())
            assert left_by_a_broker() == in_use != set()
        finally:
            os.killpg(process.pid, signal.SIGKILL)
    comes_to(left_by_a_broker, set())
