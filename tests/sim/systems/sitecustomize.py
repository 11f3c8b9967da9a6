"""Makes Linux look like another system to kbroker and its tests, in every process that they start.

    PYTHONPATH=tests/sim/systems KBROKER_TEST_SYSTEM=macos pytest tests/kbroker/broker/server

- `posix`: no Linux-only call, and nothing in its place.
- `macos`: the same with kqueue (played by epoll), F_FULLFSYNC and Darwin's `struct flock`. A TCP
  socket that is only bound lets connections to its port time out, where Linux refuses them.

Trio and the standard library still see Linux, since they run on it. Apart from that one rule, the
behaviour of the kernel stays that of Linux.
"""

import _socket
import builtins
import ctypes
import errno
import fcntl
import os
import re
import selectors
import socket
import struct
import termios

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
F_FULLFSYNC, F_OFD_SETLK, SO_NWRITE = 51, 90, 0x1024  # Darwin's numbers
LINUX_FLOCK, BSD_FLOCK = struct.Struct("hhqqi0q"), struct.Struct("qqihh")
SO_ATTACH_FILTER, SO_DETACH_FILTER = 26, 27
DROP_ALL = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # BPF for `return 0`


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


class MacSocket(_socket.socket):
    """A socket that drops every SYN between `bind` and `listen` or `connect`, as XNU's does.

    Meanwhile it listens behind a filter, so that clients in any language meet the rule.
    """

    def bind(self, address):
        _socket.socket.bind(self, address)
        if self.family != socket.AF_UNIX and self.type == socket.SOCK_STREAM:
            program = struct.pack("HP", 1, ctypes.addressof(DROP_ALL))
            self.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)
            _socket.socket.listen(self)

    def getsockopt(self, level, option, *size):
        if (level, option) == (socket.SOL_SOCKET, SO_NWRITE):
            return struct.unpack("i", fcntl.ioctl(self.fileno(), termios.TIOCOUTQ, bytes(4)))[0]
        return _socket.socket.getsockopt(self, level, option, *size)

    def listen(self, *backlog):
        remove_filter(self)
        _socket.socket.listen(self, *backlog)

    def connect(self, address):
        stop_listening(self)
        _socket.socket.connect(self, address)

    def connect_ex(self, address):
        stop_listening(self)
        return _socket.socket.connect_ex(self, address)


def remove_filter(sock):
    """Remove the filter of a MacSocket. Return False if it has none."""
    try:
        sock.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
    except FileNotFoundError:
        return False
    return True


def stop_listening(sock):
    """Put a socket that is only bound behind the descriptor, since a listener cannot connect."""
    if not remove_filter(sock):
        return
    address = sock.getsockname()
    with socket.socket(sock.family) as fresh:
        option = (socket.SOL_SOCKET, socket.SO_REUSEADDR)
        fresh.setsockopt(*option, sock.getsockopt(*option))
        if sock.family == socket.AF_INET6:
            fresh.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        fresh.settimeout(sock.gettimeout())
        os.dup2(fresh.fileno(), sock.fileno(), inheritable=False)
    _socket.socket.bind(sock, address)


REPLACED = {
    "posix": {"sys": {"platform": "freebsd14"}, "fcntl": {"fcntl": bsd_fcntl}},
    "macos": {
        "sys": {"platform": "darwin"},
        "fcntl": {"fcntl": bsd_fcntl, "F_FULLFSYNC": F_FULLFSYNC, "F_OFD_SETLK": F_OFD_SETLK},
        "selectors": {"KqueueSelector": selectors.DefaultSelector},
        "_socket": {"socket": MacSocket},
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
    if system == "macos":  # in the class itself, since Trio accepts no subclass
        for name in ("bind", "getsockopt", "listen", "connect", "connect_ex"):
            setattr(socket.socket, name, vars(MacSocket)[name])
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
