"""Start a temporary Apache Kafka to record its responses."""

import tempfile
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat.brokers import Address, ApacheKafka
from kbroker.compat.raw import Connector

from .recording import SETTINGS
from .scenario_runner import Side
from .secured import secured_broker

if TYPE_CHECKING:
    from collections.abc import Iterator


@contextmanager
def apache_kafka(address: str | None, *, is_secured: bool = False) -> Iterator[Side]:
    """Yield the broker at `address`, or else a temporary Apache Kafka."""
    if address:
        broker = Address.parse(address)
        yield Side.of(broker.host, broker.port, Connector(guard=None))
        return
    with tempfile.TemporaryDirectory(prefix="kafka-") as folder:
        process = (
            secured_broker(ApacheKafka, Path(folder))
            if is_secured
            else ApacheKafka(Path(folder), SETTINGS)
        )
        process.start()
        try:
            yield Side.of(process.host, process.port, process.connector)
        finally:
            process.wipe()
