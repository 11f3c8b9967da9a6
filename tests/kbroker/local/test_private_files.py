"""Files that hold a secret or grant control belong to the user alone."""

import json
import os
import stat
import subprocess
import sys

import pytest

from kbroker.cli.shared.hosting.hub_file import read_hub_file
from kbroker.common.inputs import UserError
from kbroker.harness.control.agent.files import write_files
from kbroker.local.cluster.files import write_nodes
from kbroker.local.cluster.layout import Ports
from kbroker.local.secure.directory import open_directory
from kbroker.storage.disk.os_disk import OsDisk
from tests.kit.signals import needs_posix


@pytest.fixture(autouse=True)
def permissive_umask():
    previous = os.umask(0)
    yield
    os.umask(previous)


def mode(path):
    return stat.S_IMODE(os.stat(path).st_mode)


def become_another_user(monkeypatch):
    uid = os.geteuid()
    monkeypatch.setattr(os, "geteuid", lambda: uid + 1)


@needs_posix("file modes")
def test_rewriting_a_world_readable_server_properties_makes_it_private(tmp_path):
    (tmp_path / "node1").mkdir()
    (tmp_path / "node1/server.properties").touch()
    (node,) = write_nodes(str(tmp_path), [Ports(1, 2)], {"ssl.key.password": "sesame"}, [])
    assert mode(node.config) == 0o600


@needs_posix("file modes")
@pytest.mark.parametrize(
    "create",
    [
        OsDisk().make_dir,
        lambda path: write_nodes(path, [Ports(1, 2)], {}, []),
        lambda path: write_files([], dict.fromkeys([os.path.dirname(path), path])),
        lambda path: subprocess.run(
            [sys.executable, "-m", "kbroker", "format", "--set", f"log.dirs={path}"], check=True
        ),
    ],
    ids=["serve", "cluster start", "restore", "format"],
)
def test_new_directories_and_their_new_parents_are_private_and_others_keep_their_mode(
    tmp_path, create
):
    tmp_path.chmod(0o775)
    create(f"{tmp_path}/parent/data")
    OsDisk().make_dir(str(tmp_path))
    assert (tmp_path / "parent/data").is_dir()
    assert {mode(each) for each in tmp_path.rglob("*") if each.is_dir()} == {0o700}
    assert mode(tmp_path) == 0o775


@needs_posix("file modes")
def test_the_metadata_files_are_private_also_when_a_snapshot_restores_them(tmp_path):
    (tmp_path / "__cluster_metadata-0").mkdir()
    private = [f"{tmp_path}/bootstrap.checkpoint", f"{tmp_path}/__cluster_metadata-0/0.log"]
    paths = [*private, f"{tmp_path}/meta.properties"]
    for path in paths:
        OsDisk().write_file_atomic(path, b"sesame", sync=False)
    assert list(map(mode, paths)) == [0o600, 0o600, 0o644]
    write_files([str(tmp_path)], dict.fromkeys([f"{tmp_path}/__cluster_metadata-0"]))
    write_files([], dict.fromkeys(paths, b"restored"))
    assert list(map(mode, paths)) == [0o600, 0o600, 0o644]


@needs_posix("user ids")
def test_a_secrets_file_owned_by_another_user_is_refused(tmp_path, monkeypatch):
    open_directory(str(tmp_path))
    become_another_user(monkeypatch)
    with pytest.raises(UserError, match=r"secrets\.json belongs to another user"):
        open_directory(str(tmp_path))


@needs_posix("file modes")
def test_client_files_become_private_again_and_a_shared_directory_is_reported(tmp_path, caplog):
    open_directory(str(tmp_path))
    assert not caplog.text
    (tmp_path / "admin.properties").chmod(0o644)
    tmp_path.chmod(0o777)
    open_directory(str(tmp_path))
    assert mode(tmp_path / "admin.properties") == 0o600
    assert "other users can replace" in caplog.text


@pytest.mark.parametrize("fault", [None, "owner", "mode", "directory", "pipe", "ended"])
@needs_posix("file modes")
def test_the_control_file_is_ignored_unless_it_is_private_and_its_process_is_alive(
    tmp_path, monkeypatch, caplog, fault
):
    path = tmp_path / "hub"
    path.write_text(json.dumps([1234, "sesame"]), "utf-8")
    path.chmod(0o644 if fault == "mode" else 0o600)
    if fault != "ended":
        monkeypatch.setattr("kbroker.cli.shared.hosting.hub_file.locking_process", lambda fd: 7)
    if fault == "owner":
        become_another_user(monkeypatch)
    elif fault == "directory":
        tmp_path.chmod(0o777)
    elif fault == "pipe":
        path.unlink()
        os.mkfifo(path, 0o600)
    assert read_hub_file(str(path)) == (None if fault else (1234, "sesame"))
    assert ("kbroker.control.file is ignored" in caplog.text) == (fault not in (None, "ended"))


def test_a_cluster_with_unchanged_settings_writes_no_file_and_so_starts_on_a_full_disk(tmp_path):
    def written(settings):
        (node,) = write_nodes(str(tmp_path), [Ports(1, 2)], settings, [])
        return os.stat(node.config).st_ino

    first = written({})
    assert written({}) == first
    assert written({"num.partitions": "2"}) != first
