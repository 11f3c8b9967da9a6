"""The samples of a node's own process. Those that the system does not give are missing."""

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.system import processes

from . import families

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .families import Sample
    from .pages import Bundles


def process_bundles() -> Bundles:
    with suppress(OSError):
        count = 0
        for some in processes.count_descriptors():
            count += some
            yield ()
        yield [families.DESCRIPTORS.sample(count)]
    yield [*_usage_samples()]


def _usage_samples() -> Iterator[Sample]:
    times = os.times()
    yield families.CPU.sample(times.user + times.system)
    with suppress(OSError):
        yield families.RESIDENT.sample(processes.resident_bytes())
    with suppress(OSError):
        read_bytes, written_bytes = processes.disk_bytes()
        yield families.DISK_READ.sample(read_bytes)
        yield families.DISK_WRITTEN.sample(written_bytes)
