"""kbroker's commands and console work with Apache Kafka 3.9.1, or say what it lacks."""

import pytest

from kbroker.common.releases.release import RELEASES
from kbroker.compat.brokers import ApacheKafka
from tests.interop.cli.conftest import kbroker
from tests.kbroker.cli.release_3_9 import AUTHORIZER, use_all_commands, use_the_console


@pytest.mark.full
@pytest.mark.java
def test_the_commands_and_the_console_work_with_apache_kafka_3_9(tmp_path):
    settings = {**AUTHORIZER, "offsets.topic.num.partitions": "1"}
    broker = ApacheKafka(tmp_path, settings, version=RELEASES["3.9"].version)
    try:
        broker.start()
        use_all_commands(
            lambda words, typed, status: kbroker(
                broker.bootstrap, *words, stdin=typed, status=status
            )
        )
        use_the_console(broker.host, broker.port)
    finally:
        broker.kill()
