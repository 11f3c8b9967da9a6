"""The broker is killed or stopped at random moments under load and started again.

In the end every acknowledged record is there, in its place and in order, and an idempotent
producer's records are there once each. A killed process leaves the page cache behind, so this asks
nothing of fsync: it is what an ack means.
"""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.clients.conftest import create_topic
from tests.interop.chance import seeded
from tests.interop.crash.kills import ACKED_MIN, PARTITIONS, await_that, check, kill_under_load
from tests.interop.writer import Writer

if TYPE_CHECKING:
    from kbroker.compat.fixtures import NewBroker

KILLS_CI = 5
KILLS_FULL = 100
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
