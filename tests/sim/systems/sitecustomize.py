"""Makes Linux look like another system to kbroker and its tests, in every process that they start.

    PYTHONPATH=tests/sim/systems KBROKER_TEST_SYSTEM=macos pytest tests/kbroker/broker/server

- `posix`: no Linux-only call, and nothing in its place.
- `macos`: the same with kqueue (played by epoll), F_FULLFSYNC and Darwin's `struct flock`.

Trio and the standard library still see Linux, since they run on it. Only the interface changes:
the behaviour of the kernel stays that of Linux.
"""

import builtins
import errno
import fcntl
import os
import re
import selectors
import struct

LINUX_ONLY = {
    "os": r"fdatasync|posix_fa\w+|POSIX_FADV_\w+|RWF_\w+|pidfd_open|pipe2|splice|copy_file_range"
    r"|memfd_create|eventfd\w*|sched_[gs]etaffinity|\w+xattr|O_(DIRECT|NOATIME|PATH|TMPFILE)",
    "select": r"epoll|EPOLL\w+",
    "selectors": r"EpollSelector",
    "socket": r"MSG_(MORE|NOSIGNAL)|TCP_(CORK|QUICKACK|KEEPIDLE|USER_TIMEOUT)|SO_PEERCRED"
    r"|SOCK_(CLOEXEC|NONBLOCK)",
    "signal": r"pidfd_send_signal|sigtimedwait|sigwaitinfo|SIGRT\w+",
    "fcntl": r"F_OFD_\w+|F_[GS]ETPIPE_SZ|FICLONE\w*",
    "resource": r"prlimit",
    "time": r"CLOCK_BOOTTIME",
}
F_FULLFSYNC, F_OFD_SETLK = 51, 90  # Darwin's numbers
LINUX_FLOCK, BSD_FLOCK = struct.Struct("hhqqi0q"), struct.Struct("qqihh")


def bsd_fcntl(fd, command, argument=0):
    """Translate a call of fcntl on macOS or a BSD into one on Linux."""
    if command == F_FULLFSYNC:
        return os.fsync(fd)
    command = fcntl.F_OFD_SETLK if command == F_OFD_SETLK else command
    if command not in (fcntl.F_GETLK, fcntl.F_SETLK, fcntl.F_OFD_SETLK):
        return fcntl.fcntl(fd, command, argument)
    start, length, pid, kind, whence = BSD_FLOCK.unpack_from(argument)
    if kind == 0:  # no type of lock has this number there
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
    result = fcntl.fcntl(fd, command, LINUX_FLOCK.pack(kind, whence, start, length, pid))
    kind, whence, start, length, pid = LINUX_FLOCK.unpack(result)
    return BSD_FLOCK.pack(start, length, pid, kind, whence) + argument[BSD_FLOCK.size :]


REPLACED = {
    "posix": {"sys": {"platform": "freebsd14"}, "fcntl": {"fcntl": bsd_fcntl}},
    "macos": {
        "sys": {"platform": "darwin"},
        "fcntl": {"fcntl": bsd_fcntl, "F_FULLFSYNC": F_FULLFSYNC, "F_OFD_SETLK": F_OFD_SETLK},
        "selectors": {"KqueueSelector": selectors.DefaultSelector},
    },
}


def view_of(module, hidden, replaced):
    """Return a stand-in for a module. What a test patches in it is patched in the module."""
    absent = {name for name in dir(module) if re.fullmatch(hidden, name)} | set(replaced)
    own = dict(replaced)

    def namespace(name):
        return own if name in absent else vars(module)

    class View:
        @property
        def __dict__(self):  # monkeypatch looks here for what to restore
            return {name: each for name, each in vars(module).items() if name not in absent} | own

        def __getattr__(self, name):
            if name not in namespace(name):
                raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
            return namespace(name)[name]

        def __setattr__(self, name, value):
            namespace(name)[name] = value

        def __delattr__(self, name):
            del namespace(name)[name]

    return View()


def simulate(system):
    real_import = builtins.__import__
    views = {
        name: view_of(
            real_import(name),
            LINUX_ONLY.get(name.lstrip("_"), ""),
            REPLACED[system].get(name, {}),
        )
        for name in ("sys", "_socket", *LINUX_ONLY)
    }

    def import_view(name, globals=None, locals=None, fromlist=(), level=0):
        importer = (globals or {}).get("__name__") or ""
        if level == 0 and name in views and importer.partition(".")[0] in ("kbroker", "tests"):
            return views[name]
        return real_import(name, globals, locals, fromlist, level)

    builtins.__import__ = import_view


if "KBROKER_TEST_SYSTEM" in os.environ:
    simulate(os.environ["KBROKER_TEST_SYSTEM"])
