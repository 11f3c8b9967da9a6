"""The drivers of the stock clients fail in the same way in every run, so that runs compare."""

import pytest

from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.clients.kafka_python import KafkaPython
from kbroker.compat.clients.librdkafka import Librdkafka
from kbroker.compat.clients.records import Record


@pytest.mark.parametrize("client", [KafkaPython(), Librdkafka()], ids=lambda client: client.name)
def test_a_batch_with_a_refused_record_fails_with_the_brokers_error(broker, unique, client):
    topic = create_topic(broker.bootstrap, unique("compacted"), cleanup_policy="compact")
    records = [Record(key=b"k", value=b"v"), Record(value=b"no key")] * 50
    with pytest.raises(Exception, match=r"InvalidRecordError|=INVALID_RECORD"):
        client.produce(broker.bootstrap, topic, records)
