"""A data folder whose file system lacks something is refused with the cause and the remedy."""

import errno
import fcntl
import os
import stat

import pytest

from kbroker.broker.node.errors import StartupError
from kbroker.common.inputs import UserError
from kbroker.local.pid_file import hold_pid_file, owner_of

from .real_start import start

REMEDY = r".*\. Keep the data on a local disk, or in a named volume of a container\.$"
NO_LOCKS = "the file system has no file locks"


def refuse_locks(monkeypatch, code):
    def refuse(*_):
        raise OSError(code, os.strerror(code))

    for name in ("fcntl", "flock", "lockf"):
        monkeypatch.setattr(fcntl, name, refuse)


def refuse_directory_syncs(monkeypatch, code):
    def fsync(fd):
        if stat.S_ISDIR(os.fstat(fd).st_mode):
            raise OSError(code, os.strerror(code))

    monkeypatch.setattr(os, "fsync", fsync)
    monkeypatch.delattr(fcntl, "F_FULLFSYNC", raising=False)


@pytest.mark.parametrize("code", [errno.EINVAL, errno.ENOTSUP, errno.EBADF])
async def test_a_start_without_directory_syncs_names_them_and_leaves_a_usable_folder(
    tmp_path, monkeypatch, code
):
    async def start_is_refused():
        with monkeypatch.context() as patch:
            refuse_directory_syncs(patch, code)
            with pytest.raises(StartupError, match=f"cannot sync directories{REMEDY}"):
                await start(tmp_path)

    await start_is_refused()
    await start(tmp_path)
    await start_is_refused()


@pytest.mark.parametrize("code", [errno.ENOLCK, errno.ENOTSUP, errno.EINVAL, errno.ENOSYS])
async def test_every_use_of_a_folder_without_locks_names_them(tmp_path, monkeypatch, code):
    refuse_locks(monkeypatch, code)
    with pytest.raises(StartupError, match=NO_LOCKS + REMEDY):
        await start(tmp_path)
    with pytest.raises(UserError, match=NO_LOCKS + REMEDY), hold_pid_file(str(tmp_path)):
        pass
    with pytest.raises(UserError, match=NO_LOCKS + REMEDY):
        owner_of(str(tmp_path))


@pytest.mark.parametrize("refuse", [refuse_locks, refuse_directory_syncs])
async def test_a_failing_disk_is_not_taken_for_a_share(tmp_path, monkeypatch, refuse):
    refuse(monkeypatch, errno.EIO)
    with pytest.raises(StartupError, match=r": Input/output error\.$"):
        await start(tmp_path)
