"""Names and paths that some systems treat specially, on the real disk."""

import os
from random import Random

import pytest

from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.log_dir.startup import open_log_dir
from tests.storage.compacting import left
from tests.storage.log_dirs import ID, META, PAIRS
from tests.storage.logs import NOW_MS, fill


def start(path):
    log_dir = open_log_dir(OsDisk(), path, rng=Random(1), now_ms=NOW_MS)
    if log_dir.meta is None:
        log_dir.format(META)
    return log_dir


@pytest.mark.parametrize(
    "topic",
    ["aux.events", "con", "NUL.x", "com1.", "ends.", "...", "x" * 249],
    ids=lambda t: t[:10],
)
def test_a_topic_with_a_name_that_windows_restricts_is_stored_reopened_and_deleted(tmp_path, topic):
    log_dir = start(str(tmp_path))
    fill(log_dir.open_log(topic, 0, PAIRS, now_ms=NOW_MS, topic_id=ID), 3)
    log_dir.close()
    log_dir = start(str(tmp_path))
    assert log_dir.logs.partitions() == [(topic, 0)]
    assert left(log_dir.open_log(topic, 0, PAIRS, now_ms=NOW_MS, topic_id=ID)) == [0, 1, 2]
    log_dir.delete_log(topic, 0, NOW_MS)
    for remove in log_dir.take_expired_deletions(2 * NOW_MS):
        remove()
    log_dir.close()
    assert not [entry for entry in os.scandir(tmp_path) if entry.is_dir()]


@pytest.mark.parametrize(
    "path",
    ["{root}/Zoë Ψ/my data", "{root}{sep}a{sep}", "{root}/a/", ".{sep}a{sep}b", "a/../a"],
    ids=["not ASCII", "native end", "slash at the end", "relative", "dots"],
)
def test_a_log_knows_its_log_directory_however_that_is_spelled(tmp_path, monkeypatch, path):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a").mkdir()
    path = path.format(root=tmp_path, sep=os.sep)
    log_dir = start(path)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
    fill(log, 3)
    assert log.directory.log_dir == log_dir.path
    log_dir.close()
    assert os.path.isfile(os.path.join(path, "t-0", f"{0:020}.log"))
