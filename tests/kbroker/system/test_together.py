"""Calls that run at the same time, and the flush of a drive's cache that they share on macOS."""

import errno
import os
import threading
from functools import partial

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.system import files
from kbroker.system.files import together
from kbroker.system.files.together import Together
from tests.kit.signals import needs_posix


def test_calls_run_at_the_same_time_and_their_errors_keep_their_order():
    barrier = threading.Barrier(4, timeout=TIMEOUT_S)

    def call(number):
        barrier.wait()
        if number % 2:
            raise KeyError(number)

    errors = Together().run([partial(call, number) for number in range(4)])
    assert [error.args for error in errors] == [(1,), (3,)]


@pytest.mark.parametrize(("limit", "most"), [(None, 3), (32, 2), (0, 0)])
def test_nested_calls_all_run_within_the_limits_on_threads(monkeypatch, limit, most):
    monkeypatch.setattr(together, "THREADS_MAX", 3)
    monkeypatch.setattr(together, "descriptor_limit", lambda: limit)
    supply, counts = Together(), []

    def count():
        counts.append(sum(each.name == "kbroker sync" for each in threading.enumerate()))

    assert supply.run([partial(supply.run, [count] * 5)] * 5) == []
    assert len(counts) == 25
    assert max(counts) <= most


def test_the_caller_makes_all_calls_if_the_system_refuses_threads(monkeypatch):
    def refuse(thread):
        raise RuntimeError("can't start new thread")

    made = []
    monkeypatch.setattr(threading.Thread, "start", refuse)
    assert Together().run([partial(made.append, number) for number in range(3)]) == []
    assert made == [0, 1, 2]


@needs_posix("fcntl")
@pytest.mark.parametrize("fails", [False, True])
def test_on_macos_all_syncs_during_a_flush_of_the_drive_share_the_next_one(
    tmp_path, monkeypatch, fails
):
    import fcntl

    from kbroker.system.files import drive_cache

    others, handed_over, flushed, flushing = 9, [], [], threading.Event()
    drive = drive_cache._Drive()

    def full_sync(fd, command):
        flushed.append(len(handed_over))
        flushing.set()
        if len(flushed) == 1:
            until(lambda: len(drive._changed._waiters) == others)
        elif fails:
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    def sync(number):
        assert not number or flushing.wait(TIMEOUT_S)
        with (tmp_path / str(number)).open("wb") as file:
            files.sync(file.fileno())

    monkeypatch.setattr(drive_cache, "_drives", {tmp_path.stat().st_dev: drive})
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", full_sync)
    monkeypatch.setattr(os, "fsync", handed_over.append)
    errors = Together().run([partial(sync, number) for number in range(1 + others)])
    assert flushed == [1, 1 + others]
    if fails:  # the first call reports the failure too if it has not returned by then
        assert [error.errno for error in errors][-others:] == [errno.EIO] * others
    else:
        assert errors == []
