"""Kills a broker under load, and compares its records with what it has acknowledged."""

import threading
import time
from typing import TYPE_CHECKING

from kbroker.compat.clients.librdkafka import Librdkafka
from kbroker.compat.kit.waiting import until

if TYPE_CHECKING:
    import random
    from collections.abc import Callable

    from kbroker.compat.brokers import BrokerProcess
    from tests.interop.writer import Writer

PARTITIONS = 3
ACKED_MIN = 100  # fewer would prove nothing
CLEAN_STOP_SHARE = 0.3


def kill_under_load(broker: BrokerProcess, writers: list[Writer], rng: random.Random) -> None:
    """Wait until acks come again, and a random time more; then kill or stop, and start."""
    before = [len(writer.acked) for writer in writers]
    await_that(lambda: all(len(w.acked) > n for w, n in zip(writers, before, strict=True)))
    time.sleep(rng.uniform(0, 0.6))
    if rng.random() < CLEAN_STOP_SHARE:
        assert broker.stop() == 0
    broker.kill()
    if rng.random() < 0.2:  # also in the midst of its start
        thread = threading.Thread(target=kill_soon, args=(broker, rng.uniform(0, 0.5)))
        thread.start()
        try:
            broker.start()
        except Exception as error:  # the start fails when it is killed
            print(f"killed while it started: {type(error).__name__}")
        thread.join()
        broker.kill()
    broker.start()


def await_that(acknowledged: Callable[[], bool]) -> None:
    until(acknowledged, "no acknowledgement since the last start", interval_s=0.005)


def kill_soon(broker: BrokerProcess, after_s: float) -> None:
    time.sleep(after_s)
    broker.kill()


def check(broker: BrokerProcess, writer: Writer, *, once: bool) -> None:
    """Read the topic from its beginning and compare it with the acknowledgements."""
    client = Librdkafka()
    ends = [client.offset_range(broker.bootstrap, writer.topic, p)[1] for p in range(PARTITIONS)]
    fetched = client.read(broker.bootstrap, {writer.topic: sum(ends)})[writer.topic]
    values: list[list[int]] = [[] for _ in range(PARTITIONS)]
    for one in fetched:
        read = values[one.record.partition]
        assert one.offset == len(read), "offsets are dense"
        read.append(int(one.record.value or b""))
    assert len(writer.acked) > ACKED_MIN
    for partition, offset, value, _ in writer.acked:
        if offset is None:
            assert value in values[partition], f"{writer.topic}-{partition} lacks {value}"
            continue
        found = values[partition][offset] if offset < ends[partition] else None
        assert found == value, f"{writer.topic}-{partition} at {offset}: {found}, acked {value}"
    for partition, stored in enumerate(values):
        assert all(value % PARTITIONS == partition for value in stored)
        if once:
            assert stored == list(range(partition, writer.sent, PARTITIONS))
        else:
            # No retries and one request at a time: nothing twice, nothing out of order.
            assert stored == sorted(set(stored))
    print(f"{writer.topic}: {len(writer.acked)} acknowledged, {sum(ends)} stored")
