"""Measures the image beside Apache Kafka without a container: python -m tests.interop.image.bench

It needs root, Podman and Java, and prints a table as tests.bench does.
"""

from __future__ import annotations

import argparse
import subprocess
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from kbroker.compat import apache
from kbroker.compat.brokers import Address, ApacheKafka
from kbroker.compat.raw import RawClient
from tests.bench import load
from tests.bench.frames import batch, produce_frame
from tests.bench.probe import produce_first
from tests.bench.rows import OURS, PEER, Row, table
from tests.interop.image.engine import BASE, IMAGE, build, run, running_engine

BROKER = Address.parse("127.0.0.1:9092")
IDLE_S = 3
ROWS = (
    Row(
        name="first-record",
        group="image",
        title="container start until a record is acknowledged",
        unit="s",
        limit=1,
        ratio=1 / 3,
    ),
    Row(name="engine", group="image", title="of that, the engine's start", unit="s"),
    Row(name="list", group="image", title="`kafka-topics --list`", unit="s", ratio=1 / 4),
    Row(name="rss", group="image", title="resident, idle", unit="MB", digits=1, limit=60),
    Row(
        name="size", group="image", title="size on top of the base", unit="MB", digits=0, limit=140
    ),
)


def acknowledge_first_record(broker):
    frame = produce_frame("first", 0, batch(1, 100), acks=-1)
    load.create_topic(broker, "first")
    with RawClient(broker.host, broker.port) as client:
        produce_first(client, "first", frame)


def measure_image(engine):
    container = engine.client.containers.create(IMAGE, ports={"9092/tcp": BROKER.port})
    began = time.monotonic()
    container.start()
    found = {"engine": time.monotonic() - began}
    for line in container.attach(stream=True, logs=True):
        if b"ready:" in line:
            break
    acknowledge_first_record(BROKER)
    found["first-record"] = time.monotonic() - began

    time.sleep(IDLE_S)
    status = engine.podman("exec", container.id, "grep", "VmRSS", "/proc/1/status").stdout
    found["rss"] = int(status.split()[1]) * 1024 / 1e6
    # Timed inside the container, because the Java tool's time has no `docker exec` in it either.
    script = f"TIMEFORMAT=%R; time kafka-topics --bootstrap-server {BROKER.bootstrap} --list"
    found["list"] = float(engine.podman("exec", container.id, "bash", "-c", script).stderr)
    image, base = (engine.client.images.get(name).attrs["Size"] for name in (IMAGE, BASE))
    found["size"] = (image - base) / 1e6
    engine.remove_containers()
    return found


def measure_apache():
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        broker = ApacheKafka(Path(folder), {})
        try:
            broker.start()
            began = time.monotonic()
            acknowledge_first_record(broker)
            found = {"first-record": broker.start_s + time.monotonic() - began}
            began = time.monotonic()
            words = apache.tool_command("topics", "--bootstrap-server", broker.bootstrap, "--list")
            run(*words, stdin=subprocess.DEVNULL)
            return found | {"list": time.monotonic() - began}
        finally:
            broker.wipe()


def main():
    parser = argparse.ArgumentParser(
        prog="python -m tests.interop.image.bench", description=__doc__
    )
    parser.add_argument("--rounds", type=int, default=5)
    rounds = parser.parse_args().rounds
    build()
    samples = {PEER: defaultdict(list), OURS: defaultdict(list)}
    with running_engine() as engine:
        for _ in range(rounds):
            with engine.network():
                ours = measure_image(engine)
            for broker, found in ((OURS, ours), (PEER, measure_apache())):
                for row, value in found.items():
                    samples[broker][row].append(value)
    print(table(samples, ROWS))


if __name__ == "__main__":
    main()
