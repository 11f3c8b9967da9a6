"""Ten of Java's share consumers read a backlog of 1 KB records from one partition."""

import subprocess
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.behaviour.share_groups import ShareMember, configure
from kbroker.compat.behaviour.topic_requests import make_topic, produce
from kbroker.compat.kit.batches import batch
from kbroker.compat.plugin import SUITE
from tests.bench.load import Work
from tests.bench.process_stats import cpu_s
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.findings import Findings
    from tests.bench.sizes import Sizes

SOURCE = SUITE / "clients" / "java" / "ShareWorkers.java"
CONSUMERS = 10
RECORD_BYTES = 1000
BATCH_RECORDS = 16  # as many as fit into the producer's default batch.size


def share_consumers(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Read a tenth of a GB, which also warms the broker up, and then a whole one."""
    with tempfile.TemporaryDirectory() as folder:
        classes = apache.compile_java([SOURCE], Path(folder))
        _drain(broker, classes, "bench-share-small", sizes.gb // 10)
        return _drain(broker, classes, "bench-share", sizes.gb).findings("share")


def _drain(broker: BrokerProcess, classes: Path, name: str, backlog_bytes: int) -> Work:
    batches = backlog_bytes // (RECORD_BYTES * BATCH_RECORDS)
    content = batch(*[b"v" * RECORD_BYTES] * BATCH_RECORDS)
    with connect_unguarded(broker.host, broker.port) as raw:
        coordinate(raw, name)
        configure(
            raw, name, {"share.auto.offset.reset": "earliest", "share.assignment.interval.ms": "0"}
        )
        # With the state initialized, every consumer is assigned the partition as it joins.
        first = ShareMember(raw, name, [name], make_topic(raw, name))
        first.join()
        first.leave()
        for _ in range(batches):
            if code := produce(raw, name, content).error_code:
                raise ValueError(f"a batch was refused with error {code}")
    count = batches * BATCH_RECORDS
    command = apache.java_command(
        "ShareWorkers", broker.bootstrap, name, name, str(CONSUMERS), str(count), classes=classes
    )
    before_s = cpu_s(broker.pid)
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=True)
    return Work(
        count, count * RECORD_BYTES, float(done.stdout.split()[-1]), cpu_s(broker.pid) - before_s
    )
