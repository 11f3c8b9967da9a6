"""The usual health check of a container, `kafka-topics --list`, timed without a container."""

from __future__ import annotations

import subprocess
import time
from statistics import median
from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.compat.brokers import ApacheKafka
from tests.bench import load
from tests.bench.findings import Findings
from tests.interop.scripts.running import install

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-listed"
RUNS = 7  # after one that fills the caches


def list_topics(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Time Apache Kafka's tool with Apache Kafka, and the image's script with any other broker."""
    load.create_topic(broker, TOPIC)
    options = ("--bootstrap-server", broker.bootstrap, "--list")
    if isinstance(broker, ApacheKafka):
        command = apache.tool_command("topics", *options, heap="256M")  # as kafka-topics.sh
    else:
        command = [str(install(broker.folder / "root") / "usr/bin/kafka-topics"), *options]
    times_s = []
    for _ in range(1 + RUNS):
        began = time.monotonic()
        done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=120)
        times_s.append(time.monotonic() - began)
        if TOPIC not in done.stdout.split():
            raise ValueError(f"{TOPIC} is not in the list: {done.stdout}")
    return Findings({"scripts": median(times_s[1:])})
