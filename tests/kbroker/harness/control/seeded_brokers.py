"""Writes seeds, and starts brokers with them on data that is kept."""

import json
import time

from kbroker.client.cluster import connect
from kbroker.client.records.reading import Isolation
from kbroker.testing import broker
from tests.kit.reading import read_to_end

DAY_MS = 86_400_000


def write_seed(tmp_path, *lines):
    (tmp_path / "seed").write_text("\n".join(map(json.dumps, lines)))
    return tmp_path / "seed"


def aged(topic, days):
    return {"topic": topic, "value": "v", "timestamp": int(time.time() * 1000 - days * DAY_MS)}


def values(letters, topic="t"):
    return [{"topic": topic, "value": each} for each in letters]


def started(tmp_path, *lines, settings=(), **options):
    """Start on the same data each time, with a seed if there are lines."""
    # With syncs, the stop could come before an abort is complete, which then gets a second marker.
    settings = {"log.dirs": tmp_path / "data", "kbroker.log.sync": False, **dict(settings)}
    seed = write_seed(tmp_path, *lines) if lines else None
    return broker(seed=seed, settings=settings, in_process=True, **options)


def restart(tmp_path, *lines, **options):
    """Return the values of the topic t after a start, partition by partition."""
    with started(tmp_path, *lines, **options) as kafka:
        records = sorted(kafka.records("t"), key=lambda each: (each.partition, each.offset))
        return b"".join(each.value for each in records)


async def stored(bootstrap):
    host, _, port = bootstrap.split(",")[0].rpartition(":")
    async with connect([(host, int(port))]) as client:
        records = await read_to_end(client, "t", Isolation.READ_UNCOMMITTED)
    return b"".join(each.value for each in records)
