"""Prepares a process that exists to run a broker: `serve`, `run`, a node, or a test's broker.

A broker in a test's or a drill's process leaves its interpreter alone. It gets only the limit on
open files, from `open_hub`.
"""

from __future__ import annotations

import gc
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from kbroker.system.processes import raise_descriptor_limit

from .failure_file import saving_failures
from .late_imports import reserve_for_imports
from .traceback_file import copy_tracebacks

if TYPE_CHECKING:
    from collections.abc import Iterator

# How long a log cleaner thread may keep the event loop from running. During cleaning, the 99th
# percentile of produce latency is 6 ms with Python's default of 5 ms, 2 ms with 0.1 ms, and 0.5 ms
# with this value.
SWITCH_S: Final = 0.00003


@contextmanager
def broker_process() -> Iterator[None]:
    """Tune this process for the broker that the block runs. Call `end_start` once it serves."""
    raise_descriptor_limit()
    copy_tracebacks()
    switch_s = sys.getswitchinterval()
    sys.setswitchinterval(SWITCH_S)
    # Objects created at startup are long-lived. Collecting garbage meanwhile costs a fifth of the
    # startup time with 10,000 partitions, and in a fork it copies the parent's pages.
    gc.disable()
    try:
        with reserve_for_imports(), saving_failures():
            yield
    finally:
        gc.enable()
        sys.setswitchinterval(switch_s)


def end_start() -> None:
    """Collect garbage from now on, except among the objects of the start.

    Scanning them blocks all requests for 0.2 s with 10,000 partitions, and for 0.4 s with a million
    committed offsets. Reference counting still frees objects outside cycles, and no short-lived
    object is in a cycle.
    """
    gc.freeze()
    gc.enable()
