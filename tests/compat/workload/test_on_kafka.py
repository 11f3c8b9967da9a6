"""Apache Kafka is the control: it keeps the invariants with every seed."""

import pytest

from kbroker.compat.brokers import ApacheKafka
from tests.compat.command.running import compat

pytestmark = pytest.mark.full


@pytest.fixture(scope="module", params=["4.4.0", "3.9.1"])
def kafka(request, tmp_path_factory):
    """Provide a broker with Kafka's own defaults, which delay a group's first rebalance."""
    broker = ApacheKafka(tmp_path_factory.mktemp("kafka"), version=request.param)
    try:
        broker.start()
        yield broker
    finally:
        broker.wipe()


# One seed takes over a core, most of it in Kafka, so two at once would both fall behind.
@pytest.mark.parametrize("seed", range(1, 21))
def test_apache_kafka_keeps_the_invariants(kafka, tmp_path, seed):
    ended = compat(tmp_path, kafka.bootstrap, "--check=workload", f"--seed={seed}")
    # A seed that an overloaded machine leaves unjudged shows nothing, so it fails too.
    assert ended.outcomes()["workload"][0] == "equal", ended.out
    assert ended.report["left_behind"] == []
