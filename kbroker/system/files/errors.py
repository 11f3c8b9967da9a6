"""Errors that need more than a report: a call that is not supported, and a file that is held."""

import errno
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


# The ways in which a file system, such as a network share, says that it lacks a call.
UNSUPPORTED: Final = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOSYS, errno.ENOTTY, errno.EINVAL)
NO_LOCKS: Final = "has no file locks, so two brokers could write the same files"
NO_DIRECTORY_SYNC: Final = "cannot sync directories, so a power loss could lose whole files"

HELD_S_MAX: Final = 2.0
_PAUSE_S_MIN: Final = 0.001
_PAUSE_S_MAX: Final = 0.1
# Windows' errors for a file that another program has open: ACCESS_DENIED (also for its directory,
# and until a deletion is complete), SHARING_VIOLATION, DIR_NOT_EMPTY and USER_MAPPED_FILE.
_HELD: Final = (5, 32, 145, 1224)


def is_held(error: Exception) -> bool:
    """Return True if the call may have failed because another program has the file open."""
    return getattr(error, "winerror", None) in _HELD


def outwait[T](
    call: Callable[[], T],
    is_passing: Callable[[Exception], bool],
    sleep: Callable[[float], object] = time.sleep,
) -> T:
    """Repeat `call` while it raises an error that `is_passing`, for at most HELD_S_MAX."""
    waited_s, pause_s = 0.0, _PAUSE_S_MIN
    while True:
        try:
            return call()
        except Exception as error:
            if waited_s >= HELD_S_MAX or not is_passing(error):
                raise
        sleep(pause_s)
        waited_s += pause_s
        pause_s = min(2 * pause_s, _PAUSE_S_MAX)


@contextmanager
def requiring(lack: str, *more_codes: int) -> Iterator[None]:
    """Reword an OSError which means that the file system lacks the block's call.

    `lack` continues "the file system". `more_codes` mean the same as UNSUPPORTED for this call.
    """
    try:
        yield
    except OSError as error:
        if error.errno not in (*UNSUPPORTED, *more_codes):
            raise
        raise OSError(
            error.errno,
            f"the file system {lack} ({error.strerror}). Keep the data on a local disk, or in a "
            "named volume of a container",
        ) from error
