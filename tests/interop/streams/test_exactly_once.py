"""Kafka Streams with exactly_once_v2, while it and its broker are killed again and again.

Each record that goes in comes out once, and what is counted is right: transactions over several
partitions, offsets in them, compacted changelogs, and producers that fence the dead ones before
them.
"""

import time
from collections import Counter
from functools import partial
from typing import TYPE_CHECKING

import pytest

from tests.interop.chance import seeded
from tests.interop.committed import read_committed
from tests.interop.writer import Writer

from .application import PARTITIONS, Application
from .inputs import checked_input

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.fixtures import NewBroker

pytestmark = [pytest.mark.full, pytest.mark.item(17, 19)]

KILLS = 20
RATE = 100  # records a second
QUIET_S = 40.0  # longer than a killed instance's transaction stays open


@pytest.mark.finds("key-in-two-partitions:topic=in", because="Writer spreads one key evenly")
def test_kafka_streams_processes_each_record_exactly_once_despite_kills(
    request: pytest.FixtureRequest, new_broker: NewBroker, tmp_path: Path
) -> None:
    rng = seeded()
    broker = new_broker({})
    application = Application(broker.bootstrap, tmp_path, {"consumer.session.timeout.ms": 6000})
    writer = Writer("librdkafka", broker.bootstrap, "in", PARTITIONS, rate=RATE)
    streams = application.start("only")
    read = partial(read_committed, broker.bootstrap)
    try:
        assert read("copied", PARTITIONS, 0, expected=1)  # so that a kill finds it at work
        for _ in range(request.config.getoption("kills") or KILLS):
            time.sleep(rng.uniform(2, 8))
            if rng.random() < 0.4:
                broker.kill()
                broker.start()
            else:
                streams.kill()
                streams.wait()
                streams = application.start("only")
        writer.finish()
        written = checked_input(writer, broker.bootstrap, PARTITIONS)
        copied = read("copied", PARTITIONS, QUIET_S, expected=len(written))
        assert Counter(value for _, value in copied) == written
        counted = {key: int(value) for key, value in read("counted", 1, 10, expected=1)}
        assert counted == Counter(value[:1] for value in written)
    finally:
        writer.kill()
        streams.kill()
        streams.wait()
