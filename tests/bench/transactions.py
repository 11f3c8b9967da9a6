"""Transactions: their rate and their CPU cost."""

import subprocess
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat import apache
from tests.bench import admin, load
from tests.bench.findings import Findings

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

SETTLE_S = 2.0
PROGRAM = Path(__file__).parent / "java" / "Transactions.java"
TIMEOUT_S = 900
TOPIC = "bench-transactions"


def transactions(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Measure small transactions of one producer, and large ones of 1 KB records."""
    time.sleep(SETTLE_S)
    admin.create_topics(broker, {TOPIC: 2}, a_request=1)
    admin.await_leaders(broker, {TOPIC: 2})
    first, measured = sizes.transactions_first, sizes.transactions
    first_s, measured_s = _small(broker, first, measured)
    found = Findings(
        {"transactions.first": first / first_s, "transactions.warm": measured / measured_s}
    )
    name = f"{TOPIC}-1k"
    load.create_topic(broker, name)
    records = sizes.gb // 1000
    with load.producer(broker, acks="all", transactional_id="bench-1k") as produce:
        produce(name, records, 1000)  # to warm up
        found.add(produce(name, records, 1000).findings("transactions.within"))
    return found


def _small(broker: BrokerProcess, first: int, measured: int) -> tuple[float, float]:
    with tempfile.TemporaryDirectory() as folder:
        classes = apache.compile_java([PROGRAM], Path(folder))
        counts = (str(first), str(measured), str(measured))
        command = apache.java_command(
            "Transactions", broker.bootstrap, TOPIC, *counts, classes=classes
        )
        done = subprocess.run(
            command, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_S, check=True
        )
    first_s, measured_s = map(float, done.stdout.split())
    return first_s, measured_s
