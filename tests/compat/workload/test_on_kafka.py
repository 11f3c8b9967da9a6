"""Apache Kafka is the control: it keeps the invariants with every seed."""

from contextlib import ExitStack

import pytest

from kbroker.compat.brokers import ApacheKafka
from tests.compat.command.running import started

pytestmark = pytest.mark.full

SEEDS = range(1, 21)
AT_ONCE = 2  # a seed takes about a minute of CPU, half of it in Kafka


@pytest.fixture(scope="module", params=["4.4.0", "3.9.1"])
def kafka(request, tmp_path_factory):
    """Provide a broker with Kafka's own defaults, which delay a group's first rebalance."""
    broker = ApacheKafka(tmp_path_factory.mktemp("kafka"), version=request.param)
    try:
        broker.start()
        yield broker
    finally:
        broker.wipe()


@pytest.mark.parametrize("first", SEEDS[::AT_ONCE])
def test_apache_kafka_keeps_the_invariants(kafka, tmp_path, first):
    with ExitStack() as stack:
        runs = {}
        for seed in range(first, first + AT_ONCE):
            (folder := tmp_path / str(seed)).mkdir()
            words = "--check=workload", f"--seed={seed}"
            runs[seed] = stack.enter_context(started(folder, kafka.bootstrap, *words))
        ended = {seed: run.ended() for seed, run in runs.items()}
    outcomes = {seed: one.outcomes()["workload"] for seed, one in ended.items()}
    print(outcomes)
    # A seed that an overloaded machine leaves unjudged shows nothing, so it fails too.
    wrong = [seed for seed in runs if outcomes[seed] != ("equal", "")]
    assert not wrong, "\n".join(ended[seed].out for seed in wrong)
    assert [one.report["left_behind"] for one in ended.values()] == [[]] * AT_ONCE
