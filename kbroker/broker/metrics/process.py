"""The samples of a node's own process. Those from /proc are missing where there is none."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from . import families

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .families import Sample
    from .pages import Bundles


def process_bundles() -> Bundles:
    with suppress(OSError), os.scandir("/proc/self/fd") as descriptors:
        count = 0
        for _ in descriptors:
            count += 1
            yield ()
        yield [families.DESCRIPTORS.sample(count)]
    yield [*_usage_samples()]


def _usage_samples() -> Iterator[Sample]:
    times = os.times()
    yield families.CPU.sample(times.user + times.system)
    with suppress(OSError), open("/proc/self/statm", encoding="ascii") as file:
        yield families.RESIDENT.sample(int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE"))
    with suppress(OSError), open("/proc/self/io", encoding="ascii") as file:
        counts = dict(line.split(":") for line in file)
        yield families.DISK_READ.sample(int(counts["read_bytes"]))
        yield families.DISK_WRITTEN.sample(int(counts["write_bytes"]))
