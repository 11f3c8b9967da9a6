"""`kbroker spread`, killed at random while a producer goes on: each record comes out once."""

import subprocess
import sys
import time
from collections import Counter
from contextlib import closing
from typing import TYPE_CHECKING, Any

import pytest
from confluent_kafka import Consumer

from kbroker.compat.kit.waiting import until
from tests.interop.chance import seeded
from tests.interop.committed import read_committed
from tests.interop.writer import Writer

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker

pytestmark = pytest.mark.usefixtures("transactions")

PARTITIONS, WIDE = 3, 30
KILLS_CI, KILLS_FULL = 3, 50
RATE = 50_000  # records a second: about as many as are spread by key
# A life is a multiple of the time of the last whole run, so that fast machines see kills too.
LIVES = (0.2, 1.5)
FIRST_RUN_S = 1.7  # assumed until a run has finished
TRIES = 10  # for each kill, since it may have finished first


@pytest.mark.parametrize(
    "kills_default",
    [
        pytest.param(KILLS_CI),
        pytest.param(KILLS_FULL, marks=pytest.mark.full),
    ],
)
def test_spread_loses_and_duplicates_no_record_when_it_is_killed_at_random(
    request: pytest.FixtureRequest,
    broker: Broker,
    ours: Callable[..., str],
    new_topic: Callable[..., str],
    unique: Callable[[str], str],
    kills_default: int,
) -> None:
    rng = seeded()
    source, target = new_topic(PARTITIONS), unique("wide")
    words = ["spread", source, target, "--partitions", str(WIDE), "--bootstrap", broker.bootstrap]
    writer = Writer("librdkafka", broker.bootstrap, source, PARTITIONS, rate=RATE)
    kills = request.config.getoption("kills") or kills_default
    killed, run_s = 0, FIRST_RUN_S
    try:
        until(lambda: len(writer.acked) > 10_000)
        for _ in range(TRIES * kills):
            if killed == kills:
                break
            began = time.monotonic()
            spreading = subprocess.Popen(
                [sys.executable, "-m", "kbroker", *words, "--by-key"], stdout=subprocess.DEVNULL
            )
            try:
                assert spreading.wait(run_s * rng.uniform(*LIVES)) == 0
                run_s = time.monotonic() - began
            except subprocess.TimeoutExpired:
                killed += 1
            spreading.kill()
            spreading.wait()
        writer.finish()
    finally:
        writer.kill()
    assert killed == kills
    assert not writer.errors
    ours(*words, "--by-key")
    read = Counter(int(value) for _, value in read_committed(broker.bootstrap, target, WIDE, 10))
    wanted = Counter(range(writer.sent))
    lost, doubled = wanted - read, read - wanted
    assert (sorted(lost)[:10], sorted(doubled)[:10]) == ([], [])


def test_spread_moves_a_group_to_a_wider_topic_and_back(
    broker: Broker,
    ours: Callable[..., str],
    ours_json: Callable[..., Any],
    new_topic: Callable[..., str],
    unique: Callable[[str], str],
) -> None:
    source, target, group = new_topic(2), unique("wide"), unique("group")
    ours("produce", source, stdin="".join(f"{number}\n" for number in range(100)))
    options = ("--partitions", "5x", "--group", group, "--commit", "--from-beginning")
    ours("spread", source, target, *options)
    (described,) = ours_json("groups", "describe", group)
    assert [each["lag"] for each in described["partitions"] if each["topic"] == source] == [0, 0]
    # By default a consumer starts at the end of a partition in which its group has no offset.
    with closing(Consumer({"bootstrap.servers": broker.bootstrap, "group.id": group})) as consumer:
        consumer.subscribe([target])
        assert sorted(int(each.value()) for each in consumer.consume(100, 60)) == list(range(100))
    ours("spread", source, target, "--group", group, "--back", "--delete")
    assert target not in ours("topics", "list")
    ours("produce", source, stdin="new\n")
    assert ours("consume", source, "--group", group, "--max", "1") == "new\n"
