"""Counts the file descriptors of the test's own process."""

import gc
import os
import sys
from contextlib import suppress


def open_descriptors():
    """Count the open descriptors, after closing those that earlier tests left as garbage.

    `descriptors.in_use` cannot serve here: it is the lowest free number, which jumps at each gap.
    """
    gc.collect()
    if sys.platform == "win32":
        return sum(map(_is_open, range(8192)))
    return len(os.listdir("/dev/fd"))


def _is_open(descriptor):
    with suppress(OSError):
        os.fstat(descriptor)
        return True
    return False
