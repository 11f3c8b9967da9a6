"""Measures the image beside Apache Kafka without a container, for `python -m tests.bench image`."""

import subprocess
import tempfile
import time
from pathlib import Path

from kbroker.compat import apache
from kbroker.compat.brokers import Address, ApacheKafka
from tests.bench import load
from tests.bench.frames import batch, produce_frame
from tests.bench.probe import produce_first
from tests.interop.image.engine import BASE, IMAGE, run
from tests.kit.unguarded import connect_unguarded

BROKER = Address.parse("127.0.0.1:9092")
IDLE_S = 3


def acknowledge_first_record(broker):
    frame = produce_frame("first", 0, batch(1, 100), acks=-1)
    load.create_topic(broker, "first")
    with connect_unguarded(broker.host, broker.port) as client:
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
