"""Java's producer sizes batches by their compressed bytes, so they can decompress to any size."""

import pytest

from kbroker.compat.brokers import Kbroker
from tests.bench import load

LIMIT = "kbroker.max.decompressed.batch.bytes"


@pytest.mark.full
def test_java_splits_a_batch_over_the_decompression_limit_and_loses_no_record(tmp_path):
    # Batches grow slowly from 1 MB. They would reach the default limit only after a GB.
    # The limit applies because the topic has another codec.
    settings = {LIMIT: "1200000", "compression.type": "lz4", "message.max.bytes": "2000000"}
    broker = Kbroker(tmp_path, settings)
    broker.start()
    config = {"compression_type": "zstd", "batch_size": "1000000", "linger_ms": "30000"}
    try:
        with load.producer(broker, acks="all", **config) as produce:
            produce("documents", 1_500, 97_000)  # raises unless every record is acknowledged
        assert LIMIT in broker.log.read_text("utf-8"), "no batch has reached the limit"
    finally:
        broker.wipe()
