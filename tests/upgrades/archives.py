"""Unpacks the data of an earlier release, and checks its records."""

import json
import tarfile
from pathlib import Path

from confluent_kafka import Producer

from kbroker.compat.kit.waiting import TIMEOUT_S

from .record import observe


def unpack(release, folder):
    with tarfile.open(Path(__file__).with_name(f"{release}.tar.xz")) as tar:
        tar.extractall(folder)


def assert_records_are_whole(bootstrap, folder):
    """Check that a client sees what it saw of the old release, and that it can write."""
    seen = json.loads((folder / "seen.json").read_text("utf-8"))
    assert len(seen["records"]) >= 13
    # It is created first, since it may wait 500 ms before it asks for its id.
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    assert observe(bootstrap) == seen
    offsets = []
    producer.produce(
        "latest", "new", "key", on_delivery=lambda _, sent: offsets.append(sent.offset())
    )
    producer.flush(TIMEOUT_S)
    assert offsets == [5]
