"""Counts the file descriptors of the test's own process, on Linux and on macOS."""

import gc
import os


def open_descriptors():
    """Count the open descriptors, after closing those that earlier tests left as garbage.

    `descriptors.in_use` cannot serve here: it is the lowest free number, which jumps at each gap.
    """
    gc.collect()
    return len(os.listdir("/dev/fd"))
