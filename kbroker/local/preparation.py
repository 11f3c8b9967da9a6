"""Prepares a process that exists to run a broker: `serve`, `run`, a node, or a test's broker.

A broker in a test's or a drill's process leaves its interpreter alone. It gets only the limit on
open files, from `open_hub`.
"""

from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.system.processes import raise_descriptor_limit
from kbroker.system.tuning import tuned_for_a_broker

from .failure_file import saving_failures
from .late_imports import reserve_for_imports
from .traceback_file import copy_tracebacks

if TYPE_CHECKING:
    from collections.abc import Iterator


@contextmanager
def broker_process() -> Iterator[None]:
    """Tune this process for the broker that the block runs. Call `end_start` once it serves."""
    raise_descriptor_limit()
    copy_tracebacks()
    with tuned_for_a_broker(), reserve_for_imports(), saving_failures():
        yield
