"""Files that hold a secret or grant control belong to the user alone."""

import json
import os
import stat
import sys
from argparse import Namespace
from functools import partial
from pathlib import Path
from random import Random

import pytest

from kbroker.cli import main
from kbroker.cli.shared.hosting.hub_file import read_hub_file
from kbroker.cli.shared.hosting.service import run_service
from kbroker.common.inputs import UserError
from kbroker.harness.control.agent.files import write_files
from kbroker.local.cluster.files import write_nodes
from kbroker.local.cluster.layout import Ports
from kbroker.local.secure.directory import open_directory
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.log_config import LogConfig
from kbroker.storage.log_dir.startup import open_log_dir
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


def create_partition(path):
    log_dir = open_log_dir(OsDisk(), path, rng=Random(0), now_ms=0)
    log_dir.open_log("orders", 0, LogConfig(), now_ms=0)
    log_dir.close()


def serve(path):
    run_service(Namespace(detach=False), path, partial(create_partition, path))


def start_cluster(path):
    (node,) = write_nodes(path, [Ports(1, 2)], {}, [])
    serve(node.data)


def format_node(path):
    assert main(["format", "--set", f"log.dirs={path}"]) == 0


def restore(path):
    create_partition(path)
    write_files([path], {f"{path}/restored-0": None})


creating_data = pytest.mark.parametrize(
    "create", [create_partition, serve, start_cluster, format_node, restore]
)


def modes_of_directories(path):
    return {mode(each) for each in path.rglob("*") if each.is_dir()}


@needs_posix("file modes")
@creating_data
@pytest.mark.parametrize("ending", ["", "/"])
def test_a_new_data_directory_is_private_and_its_new_parents_follow_the_umask(
    tmp_path, create, ending
):
    os.umask(0o022)
    create(f"{tmp_path}/srv/kafka/data{ending}")
    paths = [tmp_path / each for each in ("srv", "srv/kafka", "srv/kafka/data")]
    assert list(map(mode, paths)) == [0o755, 0o755, 0o700]


@needs_posix("file modes")
@creating_data
@pytest.mark.parametrize(
    ("volume", "umask", "expected"),
    [(0o777, 0o022, 0o755), (0o2775, 0o027, 0o750), (0o755, 0o077, 0o700)],
    ids=["mounted", "of a group", "strict umask"],
)
def test_a_volume_keeps_its_mode_and_only_the_secrets_in_it_are_private(
    tmp_path, create, volume, umask, expected
):
    tmp_path.chmod(volume)
    os.umask(umask)
    create(str(tmp_path))
    assert mode(tmp_path) == volume
    inherited = volume & stat.S_ISGID if sys.platform == "linux" else 0
    assert modes_of_directories(tmp_path) == {expected | inherited}
    for path in filter(Path.is_file, tmp_path.rglob("*")):
        is_secret = path.name == "server.properties" or path.parent.name == "__cluster_metadata-0"
        assert mode(path) == (0o600 if is_secret else 0o644 & ~umask), path


@needs_posix("file modes")
def test_a_new_directory_of_secrets_is_private_and_its_new_parents_are_not(tmp_path):
    os.umask(0o022)
    open_directory(f"{tmp_path}/etc/secure")
    assert [mode(tmp_path / "etc"), mode(tmp_path / "etc/secure")] == [0o755, 0o700]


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
