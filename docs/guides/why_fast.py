"""Measures techniques that make Kafka fast on your machine, each switched off and on.

Run: python why_fast.py [PICTURE.svg]
"""

import mmap
import os
import random
import sys
import tempfile
import time

from confluent_kafka import Producer
from kafka import KafkaAdminClient

from kbroker.testing import broker

MB = 1_000_000
BLOCK = os.urandom(4096)
SHOP = random.Random(1)
RECORDS = [  # 100 bytes each
    {
        "value": f"GET /shop/{SHOP.getrandbits(64):020} 200 {SHOP.getrandbits(16):05} ms".ljust(
            100
        ).encode()
    }
    for _ in range(50_000)
]
rows = []  # (what, off, on, unit)


def tell(what, off, on, unit):
    """How much faster it is."""
    rows.append((what, off, on, unit))
    print(f"{what:<50} {off:>10,.0f} {on:>10,.0f} {unit:<10} {on / off:>6.1f} x")


def seconds(work):
    began_at = time.perf_counter()
    work()
    return time.perf_counter() - began_at


# --- What the operating system does for a log


def write_blocks(path, places):
    with open(path, "r+b", buffering=0) as file:
        for place in places:
            os.pwrite(file.fileno(), BLOCK, place * len(BLOCK))
        os.fsync(file.fileno())


def read_whole(path, *, from_disk):
    with open(path, "rb", buffering=0) as file:
        if from_disk and hasattr(os, "posix_fadvise"):
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        while file.read(MB):
            pass


def look_up(path, *, mapped):
    """Binary searches in an index of 8 bytes an entry."""
    with open(path, "rb", buffering=0) as file:
        size = os.fstat(file.fileno()).st_size // 8
        index = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) if mapped else None
        for _ in range(5000):
            low, high, wanted = 0, size, random.randrange(1 << 64)
            while low < high:
                middle = (low + high) // 2
                if index is not None:
                    entry = index[middle * 8 : middle * 8 + 8]
                else:
                    entry = os.pread(file.fileno(), 8, middle * 8)
                if int.from_bytes(entry, "big") < wanted:
                    low = middle + 1
                else:
                    high = middle


# --- What the broker and its clients do


def produce(topic, count, *, one_by_one=False, **settings):
    """Records a second."""
    names = {name.replace("_", "."): value for name, value in settings.items()}
    producer = Producer({"bootstrap.servers": kafka.bootstrap, "linger.ms": 5, **names})
    began_at = time.perf_counter()
    if one_by_one:
        for _ in range(count):
            producer.produce(topic, **RECORDS[0])
            producer.flush()
    else:
        for _ in range(count // 50_000):
            producer.produce_batch(topic, RECORDS)
            producer.flush()
    return count / (time.perf_counter() - began_at)


def megabytes(topic):
    """On the disk."""
    return (
        sum(
            partition["partition_size"]
            for broker in admin.describe_log_dirs([topic])
            for directory in broker["log_dirs"]
            for found in directory["topics"]
            for partition in found["partitions"]
        )
        / MB
    )


print(f"{'':<50} {'without':>10} {'with':>10}")
with tempfile.NamedTemporaryFile() as file:
    file.write(os.urandom(MB) * 200)
    file.flush()
    os.fsync(file.fileno())
    size_mb, blocks = 200, 200 * MB // len(BLOCK)
    in_order = range(blocks // 4)
    scattered = random.sample(range(blocks), len(in_order))
    written_mb = len(in_order) * len(BLOCK) / MB
    tell(
        "Records are appended in order",
        written_mb / seconds(lambda: write_blocks(file.name, scattered)),
        written_mb / seconds(lambda: write_blocks(file.name, in_order)),
        "MB/s",
    )
    tell(
        "They are read from the page cache",
        size_mb / seconds(lambda: read_whole(file.name, from_disk=True)),
        size_mb / seconds(lambda: read_whole(file.name, from_disk=False)),
        "MB/s",
    )
    tell(
        "mmap: indexes are memory",
        5000 / seconds(lambda: look_up(file.name, mapped=False)),
        5000 / seconds(lambda: look_up(file.name, mapped=True)),
        "searches/s",
    )

SMALL = "segment.bytes=1048576"
topics = [
    "flushed:1:flush.messages=1",
    "plain:1",
    "single:1",
    "batched:1",
    "lz4:1",
    f"kept:1:{SMALL}",
    f"by-size:1:{SMALL},retention.bytes=5000000",
    f"by-time:1:{SMALL},retention.ms=1000",
]
settings = {"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "500"}
with broker(topics, settings) as kafka:
    admin = KafkaAdminClient(bootstrap_servers=kafka.bootstrap)
    tell(
        "The system flushes, not the broker for each record",
        produce("flushed", 500, one_by_one=True),
        produce("plain", 500, one_by_one=True),
        "records/s",
    )
    tell(
        "One flush for many records (group commit)",
        produce("flushed", 500, one_by_one=True),
        produce("flushed", 200_000),
        "records/s",
    )
    tell(
        "Records travel in batches",
        produce("single", 50_000, batch_num_messages=1),
        produce("batched", 500_000),
        "records/s",
    )
    produce("lz4", 500_000, compression_type="lz4")
    tell(
        "Batches are compressed",
        500_000 / megabytes("batched"),
        500_000 / megabytes("lz4"),
        "records/MB",
    )

    print()
    for topic in ("kept", "by-size", "by-time"):
        produce(topic, 500_000)
    deadline = time.monotonic() + 60  # retention runs in the background
    while (megabytes("by-time") or megabytes("by-size") >= 10) and time.monotonic() < deadline:
        time.sleep(0.1)
    for topic, what in (
        ("kept", "without a limit"),
        ("by-size", "retention.bytes=5000000"),
        ("by-time", "retention.ms=1000"),
    ):
        print(f"500,000 records, {what:<25} {megabytes(topic):>5.1f} MB on disk")
    assert megabytes("kept") > 50 > 10 > megabytes("by-size") > megabytes("by-time")
    admin.close()

# --- A million records a second


def write_two_million(address):
    producer = Producer(
        {
            "bootstrap.servers": address,
            "linger.ms": 50,
            "batch.size": 1_000_000,
            "batch.num.messages": 1_000_000,
            "queue.buffering.max.messages": 2_000_000,
            "log_level": 0,
        }
    )
    began_at = time.perf_counter()
    for _ in range(40):
        producer.produce_batch("million", RECORDS)
    producer.flush()
    rate = 2_000_000 / (time.perf_counter() - began_at)
    print(f"One producer writes {rate:,.0f} records a second.")


print()
with broker(topics=["million:1"]) as kafka:
    write_two_million(kafka.bootstrap)

if len(sys.argv) > 1:
    import matplotlib.pyplot as plt

    figure, axes = plt.subplots(figsize=(8, 4))
    names = [what for what, *_ in reversed(rows)]
    axes.barh(names, [on / off for _, off, on, _ in reversed(rows)])
    axes.set(xscale="log", xlabel="times as fast", xlim=1)
    axes.set_xticks([1, 10, 100, 1000], labels=["1", "10", "100", "1000"])
    figure.savefig(sys.argv[1], bbox_inches="tight")
