"""How many file descriptors this process has left; sockets and log files may share them.

The system always gives the lowest free number. Therefore the number of a descriptor that was just
opened tells roughly how many are in use.
"""

import errno
import os
from typing import Final

from kbroker.system.processes import descriptor_limit

UNLIMITED: Final = 1 << 30
# Above this share of the limit, logs that may be idle close their files.
LOGS_SHARE_MAX: Final = 0.75
# Above this share, connections are refused, so that descriptors remain for writing logs.
CONNECTIONS_SHARE_MAX: Final = 0.875
# HTTP connections may have this share, and are accepted only below the share for logs.
HTTP_SHARE_MAX: Final = 0.5


def limit() -> int:
    """Return this process's limit on open file descriptors."""
    found = descriptor_limit()
    return UNLIMITED if found is None else found


def is_short() -> bool:
    """Return True if so many descriptors are in use that logs should close files."""
    return in_use() > limit() * LOGS_SHARE_MAX


def in_use() -> int:
    """Estimate the number of open descriptors. Returns the limit if none is free."""
    try:
        descriptor = os.open(os.devnull, os.O_RDONLY)
    except OSError as error:
        if error.errno not in (errno.EMFILE, errno.ENFILE):
            raise
        return limit()
    os.close(descriptor)
    return descriptor
