"""The broker is killed or stopped at random moments under load and started again.

In the end every acknowledged record is there, in its place and in order, and an idempotent
producer's records are there once each. A killed process leaves the page cache behind, so this asks
nothing of fsync: it is what an ack means.
"""

from __future__ import annotations

import threading
import time
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.clients.librdkafka import Librdkafka
from kbroker.compat.clients.writer import Writer
from kbroker.compat.kit.waiting import until
from tests.interop.chance import seeded

if TYPE_CHECKING:
    import random
    from collections.abc import Callable

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.fixtures import NewBroker

PARTITIONS = 3
KILLS_CI = 5
KILLS_FULL = 100
ACKED_MIN = 100  # fewer would prove nothing
RATE = 10_000  # records a second: the broker dies under load, not of it
FLUSHED_RATE = 1_000  # nearly a request for each record
COMMON = {"linger.ms": "2", "reconnect.backoff.max.ms": "200"}
MODES = {
    "idempotent": {},
    # Its topic syncs each batch, so that up to five requests are in flight.
    "flushed": {"linger.ms": "0"},
    # One request under way, and no retries.
    "plain": {
        "enable.idempotence": "false",
        "acks": "1",
        "max.in.flight": "1",
        "message.send.max.retries": "0",
        "message.timeout.ms": "5000",
    },
}
TOPIC_CONFIGS = {"flushed": {"flush_messages": "1"}}
CLEAN_STOP_SHARE = 0.3


@pytest.mark.parametrize(
    "kills_default",
    [
        pytest.param(KILLS_CI),
        pytest.param(KILLS_FULL, marks=pytest.mark.full),
    ],
)
def test_acknowledged_records_survive_kill_9(
    request: pytest.FixtureRequest, new_broker: NewBroker, kills_default: int
) -> None:
    kills = request.config.getoption("kills") or kills_default
    rng = seeded()
    # Small segments and time spent in recovery, rolls and snapshots: kills hit those too.
    broker = new_broker({"log.segment.bytes": str(1 << 20)})
    writers = []
    try:
        for mode, config in MODES.items():
            create_topic(broker.bootstrap, mode, PARTITIONS, **TOPIC_CONFIGS.get(mode, {}))
            writers.append(
                Writer(
                    *("librdkafka", broker.bootstrap, mode, PARTITIONS),
                    rate=FLUSHED_RATE if mode == "flushed" else RATE,
                    config=COMMON | config,
                )
            )
        for _ in range(kills):
            kill_under_load(broker, writers, rng)
        await_that(lambda: all(len(writer.acked) > ACKED_MIN for writer in writers))
        for writer in writers:
            writer.finish()
    finally:
        for writer in writers:
            writer.kill()
    idempotent, flushed, plain = writers
    for writer in (idempotent, flushed):
        assert not writer.errors, writer.errors[:5]
        check(broker, writer, once=True)
    check(broker, plain, once=False)
    broker.restart()
    check(broker, idempotent, once=True)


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
