"""How many file descriptors this process has left; sockets and log files share them.

The system always gives the lowest free number. Therefore the number of a descriptor that was just
opened tells roughly how many are in use.
"""

from __future__ import annotations

import errno
import os
from contextlib import suppress
from typing import Final

UNLIMITED: Final = 1 << 30
_MACOS_OPEN_MAX: Final = 10_240
# Above this share of the limit, logs that may be idle close their files.
LOGS_SHARE_MAX: Final = 0.75
# Above this share, connections are refused, so that descriptors remain for writing logs.
CONNECTIONS_SHARE_MAX: Final = 0.875


def limit() -> int:
    """Return this process's limit on open file descriptors."""
    try:
        import resource
    except ImportError:  # not a POSIX system
        return UNLIMITED
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return UNLIMITED if soft == resource.RLIM_INFINITY else soft


def raise_limit() -> None:
    """Raise the limit as far as the system allows, as the JVM does for Apache Kafka."""
    try:
        import resource
    except ImportError:
        return
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    # macOS starts with 256, and may name an unlimited hard limit that it does not grant.
    for wanted in (hard, max(soft, _MACOS_OPEN_MAX)):
        with suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            return


def is_short() -> bool:
    """Return True if so many descriptors are in use that logs should close files."""
    return in_use() > limit() * LOGS_SHARE_MAX


def in_use() -> int:
    """Estimate the number of open descriptors. Returns the limit if none is free."""
    try:
        descriptor = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        if error.errno not in (errno.EMFILE, errno.ENFILE):
            raise
        return limit()
    os.close(descriptor)
    return descriptor
