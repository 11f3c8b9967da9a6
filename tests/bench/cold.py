"""A consumer that reads uncached data from the disk, and its effect on another client."""

import os
import subprocess
import sys
import time
from typing import TYPE_CHECKING

from kbroker.compat.brokers import REPOSITORY
from tests.bench import load
from tests.bench.findings import Findings, percentile
from tests.bench.probe import Probe

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

COLD, WARM = "bench-cold", "bench-warm"
SETTLE_S = 2.0
WARM_UP_S = 5.0
SLICE_S = 0.25  # between checks whether the reader has finished
READ_TIMEOUT_S = 300


def cold(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Measure the p99 of small appends and fetches during a read of cold data."""
    time.sleep(SETTLE_S)
    load.create_topic(broker, COLD)
    load.create_topic(broker, WARM)
    with Probe(broker, COLD) as writer:
        writer.fill(sizes.cold_bytes)
    with Probe(broker, WARM, records=1, record_bytes=100) as probe:
        probe.pairs(WARM_UP_S)
        _evict(broker, COLD)
        command = [sys.executable, "-m", "tests.bench.read", broker.host, str(broker.port), COLD]
        reader = subprocess.Popen(command, cwd=REPOSITORY, stdout=subprocess.PIPE)
        began = time.monotonic()
        during: tuple[list[float], list[float]] = ([], [])
        try:
            while reader.poll() is None:
                if time.monotonic() > began + READ_TIMEOUT_S:
                    raise TimeoutError(f"the reader is not done in {READ_TIMEOUT_S} s")
                for all_times, some in zip(during, probe.pairs(SLICE_S), strict=True):
                    all_times += some
        finally:
            reader.kill()
            output, _ = reader.communicate()
    if reader.returncode:
        raise ValueError(f"the reader ended with {reader.returncode}")
    found = Findings()
    read_bytes, elapsed_s = (float(number) for number in output.split())
    found.values["cold.rate"] = read_bytes / 1e6 / elapsed_s
    for what, times in zip(("append", "fetch"), during, strict=True):
        found.values[f"cold.{what}"] = percentile(times, 99)
    return found


def _evict(broker: BrokerProcess, topic: str) -> None:
    """Flush a topic's files and drop them from the page cache."""
    for path in sorted(broker.data.glob(f"{topic}-*/*")):
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
            os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        finally:
            os.close(descriptor)
