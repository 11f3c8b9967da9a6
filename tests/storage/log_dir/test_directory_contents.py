"""The entries that are allowed in a new log directory, and in one that is in use."""

import re
from random import Random

import pytest

from kbroker.storage.checkpoint.checkpoint_files import META_PROPERTIES
from kbroker.storage.log_dir.directory_contents import ForeignLogDir, check_contents
from tests.sim.simulator.disk import SimDisk

# Name, whether it is a directory, whether a new one may hold it, whether one in use may.
NAMES = [
    (".gitkeep", False, True, True),
    (".keep", False, True, True),
    (".gitignore", False, True, True),
    (".DS_Store", False, True, True),
    ("._data", False, True, True),
    ("Thumbs.db", False, True, True),
    (".nfs00000000000012ab00000001", False, True, True),
    ("aquota.user", False, True, True),
    ("lost+found", True, True, True),
    (".snapshot", True, True, True),
    (".zfs", True, True, True),
    (".Spotlight-V100", True, True, True),
    (".fseventsd", True, True, True),
    ("System Volume Information", True, True, True),
    ("$RECYCLE.BIN", True, True, True),
    (".lock", False, True, True),
    ("bootstrap.checkpoint", False, True, True),
    ("meta.properties.tmp", False, True, True),
    ("clusterID", False, True, True),
    ("photo.jpg", False, True, True),
    (".bashrc", False, True, True),
    ("README.md", False, True, True),
    ("lost+found.tar", True, False, False),
    ("recovery-point-offset-checkpoint", False, False, True),
    (".kafka_cleanshutdown", False, False, True),
    ("t-0", True, False, True),
    ("t-0.0123456789abcdef0123456789abcdef-stray", True, False, True),
    ("remote-log-index-cache", True, False, True),
    ("data", True, True, True),
    ("kafka-logs", True, True, True),
    ("kraft-combined-logs", True, True, True),
    ("holiday", True, False, False),
    (".ssh", True, False, False),
    (".git", True, False, False),
    ("t-x", True, False, False),
    (".lock", True, False, False),
]


def holding(name: str, is_dir: bool, *, in_use: bool) -> SimDisk:
    disk = SimDisk(Random(1))
    disk.make_dir("/data")
    if in_use:
        disk.write_file_atomic(f"/data/{META_PROPERTIES}", b"")
    if is_dir:
        disk.make_dir(f"/data/{name}")
    else:
        disk.open(f"/data/{name}", create=True)
    return disk


@pytest.mark.parametrize(("name", "is_dir", "in_new", "in_used"), NAMES)
@pytest.mark.parametrize("in_use", [False, True])
def test_a_log_directory_accepts_known_entries_and_refuses_foreign_ones(
    name: str, is_dir: bool, in_new: bool, in_used: bool, in_use: bool
) -> None:
    disk = holding(name, is_dir, in_use=in_use)
    before = disk.list_dir("/data")
    if in_used if in_use else in_new:
        check_contents(disk, "/data")
    else:
        with pytest.raises(ForeignLogDir, match=re.escape(name)):
            check_contents(disk, "/data")
    assert disk.list_dir("/data") == before


@pytest.mark.parametrize(
    ("names", "reason"),
    [
        (["a"], "must be new and have no subdirectories, but it contains 'a'$"),
        (["a", "b", "c"], "contains 'a', 'b', 'c'$"),
        (["a", "b", "c", "d", "e"], "contains 'a', 'b', 'c' and 2 more$"),
        (["a", "b", "c", "t-0"], "has no meta.properties, which identifies its owner, but .*Kafka"),
    ],
)
def test_a_non_empty_new_directory_is_refused_with_the_names_of_its_entries(
    names: list[str], reason: str
) -> None:
    disk = SimDisk(Random(1))
    disk.make_dir("/data")
    for name in (*names, ".gitkeep"):
        disk.make_dir(f"/data/{name}")
    with pytest.raises(ForeignLogDir, match=reason):
        check_contents(disk, "/data")


@pytest.mark.parametrize("in_use", [False, True])
def test_a_directory_of_the_image_is_refused_once_it_has_contents(in_use: bool) -> None:
    disk = holding("data", True, in_use=in_use)
    disk.make_dir("/data/data/t-0")
    with pytest.raises(ForeignLogDir, match="'data'"):
        check_contents(disk, "/data")
